package keepalived

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// shellCommand is a simple shell command: a program followed by its arguments. It is never empty.
type shellCommand []string

var (
	shellComment    = lazyregexp.New(`(?m)(^|\s)#.*$`)
	redirection     = lazyregexp.New(`(\d|&)?>>?&?\s*[^\s;|&)]+`)
	shellAssignment = lazyregexp.New(`(?m)^\s*(?:export |local |readonly )?(\w+)=(?:"([^"$` + "`" + `]*)"|([\w./-]+)\s*$)`)
	shellReference  = lazyregexp.New(`\$(\w+|\{\w+\})`)
	// commandPrefix matches the words that may precede a program, such as shell keywords, assignments and
	// wrappers like sudo.
	commandPrefix = lazyregexp.New(`^(if|then|elif|else|while|until|do|!|\{|\w+=.*|-.*|\d+s?|` +
		`(/(usr/)?bin/)?(sudo|exec|nohup|env|timeout|bash|sh|python\d?|perl))$`)
)

// parseShell returns the simple commands in shell text. It ignores quotes, so it also finds the commands passed
// to 'sh -c'.
func parseShell(text string) []shellCommand {
	text = redirection.ReplaceAllString(substituteVariables(shellComment.ReplaceAllString(text, "")), "")
	text = strings.NewReplacer(`"`, "", "'", "", "\\\n", " ").Replace(text)
	var out []shellCommand
	for s := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(";&|()`\n", r) }) {
		words := strings.Fields(s)
		for len(words) > 0 && commandPrefix.MatchString(words[0]) {
			words = words[1:]
		}
		if len(words) > 0 {
			out = append(out, words)
		}
	}
	return out
}

// plainWord matches a word that a shell takes literally.
var plainWord = lazyregexp.New(`^[\w/.:@+-]+$`)

// shellQuote returns s as one word of a shell command.
func shellQuote(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// substituteVariables expands the variables that a script sets to a constant, such as the path of a program.
func substituteVariables(text string) string {
	values := map[string]string{}
	for _, m := range shellAssignment.FindAllStringSubmatch(text, -1) {
		values[m[1]] = convert.PrintableN(m[2]+m[3], 200)
	}
	return shellReference.ReplaceAllStringFunc(shellAssignment.ReplaceAllString(text, ""), func(name string) string {
		return cmp.Or(values[strings.Trim(name, "${}")], name)
	})
}

// runsProgram reports whether the base name of the command's program is one of names.
func (c shellCommand) runsProgram(names ...string) bool {
	return slices.Contains(names, path.Base(c[0]))
}

// operands returns the arguments that are not options.
func (c shellCommand) operands() []string {
	return slices.DeleteFunc(slices.Clone(c[1:]), func(w string) bool { return w[0] == '-' })
}

// isCustomScript reports whether the program is a custom script rather than a standard system program.
func (c shellCommand) isCustomScript() bool {
	system := slices.Contains([]string{"/bin", "/sbin", "/usr/bin", "/usr/sbin"}, path.Dir(c[0])) || c.isInitScript()
	return path.IsAbs(c[0]) && !system || slices.Contains([]string{".sh", ".py", ".pl"}, path.Ext(c[0]))
}

func (c shellCommand) isInitScript() bool { return path.Base(path.Dir(c[0])) == "init.d" }

// serviceAction returns the action that the command requests from a service manager, and the services that it
// applies to.
func (c shellCommand) serviceAction() (verb string, names []string) {
	args := c.operands()
	switch {
	case c.isInitScript() && len(args) > 0:
		return args[0], []string{path.Base(c[0])}
	case len(args) < 2:
	case c.runsProgram("service", "rc-service", "invoke-rc.d"):
		return args[1], args[:1]
	case c.runsProgram("systemctl", "supervisorctl", "monit", "docker", "podman"):
		for _, a := range args[1:] {
			names = append(names, strings.TrimSuffix(a, ".service"))
		}
		return args[0], names
	}
	return "", nil
}

// targetProcess returns the name of the process that the command looks for or signals, or "".
func (c shellCommand) targetProcess() string {
	args := slices.DeleteFunc(c.operands(), func(w string) bool { return w == "0" }) // the signal number in '-s 0'
	if len(args) == 1 && (c.runsProgram("killall", "pkill", "pidof", "pgrep") || c.runsProgram("ps") && slices.Contains(c, "-C")) {
		return args[0]
	}
	return ""
}

// stoppedServices returns the services and processes that the command stops.
func (c shellCommand) stoppedServices() []string {
	verb, names := c.serviceAction()
	switch {
	case verb == "stop" || verb == "kill":
		return names
	case c.runsProgram("killall", "pkill") && !slices.Contains(c, "-0") && !slices.Contains(c, "0"):
		return c.operands()
	case len(c) > 1 && slices.Contains([]string{"stop", "quit", "shutdown"}, c[len(c)-1]) && !c.runsProgram("echo", "logger"):
		return []string{path.Base(c[0])} // for example, 'nginx -s stop' or 'apachectl stop'
	}
	return nil
}

// startedServices returns the services that the command starts.
func (c shellCommand) startedServices() []string {
	verb, names := c.serviceAction()
	switch {
	case slices.Contains([]string{"start", "restart", "reload-or-restart"}, verb):
		return names
	case proxyUnits[path.Base(c[0])] != "" && c.stoppedServices() == nil,
		len(c) > 1 && slices.Contains([]string{"start", "restart"}, c[len(c)-1]) && !c.runsProgram("echo", "logger"):
		return []string{path.Base(c[0])}
	}
	return nil
}

// stopsKeepalived reports whether the command stops or restarts keepalived.
func (c shellCommand) stopsKeepalived() bool {
	verb, names := c.serviceAction()
	return slices.Contains(c.stoppedServices(), "keepalived") || verb == "restart" && slices.Contains(names, "keepalived")
}

// expandScripts returns the simple commands of a command line and, recursively, of the scripts that it calls.
// unread lists the called scripts that are not in Beside.
func (s Source) expandScripts(command string) (all []shellCommand, unread []string) {
	seen := map[string]bool{}
	all = parseShell(command)
	for i := 0; i < len(all); i++ {
		if c := all[i]; c.isCustomScript() && !seen[c[0]] {
			seen[c[0]] = true
			if text, ok := s.findScript(c[0]); ok {
				all = append(all, parseShell(string(text))...)
			} else if proxyUnits[path.Base(c[0])] == "" {
				unread = append(unread, c[0])
			}
		}
	}
	return all, unread
}

// dataStorePattern matches the names of programs and services that manage data that only one node may write.
var dataStorePattern = lazyregexp.New(
	`(?i)(?:^|[^a-z])(mysql|mariadb|postgres|pgsql|psql|pg_|repmgr|redis|mongo|drbd|u?mount$|nfs|exportfs|rabbit|oracle|s?ldap|slapd)`)

// dataStore returns the name of the data store that the command runs or controls, or "". It considers only
// program and service names, because directories and file arguments are not reliable evidence.
func (c shellCommand) dataStore() string {
	_, names := c.serviceAction()
	// the operands are nested commands, or Python or Perl modules
	if c.runsProgram("su", "runuser", "ssh", "import", "from", "use") {
		names = c.operands()
	}
	for _, n := range slices.Concat([]string{c[0]}, names, c.stoppedServices()) {
		if m := dataStorePattern.FindStringSubmatch(path.Base(n)); m != nil {
			return m[1]
		}
	}
	return ""
}
