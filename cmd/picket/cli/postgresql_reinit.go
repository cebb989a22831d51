package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources/postgresql"
)

func (r *runner) postgresqlReinitCommand() *cobra.Command {
	x := replicaOrder{runner: r}
	var o postgresql.ReinitOptions
	c := &cobra.Command{
		Use:   "reinit [GROUP] --node NODE [--from primary|backup|directory]",
		Short: "Rebuild a standby from the primary or from a backup",
		Long: `Replaces the data of the standby on NODE, including its tablespaces, and waits until it is in
sync. The data comes from the primary, from the command in the resource's key restore_backup, or
from a backup that you have already restored into the data directory. Data that picket did not
put there is kept next to the data directory. The command requires a running primary on another
node. If it is interrupted, the node continues. See docs/how-to/postgresql-backups.md.

Exit codes: 0 the standby is in sync, 4 the request was refused, 7 the timeout expired,
8 the standby could not be rebuilt.`,
		Example: "  picket postgresql reinit db --node node2 --from backup",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			if !slices.Contains([]string{postgresql.FromPrimary, postgresql.FromBackup, postgresql.FromDirectory}, o.From) {
				return control.Usage("--from must be primary, backup or directory")
			}
			if o.Delta && o.From != postgresql.FromBackup {
				return control.Usage("--delta requires --from backup")
			}
			if err := x.find(cmd.Context(), args); err != nil {
				return err
			}
			return x.reinitialize(cmd.Context(), o)
		}),
	}
	x.addFlags(c, "the `NODE` whose standby to rebuild")
	f := c.Flags()
	f.StringVar(&o.From, "from", postgresql.FromPrimary, "the `SOURCE`: primary, backup or directory")
	f.BoolVar(&o.Delta, "delta", false, "leave the old files for restore_backup to reuse")
	f.BoolVar(&o.Discard, "discard", false, "delete restored or unrelated data instead of keeping it")
	f.BoolVar(&o.Force, "force", false, "rebuild the standby even if no other standby is in sync")
	return c
}

func (x *replicaOrder) reinitialize(ctx context.Context, o postgresql.ReinitOptions) error {
	if !x.dryRun {
		o.ID = newOperationID()
	}
	var plan string
	if err := x.send(ctx, postgresql.RequestReinit, o, &plan); err != nil {
		return err
	}
	if x.dryRun {
		return x.printChange(true, x.node+" would "+display.Line(plan))
	}
	x.notef("%s will %s", x.node, display.Line(plan))
	kept, err := x.awaitOrder(ctx, postgresql.RequestReinitStatus, o.ID, "fix the problem, and run the command again")
	if err != nil {
		return err
	}
	if err := x.await(ctx, func() (string, bool) {
		if c := x.replica(); !c.Complete && !c.Async || c.State != "ready" {
			return x.node + " is not in sync: " + c.Text, c.State != "ready" && c.State != "busy" || !x.db.group.Is(state.GroupRunning)
		}
		return "", false
	}); err != nil {
		return err
	}
	if kept != "" {
		kept = "; its old data is kept in " + kept
	}
	outcome := "is in sync"
	if x.replica().Async {
		outcome = "is running"
	}
	return x.printChange(true, fmt.Sprintf("the standby on %s has been rebuilt and %s%s", x.node, outcome, kept))
}
