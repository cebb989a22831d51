package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources/postgresql"
)

func (r *runner) postgresqlAcknowledgeSlotsCommand() *cobra.Command {
	var asJSON bool
	var slot string
	c := &cobra.Command{
		Use:   "acknowledge-slots [GROUP] [--slot NAME]",
		Short: "End the warnings about lost or stale replication slots",
		Long: `Ends the warnings DATABASE_SLOT_LOST and DATABASE_SLOT_STALE. Run it after you have resynchronized
or retired the consumers of the slots. It changes nothing in the database, and requires root. See
docs/how-to/postgresql-logical-replication.md.`,
		Example: "  picket postgresql acknowledge-slots db --slot orders_feed",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			if slot == "" && cmd.Flags().Changed("slot") {
				return control.Usage("--slot is empty; to acknowledge all slots, omit it")
			}
			db, err := r.findDatabase(cmd.Context(), args)
			if err != nil {
				return err
			}
			var names []string
			node := cmp.Or(db.group.Owner, db.replicas[0].Node)
			if err := r.askDatabase(cmd.Context(), db, node, &names, postgresql.RequestAcknowledgeSlot, cmp.Or(slot, "*")); err != nil {
				return err
			}
			if len(names) == 0 {
				return r.printChange(false, db.resource+" has no warning that "+display.Line(cmp.Or(slot, "a slot"))+" is lost or stale")
			}
			return r.printChange(true, "acknowledged the replication slots "+display.Line(strings.Join(names, ", ")))
		}),
	}
	c.Flags().StringVar(&slot, "slot", "", "acknowledge only the slot with this `NAME`")
	addJSONFlag(c, &asJSON)
	return c
}

// warnOfForecastSlotLoss warns of the replication slots that the databases which move in a forecast would lose.
func (r *runner) warnOfForecastSlotLoss(ctx context.Context, f control.Forecast) {
	for _, c := range r.statusOrEmpty(ctx).Conditions {
		moves := func(g control.ForecastGroup) bool { return g.Name == c.Subject && g.Owner != g.Before }
		if (c.Code == string(reason.DatabaseSlotAtRisk) || c.Code == string(reason.DatabaseSlotNotSynced)) && slices.ContainsFunc(f.Groups, moves) {
			r.warnOnce(display.Line(c.Text) + " [" + c.Code + "]")
		}
	}
}
