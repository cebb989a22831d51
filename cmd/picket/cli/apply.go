package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

func (r *runner) applyCommand() *cobra.Command {
	var dryRun, asJSON, force, acceptLoss bool
	var revision uint64
	var confirm time.Duration
	c := &cobra.Command{
		Use:     "apply FILE [--dry-run]",
		GroupID: "act",
		Short:   "Apply a cluster configuration to all nodes",
		Long: `Validates FILE ('-' for stdin) and applies it to the whole cluster. If the configuration is
refused, nothing changes. Errors give the file, line and column, and say how to fix them.

Passwords in FILE (ipmitool -P, or a fence agent's password) are not sent to the cluster.
Each one is saved on this machine in a file with mode 0600 next to the node configuration,
and the applied configuration refers to that file instead. Copy the password file to the
other nodes, because any of them may have to use the fence device.

Every node checks that it has the interfaces, devices, scripts, systemd units, agents,
password files and watchdog that it would need. If only some nodes lack something, you get a
warning. If no node can run one of the groups, the configuration is refused (exit code 4)
unless you use --force.

If FILE appears to be an outdated copy, because it lacks something that was added to the
cluster later, you get a warning first. At a terminal you must then confirm, unless you use
--force.

A resource that is already running outside the cluster is adopted on the node where it runs.
If it runs on more than one node, or on a node where its group is not allowed, the
configuration is refused unless you use --force.

Renaming a group restarts its resources. If the group is unmanaged, or its node is in
maintenance mode, the configuration is therefore refused unless you use --force.

With --rollback-after, the cluster restores the previous configuration automatically unless you run
"picket config confirm" in time (docs/how-to/change-configuration.md). Until then, another
configuration can be applied only with --rollback-after.`,
		Example: "  picket apply --dry-run cluster.yaml && picket apply cluster.yaml\n  picket apply cluster.yaml --rollback-after 5m",
		Args:    exactArgs("FILE"),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			op := withRollbackAfterFlag(cmd, control.Operation{DryRun: dryRun, Force: force, AcceptLoss: acceptLoss, Revision: revision}, confirm)
			err := r.applyFile(cmd, args[0], op, asJSON)
			if err == nil && !asJSON && r.stdoutIsTerminal() {
				r.printText("\n" + hintAfterApply(dryRun))
			}
			return err
		}),
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "check the file against the running cluster without applying it")
	addForceFlag(c, &force)
	operate.AddAcceptLossFlag(c.Flags(), &acceptLoss)
	addRollbackAfterFlag(c, &confirm)
	c.Flags().Uint64Var(&revision, "revision", 0, "apply only if `N` is the current revision (see picket config show)")
	addJSONFlag(c, &asJSON)
	return c
}

func addForceFlag(c *cobra.Command, v *bool) {
	c.Flags().BoolVar(v, "force", false, "apply even if no node can run one of the groups, a resource is running where it is not allowed, "+
		"or a group is renamed while it is unmanaged or in maintenance mode")
}

// applyFile applies a cluster configuration file with the options in op (DryRun, Force and Revision, and
// those of withRollbackAfterFlag). It first moves any passwords in the file to local password files, so that they never reach the Raft log.
func (r *runner) applyFile(cmd *cobra.Command, file string, op control.Operation, asJSON bool) error {
	clean, secrets, err := r.readConfigAndExtractPasswords(file)
	if err != nil {
		return err
	}
	for _, s := range secrets {
		r.pendingPasswordFiles = append(r.pendingPasswordFiles, s.Path)
	}
	// A password file that this machine lacks is a change even if the configuration is already active.
	newPasswords := slices.ContainsFunc(secrets, func(s config.PasswordFile) bool { _, err := os.Stat(s.Path); return errors.Is(err, fs.ErrNotExist) })
	dryRun := op.DryRun
	if err := r.confirmIfOutdated(cmd, fileLabel(file), clean, dryRun || op.Force); err != nil {
		return err
	}
	check := op
	check.Kind, check.File, check.Text, check.DryRun = cmp.Or(op.Kind, operate.ApplyCheck), fileLabel(file), clean.Config.Source, true
	if dryRun {
		for _, s := range secrets {
			r.notef("note: the password for fence device %s of %s would be moved to %s", s.Device, s.Node, s.Path)
		}
		a, err := r.sendOperation(cmd, check)
		if err != nil {
			return err
		}
		a.Changed = a.Changed || newPasswords
		return r.printChanges(a, asJSON)
	}
	if len(secrets) > 0 { // Check first, so that no password file is written for a configuration that the cluster refuses.
		if _, err := r.sendOperation(cmd, check); err != nil {
			return err
		}
	}
	undo, err := r.writePasswordFiles(secrets)
	if err != nil {
		return err
	}
	r.pendingPasswordFiles = nil
	op.Kind, op.File, op.Text = cmp.Or(op.Kind, operate.Apply), check.File, check.Text
	a, err := r.sendOperation(cmd, op)
	if err != nil {
		var e *control.Error
		// If the outcome is unknown, the configuration may have been applied and would need its password files.
		if !errors.As(err, &e) || e.Class != control.ClassUnknown {
			undo()
		}
		return err
	}
	a.Changed = a.Changed || newPasswords
	return r.printChanges(a, asJSON)
}

// printChanges prints the changes that an apply or a rollback makes, followed by the planned steps.
func (r *runner) printChanges(a control.Answer, asJSON bool) error {
	if asJSON {
		return r.printJSON(a)
	}
	r.printText(display.Printable(a.Text))
	for _, c := range a.Changes {
		r.printText("  " + display.Printable(c))
	}
	if len(a.Steps) > 0 {
		r.printText("planned steps:\n" + renderSteps(a.Steps))
	}
	if p := a.PendingConfirmation; p != nil {
		r.printText(display.Printable(p.Text + "; " + p.Action))
	}
	return nil
}

// fileLabel returns the name by which messages refer to file, where "-" means stdin.
func fileLabel(file string) string {
	if file == "-" {
		return "stdin"
	}
	return file
}

// readConfigFile returns the contents of a configuration file, or of stdin if file is "-".
func (r *runner) readConfigFile(file string) ([]byte, error) {
	if fi, err := os.Stat(file); file != "-" && err == nil && fi.IsDir() {
		return nil, control.Usage("cannot read the configuration: %s is a directory", file)
	}
	data, err := r.readFile(file, 2*state.MaxConfigSource+5) // A file of the maximum size is twice as large in UTF-16.
	if err != nil {
		return nil, control.Usage("cannot read the configuration: %v", err)
	}
	return data, refuseSecretAsConfiguration(file, data)
}

// readClusterConfig reads and parses a cluster configuration that is to replace the active one, and prints its
// warnings and parse errors to stderr.
func (r *runner) readClusterConfig(file string) (config.Cluster, error) {
	data, err := r.readConfigFile(file)
	if err != nil {
		return config.Cluster{}, err
	}
	c, err := config.ParseCluster(fileLabel(file), data)
	if config.IsTemplateError(err) {
		ctx, cancel := context.WithTimeout(context.Background(), storedRevisionsTimeout)
		defer cancel()
		active, _ := r.client().Config(ctx, 0) // The active revision may be older than the history.
		sources := []string{active.Source}
		for _, v := range r.fetchRevisions(ctx) {
			sources = append(sources, v.Source)
		}
		c, err = config.ParseClusterUpdate(fileLabel(file), data, sources...)
	}
	if err != nil {
		fmt.Fprintln(r.stderr, err)
		r.printedError = control.Usage("%s", err)
		return c, exitCode(control.ExitUsage)
	}
	for _, w := range c.Warnings {
		r.warnOnce(w)
	}
	return c, nil
}

// storedRevisionsTimeout limits the search for a stored revision that contains a line with template syntax.
const storedRevisionsTimeout = 15 * time.Second

// readConfigAndExtractPasswords reads a cluster configuration and returns it in the form in which it is applied, with
// each password replaced by the path of a password file. It also returns those files, but does not write them.
func (r *runner) readConfigAndExtractPasswords(file string) (config.Cluster, []config.PasswordFile, error) {
	c, err := r.readClusterConfig(file)
	if err != nil {
		return c, nil, err
	}
	dir, err := filepath.Abs(filepath.Dir(r.paths.ConfigPath))
	if err != nil {
		return c, nil, err
	}
	clean, secrets, err := config.ExternalizePasswords(fileLabel(file), c, dir)
	if err != nil {
		return c, nil, control.Usage("%s", err)
	}
	return clean, secrets, nil
}

// writePasswordFiles writes each password to its file with mode 0600, and returns a function that removes the
// files that it created. It refuses to overwrite a file with different contents, because that file may hold the
// password that works.
func (r *runner) writePasswordFiles(files []config.PasswordFile) (undo func(), err error) {
	var created []string
	undo = func() {
		for _, p := range created {
			if err := os.Remove(p); err == nil {
				r.notef("note: removed the new password file %s", p)
			}
		}
	}
	for _, f := range files {
		existing, err := os.ReadFile(f.Path)
		switch {
		case err == nil && bytes.Equal(bytes.TrimRight(existing, "\r\n"), []byte(f.Password)):
		case err == nil:
			undo()
			return nil, control.Refused("", fmt.Sprintf("%s already exists, and its password differs from the one given with %s for %s",
				f.Path, strings.TrimSuffix(f.Was, ":"), f.Node),
				"write the correct password to that file and use "+f.Is+" instead of "+f.Was)
		case !errors.Is(err, fs.ErrNotExist):
			undo()
			return nil, control.Refused("", fmt.Sprintf("cannot read the password file for %s: %v", f.Node, err), "run the command as root")
		default:
			if err := atomicfile.Write(f.Path, []byte(f.Password+"\n"), 0o600); err != nil {
				undo()
				return nil, control.Refused("", fmt.Sprintf("cannot write the password file for %s: %v", f.Node, err),
					"run the command as root, or use "+f.Is+" instead of "+f.Was)
			}
			created = append(created, f.Path)
		}
		r.notef("warning: the password for fence device %s of %s was saved in %s (mode 0600); copy that file to the other nodes, and use %s instead of %s in your configuration",
			f.Device, f.Node, f.Path, f.Is, f.Was)
	}
	return undo, nil
}

// compareTimeout limits the comparison with the stored revisions. It is short because the result is used only
// for a warning.
const compareTimeout = 2 * time.Second

// confirmIfOutdated warns if applying c would remove something that was added to the cluster after the file was
// copied. At a terminal it then asks for confirmation, unless skipPrompt is set. A script continues without a
// prompt.
func (r *runner) confirmIfOutdated(cmd *cobra.Command, file string, c config.Cluster, skipPrompt bool) error {
	lost, currentRevision := r.findMissedAdditions(cmd, c)
	for _, l := range lost {
		by := ""
		if l.Added.By != "" {
			by = " by " + l.Added.By
		}
		r.notef("warning: %s does not contain %s, which was added %s ago%s (revision %d); the file may be an outdated copy", file, l.Thing,
			formatSince(l.Added.At, r.now()), by, l.Added.Revision)
	}
	if len(lost) == 0 {
		return nil
	}
	r.notef("To see the current configuration, run 'picket config show'. To restore it later, run: picket config rollback %d", currentRevision)
	if skipPrompt || !r.mayPrompt() {
		return nil
	}
	a, _ := r.prompt("Apply it anyway? (yes/no) ")
	if a = strings.ToLower(a); a != "y" && a != "yes" {
		return control.Refused("", "the configuration was not applied", "")
	}
	return nil
}

// findMissedAdditions returns what has been added to the cluster configuration since c was copied from an
// earlier revision, and the number of the current revision. It returns nothing if the daemon does not respond.
func (r *runner) findMissedAdditions(cmd *cobra.Command, c config.Cluster) ([]config.MissedAddition, uint64) {
	ctx, cancel := context.WithTimeout(cmd.Context(), compareTimeout)
	defer cancel()
	current, err := r.client().Config(ctx, 0)
	if err != nil || current.Source == "" || current.Source == c.Config.Source {
		return nil, 0
	}
	parsed, err := config.ParseStoredCluster("", []byte(current.Source))
	if err != nil || len(config.RemovedGroupsAndResources(&parsed.Config, &c.Config)) == 0 {
		return nil, 0
	}
	return config.FindMissedAdditions(r.fetchRevisions(ctx), c), current.Revision
}

// fetchRevisions returns the stored revisions of the cluster configuration, oldest first. It returns nothing if
// the daemon does not respond.
func (r *runner) fetchRevisions(ctx context.Context) []config.Version {
	list, err := r.client().ConfigHistory(ctx)
	if err != nil {
		return nil
	}
	var versions []config.Version
	for _, h := range list {
		t, err := r.client().Config(ctx, h.Revision)
		if err != nil {
			return nil
		}
		versions = append(versions, config.Version{Revision: h.Revision, At: h.Applied, By: h.By, Source: t.Source})
	}
	return versions
}
