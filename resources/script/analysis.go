package script

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources/process"
)

// scriptAnalysis describes what a script's source reveals without running it.
type scriptAnalysis struct {
	// unconditionalHarmfulCommand is a command with side effects that the script runs for every action, or "" if there
	// is none.
	unconditionalCommand string
	// startsPrograms is set if the script starts programs that could keep running. changesState is set if it
	// changes something in another way, for example by writing a file.
	startsPrograms, changesState bool
	// actsOnUnknownAction is set if the script may do more than print a message when it gets an action that it
	// does not know.
	actsOnUnknownAction bool
}

// analyzeFile analyzes the script at path. If the file cannot be read, it assumes that the script starts
// programs and acts on unknown actions, but reports no unconditional command, so that the script may still be
// run.
func analyzeFile(path string) scriptAnalysis {
	b, err := process.ReadScript(path)
	if err != nil {
		return scriptAnalysis{startsPrograms: true, actsOnUnknownAction: true}
	}
	return analyzeSource(b)
}

var (
	otherLanguageShebang = lazyregexp.New(`^#!.*\b(perl|python|ruby)`)
	commentLinePattern   = lazyregexp.New(`(?m)^\s*#.*$`)
	// readsArgsPattern matches the ways in which Perl, Python and Ruby scripts read their arguments.
	readsArgsPattern = lazyregexp.New(`(?i)argv|\bshift\b|opt|argparse|@_|\bimport\s+(fire|click|typer)|require_relative|\$\*`)
	// usageMessagePattern matches words that suggest that a script rejects unknown actions.
	usageMessagePattern = lazyregexp.New(`(?i)usage|unknown|unrecogni[sz]ed|invalid|unsupported|undefined`)
	// sideEffectPattern matches a line in which such a script runs a program or sends a signal.
	sideEffectPattern = lazyregexp.New("(?m)^.*(`|\\b(system|exec\\w*|kill|Popen|subprocess|spawn\\w*)\\b).*$")
)

// analyzeSource analyzes a script's source. It parses shell scripts, and applies regular expressions to Perl,
// Python and Ruby. Anything else gets the same result as an unreadable file in analyzeFile.
func analyzeSource(b []byte) scriptAnalysis {
	line, _, _ := bytes.Cut(b, []byte("\n"))
	if otherLanguageShebang.Match(line) {
		body := commentLinePattern.ReplaceAll(b, nil)
		if readsArgsPattern.Match(body) {
			return scriptAnalysis{startsPrograms: true, actsOnUnknownAction: !usageMessagePattern.Match(body)}
		}
		return scriptAnalysis{unconditionalCommand: process.SanitizeLine(string(sideEffectPattern.Find(body))), startsPrograms: true}
	}
	// A script that names no interpreter is also run by the shell.
	if bytes.HasPrefix(line, []byte("#!")) && !bytes.Contains(line, []byte("sh")) || bytes.IndexByte(b, 0) >= 0 {
		return scriptAnalysis{startsPrograms: true, actsOnUnknownAction: true}
	}
	f, err := syntax.NewParser(syntax.Variant(syntax.LangBash)).Parse(bytes.NewReader(b), "")
	if err != nil || hasNamelessFunction(f) {
		return scriptAnalysis{startsPrograms: true, actsOnUnknownAction: true}
	}
	r := shellAnalyzer{funcs: map[string]*syntax.Stmt{}, argVars: map[string]bool{}, vars: map[string]string{}}
	r.visitStmts(f.Stmts)
	out := scriptAnalysis{unconditionalCommand: r.firstDestructive}
	out.startsPrograms, out.changesState = r.findEffects(f)
	out.actsOnUnknownAction = r.actsOnUnknownAction(f)
	if out.unconditionalCommand == "" && !r.dependsOnArgs && !r.loadsOtherCode {
		out.unconditionalCommand = r.firstSideEffect
	}
	return out
}

// hasNamelessFunction reports whether f contains "() command", which the parser accepts although only zsh
// supports it.
func hasNamelessFunction(f *syntax.File) bool {
	for n := range syntax.Preorder(f) {
		if d, ok := n.(*syntax.FuncDecl); ok && d.Name == nil {
			return true
		}
	}
	return false
}

// shellAnalyzer follows a shell script from its beginning to the point where it first depends on its arguments.
type shellAnalyzer struct {
	funcs     map[string]*syntax.Stmt
	argVars   map[string]bool   // variables derived from the script's arguments
	vars      map[string]string // variables with a literal value
	callStack []string          // functions that are currently being followed
	// dependsOnArgs is set once the script's behavior depends on its arguments. exited is set once the script
	// or the current function has ended. loadsOtherCode is set if the script uses source or eval, because the
	// code loaded that way may read the arguments.
	dependsOnArgs, exited, loadsOtherCode bool
	// firstSideEffect is the first command that changes anything, and firstDestructive is the first that kills
	// or stops something.
	firstSideEffect, firstDestructive string
}

// visitStmts visits statements in order until the script depends on its arguments, exits, or runs a destructive
// command.
func (r *shellAnalyzer) visitStmts(list []*syntax.Stmt) {
	for _, s := range list {
		if r.dependsOnArgs || r.exited || r.firstDestructive != "" {
			return
		}
		r.visitStmt(s)
	}
}

// visitConditional visits statements that may or may not run, independently of the script's arguments. An exit
// among them does not end the analysis.
func (r *shellAnalyzer) visitConditional(list ...*syntax.Stmt) {
	r.visitStmts(list)
	r.exited = false
}

func (r *shellAnalyzer) visitStmt(s *syntax.Stmt) {
	switch c := s.Cmd.(type) {
	case *syntax.FuncDecl:
		r.funcs[c.Name.Value] = c.Body
	case *syntax.CallExpr:
		r.visitCall(c)
	case *syntax.DeclClause:
		r.recordAssignments(c.Args)
	case *syntax.Block:
		r.visitStmts(c.Stmts)
	case *syntax.Subshell:
		r.visitConditional(c.Stmts...)
	case *syntax.TimeClause:
		if c.Stmt != nil {
			r.visitStmt(c.Stmt)
		}
	case *syntax.BinaryCmd:
		if r.dependsOnArgs = r.usesArgs(c.X); !r.dependsOnArgs {
			r.visitConditional(c.X)
			r.visitConditional(c.Y)
		}
	case *syntax.IfClause:
		for ; c != nil && !r.dependsOnArgs; c = c.Else {
			if r.dependsOnArgs = slices.ContainsFunc(c.Cond, func(s *syntax.Stmt) bool { return r.usesArgs(s) }); !r.dependsOnArgs {
				r.visitConditional(c.Cond...)
				r.visitConditional(c.Then...)
			}
		}
	case *syntax.CaseClause:
		r.dependsOnArgs = r.usesArgs(c.Word)
		for _, i := range c.Items {
			r.visitConditional(i.Stmts...)
		}
	case *syntax.WhileClause, *syntax.ForClause:
		r.dependsOnArgs = r.usesArgs(c)
	}
}

// recordAssignments records the literal values of variables, and whether they are derived from the script's
// arguments.
func (r *shellAnalyzer) recordAssignments(list []*syntax.Assign) {
	for _, a := range list {
		if a.Name == nil || a.Value == nil {
			continue
		}
		r.argVars[a.Name.Value] = r.usesArgs(a.Value)
		r.vars[a.Name.Value] = literalText(a.Value)
	}
}

func (r *shellAnalyzer) visitCall(c *syntax.CallExpr) {
	if len(c.Args) == 0 {
		r.recordAssignments(c.Assigns)
		return
	}
	name, args := r.commandName(c), c.Args[1:]
	body := r.funcs[name]
	depends := slices.ContainsFunc(c.Args, func(w *syntax.Word) bool { return r.usesArgs(w) })
	switch {
	case name == "getopts", name == "shift":
		r.dependsOnArgs = true
	case name == ".", name == "source", name == "eval":
		r.loadsOtherCode, r.dependsOnArgs = true, depends
	case body != nil && !depends && !slices.Contains(r.callStack, name):
		r.callStack = append(r.callStack, name)
		r.visitStmt(body)
		r.callStack = r.callStack[:len(r.callStack)-1]
	case isReadOnlyCommand(name, args):
		r.exited = name == "exit" || name == "return"
	case depends:
		r.dependsOnArgs = true
	default:
		text := formatCommand(c)
		if r.firstSideEffect == "" {
			r.firstSideEffect = text
		}
		if isDestructiveCommand(name, args) {
			r.firstDestructive = text
		}
		r.exited = name == "exec" && len(args) > 0
	}
}

// commandName returns the base name of the program that c runs, or "?" if that is known only at run time.
func (r *shellAnalyzer) commandName(c *syntax.CallExpr) string {
	w := literalText(c.Args[0])
	if w == "" {
		w = "?"
		if p := soleVariableName(c.Args[0]); p != "" && r.vars[p] != "" {
			w = r.vars[p]
		}
	}
	return filepath.Base(w)
}

// usesArgs reports whether n refers to the script's arguments, directly or through a variable. Within a
// function, the positional parameters are the function's own and do not count.
func (r *shellAnalyzer) usesArgs(n syntax.Node) bool {
	found := false
	syntax.Walk(n, func(n syntax.Node) bool {
		switch x := n.(type) {
		case *syntax.FuncDecl:
			return false
		case *syntax.ParamExp:
			if x.Param != nil {
				v := x.Param.Value
				found = found || r.argVars[v] || len(r.callStack) == 0 &&
					(v == "@" || v == "*" || v == "#" || v != "0" && strings.Trim(v, "0123456789") == "")
			}
		case *syntax.ForClause:
			if i, ok := x.Loop.(*syntax.WordIter); ok && !i.InPos.IsValid() { // "for x; do" iterates over the arguments.
				found = true
			}
		}
		return !found
	})
	return found
}

// findEffects reports whether a script starts programs that could keep running, which includes any program not
// known to be short-lived, and whether it changes any state, even if only a file.
func (r *shellAnalyzer) findEffects(f *syntax.File) (startsPrograms, changesState bool) {
	syntax.Walk(f, func(n syntax.Node) bool {
		switch x := n.(type) {
		case *syntax.Stmt:
			startsPrograms = startsPrograms || x.Background
		case *syntax.Redirect:
			to := literalText(x.Word)
			changesState = changesState || slices.Contains([]string{">", ">>", "&>", ">|"}, x.Op.String()) &&
				!strings.HasPrefix(to, "/dev/")
		case *syntax.FuncDecl:
			r.funcs[x.Name.Value] = x.Body
		case *syntax.Assign:
			if x.Name != nil && x.Value != nil && r.vars[x.Name.Value] == "" {
				r.vars[x.Name.Value] = literalText(x.Value)
			}
		case *syntax.CallExpr:
			if len(x.Args) == 0 {
				break
			}
			switch name := r.commandName(x); {
			case r.funcs[name] != nil, isReadOnlyCommand(name, x.Args[1:]):
			case slices.Contains(stateChangingCommands, name):
				changesState = true
			default:
				startsPrograms = true
			}
		}
		return true
	})
	return startsPrograms, changesState
}

// actsOnUnknownAction reports whether a script may have side effects when it gets an action that it does not
// know. That is the case if the default branch of its dispatch on the arguments has side effects, if it uses
// its arguments without a recognizable dispatch, or if actsAfterDispatch is true.
func (r *shellAnalyzer) actsOnUnknownAction(f *syntax.File) bool {
	r.callStack = nil
	hasDispatch, defaultActs := false, false
	syntax.Walk(f, func(n syntax.Node) bool {
		switch x := n.(type) {
		case *syntax.CaseClause:
			if !r.usesArgs(x.Word) {
				return true
			}
			hasDispatch = true
			for _, i := range x.Items {
				if slices.ContainsFunc(i.Patterns, func(w *syntax.Word) bool { return literalText(w) == "*" }) {
					defaultActs = defaultActs || r.hasSideEffects(i.Stmts, 0)
				}
			}
			return false
		case *syntax.IfClause:
			if !slices.ContainsFunc(x.Cond, func(s *syntax.Stmt) bool { return r.usesArgs(s) }) {
				return true
			}
			hasDispatch = true
			for ; x != nil; x = x.Else {
				defaultActs = defaultActs || len(x.Cond) == 0 && r.hasSideEffects(x.Then, 0) // An else branch has no condition.
			}
			return false
		}
		return true
	})
	return defaultActs || !hasDispatch && r.usesArgs(f) || r.actsAfterDispatch(f.Stmts)
}

// actsAfterDispatch reports whether a script passes its arguments to another program, or runs a command with
// side effects at the top level after it has inspected them.
func (r *shellAnalyzer) actsAfterDispatch(list []*syntax.Stmt) bool {
	sawArgs := false
	for _, s := range list {
		c, simple := s.Cmd.(*syntax.CallExpr)
		depends := r.usesArgs(s)
		if simple && len(c.Args) > 0 && r.funcs[r.commandName(c)] == nil && (sawArgs || depends) && !isReadOnlyCommand(r.commandName(c), c.Args[1:]) {
			return true
		}
		// Neither a function declaration nor an assignment inspects the arguments.
		if _, isFunc := s.Cmd.(*syntax.FuncDecl); !isFunc && !(simple && len(c.Args) == 0) {
			sawArgs = sawArgs || depends
		}
	}
	return false
}

// hasSideEffects reports whether the statements do more than read and print. It follows calls to the script's
// functions, and assumes side effects if they are nested too deeply.
func (r *shellAnalyzer) hasSideEffects(list []*syntax.Stmt, depth int) bool {
	found := depth > 8
	for _, s := range list {
		syntax.Walk(s, func(n syntax.Node) bool {
			if c, ok := n.(*syntax.CallExpr); ok && len(c.Args) > 0 && !found {
				name := r.commandName(c)
				if body := r.funcs[name]; body != nil {
					found = r.hasSideEffects([]*syntax.Stmt{body}, depth+1)
				} else {
					found = !isReadOnlyCommand(name, c.Args[1:])
				}
			}
			return !found
		})
	}
	return found
}

// literalText returns the text of a word without its quotes, or "" if the word contains an expansion.
func literalText(w *syntax.Word) string {
	var b strings.Builder
	for _, p := range w.Parts {
		switch x := p.(type) {
		case *syntax.Lit:
			b.WriteString(x.Value)
		case *syntax.SglQuoted:
			b.WriteString(x.Value)
		case *syntax.DblQuoted:
			s := literalText(&syntax.Word{Parts: x.Parts})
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

// soleVariableName returns the name of the variable if w consists of exactly one parameter expansion, and ""
// otherwise.
func soleVariableName(w *syntax.Word) string {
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

// formatCommand formats a command as a single line, for use in a message.
func formatCommand(n syntax.Node) string {
	var b strings.Builder
	if err := syntax.NewPrinter().Print(&b, n); err != nil {
		return "a command"
	}
	return process.SanitizeLine(b.String())
}

var (
	// readOnlyCommands lists commands that read, print or affect only the shell itself. For some of them, such
	// as kill and systemctl, isReadOnlyCommand decides by the arguments.
	readOnlyCommands = strings.Fields(`: . [ [[ awk basename break cat cd command continue cut date df dirname echo egrep exit
		export expr false fgrep fuser getent grep head hash hostname id kill killall let local
		log_action_begin_msg log_action_end_msg log_daemon_msg log_end_msg log_failure_msg
		log_progress_msg log_success_msg log_warning_msg logger ls lsof netstat pgrep pidof
		pidofproc pkill ping popd printf ps pwd pushd read readlink readonly return sed seq
		service set sleep sort source ss stat status status_of_proc systemctl tail test tr trap
		true tty type typeset ulimit umask uname unset wait wc which whoami`)
	// stateChangingCommands lists commands that change something and then exit. They start no process, or one
	// that another manager runs.
	stateChangingCommands = strings.Fields(`arp arping arptables blockdev brctl bridge chgrp chmod chown conntrack cp cryptsetup
		dmsetup docker drbdadm drbdsetup ebtables ethtool exportfs fsck fuser getopts ifconfig
		ifdown ifup initctl install invoke-rc.d ip ip6tables ip6tables-restore iptables
		iptables-restore ipset ipvsadm iscsiadm kill killall killall5 ln losetup lvchange lvm lxc lxc-start
		lxc-stop machinectl mail mailx mdadm mkdir mkfifo mknod mktemp modprobe mount mountpoint
		mv nft pkill podman quotaoff quotaon rc-service renice resize2fs restorecon rm rmdir rmmod
		route rsync sendmail service setfacl shift swapoff swapon sync sysctl systemctl
		systemd-run tar tc tee touch truncate tune2fs udevadm umount vgchange vgexport vgimport virsh
		xfs_quota zfs zpool`)
)

// isReadOnlyCommand reports whether a command only reads and prints, as far as its arguments show.
func isReadOnlyCommand(name string, args []*syntax.Word) bool {
	words := literalTexts(args)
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
	return slices.Contains(readOnlyCommands, name)
}

// isDestructiveCommand reports whether a command kills or stops something that is running.
func isDestructiveCommand(name string, args []*syntax.Word) bool {
	switch name {
	case "kill", "killall", "killall5", "pkill", "skill", "fuser", "umount",
		"reboot", "halt", "poweroff", "shutdown", "telinit":
		return true
	}
	return slices.ContainsFunc(literalTexts(args), func(w string) bool {
		return slices.Contains([]string{"stop", "restart", "force-reload", "condrestart", "try-restart", "kill"}, w)
	})
}

func literalTexts(args []*syntax.Word) []string {
	out := make([]string, len(args))
	for i, a := range args {
		out[i] = literalText(a)
	}
	return out
}
