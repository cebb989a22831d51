package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
)

func (r *runner) fenceDevices() *cobra.Command {
	return query(r, &cobra.Command{
		Use:   "devices",
		Short: "List each node's fence devices and watchdog",
		Args:  exactly(),
	}, func(ctx context.Context, _ []string) ([]control.NodeStatus, error) {
		s, err := r.client().Status(ctx)
		return s.Nodes, err
	}, renderDevices)
}

// renderDevices lists for each node what can prove it dead, and how quickly.
func renderDevices(nodes []control.NodeStatus) string {
	var rows [][]string
	for _, n := range nodes {
		name := orDash(n.Name)
		for _, f := range n.Fence {
			what := fmt.Sprintf("level %d", f.Level)
			if f.AgeMS >= 0 {
				what += ", checked " + ageMS(f.AgeMS) + " ago"
				if f.By != "" {
					what += " by " + plain(f.By)
				}
			}
			if f.Text != "" {
				what += ": " + plain(f.Text)
			}
			what += cutText(n.Name, f)
			rows, name = append(rows, []string{name, orDash(f.Device), deviceState(f), what}), ""
		}
		if w := n.Watchdog; w != nil {
			state := well("ok")
			if !w.Admissible {
				state = warning("CANNOT FENCE")
			}
			rows, name = append(rows, []string{name, "watchdog", state, watchdogText(*w)}), ""
		}
		if name != "" {
			what := "no fence device or watchdog: failover from this node needs manual confirmation"
			if n.Role == "witness" {
				what = "not needed: a witness runs no groups"
			}
			rows = append(rows, []string{name, "-", "-", what})
		}
	}
	var b strings.Builder
	table(&b, []string{"node", "device", "state", "what"}, rows)
	return b.String()
}

// cutText says when a fence device was last seen to cut its node's power.
func cutText(node string, f control.FenceStatus) string {
	switch {
	case !f.Cut.IsZero():
		return fmt.Sprintf("; powered the node off on %s in %.1f s", f.Cut.UTC().Format("2006-01-02"), float64(f.CutMS)/1000)
	case f.Untested:
		return "; UNTESTED, has never powered the node off; run: picket fence drill " + plain(node)
	}
	return ""
}

// watchdogText describes a watchdog: the device, its bound, what a drill measured, and why it may not count as proof.
func watchdogText(w control.WatchdogStatus) string {
	s := fmt.Sprintf("%s (%s), timeout %g s", plain(w.Device), plain(w.Identity), w.TimeoutS)
	if w.Armed {
		s += ", armed"
	}
	if w.BoundS > 0 {
		s += fmt.Sprintf("; node counts as down %.1f s after its last lease renewal, %s", w.BoundS, plain(w.BoundSum))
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
		s += "; " + plain(d.Text) + " " + code(d.Code)
	}
	return s
}

func (r *runner) fenceHistory() *cobra.Command {
	return query(r, &cobra.Command{
		Use:   "history",
		Short: "List fencing operations with their cause, method and result",
		Args:  exactly(),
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
		labelled(&b, "fence", fmt.Sprintf("%d of %s, %s", f.Intent, plain(f.Node), strings.ToUpper(plain(f.State))))
		when := sinceAt(f.Opened, now) + " ago"
		if !f.Opened.IsZero() {
			when = f.Opened.UTC().Format(utcMillis) + " (" + when + ")"
		}
		if !f.Closed.IsZero() && !f.Opened.IsZero() {
			when += ", took " + age(f.Closed.Sub(f.Opened))
		}
		labelled(&b, "when", when)
		labelled(&b, "why", plain(f.Text)+" "+code(f.Code))
		for _, a := range f.Attempts {
			s := fmt.Sprintf("%s level %d from %s: %s", plain(a.Device), a.Level, plain(a.Executor), plain(a.Outcome))
			if a.TookMS > 0 {
				s += fmt.Sprintf(" in %d ms", a.TookMS)
			}
			if a.Text != "" {
				s += ": " + plain(a.Text)
			}
			labelled(&b, "attempt", s)
		}
		if f.BoundS > 0 {
			labelled(&b, "watchdog", fmt.Sprintf("counts as down %.1f s after its last lease renewal (Raft log entry %d): %s", f.BoundS, f.BoundTick, plain(f.BoundSum)))
		}
		if f.Evidence != "" {
			labelled(&b, "proof", strings.TrimRight(plain(f.Evidence)+": "+plain(f.EvidenceText), ": "))
		}
		if d := f.Drill; d != nil {
			labelled(&b, "drill", plain(d.Text))
			if d.Action != "" {
				labelled(&b, "", "-> "+plain(d.Action))
			}
		}
		if f.Operator != "" {
			labelled(&b, "operator", strings.TrimRight(plain(f.Operator)+": "+plain(f.Reason), ": "))
		}
	}
	return b.String()
}
