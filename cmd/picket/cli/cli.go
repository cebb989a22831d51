// Package cli implements picket's command line. It communicates with the daemon only through the control
// socket.
//
// Most commands that change the cluster are generated from the verbs of package operate (see verbs.go).
// Commands such as init, join and daemon are supplied as Hooks, because this package does not know how a node
// is assembled. The functions whose names begin with "render" turn a response from the daemon into text and
// have no other effect.
package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/doctor"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

// Hooks implements the commands that need access to a node's internals. control.ExitCode maps the error that a
// hook returns to the command's exit code.
type Hooks struct {
	// Daemon runs a node until ctx is done, and then shuts it down gracefully.
	Daemon func(ctx context.Context, o config.DaemonOptions) error
	// Check validates a node's files as Daemon would, without starting anything, and returns the version of
	// this binary. kinds is the number of kinds of Raft log entries that the running daemon supports, or 0 if
	// no daemon is running.
	Check func(p config.Paths, kinds int) (version string, err error)
	// Units brings the systemd units up to date with this binary, and returns notes for the user. installed is
	// true if a package has just installed the units.
	Units func(ctx context.Context, installed bool) ([]string, error)
	// Init creates a cluster with this machine as its only node. It leaves no files behind if it fails.
	Init func(ctx context.Context, o config.InitOptions) (config.InitResult, error)
	// Join adds this machine to an existing cluster. It leaves no files behind if it fails.
	Join func(ctx context.Context, o config.JoinOptions) (config.JoinResult, error)
	// Bootstrap forms or joins a cluster. BootstrapRecord returns the public record with which an operation
	// installs the bootstrap secret from a file, and a warning about that file, if any.
	Bootstrap       func(ctx context.Context, o config.BootstrapOptions) (config.BootstrapResult, error)
	BootstrapRecord func(p config.Paths, secretFile string) (record, warning string, err error)
	// EndShadow removes this machine's node of a shadow cluster, and returns a description of what it did.
	EndShadow func(ctx context.Context, p config.Paths) ([]string, error)
	// Decisions lists the decisions that are saved on this machine. It does not need a daemon.
	Decisions func(p config.Paths) ([]control.SavedDecision, error)
	// Replay recomputes the decision that is saved in file. It does not need a daemon.
	Replay func(p config.Paths, file string) (control.Replay, error)
	// BrowserCA returns the CA certificate that a browser needs in order to trust the web UI of the cluster's
	// nodes. It does not need a daemon.
	BrowserCA func(p config.Paths) ([]byte, error)
	// StartWitness enables and starts the systemd unit of the witness server, and returns notes for the user.
	// It returns no notes if systemd is not running.
	StartWitness func(ctx context.Context) ([]string, error)
	// Version is the version of this binary.
	Version string
}

// Run executes one command line, given without the program name, and returns its exit code. The common codes
// are 0 for success, 1 for a failure or a degraded cluster, 2 for invalid usage, 3 if there is no daemon or no
// quorum, and 4 for a refusal. If a signal cancels ctx (see Interruptible) before the command has finished, the
// code is 128 plus the signal number.
//
// Results go to stdout and everything else to stderr. Run never calls os.Exit.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, hooks Hooks) int {
	return newRunner(stdin, stdout, stderr, hooks).run(ctx, args)
}

// runner holds the state of one invocation of the command line.
type runner struct {
	stdin          io.Reader
	promptReader   *bufio.Reader // buffers stdin for prompts
	stdout, stderr io.Writer
	hooks          Hooks
	paths          config.Paths
	args           []string // the original arguments
	// jsonRequested is true if the command has --json, and printedJSON once it has printed its result.
	jsonRequested, printedJSON bool
	// changed is true once the command has changed something, so that a later failure can report that.
	changed bool
	// printedError is the reason why the command fails, if the command has printed it and returns an exitCode.
	printedError error
	// lastOperation is the latest operation that the daemon has accepted, and lastAnswer is its answer.
	lastOperation control.Operation
	lastAnswer    control.Answer
	// warned holds the warnings that have already been printed.
	warned map[string]bool
	// pendingPasswordFiles lists the password files that apply is about to write. Warnings that mention them
	// are suppressed, because the files are expected to be missing.
	pendingPasswordFiles []string
	// ctx is canceled when the command is interrupted.
	ctx context.Context
	// isDaemon is set once the command runs as the daemon or the witness server, which may take as long as it
	// needs to shut down gracefully.
	isDaemon    atomic.Bool
	gracePeriod time.Duration // interruptGrace, except in tests
	colorMode   colorFlag
	// Tests replace these functions, which provide the clock for computing ages, terminal detection and the
	// environment.
	now              func() time.Time
	stdinIsTerminal  func() bool
	stdoutIsTerminal func() bool
	getenv           func(string) string
	// runDoctor runs the checks of "picket doctor" on this machine.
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
		runDoctor:        doctor.RunChecks,
		gracePeriod:      interruptGrace,
		colorMode:        "auto",
		stdinIsTerminal:  func() bool { return isTerminal(stdin) },
		stdoutIsTerminal: func() bool { return isTerminal(stdout) },
		getenv:           os.Getenv,
	}
}

// commandError wraps an error that a command returned while it was running. Any other error from cobra, except
// an exitCode, is a usage error.
type commandError struct{ err error }

// Error returns the message of the wrapped error.
func (r commandError) Error() string { return r.err.Error() }

// Unwrap returns the wrapped error.
func (r commandError) Unwrap() error { return r.err }

// exitCode is an error that ends a command with the given exit code and no message.
type exitCode int

// Error implements the error interface. The message is never shown to the user.
func (e exitCode) Error() string { return fmt.Sprintf("exit %d", int(e)) }

func (r *runner) run(ctx context.Context, args []string) int {
	r.ctx = ctx
	return r.runInterruptible(func() int { return r.execute(args) })
}

func (r *runner) execute(args []string) int {
	root := r.rootCommand()
	if args == nil {
		args = []string{} // Given nil, cobra would use os.Args.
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
		r.printFailureJSON(cmd, cmp.Or(r.printedError, errors.New("the command failed; its standard error has the details")))
		return int(code)
	case errors.As(err, &cmdErr):
		r.printFailureJSON(cmd, cmdErr.err)
		if code, ok := r.interruptExitCode(cmdErr.err); ok {
			return code
		}
		r.printError("picket: " + display.Printable(strings.TrimSpace(cmdErr.err.Error())))
		return control.ExitCode(cmdErr.err)
	}
	message := usageMessage(cmd, args, err)
	r.printFailureJSON(cmd, control.Usage("%s", message))
	fmt.Fprintf(r.stderr, "picket: %s\n", display.Printable(message))
	return control.ExitUsage
}

func (r *runner) rootCommand() *cobra.Command {
	var showVersion bool
	root := &cobra.Command{
		Use:              "picket",
		Short:            "High-availability cluster manager for Linux",
		Long:             "picket is a high-availability cluster manager. For details: picket help COMMAND",
		SilenceErrors:    true,
		SilenceUsage:     true,
		Args:             rejectUnknownSubcommand,
		PersistentPreRun: func(cmd *cobra.Command, _ []string) { r.jsonRequested = isJSONRequested(cmd, nil) },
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
	// Cobra's own version flag would link text/template into the binary (see printUsage).
	root.Flags().BoolVarP(&showVersion, "version", "V", false, "print the version")
	f := root.PersistentFlags()
	f.SortFlags = false
	f.StringVar(&r.paths.ConfigPath, "config", config.DefaultConfigPath, "node configuration `FILE`")
	f.StringVar(&r.paths.StateDir, "state-dir", config.DefaultStateDir, "`DIR` that holds the keys, certificates and Raft log")
	f.StringVar(&r.paths.Socket, "socket", config.DefaultSocket, "`PATH` of the daemon's control socket")
	f.Var(&r.colorMode, "color", "`WHEN` to use colors: always, never or auto")
	root.AddGroup(&cobra.Group{ID: "look", Title: "Inspection commands:"}, &cobra.Group{ID: "act", Title: "Management commands:"}, &cobra.Group{ID: "setup", Title: "Setup commands:"})
	root.AddCommand(r.statusCommand(), r.whyCommand(), r.eventsCommand(), r.alertsCommand(), r.explainCommand(), r.shadowCommand(), r.metricsCommand(), r.doctorCommand(), r.supportCommand(), r.waitCommand())
	root.AddCommand(r.applyCommand(), r.configCommand(), r.simulateCommand(), r.reloadCommand(), r.debugCommand(), r.webCommand(), r.replicaCommand(), r.drbdCommand())
	root.AddCommand(r.initCommand(), r.joinCommand(), r.bootstrapCommand(), r.daemonCommand(), r.importCommand(), r.witnessCommand(), r.versionCommand())
	root.AddCommand(r.fenceCommand(), r.postgresqlCommand())
	root.AddCommand(
		withModeTable(parentCommand("group", "act", "Start, stop, restart, move, ban or clean up a resource group", r.verbCommands("group")...)),
		withModeTable(parentCommand("node", "act", "Drain, fence or remove a node, or set it to standby, maintenance or online",
			append(r.verbCommands("node"), r.drainCommand(), r.undrainCommand())...)),
		parentCommand("key", "act", "Rotate the heartbeat key", r.verbCommands("key")...),
		parentCommand("ca", "act", "Rotate the cluster's certificate authority (CA)", r.verbCommands("ca")...),
		parentCommand("upgrade", "act", "Finalize a rolling upgrade", r.verbCommands("upgrade")...),
		parentCommand("token", "setup", "Create, list or revoke join tokens", r.verbCommands("token")...))
	root.SetUsageFunc(printUsage)
	r.addWaitFlags(root)
	reflowHelp(root)
	return root
}

// wrapRunErrors adapts f for use as a command's RunE. It wraps the errors of f in commandError, so that they are not
// treated as usage errors.
func wrapRunErrors(f func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		err := f(cmd, args)
		var code exitCode
		if err == nil || errors.As(err, &code) {
			return err
		}
		return commandError{err}
	}
}

// rejectUnknownSubcommand validates the arguments of a command that accepts only subcommands. It suggests a
// similar subcommand if there is one.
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

// requireSubcommand prints the help to stderr and exits with a usage error. By default, cobra would report
// success for a missing subcommand.
func requireSubcommand(cmd *cobra.Command, _ []string) error {
	cmd.SetOut(cmd.ErrOrStderr())
	_ = cmd.Help()
	return exitCode(control.ExitUsage)
}

// parentCommand returns a command whose only purpose is to hold subcommands.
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

// exactArgs returns a validator that requires exactly one argument for each name. The names appear in its error
// messages.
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

// configureQueryCommand sets up c to send one request to the daemon and to print the response, either rendered as text
// or, with --json, as JSON. It returns c.
func configureQueryCommand[T any](r *runner, c *cobra.Command, fetch func(ctx context.Context, args []string) (T, error), render func(T) string) *cobra.Command {
	var asJSON bool
	c.RunE = wrapRunErrors(func(cmd *cobra.Command, args []string) error {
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
		return c // A daemon with a different socket may also have a different node configuration.
	}
	return c.WithNodeConfigPath(r.paths.ConfigPath)
}

// requestTimeout is slightly longer than the daemon's own time limit for a request.
const requestTimeout = 70 * time.Second

func requestContext(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return context.WithTimeout(cmd.Context(), requestTimeout)
}

func (r *runner) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		GroupID: "setup",
		Short:   "Print the version",
		Args:    exactArgs(),
		RunE: wrapRunErrors(func(*cobra.Command, []string) error {
			r.printVersion()
			return nil
		}),
	}
}

func (r *runner) printVersion() {
	r.printText(fmt.Sprintf("picket %s (%s, %s/%s)", r.hooks.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH))
}
