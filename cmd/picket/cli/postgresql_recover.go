package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources/postgresql"
)

// recoveryTargetFlags describes the flags that correspond to PostgreSQL's recovery targets.
var recoveryTargetFlags = map[string]string{
	"target":      "with the `VALUE` immediate, recover only to the end of the backup",
	"target-lsn":  "recover up to this WAL `POSITION`",
	"target-name": "recover up to the restore point with this `NAME`",
	"target-time": "recover up to this `TIMESTAMP`",
	"target-xid":  "recover up to the transaction with this `ID`",
}

var targetTimeline = lazyregexp.New(`^(|latest|current|[1-9][0-9]*)$`)

func (r *runner) postgresqlRecoverCommand() *cobra.Command {
	x := replicaOrder{runner: r}
	var o postgresql.RecoveryOptions
	var confirm string
	c := &cobra.Command{
		Use:   "recover [GROUP] --node NODE [--target-time TIMESTAMP] [--dry-run]",
		Short: "Return the database to a backup that was restored on one node",
		Long: `Performs a point-in-time recovery of the whole cluster, from a backup that you have restored
into the data directory on NODE. The command says what will be discarded, and asks for
confirmation. It then stops GROUP, replays the archive on NODE, accepts the loss of all later
writes, and starts GROUP there. The other nodes are not changed unless the replay succeeds.

Without a target option, the recovery settings in the restored directory apply. If the command is
interrupted, run it again. See docs/how-to/postgresql-backups.md.

Exit codes: 0 the recovered database is running, 4 the request was refused, 7 the timeout expired,
8 the recovery has failed.`,
		Example: "  picket postgresql recover db --node node1 --target-time '2026-05-04 09:30:00+02'",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			for name := range recoveryTargetFlags {
				if f := cmd.Flags().Lookup(name); f.Changed {
					if o.Target != "" || f.Value.String() == "" {
						return control.Usage("give at most one recovery target, which must not be empty")
					}
					o.TargetParameter, o.Target = "recovery_"+strings.ReplaceAll(name, "-", "_"), f.Value.String()
				}
			}
			if !targetTimeline.MatchString(o.Timeline) {
				return control.Usage("--target-timeline must be latest, current or a decimal number")
			}
			if err := x.find(cmd.Context(), args); err != nil {
				return err
			}
			return x.recoverCluster(cmd, o, confirm)
		}),
	}
	x.addFlags(c, "the `NODE` on which the backup has been restored")
	f := c.Flags()
	for name, usage := range recoveryTargetFlags {
		f.String(name, "", usage)
	}
	f.StringVar(&o.Timeline, "target-timeline", "", "follow this `TIMELINE`: latest, current or a number")
	f.StringVar(&o.RestoreCommand, "restore-command", "", "fetch WAL with this `COMMAND` instead of restore_command")
	f.StringVar(&confirm, "confirm", "", "repeat the name of the `NODE` to confirm without a prompt")
	return c
}

// describeRecovery says what a recovery does and what it discards.
func (x *replicaOrder) describeRecovery(plan postgresql.RecoveryPlan) string {
	what := "The data"
	if plan.BackupTime != "" {
		what = "The backup of " + plan.BackupTime
	}
	text := display.Line(fmt.Sprintf("%s in %s on %s will be recovered to %s.", what, plan.DataDir, x.node, plan.Target))
	if plan.FirstStart {
		return text
	}
	if x.db.group.Owner != "" {
		text += fmt.Sprintf("\nGroup %s is running on %s, and will be stopped.", x.db.group.Name, x.db.group.Owner)
	}
	text += "\nAll transactions that were committed after that point will be discarded."
	for _, c := range x.db.replicas {
		if c.Node != x.node {
			text += fmt.Sprintf("\nThe replica on %s will be replaced. If there is space, its data is kept in DIRECTORY.before-DATE.", c.Node)
		}
	}
	return text
}

func (x *replicaOrder) recoverCluster(cmd *cobra.Command, o postgresql.RecoveryOptions, confirm string) error {
	ctx, group := cmd.Context(), x.db.group.Name
	var plan postgresql.RecoveryPlan
	if err := x.send(ctx, postgresql.RequestRecover, o, &plan); err != nil {
		return err
	}
	if x.dryRun {
		return x.printChange(true, x.describeRecovery(plan))
	}
	x.notef("%s", x.describeRecovery(plan))
	question := operate.Question{Warning: "The database is unavailable until the recovery has finished.", Flags: "add --confirm " + x.node}
	if err := x.promptForNodeAndReason(question, &control.Operation{Node: x.node, Confirm: confirm}); err != nil {
		return err
	}
	if !plan.FirstStart && plan.Running == "" {
		if err := x.stopForRecovery(cmd); err != nil {
			return err
		}
	}
	o.ID, plan.Running = newOperationID(), ""
	if err := x.send(ctx, postgresql.RequestRecover, o, &plan); err != nil {
		return err
	}
	result, err := x.awaitOrder(ctx, postgresql.RequestRecoveryStatus, cmp.Or(plan.Running, o.ID),
		"the other nodes are unchanged; fix the problem and run the command again, after a new restore if the target is to be earlier")
	if err != nil {
		return err
	}
	if plan.FirstStart {
		return x.printChange(true, fmt.Sprintf("the data on %s has been recovered: %s; to follow the first start, run: picket why %s", x.node, result, group))
	}
	if err := x.startRecovered(cmd); err != nil {
		return err
	}
	return x.printChange(true, fmt.Sprintf("group %s is running on %s with the recovered data: %s\n"+
		"The standbys are rebuilt in the background. Check the data, and take a new base backup.", group, x.node, result))
}

func (x *replicaOrder) stopForRecovery(cmd *cobra.Command) error {
	if _, err := x.sendOperation(cmd, control.Operation{Kind: "group-stop", Group: x.db.group.Name}); err != nil {
		return err
	}
	return x.await(cmd.Context(), func() (string, bool) {
		if g := x.db.group; g.Owner != "" {
			return "the group has not stopped: " + g.Reason.Text, !g.Is(state.GroupStopping)
		}
		var status postgresql.OrderStatus
		if err := x.askDatabase(cmd.Context(), x.db, x.node, &status, postgresql.RequestRecoveryStatus); err != nil || !status.Halted {
			return "the replica on " + x.node + " has not stopped", true
		}
		return "", false
	})
}

// startRecovered makes the recovered data authoritative, and starts the group.
func (x *replicaOrder) startRecovered(cmd *cobra.Command) error {
	if err := x.await(cmd.Context(), func() (string, bool) {
		if x.replica().State != "lost" {
			return x.node + " has not reported its recovered data", true
		}
		return "", false
	}); err != nil {
		return err
	}
	for _, op := range []control.Operation{
		{Kind: "group-accept-loss", Group: x.db.group.Name, Node: x.node, Resource: x.db.resource, Force: true},
		{Kind: "group-start", Group: x.db.group.Name},
	} {
		if _, err := x.sendOperation(cmd, op); err != nil {
			return err
		}
	}
	return x.await(cmd.Context(), func() (string, bool) {
		if g := x.db.group; !g.Is(state.GroupRunning) {
			return "the data has been recovered, but the group has not started: " + g.Reason.Text, !g.Is(state.GroupStarting)
		}
		return "", false
	})
}
