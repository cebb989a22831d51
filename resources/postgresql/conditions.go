package postgresql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// inspectionInterval is the time between two inspections of the servers' configuration.
const inspectionInterval = 5 * time.Second

// monitors holds the periodic background checks of a replica.
type monitors struct {
	configuration periodic[configurationCheck]
	archive       archiveKeeper
	capacity      capacityCheck
	readOnlyIn    string // from the latest ServerReport
}

// stop ends the checks and discards their results.
func (m *monitors) stop() {
	m.configuration.stop()
	m.archive.stop()
	m.capacity, m.readOnlyIn = capacityCheck{}, ""
}

// pollConditions runs the periodic checks, and returns the problems that they have found so far.
func (d *Database) pollConditions(v resources.View, st serverStatus) []reason.Reason {
	if d.node.Shadow {
		return nil
	}
	return slices.Concat(
		d.configurationConditions(v, st),
		d.listenConditions(v, st, time.Now()),
		d.monitors.archive.archiveConditions(v, st),
		d.commits.trapConditions(v),
	)
}

// newReason returns a reason with the arguments node, group and resource, followed by those in args.
func (p instanceConfig) newReason(v resources.View, code reason.Code, args ...string) reason.Reason {
	return reason.New(code, append([]string{"node", string(v.Self), "group", string(v.Group), "resource", string(p.id)}, args...)...)
}

// tell emits an event with the arguments of newReason.
func (d *dbServer) tell(code reason.Code, args ...string) {
	d.cluster.Tell(d.newReason(d.cluster.View(), code, args...))
}

// configurationCheck is the result of one inspection. Only the primary compares the servers.
type configurationCheck struct {
	own ServerReport
	all Comparison
	// lasting lists the differences that the previous inspection found too. The nodes never load a change at the same
	// moment, so a single inspection proves nothing.
	lasting []string
}

func (d *Database) configurationConditions(v resources.View, st serverStatus) (out []reason.Reason) {
	disk := d.diskState
	check := d.monitors.configuration.poll(d.cluster, inspectionInterval, func(ctx context.Context, previous configurationCheck) configurationCheck {
		c := configurationCheck{own: disk.inspectServer(ctx, v)}
		if c.own.Primary {
			ctx, cancel := context.WithTimeout(ctx, 2*queryTimeout)
			defer cancel()
			c.all = Compare(append([]ServerReport{c.own}, askOtherNodes[ServerReport](ctx, d.cluster, withoutAsyncNodes(v), RequestReport)...))
		}
		for _, x := range c.all.Differences {
			isOutage := x.Name == readOnlyParameter && c.own.ReadOnlyIn != "" // capacityConditions reports it.
			if !isOutage && slices.ContainsFunc(previous.all.Differences, func(o Difference) bool { return o.Name == x.Name }) {
				c.lasting = append(c.lasting, x.String())
			}
		}
		return c
	})
	d.monitors.readOnlyIn = check.own.ReadOnlyIn
	add := func(code reason.Code, items []string) {
		if len(items) > 0 {
			out = append(out, d.newReason(v, code, "what", summarize(items)))
		}
	}
	if d.rejected.err != nil {
		add(reason.DatabaseSettingsRejected, []string{d.rejected.err.Error()})
	}
	add(reason.DatabaseConfigInvalid, check.own.ConfigErrors)
	if !st.primary {
		return out
	}
	var pending []string
	for _, s := range check.all.Servers {
		if len(s.PendingRestart) > 0 {
			pending = append(pending, fmt.Sprintf("%s (%s)", s.Node, strings.Join(s.PendingRestart, ", ")))
		}
	}
	slices.Sort(pending)
	if check.all.RestartHazard(v.Self) == "" {
		add(reason.DatabaseRestartPending, pending)
	}
	add(reason.DatabaseSettingRaised, check.own.Raised)
	add(reason.DatabaseNodesDiffer, check.lasting)
	return out
}

// summarize joins the first few items of a list, and counts the others.
func summarize(items []string) string {
	const shown = 4
	if len(items) > shown+1 {
		return fmt.Sprintf("%s; and %d more", strings.Join(items[:shown], "; "), len(items)-shown)
	}
	return strings.Join(items, "; ")
}
