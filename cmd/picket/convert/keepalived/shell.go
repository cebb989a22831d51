package keepalived

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// call is a simple command of a shell: a program with its arguments.
type call []string

var (
	shellComment = regexp.MustCompile(`(?m)(^|\s)#.*$`)
	redirection  = regexp.MustCompile(`(\d|&)?>>?&?\s*[^\s;|&)]+`)
	setting      = regexp.MustCompile(`(?m)^\s*(?:export |local |readonly )?(\w+)=(?:"([^"$` + "`" + `]*)"|([\w./-]+)\s*$)`)
	reference    = regexp.MustCompile(`\$(\w+|\{\w+\})`)
	// leading matches the words that may stand before a program.
	leading = regexp.MustCompile(`^(if|then|elif|else|while|until|do|!|\{|\w+=.*|-.*|\d+s?|` +
		`(/(usr/)?bin/)?(sudo|exec|nohup|env|timeout|bash|sh|python\d?|perl))$`)
)

// calls finds the commands of a text for a shell. It takes no notice of quotes, and so finds those of 'sh -c', too.
func calls(text string) []call {
	text = redirection.ReplaceAllString(resolve(shellComment.ReplaceAllString(text, "")), "")
	text = strings.NewReplacer(`"`, "", "'", "", "\\\n", " ").Replace(text)
	var out []call
	for s := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(";&|()`\n", r) }) {
		words := strings.Fields(s)
		for len(words) > 0 && leading.MatchString(words[0]) {
			words = words[1:]
		}
		if len(words) > 0 {
			out = append(out, words)
		}
	}
	return out
}

// resolve puts in the variables that a script sets to a fixed text, such as the path of a program.
func resolve(text string) string {
	values := map[string]string{}
	for _, m := range setting.FindAllStringSubmatch(text, -1) {
		values[m[1]] = convert.PrintableN(m[2]+m[3], 200)
	}
	return reference.ReplaceAllStringFunc(setting.ReplaceAllString(text, ""), func(name string) string {
		return cmp.Or(values[strings.Trim(name, "${}")], name)
	})
}

// is reports whether the program has one of the names, in whatever directory.
func (c call) is(names ...string) bool { return slices.Contains(names, path.Base(c[0])) }

// operands are the arguments that are no options.
func (c call) operands() []string {
	return slices.DeleteFunc(slices.Clone(c[1:]), func(w string) bool { return w[0] == '-' })
}

// isScript reports whether the program is one of the administrator's, and none that every machine has.
func (c call) isScript() bool {
	system := slices.Contains([]string{"/bin", "/sbin", "/usr/bin", "/usr/sbin"}, path.Dir(c[0])) || c.isInit()
	return path.IsAbs(c[0]) && !system || slices.Contains([]string{".sh", ".py", ".pl"}, path.Ext(c[0]))
}

func (c call) isInit() bool { return path.Base(path.Dir(c[0])) == "init.d" }

// services returns what a command asks a manager of services to do, and with which.
func (c call) services() (verb string, names []string) {
	args := c.operands()
	switch {
	case c.isInit() && len(args) > 0:
		return args[0], []string{path.Base(c[0])}
	case len(args) < 2:
	case c.is("service", "rc-service", "invoke-rc.d"):
		return args[1], args[:1]
	case c.is("systemctl", "supervisorctl", "monit", "docker", "podman"):
		for _, a := range args[1:] {
			names = append(names, strings.TrimSuffix(a, ".service"))
		}
		return args[0], names
	}
	return "", nil
}

// process is the name of the process that a command looks for or signals, "" for none.
func (c call) process() string {
	args := slices.DeleteFunc(c.operands(), func(w string) bool { return w == "0" }) // of '-s 0'
	if len(args) == 1 && (c.is("killall", "pkill", "pidof", "pgrep") || c.is("ps") && slices.Contains(c, "-C")) {
		return args[0]
	}
	return ""
}

// stops are the services and processes that a command ends.
func (c call) stops() []string {
	verb, names := c.services()
	switch {
	case verb == "stop" || verb == "kill":
		return names
	case c.is("killall", "pkill") && !slices.Contains(c, "-0") && !slices.Contains(c, "0"):
		return c.operands()
	case len(c) > 1 && slices.Contains([]string{"stop", "quit", "shutdown"}, c[len(c)-1]) && !c.is("echo", "logger"):
		return []string{path.Base(c[0])} // nginx -s stop, apachectl stop
	}
	return nil
}

// starts are the services that a command starts.
func (c call) starts() []string {
	verb, names := c.services()
	switch {
	case slices.Contains([]string{"start", "restart", "reload-or-restart"}, verb):
		return names
	case proxies[path.Base(c[0])] != "" && c.stops() == nil,
		len(c) > 1 && slices.Contains([]string{"start", "restart"}, c[len(c)-1]) && !c.is("echo", "logger"):
		return []string{path.Base(c[0])}
	}
	return nil
}

// endsKeepalived reports whether a command stops or restarts keepalived.
func (c call) endsKeepalived() bool {
	verb, names := c.services()
	return slices.Contains(c.stops(), "keepalived") || verb == "restart" && slices.Contains(names, "keepalived")
}

// expand returns the commands of a command line and of the scripts that it calls, and the scripts that are not beside
// the configuration.
func (s Source) expand(command string) (all []call, unread []string) {
	seen := map[string]bool{}
	all = calls(command)
	for i := 0; i < len(all); i++ {
		if c := all[i]; c.isScript() && !seen[c[0]] {
			seen[c[0]] = true
			if text, ok := s.script(c[0]); ok {
				all = append(all, calls(string(text))...)
			} else if proxies[path.Base(c[0])] == "" {
				unread = append(unread, c[0])
			}
		}
	}
	return all, unread
}

// stores matches the names of programs and services that give a node data that it alone may write.
var stores = regexp.MustCompile(
	`(?i)(?:^|[^a-z])(mysql|mariadb|postgres|pgsql|psql|pg_|repmgr|redis|mongo|drbd|u?mount$|nfs|exportfs|rabbit|oracle|s?ldap|slapd)`)

// store is the program or the service of a command that holds data, "" for none. Directories, and the files that it
// works on, say nothing.
func (c call) store() string {
	_, names := c.services()
	if c.is("su", "runuser", "ssh", "import", "from", "use") { // commands in turn, and the modules of Python and Perl
		names = c.operands()
	}
	for _, n := range slices.Concat([]string{c[0]}, names, c.stops()) {
		if m := stores.FindStringSubmatch(path.Base(n)); m != nil {
			return m[1]
		}
	}
	return ""
}
