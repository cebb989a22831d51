package script

import (
	"bytes"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/picket-ha/picket/resources/process"
)

// text is what can be learned from a script's text without running it.
type text struct {
	// always is a command that it runs whatever it is asked, and that does more than look; empty if there is none.
	always string
	// begins says that it begins programs of its own, which could go on running. sets says that it changes something
	// without them.
	begins, sets bool
	// unsafe says that it may do more than print a message for an action that it does not know.
	unsafe bool
}

// readText reads a script. In doubt it finds nothing bad.
func readText(path string) text {
	b, err := process.ReadScript(path)
	if err != nil {
		return text{begins: true, unsafe: true}
	}
	return parseText(b)
}

var (
	otherShebang = regexp.MustCompile(`^#!.*\b(perl|python|ruby)`)
	comment      = regexp.MustCompile(`(?m)^\s*#.*$`)
	// readsArgs matches how a script of these languages reads its arguments, and acts how it changes anything.
	readsArgs = regexp.MustCompile(`(?i)argv|\bshift\b|opt|argparse|@_|\bimport\s+(fire|click|typer)|require_relative|\$\*`)
	// refuses matches words for an action that is not known.
	refuses = regexp.MustCompile(`(?i)usage|unknown|unrecogni[sz]ed|invalid|unsupported|undefined`)
	acts    = regexp.MustCompile("(?m)^.*(`|\\b(system|exec\\w*|kill|Popen|subprocess|spawn\\w*)\\b).*$")
)

func parseText(b []byte) text {
	line, _, _ := bytes.Cut(b, []byte("\n"))
	if otherShebang.Match(line) {
		body := comment.ReplaceAll(b, nil)
		if readsArgs.Match(body) {
			return text{begins: true, unsafe: !refuses.Match(body)}
		}
		return text{always: process.SanitizeLine(string(acts.Find(body))), begins: true}
	}
	// A text that names no interpreter is run by the shell, too.
	if bytes.HasPrefix(line, []byte("#!")) && !bytes.Contains(line, []byte("sh")) || bytes.IndexByte(b, 0) >= 0 {
		return text{begins: true, unsafe: true}
	}
	f, err := syntax.NewParser(syntax.Variant(syntax.LangBash)).Parse(bytes.NewReader(b), "")
	if err != nil || hasNamelessFunction(f) {
		return text{begins: true, unsafe: true}
	}
	r := reader{funcs: map[string]*syntax.Stmt{}, asked: map[string]bool{}, vars: map[string]string{}}
	r.all(f.Stmts)
	out := text{always: r.deadly}
	out.begins, out.sets = r.effects(f)
	out.unsafe = r.unsafe(f)
	if out.always == "" && !r.heeds && !r.doubt {
		out.always = r.does
	}
	return out
}

// hasNamelessFunction finds "() command", which the parser lets through although only zsh knows it.
func hasNamelessFunction(f *syntax.File) bool {
	for n := range syntax.Preorder(f) {
		if d, ok := n.(*syntax.FuncDecl); ok && d.Name == nil {
			return true
		}
	}
	return false
}

// reader follows a shell script from its begin to the place where it first depends on its arguments.
type reader struct {
	funcs map[string]*syntax.Stmt
	asked map[string]bool   // variables that hold an argument of the script
	vars  map[string]string // variables with a plain value
	calls []string          // the functions that are being followed
	// heeds: from here on the script depends on its arguments. ends: it has ended. doubt: it reads in another file,
	// which may look at them.
	heeds, ends, doubt bool
	does, deadly       string // the first command that changes anything, and the first that ends or stops something
}

func (r *reader) all(list []*syntax.Stmt) {
	for _, s := range list {
		if r.heeds || r.ends || r.deadly != "" {
			return
		}
		r.one(s)
	}
}

// maybe follows commands that may be run or not, whatever was asked.
func (r *reader) maybe(list ...*syntax.Stmt) {
	r.all(list)
	r.ends = false
}

func (r *reader) one(s *syntax.Stmt) {
	switch c := s.Cmd.(type) {
	case *syntax.FuncDecl:
		r.funcs[c.Name.Value] = c.Body
	case *syntax.CallExpr:
		r.call(c)
	case *syntax.DeclClause:
		r.assign(c.Args)
	case *syntax.Block:
		r.all(c.Stmts)
	case *syntax.Subshell:
		r.maybe(c.Stmts...)
	case *syntax.TimeClause:
		if c.Stmt != nil {
			r.one(c.Stmt)
		}
	case *syntax.BinaryCmd:
		if r.heeds = r.depends(c.X); !r.heeds {
			r.maybe(c.X)
			r.maybe(c.Y)
		}
	case *syntax.IfClause:
		for ; c != nil && !r.heeds; c = c.Else {
			if r.heeds = slices.ContainsFunc(c.Cond, func(s *syntax.Stmt) bool { return r.depends(s) }); !r.heeds {
				r.maybe(c.Cond...)
				r.maybe(c.Then...)
			}
		}
	case *syntax.CaseClause:
		r.heeds = r.depends(c.Word)
		for _, i := range c.Items {
			r.maybe(i.Stmts...)
		}
	case *syntax.WhileClause, *syntax.ForClause:
		r.heeds = r.depends(c)
	}
}

// assign notes variables.
func (r *reader) assign(list []*syntax.Assign) {
	for _, a := range list {
		if a.Name == nil || a.Value == nil {
			continue
		}
		r.asked[a.Name.Value] = r.depends(a.Value)
		r.vars[a.Name.Value] = plainWord(a.Value)
	}
}

func (r *reader) call(c *syntax.CallExpr) {
	if len(c.Args) == 0 {
		r.assign(c.Assigns)
		return
	}
	name, args := r.name(c), c.Args[1:]
	body := r.funcs[name]
	depends := slices.ContainsFunc(c.Args, func(w *syntax.Word) bool { return r.depends(w) })
	switch {
	case name == "getopts", name == "shift":
		r.heeds = true
	case name == ".", name == "source", name == "eval":
		r.doubt, r.heeds = true, depends
	case body != nil && !depends && !slices.Contains(r.calls, name):
		r.calls = append(r.calls, name)
		r.one(body)
		r.calls = r.calls[:len(r.calls)-1]
	case looks(name, args):
		r.ends = name == "exit" || name == "return"
	case depends:
		r.heeds = true
	default:
		text := printed(c)
		if r.does == "" {
			r.does = text
		}
		if ends(name, args) {
			r.deadly = text
		}
		r.ends = name == "exec" && len(args) > 0
	}
}

// name is the program that a call runs, without its directory; "?" where only the shell knows.
func (r *reader) name(c *syntax.CallExpr) string {
	w := plainWord(c.Args[0])
	if w == "" {
		w = "?"
		if p := param(c.Args[0]); p != "" && r.vars[p] != "" {
			w = r.vars[p]
		}
	}
	return filepath.Base(w)
}

// depends reports whether something is made of the script's arguments. Those of a function are its own.
func (r *reader) depends(n syntax.Node) bool {
	found := false
	syntax.Walk(n, func(n syntax.Node) bool {
		switch x := n.(type) {
		case *syntax.FuncDecl:
			return false
		case *syntax.ParamExp:
			if x.Param != nil {
				v := x.Param.Value
				found = found || r.asked[v] || len(r.calls) == 0 &&
					(v == "@" || v == "*" || v == "#" || v != "0" && strings.Trim(v, "0123456789") == "")
			}
		case *syntax.ForClause:
			if i, ok := x.Loop.(*syntax.WordIter); ok && !i.InPos.IsValid() { // for x; do
				found = true
			}
		}
		return !found
	})
	return found
}

// effects reports whether a script begins programs that could go on running (any that is not known to end by itself),
// and whether it sets anything, if only a file.
func (r *reader) effects(f *syntax.File) (begins, sets bool) {
	syntax.Walk(f, func(n syntax.Node) bool {
		switch x := n.(type) {
		case *syntax.Stmt:
			begins = begins || x.Background
		case *syntax.Redirect:
			to := plainWord(x.Word)
			sets = sets || slices.Contains([]string{">", ">>", "&>", ">|"}, x.Op.String()) &&
				!strings.HasPrefix(to, "/dev/")
		case *syntax.FuncDecl:
			r.funcs[x.Name.Value] = x.Body
		case *syntax.Assign:
			if x.Name != nil && x.Value != nil && r.vars[x.Name.Value] == "" {
				r.vars[x.Name.Value] = plainWord(x.Value)
			}
		case *syntax.CallExpr:
			if len(x.Args) == 0 {
				break
			}
			switch name := r.name(x); {
			case r.funcs[name] != nil, looks(name, x.Args[1:]):
			case slices.Contains(setters, name):
				sets = true
			default:
				begins = true
			}
		}
		return true
	})
	return begins, sets
}

// unsafe reports whether a script may do more than look and print when it is asked for an action that it does not know:
// in the last branch of what it makes of its arguments, or if nothing shows which that is.
func (r *reader) unsafe(f *syntax.File) bool {
	r.calls = nil
	closed, acts := false, false
	syntax.Walk(f, func(n syntax.Node) bool {
		switch x := n.(type) {
		case *syntax.CaseClause:
			if !r.depends(x.Word) {
				return true
			}
			closed = true
			for _, i := range x.Items {
				if slices.ContainsFunc(i.Patterns, func(w *syntax.Word) bool { return plainWord(w) == "*" }) {
					acts = acts || r.acts(i.Stmts, 0)
				}
			}
			return false
		case *syntax.IfClause:
			if !slices.ContainsFunc(x.Cond, func(s *syntax.Stmt) bool { return r.depends(s) }) {
				return true
			}
			closed = true
			for ; x != nil; x = x.Else {
				acts = acts || len(x.Cond) == 0 && r.acts(x.Then, 0) // else
			}
			return false
		}
		return true
	})
	return acts || !closed && r.depends(f) || r.tail(f.Stmts)
}

// tail reports whether a script does something after it has looked at its arguments, whatever they are, or passes them
// to another program.
func (r *reader) tail(list []*syntax.Stmt) bool {
	looked := false
	for _, s := range list {
		c, simple := s.Cmd.(*syntax.CallExpr)
		depends := r.depends(s)
		if simple && len(c.Args) > 0 && r.funcs[r.name(c)] == nil && (looked || depends) && !looks(r.name(c), c.Args[1:]) {
			return true
		}
		if _, is := s.Cmd.(*syntax.FuncDecl); !is && !(simple && len(c.Args) == 0) { // nor an assignment
			looked = looked || depends
		}
	}
	return false
}

// acts reports whether commands do more than look and print, functions of the script included.
func (r *reader) acts(list []*syntax.Stmt, depth int) bool {
	found := depth > 8
	for _, s := range list {
		syntax.Walk(s, func(n syntax.Node) bool {
			if c, ok := n.(*syntax.CallExpr); ok && len(c.Args) > 0 && !found {
				name := r.name(c)
				if body := r.funcs[name]; body != nil {
					found = r.acts([]*syntax.Stmt{body}, depth+1)
				} else {
					found = !looks(name, c.Args[1:])
				}
			}
			return !found
		})
	}
	return found
}

// plainWord is a word's text without quotes; empty where the shell makes something of it.
func plainWord(w *syntax.Word) string {
	var b strings.Builder
	for _, p := range w.Parts {
		switch x := p.(type) {
		case *syntax.Lit:
			b.WriteString(x.Value)
		case *syntax.SglQuoted:
			b.WriteString(x.Value)
		case *syntax.DblQuoted:
			s := plainWord(&syntax.Word{Parts: x.Parts})
			if s == "" && len(x.Parts) > 0 {
				return ""
			}
			b.WriteString(s)
		default:
			return ""
		}
	}
	return b.String()
}

// param is the variable that a word is, and nothing besides.
func param(w *syntax.Word) string {
	parts := w.Parts
	if len(parts) == 1 {
		if q, ok := parts[0].(*syntax.DblQuoted); ok {
			parts = q.Parts
		}
	}
	if len(parts) == 1 {
		if p, ok := parts[0].(*syntax.ParamExp); ok && p.Param != nil {
			return p.Param.Value
		}
	}
	return ""
}

func printed(n syntax.Node) string {
	var b strings.Builder
	if err := syntax.NewPrinter().Print(&b, n); err != nil {
		return "a command"
	}
	return process.SanitizeLine(b.String())
}

var (
	// watchers look, print or belong to the shell: they change nothing outside of the script.
	watchers = strings.Fields(`: . [ [[ awk basename break cat cd command continue cut date df dirname echo egrep exit
		export expr false fgrep fuser getent grep head hash hostname id kill killall let local
		log_action_begin_msg log_action_end_msg log_daemon_msg log_end_msg log_failure_msg
		log_progress_msg log_success_msg log_warning_msg logger ls lsof netstat pgrep pidof
		pidofproc pkill ping popd printf ps pwd pushd read readlink readonly return sed seq
		service set sleep sort source ss stat status status_of_proc systemctl tail test tr trap
		true tty type typeset ulimit umask uname unset wait wc which whoami`)
	// setters change something and end: they start no process, or one that somebody else runs.
	setters = strings.Fields(`arp arping arptables blockdev brctl bridge chgrp chmod chown conntrack cp cryptsetup
		dmsetup docker drbdadm drbdsetup ebtables ethtool exportfs fsck fuser getopts ifconfig
		ifdown ifup initctl install invoke-rc.d ip ip6tables ip6tables-restore iptables iptables-
		restore ipset ipvsadm iscsiadm kill killall killall5 ln losetup lvchange lvm lxc lxc-start
		lxc-stop machinectl mail mailx mdadm mkdir mkfifo mknod mktemp modprobe mount mountpoint
		mv nft pkill podman quotaoff quotaon rc-service renice resize2fs restorecon rm rmdir rmmod
		route rsync sendmail service setfacl shift swapoff swapon sync sysctl systemctl systemd-
		run tar tc tee touch truncate tune2fs udevadm umount vgchange vgexport vgimport virsh
		xfs_quota zfs zpool`)
)

// looks reports whether a command does nothing but look and print, as far as its arguments show.
func looks(name string, args []*syntax.Word) bool {
	words := literals(args)
	switch name {
	case "kill", "killall", "pkill":
		return slices.Contains(words, "-0")
	case "fuser":
		return !slices.ContainsFunc(words, func(w string) bool {
			return strings.HasPrefix(w, "-") && strings.Contains(w, "k")
		})
	case "service", "systemctl":
		return slices.ContainsFunc(words, func(w string) bool {
			return slices.Contains([]string{"status", "show", "cat"}, w) || strings.HasPrefix(w, "is-") ||
				strings.HasPrefix(w, "list-")
		})
	case "exec":
		return len(args) == 0
	}
	return slices.Contains(watchers, name)
}

// ends reports whether a command ends or stops something that runs.
func ends(name string, args []*syntax.Word) bool {
	switch name {
	case "kill", "killall", "killall5", "pkill", "skill", "fuser", "umount",
		"reboot", "halt", "poweroff", "shutdown", "telinit":
		return true
	}
	return slices.ContainsFunc(literals(args), func(w string) bool {
		return slices.Contains([]string{"stop", "restart", "force-reload", "condrestart", "try-restart", "kill"}, w)
	})
}

func literals(args []*syntax.Word) []string {
	out := make([]string, len(args))
	for i, a := range args {
		out[i] = plainWord(a)
	}
	return out
}
