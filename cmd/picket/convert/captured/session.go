package captured

import (
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/lazyregexp"
)

var (
	// prompt matches the shell prompts of Red Hat, Debian, Gentoo, SUSE and plain bash, and a dollar sign with
	// or without a host name. It does not match a lone '#', which begins a comment.
	prompt = compileHinted(`^\s*(?:\([\w.-]+\) )?(\[[\w.-]+@[\w.-]+[ :][^\]]*\] ?[#$]|[\w.-]+@[\w.-]+[: ][~/]\S* ?[#$]|`+
		`[\w.-]+:[~/]\S* ?#|-?(?:ba)?sh-\d\.\d[#$]|(?:\w[\w.-]*)?\$(?: |$))\s*`, "#", "$")
	// loginNoise matches the messages that ssh and sudo print around a command.
	loginNoise = compileHinted(`^(Last (failed )?login: |\[sudo\] password for |(Shared c|C)onnection to \S+ closed|`+
		`Warning: Permanently added |\S+@\S+'s password:|Pseudo-terminal will not be allocated)`,
		"login: ", "password", "onnection to ", "Warning: ", "Pseudo-")
	// configCommand matches the crm and pcs commands that are themselves part of a configuration. They are kept
	// for the Pacemaker importer.
	configCommand = lazyregexp.New(`^(sudo )?((crm (-F )?)?configure (primitive|group|clone|ms|master|location|colocation|order|` +
		`property|rsc_defaults|op_defaults|node|fencing_topology)\b|pcs .*\b(create|add|set|prefers|avoids)\b)`)
	// unrelatedCommand matches commands that never print a configuration.
	unrelatedCommand = lazyregexp.New(`^(sudo )?(cd|ls|ll|pwd|id|date|uname|hostname|uptime|ip|ifconfig|ping|ps|df|mount|exit|logout|` +
		`clear|su|rpm|dpkg|yum|dnf|apt|apt-get|systemctl|service|journalctl|chmod|chown|cp|scp|drbdadm|crm_mon|cl_status|` +
		`(crm|pcs) status|cat /proc/\S+)( [^;&|]*)?$`)
	hereDocument = lazyregexp.New(`<<-?\s*['"\\]?(\w+)`)
)

// command is a line that was typed at a prompt, together with its output.
type command struct {
	Line
	output []Line
}

// extractFromShellSession reduces a shell session to the configuration that its commands printed.
func (r *reader) extractFromShellSession() bool {
	if !r.anyLineMatches(prompt) && !r.anyLineMatches(loginNoise) {
		return false
	}
	all := r.splitCommands()
	var parts [][]Line
	for _, c := range all {
		if r.mentionsWantedFile(c.Text) && !unrelatedCommand.MatchString(c.Text) && !allBlank(c.output) {
			parts = append(parts, c.output)
		}
	}
	var out []Line
	var ok bool
	if len(parts) == 0 {
		out, ok = r.joinOutputs(all)
	} else if out, ok = r.selectConfig(parts, r.wantedFile, "put each one in a separate file, or remove one"); ok {
		for _, c := range all {
			if !r.mentionsWantedFile(c.Text) && !unrelatedCommand.MatchString(c.Text) {
				r.recordIgnoredLines(c.output...)
			}
		}
	}
	if !ok || slices.Equal(out, r.Lines) {
		return false
	}
	r.Lines = out
	return true
}

// splitCommands splits the lines at the prompts. The first command has no text, and its output is whatever
// precedes the first prompt.
func (r *reader) splitCommands() []command {
	all := []command{{}}
	last, end := "", "" // the last prompt, and the delimiter of an open here-document
	for _, l := range r.Lines {
		c := &all[len(all)-1]
		// If a file does not end with a newline, the next prompt appears on its last line.
		if at := strings.Index(l.Text, last); len(last) > 2 && at > 0 && !prompt.MatchString(l.Text) {
			c.output = append(c.output, Line{l.Number, l.Text[:at]})
			l.Text = l.Text[at:]
		}
		m := prompt.FindStringSubmatch(l.Text)
		switch {
		case loginNoise.MatchString(l.Text):
		case end != "" && strings.TrimSpace(l.Text) == end:
			end = ""
		case m == nil:
			c.output = append(c.output, l)
		default:
			last, end = m[1], ""
			next := command{Line: Line{l.Number, strings.Join(strings.Fields(l.Text[len(m[0]):]), " ")}}
			if configCommand.MatchString(next.Text) {
				next = command{output: []Line{next.Line}}
			} else if h := hereDocument.FindStringSubmatch(next.Text); h != nil {
				end = h[1]
			}
			all = append(all, next)
		}
	}
	return all
}

// mentionsWantedFile reports whether any word of the command is a path to the wanted file.
func (r *reader) mentionsWantedFile(command string) bool {
	return r.wantedFile != "" && slices.ContainsFunc(strings.Fields(command), func(w string) bool {
		return path.Base(strings.Trim(w, `"'<>;|`)) == r.wantedFile
	})
}

// joinOutputs concatenates the output of all commands that may print a configuration. If there is no such
// output, it returns that of the unrelated commands, so that the importer can tell the user what the input is.
func (r *reader) joinOutputs(all []command) ([]Line, bool) {
	var out, rest []Line
	printed := map[string][]Line{}
	for _, c := range all {
		key := strings.TrimPrefix(c.Text, "sudo ")
		switch before, seen := printed[key]; {
		case allBlank(c.output):
		case unrelatedCommand.MatchString(c.Text):
			rest = append(rest, c.output...)
		case seen && key != "":
			if !slices.Equal(allWords(before), allWords(c.output)) {
				return nil, r.fail(c.Line, "remove the output that you do not want to import",
					"the same command printed different output on line %d, and only one can be imported", before[0].Number)
			}
		default:
			printed[key] = c.output
			out = append(out, c.output...)
		}
	}
	if len(out) == 0 {
		return rest, true
	}
	return out, true
}
