package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

func (r *runner) bootstrapCommand() *cobra.Command {
	var file string
	var timeout time.Duration
	var dryRun, asJSON bool
	c := &cobra.Command{
		Use:     "bootstrap [--file FILE] [--timeout TIME] [--dry-run]",
		GroupID: "setup",
		Short:   "Form or join a cluster from a list of seeds and a pre-shared secret",
		Long: `Forms a cluster without a prescribed order and without join tokens. Run the command on every
machine, with the same bootstrap configuration and the same secret file:

  cluster: prod
  seeds: [192.168.60.11, 192.168.60.12, 192.168.60.13]
  secret_file: /etc/picket/bootstrap.secret
  configuration: /etc/picket/cluster.yaml

If a seed belongs to the cluster, this machine joins it. Otherwise the cluster is founded, but
only after every seed has answered that it belongs to none. The command starts the daemon,
and returns when all seeds are online and the cluster configuration has been applied. It
never replaces a configuration that the cluster already has.

The command is safe to interrupt and to repeat. It exits with code 7 if the timeout expires.
picket-bootstrap.service runs it at boot. See docs/how-to/bootstrap.md.`,
		Example: "  picket bootstrap\n  picket bootstrap --timeout 5m --json",
		Args:    rejectUnknownSubcommand,
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			if timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, timeout)
				defer cancel()
			}
			res, err := r.bootstrapFromFile(ctx, cmd, file, dryRun)
			if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return r.reportBootstrapTimeout(res, timeout, asJSON)
			}
			if conflict, ok := errors.AsType[*config.ConflictError](err); ok {
				return refusedConflict{conflict}
			}
			if err != nil {
				return err
			}
			return r.printResult(asJSON, res, renderBootstrap(res, dryRun))
		}),
	}
	c.Flags().StringVar(&file, "file", config.DefaultBootstrapPath, "bootstrap configuration `FILE`")
	c.Flags().Var((*timeoutFlag)(&timeout), "timeout", "give up after this `TIME`, such as 5m; 0 waits without a limit")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "check the files and report what would be done, without changing anything")
	addJSONFlag(c, &asJSON)
	c.AddCommand(r.bootstrapSecretCommand(), r.bootstrapInstallCommand())
	c.AddCommand(r.verbCommands("bootstrap")...)
	return c
}

// refusedConflict gives a conflict the exit code of a refusal, after which picket-bootstrap.service does not retry.
type refusedConflict struct{ *config.ConflictError }

func (e refusedConflict) Error() string { return e.ConflictError.Error() + "\n" + e.Advice() }

func (e refusedConflict) Unwrap() []error {
	return []error{control.Refused("", e.Error(), ""), e.ConflictError}
}

// bootstrapFromFile runs the bootstrap, and begins again whenever the file or the host name changes. The command
// may wait for days under systemd, and a correction must be enough to let it continue.
func (r *runner) bootstrapFromFile(ctx context.Context, cmd *cobra.Command, file string, dryRun bool) (config.BootstrapResult, error) {
	var earlier config.BootstrapResult
	for {
		b, text, err := r.readBootstrap(file)
		if err != nil {
			return earlier, err
		}
		host, _ := os.Hostname() // An empty name is refused below, if it is needed.
		o, err := r.newBootstrapOptions(cmd, b, host, dryRun)
		if err != nil {
			return earlier, err
		}
		runCtx, stop := context.WithCancel(ctx)
		if file != "-" { // Standard input cannot be read again.
			go cancelOnChange(runCtx, stop, host, file, text)
		}
		res, err := r.hooks.Bootstrap(runCtx, o)
		interrupted := runCtx.Err() != nil
		stop()
		res.Founded, res.Joined, res.Applied = res.Founded || earlier.Founded, res.Joined || earlier.Joined, res.Applied || earlier.Applied
		res.Changed = res.Changed || r.changed
		if r.changed = res.Changed && !dryRun; err == nil || !interrupted || ctx.Err() != nil {
			return res, err
		}
		r.notef("%s or the host name has changed, so the bootstrap continues with the new settings", file)
		earlier = res
	}
}

// cancelOnChange calls cancel if the host name is no longer host, or if a regular file no longer contains original. A
// change of the file counts once two consecutive checks agree, so that a half-written file is not read.
func cancelOnChange(ctx context.Context, cancel func(), host, file string, original []byte) {
	info, err := os.Stat(file)
	isRegular := err == nil && info.Mode().IsRegular()
	for previous, current := original, original; ; previous = current {
		if !bounded.Sleep(ctx, time.Second) {
			return
		}
		if isRegular {
			current, _ = os.ReadFile(file) // A file that was removed also counts as changed.
		}
		if now, _ := os.Hostname(); now != host || !bytes.Equal(current, original) && bytes.Equal(current, previous) {
			cancel()
		}
	}
}

// readBootstrap reads and parses a bootstrap configuration, and also returns its text. It prints parse errors to
// stderr.
func (r *runner) readBootstrap(file string) (config.Bootstrap, []byte, error) {
	text, err := r.readFile(file, 2*config.MaxNodeFile+5) // A file of the maximum size is twice as large in UTF-16.
	if err != nil {
		return config.Bootstrap{}, nil, control.Usage("cannot read the bootstrap configuration: %v; docs/how-to/bootstrap.md describes the file", err)
	}
	if err := refuseSecretAsConfiguration(file, text); err != nil {
		return config.Bootstrap{}, nil, err
	}
	b, err := config.ParseBootstrap(fileLabel(file), text, func(address string) error {
		_, _, err := operate.ParseWitness(address, false)
		return err
	})
	if err != nil {
		fmt.Fprintln(r.stderr, err)
		r.printedError = control.Usage("%s", err)
		return b, nil, exitCode(control.ExitUsage)
	}
	return b, text, nil
}

// newBootstrapOptions completes a bootstrap configuration, and connects it to this command line.
func (r *runner) newBootstrapOptions(cmd *cobra.Command, b config.Bootstrap, host string, dryRun bool) (o config.BootstrapOptions, err error) {
	if b.Witness, _, err = operate.ParseWitness(cmp.Or(b.Witness, "none"), false); err != nil {
		return o, err
	}
	if b.Name == "" {
		b.Name = nodeNameFromHost(host)
		if _, statErr := os.Stat(r.paths.ConfigPath); statErr != nil { // An existing node keeps its name.
			if err := ids.CheckName("host name", b.Name); err != nil || b.Name == "localhost" {
				return o, control.Usage("the host name '%s' cannot be a node name: set another host name, or set 'name' in the bootstrap configuration", host)
			}
		}
	}
	return config.BootstrapOptions{
		Paths:              r.paths,
		Bootstrap:          b,
		DryRun:             dryRun,
		Report:             func(text string) { r.notef("%s", text) },
		CheckConfiguration: func() error { _, _, err := r.readFirstConfiguration(b); return err },
		SavePasswords: func() error {
			_, passwords, err := r.readFirstConfiguration(b)
			if err != nil {
				return err
			}
			// In a cluster that is already in use, an existing file may hold a password that was changed since.
			return r.savePasswords(slices.DeleteFunc(passwords, func(p config.PasswordFile) bool {
				_, err := os.Stat(p.Path)
				return !errors.Is(err, fs.ErrNotExist)
			}))
		},
		ApplyConfiguration: func(ctx context.Context) (uint64, error) {
			c, passwords, err := r.readFirstConfiguration(b)
			if err == nil {
				err = r.savePasswords(passwords)
			}
			if err != nil {
				return 0, err
			}
			defer cmd.SetContext(cmd.Context())
			cmd.SetContext(ctx)
			a, err := r.sendOperation(cmd, control.Operation{Kind: operate.Apply, File: b.Configuration, Text: c.Config.Source, IfUnconfigured: true})
			return a.Index, err
		},
	}, nil
}

// readFirstConfiguration reads the cluster configuration that b names, and extracts its passwords.
func (r *runner) readFirstConfiguration(b config.Bootstrap) (config.Cluster, []config.PasswordFile, error) {
	c, passwords, err := r.readConfigAndExtractPasswords(b.Configuration)
	if err == nil && c.Config.Cluster != b.Cluster {
		err = control.Usage("%s is for cluster %s, but the bootstrap configuration has 'cluster: %s': use the same name in both", b.Configuration, c.Config.Cluster, b.Cluster)
	}
	return c, passwords, err
}

// savePasswords writes the password files that are missing, and refuses one that holds another password. Every
// machine saves the passwords, because only one applies the configuration and all must be able to fence.
func (r *runner) savePasswords(passwords []config.PasswordFile) error {
	passwords = slices.DeleteFunc(passwords, func(p config.PasswordFile) bool {
		saved, err := os.ReadFile(p.Path)
		return err == nil && strings.TrimRight(string(saved), "\r\n") == p.Password
	})
	if len(passwords) == 0 {
		return nil
	}
	_, err := r.writePasswordFiles(passwords)
	r.changed = r.changed || err == nil
	return err
}

func (r *runner) reportBootstrapTimeout(res config.BootstrapResult, timeout time.Duration, asJSON bool) error {
	e := control.Unavailable("", strings.Join(append([]string{fmt.Sprintf("the bootstrap did not complete within %v", timeout)}, res.Pending...), "\n  "), "")
	if asJSON {
		if err := r.printJSON(struct {
			config.BootstrapResult
			Error *control.Error `json:"error"`
		}{res, e}); err != nil {
			return err
		}
	}
	r.printError("picket: " + display.Printable(e.Text))
	return exitCode(control.ExitTimeout)
}

func renderBootstrap(res config.BootstrapResult, dryRun bool) string {
	text := fmt.Sprintf("%s is a node of cluster %s (id %s), ", res.Node, res.Cluster, res.ClusterID)
	if res.Revision == 0 {
		text += "which has no configuration yet."
	} else {
		text += fmt.Sprintf("with configuration revision %d.", res.Revision)
	}
	switch {
	case dryRun && len(res.Pending) > 0:
		text = "The files are valid, and nothing was changed.\n  " + strings.Join(res.Pending, "\n  ")
	case !res.Changed:
		text = "Nothing to change: " + text
	}
	return display.Printable(text)
}
