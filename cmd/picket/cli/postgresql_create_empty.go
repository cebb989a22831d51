package cli

import (
	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/resources/postgresql"
)

func (r *runner) postgresqlCreateEmptyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "create-empty [GROUP]",
		Short: "Start with an empty database in place of a missing one",
		Long: `Lets GROUP start with an empty database although its nodes have had another one. The command is
refused if a node has data in the resource's directory, and it deletes nothing. Repeat it if a
daemon restarts before the group has started. See docs/concepts/replication.md.`,
		Example: "  picket postgresql create-empty db",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			db, err := r.findDatabase(cmd.Context(), args)
			if err != nil {
				return err
			}
			for _, replica := range db.replicas {
				var changed bool
				// The first start does not wait for an asynchronous node that is down.
				if err := r.askDatabase(cmd.Context(), db, replica.Node, &changed, postgresql.RequestAllowEmpty); err != nil && !replica.Async {
					return err
				}
				r.changed = r.changed || changed
			}
			return r.printChange(r.changed, "group "+db.group.Name+" may start with an empty database")
		}),
	}
	addJSONFlag(c, new(bool))
	return c
}
