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
	stdin          io.Reader
	promptReader   *bufio.Reader // reads in, for prompts
	stdout, stderr io.Writer
	hooks          Hooks
	paths          config.Paths
	args           []string // as they were given
	warned         map[string]bool
	// pendingPasswordFiles are the password files that this apply is about to write: no warning says that they are missing.
	pendingPasswordFiles []string
	// ctx ends when somebody interrupts the command. serving says that this is the daemon, which then stops in order.
	ctx         context.Context
	isDaemon    atomic.Bool
	gracePeriod time.Duration // interruptGrace, but for tests
	colorMode   colorFlag
	// Tests replace these: the clock for ages, whether stdin and stdout are terminals, and the environment.
	now              func() time.Time
	stdinIsTerminal  func() bool
	stdoutIsTerminal func() bool
	getenv           func(string) string
	// runDoctor looks at this machine.
	runDoctor func(context.Context, doctor.Options) doctor.Report
}

func newRunner(stdin io.Reader, stdout, stderr io.Writer, hooks Hooks) *runner {
	return &runner{
		stdin:            stdin,
		promptReader:     bufio.NewReader(io.LimitReader(stdin, 4096)),
		stdout:           stdout,
		stderr:           stderr,
		hooks:            hooks,
		now:              time.Now,
		runDoctor:        doctor.Examine,
		gracePeriod:      interruptGrace,
		colorMode:        "auto",
		stdinIsTerminal:  func() bool { return isTerminal(stdin) },
		stdoutIsTerminal: func() bool { return isTerminal(stdout) },
		getenv:           os.Getenv,
	}
}

// commandError is an error of a command that ran. All other errors that cobra returns are usage errors.
type commandError struct{ err error }

// Error is the wrapped error's text.
func (r commandError) Error() string { return r.err.Error() }

// Unwrap gives the wrapped error.
func (r commandError) Unwrap() error { return r.err }

// exitCode ends a command with an exit code and no message.
type exitCode int

// Error names the code; it is never shown.
func (e exitCode) Error() string { return fmt.Sprintf("exit %d", int(e)) }

func (r *runner) run(ctx context.Context, args []string) int {
	r.ctx = ctx
	return r.runInterruptible(func() int { return r.execute(args) })
}

func (r *runner) execute(args []string) int {
	root := r.rootCommand()
	if args == nil {
		args = []string{} // cobra would take os.Args
	}
	if isCompletionRequest(args) {
		r.registerCompletions(root)
	}
	r.args = args
	root.SetArgs(args)
	root.SetIn(r.stdin)
	root.SetOut(r.stdout)
	root.SetErr(r.stderr)
	cmd, err := root.ExecuteContextC(r.ctx)
	var cmdErr commandError
	var code exitCode
	switch {
	case err == nil:
		return control.ExitOK
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &cmdErr):
		if code, ok := r.interruptExitCode(cmdErr.err); ok {
			return code
		}
		r.printError("picket: " + sanitize(strings.TrimSpace(cmdErr.err.Error()+"\n"+findSuggestion(cmd, args))))
		return control.ExitCode(cmdErr.err)
	}
	fmt.Fprintf(r.stderr, "picket: %s\n", sanitize(usageMessage(cmd, args, err)))
	return control.ExitUsage
}

func (r *runner) rootCommand() *cobra.Command {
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
		Args:          rejectUnknownSubcommand,
		RunE: func(cmd *cobra.Command, args []string) error {
			if showVersion {
				r.printVersion()
				return nil
			}
			return requireSubcommand(cmd, args)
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
	f.Var(&r.colorMode, "color", "`WHEN` to use colors: always, never or auto")
	root.AddGroup(&cobra.Group{ID: "look", Title: "Inspection commands:"}, &cobra.Group{ID: "act", Title: "Management commands:"}, &cobra.Group{ID: "setup", Title: "Setup commands:"})
	root.AddCommand(r.statusCommand(), r.whyCommand(), r.eventsCommand(), r.alertsCommand(), r.explainCommand(), r.shadowCommand(), r.metricsCommand(), r.doctorCommand(), r.supportCommand())
	root.AddCommand(r.applyCommand(), r.configCommand(), r.simulateCommand(), r.reloadCommand(), r.debugCommand(), r.webCommand(), r.replicaCommand(), r.drbdCommand(), r.switchoverCommand())
	root.AddCommand(r.initCommand(), r.joinCommand(), r.daemonCommand(), r.importCommand(), r.witnessCommand(), r.versionCommand())
	root.AddCommand(r.verbCommands("")...)
	root.AddCommand(
		parentCommand("group", "act", "Start, stop, restart, move, ban or clean up a resource group", r.verbCommands("group")...),
		parentCommand("node", "act", "Set a node to standby, maintenance or online, or remove it", r.verbCommands("node")...),
		parentCommand("key", "act", "Rotate the heartbeat key", r.verbCommands("key")...),
		parentCommand("ca", "act", "Rotate the cluster's certificate authority (CA)", r.verbCommands("ca")...),
		parentCommand("upgrade", "act", "Finalize a rolling upgrade", r.verbCommands("upgrade")...),
		parentCommand("token", "setup", "Create, list or revoke join tokens", r.verbCommands("token")...))
	root.SetUsageFunc(printUsage)
	addAliases(root)
	reflowHelp(root)
	return root
}

// runE makes a command's RunE: errors of the body are no usage errors.
func runE(f func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		err := f(cmd, args)
		var code exitCode
		if err == nil || errors.As(err, &code) {
			return err
		}
		return commandError{err}
	}
}

func rejectUnknownSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	err := unknownCommandError(cmd, args[0])
	if s := cmd.SuggestionsFor(args[0]); len(s) > 0 {
		return fmt.Errorf("%w; did you mean '%s'?", err, s[0])
	}
	return err
}

func unknownCommandError(parent *cobra.Command, name string) error {
	return fmt.Errorf("unknown command '%s' for '%s'", name, parent.CommandPath())
}

func requireSubcommand(cmd *cobra.Command, _ []string) error {
	cmd.SetOut(cmd.ErrOrStderr())
	_ = cmd.Help()
	return exitCode(control.ExitUsage)
}

// parentCommand makes a command that only holds others.
func parentCommand(use, group, short string, children ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use:                        use,
		GroupID:                    group,
		Short:                      short,
		Args:                       rejectUnknownSubcommand,
		RunE:                       requireSubcommand,
		SuggestionsMinimumDistance: 2,
	}
	c.AddCommand(children...)
	return c
}

// exactArgs accepts one argument for each name, which the error messages use.
func exactArgs(names ...string) cobra.PositionalArgs {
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

// queryCommand makes a command that asks the daemon one thing and shows the answer, as text or with --json.
func queryCommand[T any](r *runner, c *cobra.Command, fetch func(ctx context.Context, args []string) (T, error), render func(T) string) *cobra.Command {
	var asJSON bool
	c.RunE = runE(func(cmd *cobra.Command, args []string) error {
		ctx, cancel := requestContext(cmd)
		defer cancel()
		v, err := fetch(ctx, args)
		if err != nil {
			return err
		}
		return r.printResult(asJSON, v, render(v))
	})
	addJSONFlag(c, &asJSON)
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

func requestContext(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return context.WithTimeout(cmd.Context(), requestTimeout)
}

// notef writes one line to stderr.
func (r *runner) notef(format string, args ...any) {
	fmt.Fprintln(r.stderr, sanitize(fmt.Sprintf(format, args...)))
}

// prompt asks a person for one line.
func (r *runner) prompt(question string) (string, error) {
	fmt.Fprint(r.stderr, question)
	line, err := await(r.ctx, func() (string, error) { return r.promptReader.ReadString('\n') })
	if line != "" {
		err = nil // the end of the input ends a line, too
	}
	return strings.TrimSpace(line), err
}

// printText writes text to stdout, with its marks as colours where there are any.
func (r *runner) printText(s string) {
	if s != "" && !strings.HasSuffix(s, "\n") {
		s += "\n"
	}
	io.WriteString(r.stdout, colorize(fitToWidth(s, r.outputWidth()), r.selectPalette()))
}

func (r *runner) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		GroupID: "setup",
		Short:   "Print the version",
		Args:    exactArgs(),
		RunE: runE(func(*cobra.Command, []string) error {
			r.printVersion()
			return nil
		}),
	}
}

func (r *runner) printVersion() {
	r.printText(fmt.Sprintf("picket %s (%s, %s/%s)", r.hooks.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH))
}

// printResult answers with v: in JSON, or rendered.
func (r *runner) printResult(asJSON bool, v any, text string) error {
	if asJSON {
		return r.printJSON(v)
	}
	r.printText(text)
	return nil
}

func (r *runner) printJSON(v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	r.printText(string(b))
	return nil
}

func addJSONFlag(cmd *cobra.Command, v *bool) {
	cmd.Flags().BoolVar(v, "json", false, "print JSON (a stable format to which fields are only added)")
}
