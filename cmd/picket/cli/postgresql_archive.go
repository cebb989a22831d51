package cli

import (
	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources/postgresql"
)

func (r *runner) postgresqlAcceptArchiveGapCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "accept-archive-gap [GROUP]",
		Short: "End the warning about WAL files that the archive lacks",
		Long: `Makes picket give up the WAL files that status reports as missing from the archive, and delete
any copies that the nodes have retained. No earlier backup can be recovered across those files,
so take a new base backup first. See docs/how-to/postgresql-backups.md.`,
		Example: "  picket postgresql accept-archive-gap db",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			db, err := r.findDatabase(cmd.Context(), args)
			if err != nil {
				return err
			}
			if db.group.Owner == "" {
				return control.Refused("", "group "+db.group.Name+" has no primary", "to see why, run: picket why "+db.group.Name)
			}
			var gap string
			if err := r.askDatabase(cmd.Context(), db, db.group.Owner, &gap, postgresql.RequestAcceptArchiveGap); err != nil {
				return err
			}
			if gap == "" {
				return r.printChange(false, "the archive has no known gap")
			}
			return r.printChange(true, "accepted that the archive lacks "+display.Line(gap))
		}),
	}
	addJSONFlag(c, new(bool))
	return c
}
