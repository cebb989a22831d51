package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/api/operate"
)

func (r *runner) configConfirmCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "confirm [REV]",
		Short: "Keep a configuration that was applied with --rollback-after",
		Long: `Confirms the configuration that "picket apply --rollback-after" has applied, so that it is not rolled
back. You can run the command on any node. It does nothing if the configuration is already
confirmed.

With REV, the command confirms only that revision, and is refused if another one is active. A
script should pass the revision that its own "picket apply" reported.

Exit codes: 0 the configuration stays active, 4 it has already been rolled back or replaced.`,
		Example: "  picket apply cluster.yaml --rollback-after 5m\n  picket config confirm",
		Args:    cobra.MaximumNArgs(1),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			rev, err := parseRevision(append(args, "0")[0])
			if err != nil {
				return err
			}
			if len(args) == 1 && rev == 0 { // A script whose apply has failed must not confirm someone else's change.
				return control.Usage("invalid revision '0': use the revision that 'picket apply' reported")
			}
			a, err := r.sendOperation(cmd, control.Operation{Kind: operate.ConfigConfirm, Target: rev})
			if err != nil {
				return err
			}
			return r.printChanges(a, asJSON)
		}),
	}
	addJSONFlag(c, &asJSON)
	return c
}

func (r *runner) configCancelCommand() *cobra.Command {
	var asJSON, dryRun, force, acceptLoss bool
	c := &cobra.Command{
		Use:   "cancel [--dry-run]",
		Short: "Roll back an unconfirmed configuration now",
		Long: `Restores the last confirmed configuration without waiting for the time of "picket apply --rollback-after"
to run out. The command does nothing if no configuration is waiting for a confirmation.`,
		Args: exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			a, err := r.sendOperation(cmd, control.Operation{Kind: operate.ConfigCancel, DryRun: dryRun, Force: force, AcceptLoss: acceptLoss})
			if err != nil {
				return err
			}
			return r.printChanges(a, asJSON)
		}),
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change without applying it")
	addForceFlag(c, &force)
	operate.AddAcceptLossFlag(c.Flags(), &acceptLoss)
	addJSONFlag(c, &asJSON)
	return c
}

func addRollbackAfterFlag(c *cobra.Command, v *time.Duration) {
	c.Flags().DurationVar(v, "rollback-after", 0, "roll back automatically unless picket config confirm is run within `TIME` (10s to 24h)")
}

// withRollbackAfterFlag returns op as an operation that needs a confirmation if the --rollback-after flag was given. It tests for
// the flag and not for its value, so that "--rollback-after 0" is refused instead of making the change permanent.
func withRollbackAfterFlag(cmd *cobra.Command, op control.Operation, within time.Duration) control.Operation {
	if cmd.Flags().Changed("rollback-after") {
		op.Kind, op.For = operate.ApplyUnconfirmed, within
	}
	return op
}
