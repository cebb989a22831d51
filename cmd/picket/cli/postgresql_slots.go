package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/operate"
	"github.com/picket-ha/picket/consensus/reason"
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
				return r.printChange(false, db.resource+" has no warning that "+sanitizeLine(cmp.Or(slot, "a slot"))+" is lost or stale")
			}
			return r.printChange(true, "acknowledged the replication slots "+sanitizeLine(strings.Join(names, ", ")))
		}),
	}
	c.Flags().StringVar(&slot, "slot", "", "acknowledge only the slot with this `NAME`")
	addJSONFlag(c, &asJSON)
	return c
}

// warnOfSlotLoss prints and returns a warning for the replication slots that op puts at risk by moving a database.
func (r *runner) warnOfSlotLoss(ctx context.Context, op control.Operation) []string {
	var moves func(s control.Status, g control.GroupStatus) bool
	switch op.Kind {
	case "group-move":
		moves = func(_ control.Status, g control.GroupStatus) bool { return g.Name == op.Group && g.Owner != op.To }
	case "group-ban":
		moves = func(_ control.Status, g control.GroupStatus) bool { return g.Name == op.Group && g.Owner == op.Node }
	case "node-standby", operate.NodeDrain:
		moves = func(s control.Status, g control.GroupStatus) bool { return g.Owner == cmp.Or(op.Node, s.Node) }
	default:
		return nil
	}
	return r.warnOfSlotsIn(ctx, moves)
}

// warnOfForecastSlotLoss is like warnOfSlotLoss for the databases that move in a forecast.
func (r *runner) warnOfForecastSlotLoss(ctx context.Context, f control.Forecast) {
	r.warnOfSlotsIn(ctx, func(_ control.Status, g control.GroupStatus) bool {
		return slices.ContainsFunc(f.Groups, func(then control.ForecastGroup) bool { return then.Name == g.Name && then.Owner != then.Before })
	})
}

func (r *runner) warnOfSlotsIn(ctx context.Context, moves func(control.Status, control.GroupStatus) bool) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, quickQueryTimeout)
	defer cancel()
	// The status includes forecasts, which would delay the switchover of a large cluster that has no database.
	if c, _ := r.client().Config(ctx, 0); c.Source != "" && !strings.Contains(c.Source, "postgresql") {
		return nil
	}
	s := r.statusOrEmpty(ctx)
	for _, c := range s.Conditions {
		if (c.Code == string(reason.DatabaseSlotAtRisk) || c.Code == string(reason.DatabaseSlotNotSynced)) &&
			slices.ContainsFunc(s.Groups, func(g control.GroupStatus) bool { return g.Name == c.Subject && moves(s, g) }) {
			w := sanitizeLine(c.Text) + " [" + c.Code + "]"
			r.warnOnce(w)
			warnings = append(warnings, w)
		}
	}
	return warnings
}
