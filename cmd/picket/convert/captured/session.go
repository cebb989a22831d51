package captured

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// prompt matches those of Red Hat, Debian, Gentoo and SUSE, that of a bare bash, and a dollar, alone or behind a host.
	// A '#' alone is none: it begins a comment.
	prompt = regexp.MustCompile(`^\s*(?:\([\w.-]+\) )?(\[[\w.-]+@[\w.-]+[ :][^\]]*\] ?[#$]|[\w.-]+@[\w.-]+[: ][~/]\S* ?[#$]|` +
		`[\w.-]+:[~/]\S* ?#|-?(?:ba)?sh-\d\.\d[#$]|(?:\w[\w.-]*)?\$(?: |$))\s*`)
	// loginNoise matches what ssh and sudo say beside a command.
	loginNoise = regexp.MustCompile(`^(Last (failed )?login: |\[sudo\] password for |(Shared c|C)onnection to \S+ closed|` +
		`Warning: Permanently added |\S+@\S+'s password:|Pseudo-terminal will not be allocated)`)
	// configCommand matches commands that are a part of a configuration themselves, for the reader of Pacemaker's.
	configCommand = regexp.MustCompile(`^(sudo )?((crm (-F )?)?configure (primitive|group|clone|ms|master|location|colocation|order|` +
		`property|rsc_defaults|op_defaults|node|fencing_topology)\b|pcs .*\b(create|add|set|prefers|avoids)\b)`)
	// unrelatedCommand matches commands that print no configuration.
	unrelatedCommand = regexp.MustCompile(`^(sudo )?(cd|ls|ll|pwd|id|date|uname|hostname|uptime|ip|ifconfig|ping|ps|df|mount|exit|logout|` +
		`clear|su|rpm|dpkg|yum|dnf|apt|apt-get|systemctl|service|journalctl|chmod|chown|cp|scp|drbdadm|crm_mon|cl_status|` +
		`(crm|pcs) status|cat /proc/\S+)( [^;&|]*)?$`)
	hereDocument = regexp.MustCompile(`<<-?\s*['"\\]?(\w+)`)
)

// command is what was typed behind a prompt, with what it printed.
type command struct {
	Line
	output []Line
}

// stripSession leaves what the commands of a session have printed of the configuration.
func (r *reader) stripSession() bool {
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
				r.ignore(c.output...)
			}
		}
	}
	if !ok || slices.Equal(out, r.Lines) {
		return false
	}
	r.Lines = out
	return true
}

// splitCommands splits the lines at the prompts. The first command is empty, and has what comes before the first prompt.
func (r *reader) splitCommands() []command {
	all := []command{{}}
	last, end := "", "" // the last prompt, and the word that ends a here-document
	for _, l := range r.Lines {
		c := &all[len(all)-1]
		// The prompt stands behind the last line of a file that does not end with a line feed.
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

// mentionsWantedFile reports whether a command has the file that is wanted among its words.
func (r *reader) mentionsWantedFile(command string) bool {
	return r.wantedFile != "" && slices.ContainsFunc(strings.Fields(command), func(w string) bool {
		return path.Base(strings.Trim(w, `"'<>;|`)) == r.wantedFile
	})
}

// joinOutputs joins what all commands have printed that may print a configuration. Where there is no other, it leaves the
// rest, so that the reader can say what that is.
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
