package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/display"
)

func (r *runner) fenceCommand() *cobra.Command {
	c := parentCommand("fence", "act", "Inspect, test or manually confirm fencing",
		append(r.verbCommands("fence"), r.fenceDevicesCommand(), r.fenceHistoryCommand(), r.fenceDrillCommand())...)
	c.Long = `These commands inspect, test or manually confirm fencing. To power off a node, use "picket node fence NODE".`
	return c
}

func (r *runner) fenceDevicesCommand() *cobra.Command {
	return configureQueryCommand(r, &cobra.Command{
		Use:   "devices",
		Short: "List each node's fence devices and watchdog",
		Args:  exactArgs(),
	}, func(ctx context.Context, _ []string) ([]control.NodeStatus, error) {
		s, err := r.client().Status(ctx)
		return s.Nodes, err
	}, renderDevices)
}

// renderDevices renders a table of the fence devices and the watchdog of each node, including how long they
// take to confirm that the node is down.
func renderDevices(nodes []control.NodeStatus) string {
	var rows [][]string
	for _, n := range nodes {
		name := orDash(n.Name)
		for _, f := range n.Fence {
			what := fmt.Sprintf("level %d", f.Level)
			if f.AgeMS >= 0 {
				what += ", checked " + formatAgeMS(f.AgeMS) + " ago"
				if f.By != "" {
					what += " by " + display.Line(f.By)
				}
			}
			if f.Text != "" {
				what += ": " + display.Line(f.Text)
			}
			what += lastPowerOffText(n.Name, f)
			rows, name = append(rows, []string{name, orDash(f.Device), formatDeviceState(f), what}), ""
		}
		if w := n.Watchdog; w != nil {
			state := markAsHealthy("ok")
			if !w.Admissible {
				state = markAsWarning("CANNOT FENCE")
			}
			rows, name = append(rows, []string{name, "watchdog", state, watchdogText(*w)}), ""
		}
		if name != "" {
			what := "no fence device or watchdog: failover from this node needs manual confirmation"
			if n.Role == "witness" || n.IsReplicaOnly() {
				what = "not needed: a " + display.Line(n.Role) + " runs no groups"
			}
			rows = append(rows, []string{name, "-", "-", what})
		}
	}
	var b strings.Builder
	writeTable(&b, []string{"node", "device", "state", "what"}, rows)
	return b.String()
}

// lastPowerOffText describes when fence device f last powered the node off, or warns that the device is
// untested. The result is empty or begins with a separator.
func lastPowerOffText(node string, f control.FenceStatus) string {
	switch {
	case !f.Cut.IsZero():
		return fmt.Sprintf("; powered the node off on %s in %.1f s", f.Cut.UTC().Format("2006-01-02"), float64(f.CutMS)/1000)
	case f.Untested:
		return "; UNTESTED, has never powered the node off; run: picket fence drill " + display.Line(node)
	}
	return ""
}

// watchdogText describes a watchdog: its device, the time after which its node counts as down, the reset time
// that a drill measured, and any reasons why it cannot be trusted for fencing.
func watchdogText(w control.WatchdogStatus) string {
	s := fmt.Sprintf("%s (%s), timeout %g s", display.Line(w.Device), display.Line(w.Identity), w.TimeoutS)
	if w.Armed {
		s += ", armed"
	}
	if w.BoundS > 0 {
		s += fmt.Sprintf("; node counts as down %.1f s after its last lease renewal, %s", w.BoundS, display.Line(w.BoundSum))
	}
	if w.MeasuredS > 0 {
		s += fmt.Sprintf("; reset took %.2f s in the drill", w.MeasuredS)
		if !w.Drilled.IsZero() {
			s += " on " + w.Drilled.UTC().Format("2006-01-02")
		}
	} else {
		s += "; never tested in a drill"
	}
	for _, d := range w.Doubts {
		s += "; " + display.Line(d.Text) + " " + bracketReasonCode(d.Code)
	}
	return s
}

func (r *runner) fenceHistoryCommand() *cobra.Command {
	return configureQueryCommand(r, &cobra.Command{
		Use:   "history",
		Short: "List fencing operations with their cause, method and result",
		Args:  exactArgs(),
	}, func(ctx context.Context, _ []string) ([]control.FenceRecord, error) {
		return r.client().FenceHistory(ctx)
	}, func(list []control.FenceRecord) string {
		return renderFences(list, r.now())
	})
}

func renderFences(list []control.FenceRecord, now time.Time) string {
	if len(list) == 0 {
		return "no fencing operations are recorded\n"
	}
	var b strings.Builder
	for i, f := range list {
		if i > 0 {
			b.WriteString("\n")
		}
		writeLabeled(&b, "fence", fmt.Sprintf("%d of %s, %s", f.Intent, display.Line(f.Node), strings.ToUpper(display.Line(f.State))))
		when := formatSince(f.Opened, now) + " ago"
		if !f.Opened.IsZero() {
			when = f.Opened.UTC().Format(utcMillis) + " (" + when + ")"
		}
		if !f.Closed.IsZero() && !f.Opened.IsZero() {
			when += ", took " + formatAge(f.Closed.Sub(f.Opened))
		}
		writeLabeled(&b, "when", when)
		writeLabeled(&b, "why", display.Line(f.Text)+" "+bracketReasonCode(f.Code))
		for _, a := range f.Attempts {
			s := fmt.Sprintf("%s level %d from %s: %s", display.Line(a.Device), a.Level, display.Line(a.Executor), display.Line(a.Outcome))
			if a.TookMS > 0 {
				s += fmt.Sprintf(" in %d ms", a.TookMS)
			}
			if a.Text != "" {
				s += ": " + display.Line(a.Text)
			}
			writeLabeled(&b, "attempt", s)
		}
		if f.BoundS > 0 {
			writeLabeled(&b, "watchdog", fmt.Sprintf("counts as down %.1f s after its last lease renewal (Raft log entry %d): %s", f.BoundS, f.BoundTick, display.Line(f.BoundSum)))
		}
		if f.Evidence != "" {
			writeLabeled(&b, "proof", strings.TrimRight(display.Line(f.Evidence)+": "+display.Line(f.EvidenceText), ": "))
		}
		if d := f.Drill; d != nil {
			writeLabeled(&b, "drill", display.Line(d.Text))
			if d.Action != "" {
				writeLabeled(&b, "", "-> "+display.Line(d.Action))
			}
		}
		if f.Operator != "" {
			writeLabeled(&b, "operator", strings.TrimRight(display.Line(f.Operator)+": "+display.Line(f.Reason), ": "))
		}
	}
	return b.String()
}
