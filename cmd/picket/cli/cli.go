// Package cli is picket's command line. It speaks to the daemon through the control socket only. The commands that
// change the cluster are made from operate's verbs (verbs.go); init, join and daemon come in as Hooks, because the
// command line does not know how a node is wired. Functions called render* turn an answer of the daemon into text and
// do nothing else.
package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/doctor"
)

// Hooks are the commands that need a node's wiring. Errors decide the exit code by control.ExitCode.
type Hooks struct {
	// Daemon runs a node until ctx ends, then stops it cleanly.
	Daemon func(ctx context.Context, o config.DaemonOptions) error
	// Check reads a node's files as Daemon would, starts nothing, and returns the program's version. kinds is how many
	// kinds of log entries the running daemon knows, 0 where none runs.
	Check func(p config.Paths, kinds int) (version string, err error)
	// Units gives systemd the units of this program, and returns notes. installed: a package has just laid them out.
	Units func(ctx context.Context, installed bool) ([]string, error)
	// Init makes a cluster of one node; it leaves nothing behind when it fails.
	Init func(ctx context.Context, o config.InitOptions) (config.InitResult, error)
	// Join makes this machine a node of an existing cluster; it leaves nothing behind when it fails.
	Join func(ctx context.Context, o config.JoinOptions) (config.JoinResult, error)
	// EndShadow takes a node of a shadow cluster away from this machine, and says what it has done.
	EndShadow func(ctx context.Context, p config.Paths) ([]string, error)
	// Decisions lists the decisions saved on this machine, and Replay makes one again. Neither needs a daemon.
	Decisions func(p config.Paths) ([]control.SavedDecision, error)
	Replay    func(p config.Paths, file string) (control.Replay, error)
	// BrowserCA makes the certificate by which a browser believes the page of the cluster's nodes. It needs no daemon.
	BrowserCA func(p config.Paths) ([]byte, error)
	// StartWitness enables and starts the unit of a witness, and returns notes: none where systemd does not run.
	StartWitness func(ctx context.Context) ([]string, error)
	Version      string
}

// Run carries out one command line (without the program's name) and returns its exit code: 0 fine, 1 degraded or
// failed, 2 usage, 3 no daemon or no quorum, 4 refused, and 128 and the number of the signal where one ended ctx
// (Interruptible) before the command was done. Answers go to stdout, everything else to stderr. It never calls os.Exit.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, hooks Hooks) int {
	return newRunner(stdin, stdout, stderr, hooks).run(ctx, args)
}

// runner is one command line being carried out.
type runner struct {
	in       io.Reader
	lines    *bufio.Reader // reads in, for prompts
	out, err io.Writer
	hooks    Hooks
	paths    config.Paths
	args     []string // as they were given
	warned   map[string]bool
	// unwritten are the password files that this apply is about to write: no warning says that they are missing.
	unwritten []string
	// ctx ends when somebody interrupts the command. serving says that this is the daemon, which then stops in order.
	ctx     context.Context
	serving atomic.Bool
	grace   time.Duration // interruptGrace, but for tests
	colour  colourFlag
	// Tests replace these: the clock for ages, whether stdin and stdout are terminals, and the environment.
	now      func() time.Time
	terminal func() bool
	screen   func() bool
	env      func(string) string
	// examine looks at this machine.
	examine func(context.Context, doctor.Options) doctor.Report
}

func newRunner(stdin io.Reader, stdout, stderr io.Writer, hooks Hooks) *runner {
	return &runner{
		in:       stdin,
		lines:    bufio.NewReader(io.LimitReader(stdin, 4096)),
		out:      stdout,
		err:      stderr,
		hooks:    hooks,
		now:      time.Now,
		examine:  doctor.Examine,
		grace:    interruptGrace,
		colour:   "auto",
		terminal: func() bool { return isTerminal(stdin) },
		screen:   func() bool { return isTerminal(stdout) },
		env:      os.Getenv,
	}
}

// commandError is an error of a command that ran. All other errors that cobra returns are usage errors.
type commandError struct{ err error }

// Error is the wrapped error's text.
func (r commandError) Error() string { return r.err.Error() }

// Unwrap gives the wrapped error.
func (r commandError) Unwrap() error { return r.err }

// exitWith ends a command with an exit code and no message.
type exitWith int

// Error names the code; it is never shown.
func (e exitWith) Error() string { return fmt.Sprintf("exit %d", int(e)) }

func (r *runner) run(ctx context.Context, args []string) int {
	r.ctx = ctx
	return r.interruptible(func() int { return r.execute(args) })
}

func (r *runner) execute(args []string) int {
	root := r.root()
	if args == nil {
		args = []string{} // cobra would take os.Args
	}
	if completing(args) {
		r.completions(root)
	}
	r.args = args
	root.SetArgs(args)
	root.SetIn(r.in)
	root.SetOut(r.out)
	root.SetErr(r.err)
	cmd, err := root.ExecuteContextC(r.ctx)
	var done commandError
	var code exitWith
	switch {
	case err == nil:
		return control.ExitOK
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &done):
		if code, ok := r.interrupted(done.err); ok {
			return code
		}
		r.printError("picket: " + printable(strings.TrimSpace(done.err.Error()+"\n"+suggest(cmd, args))))
		return control.ExitCode(done.err)
	}
	fmt.Fprintf(r.err, "picket: %s\n", printable(usageMessage(cmd, args, err)))
	return control.ExitUsage
}

func (r *runner) root() *cobra.Command {
	var showVersion bool
	root := &cobra.Command{
		Use:   "picket",
		Short: "High-availability cluster manager for Linux",
		Long: `picket is a high-availability cluster manager. It runs a service, such as a virtual
IP, a file system or a daemon, on exactly one node and fails over automatically. To
prevent split brain, it fences a failed node (powers it off and verifies the power
state) before it starts that node's services elsewhere.

To troubleshoot a problem, run these commands in order:
  picket status              show what is wrong and how to fix it
  picket why GROUP|NODE      explain a group's placement or a node's state
  picket explain CODE        describe a reason code such as FENCE_UNPROVEN
  picket events --follow     show events as they happen`,
		Example: `  picket init --name node1 --link eth0=192.168.60.11 --link eth1=10.10.10.11
  picket apply cluster.yaml
  picket switchover web --to node2`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          onlySubcommands,
		RunE: func(cmd *cobra.Command, args []string) error {
			if showVersion {
				r.printVersion()
				return nil
			}
			return needSubcommand(cmd, args)
		},

		SuggestionsMinimumDistance: 2,
	}
	root.CompletionOptions.HiddenDefaultCmd = false
	// Cobra's own version flag would link text/template (see usage).
	root.Flags().BoolVarP(&showVersion, "version", "V", false, "print the version")
	f := root.PersistentFlags()
	f.SortFlags = false
	f.StringVar(&r.paths.ConfigPath, "config", config.DefaultConfigPath, "node configuration `FILE`")
	f.StringVar(&r.paths.StateDir, "state-dir", config.DefaultStateDir, "`DIR` that holds the keys, certificates and Raft log")
	f.StringVar(&r.paths.Socket, "socket", config.DefaultSocket, "`PATH` of the daemon's control socket")
	f.Var(&r.colour, "color", "`WHEN` to use colors: always, never or auto")
	root.AddGroup(&cobra.Group{ID: "look", Title: "Inspection commands:"}, &cobra.Group{ID: "act", Title: "Management commands:"}, &cobra.Group{ID: "setup", Title: "Setup commands:"})
	root.AddCommand(r.status(), r.why(), r.events(), r.alerts(), r.explain(), r.shadow(), r.metrics(), r.doctor(), r.support())
	root.AddCommand(r.apply(), r.config(), r.simulate(), r.reload(), r.debug(), r.web(), r.replica(), r.drbd(), r.switchover())
	root.AddCommand(r.initCluster(), r.join(), r.daemon(), r.importing(), r.witness(), r.version())
	root.AddCommand(r.verbs("")...)
	root.AddCommand(
		parentCommand("group", "act", "Start, stop, restart, move, ban or clean up a resource group", r.verbs("group")...),
		parentCommand("node", "act", "Set a node to standby, maintenance or online, or remove it", r.verbs("node")...),
		parentCommand("key", "act", "Rotate the heartbeat key", r.verbs("key")...),
		parentCommand("ca", "act", "Rotate the cluster's certificate authority (CA)", r.verbs("ca")...),
		parentCommand("upgrade", "act", "Finalize a rolling upgrade", r.verbs("upgrade")...),
		parentCommand("token", "setup", "Create, list or revoke join tokens", r.verbs("token")...))
	root.SetUsageFunc(usage)
	addAliases(root)
	reflow(root)
	return root
}

// runE makes a command's RunE: errors of the body are no usage errors.
func runE(f func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		err := f(cmd, args)
		var code exitWith
		if err == nil || errors.As(err, &code) {
			return err
		}
		return commandError{err}
	}
}

func onlySubcommands(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	err := unknownCommand(cmd, args[0])
	if s := cmd.SuggestionsFor(args[0]); len(s) > 0 {
		return fmt.Errorf("%w; did you mean '%s'?", err, s[0])
	}
	return err
}

func unknownCommand(parent *cobra.Command, name string) error {
	return fmt.Errorf("unknown command '%s' for '%s'", name, parent.CommandPath())
}

func needSubcommand(cmd *cobra.Command, _ []string) error {
	cmd.SetOut(cmd.ErrOrStderr())
	_ = cmd.Help()
	return exitWith(control.ExitUsage)
}

// parentCommand makes a command that only holds others.
func parentCommand(use, group, short string, children ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use:                        use,
		GroupID:                    group,
		Short:                      short,
		Args:                       onlySubcommands,
		RunE:                       needSubcommand,
		SuggestionsMinimumDistance: 2,
	}
	c.AddCommand(children...)
	return c
}

// exactly accepts one argument for each name, which the error messages use.
func exactly(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < len(names):
			return fmt.Errorf("missing argument %s; usage: %s", names[len(args)], cmd.UseLine())
		case len(args) > len(names):
			return fmt.Errorf("unexpected argument '%s'; usage: %s", args[len(names)], cmd.UseLine())
		}
		return nil
	}
}

// query makes a command that asks the daemon one thing and shows the answer, as text or with --json.
func query[T any](r *runner, c *cobra.Command, ask func(ctx context.Context, args []string) (T, error), render func(T) string) *cobra.Command {
	var asJSON bool
	c.RunE = runE(func(cmd *cobra.Command, args []string) error {
		ctx, cancel := timed(cmd)
		defer cancel()
		v, err := ask(ctx, args)
		if err != nil {
			return err
		}
		return r.print(asJSON, v, render(v))
	})
	jsonFlag(c, &asJSON)
	return c
}

func (r *runner) client() *control.Client {
	c := control.NewClient(r.paths.Socket)
	if r.paths.Socket != config.DefaultSocket && r.paths.ConfigPath == config.DefaultConfigPath {
		return c // a daemon with another socket may have another node file, too
	}
	return c.OfNode(r.paths.ConfigPath)
}

// requestTimeout is a little more than the daemon's own limit for a request.
const requestTimeout = 70 * time.Second

func timed(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return context.WithTimeout(cmd.Context(), requestTimeout)
}

// say writes one line to stderr.
func (r *runner) say(format string, args ...any) {
	fmt.Fprintln(r.err, printable(fmt.Sprintf(format, args...)))
}

// prompt asks a person for one line.
func (r *runner) prompt(question string) (string, error) {
	fmt.Fprint(r.err, question)
	line, err := await(r.ctx, func() (string, error) { return r.lines.ReadString('\n') })
	if line != "" {
		err = nil // the end of the input ends a line, too
	}
	return strings.TrimSpace(line), err
}

// answer writes text to stdout, with its marks as colours where there are any.
func (r *runner) answer(s string) {
	if s != "" && !strings.HasSuffix(s, "\n") {
		s += "\n"
	}
	io.WriteString(r.out, paint(fit(s, r.width()), r.palette()))
}

func (r *runner) version() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		GroupID: "setup",
		Short:   "Print the version",
		Args:    exactly(),
		RunE: runE(func(*cobra.Command, []string) error {
			r.printVersion()
			return nil
		}),
	}
}

func (r *runner) printVersion() {
	r.answer(fmt.Sprintf("picket %s (%s, %s/%s)", r.hooks.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH))
}

// print answers with v: in JSON, or rendered.
func (r *runner) print(asJSON bool, v any, text string) error {
	if asJSON {
		return r.json(v)
	}
	r.answer(text)
	return nil
}

func (r *runner) json(v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	r.answer(string(b))
	return nil
}

func jsonFlag(cmd *cobra.Command, v *bool) {
	cmd.Flags().BoolVar(v, "json", false, "print JSON (a stable format to which fields are only added)")
}
