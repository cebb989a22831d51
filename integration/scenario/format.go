package scenario

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// FormatState renders a state for golden files, with one line for each node, group, replicated resource, fence,
// attempt, token, key, revision and note.
func FormatState(s state.State) string {
	var b strings.Builder
	fmt.Fprintf(&b, "index %d revision %d\n", s.Index, s.Revision)
	for _, n := range s.Nodes {
		fmt.Fprintf(&b, "node %s %s up=%s", n.Name, n.Role, n.Up)
		writeFlag(&b, "leaving", n.Leaving && !n.Left)
		writeFlag(&b, "left", n.Left)
		writeFlag(&b, "standby", n.Standby)
		writeExpiry(&b, n.StandbyTerm)
		if n.Quarantined != 0 {
			fmt.Fprintf(&b, " quarantined=%d", n.Quarantined)
		}
		for _, f := range n.Crashes {
			fmt.Fprintf(&b, " fell@%d", f.Entry)
			writeFlag(&b, "fresh", f.MayShareCause)
			writeFlag(&b, "alone", f.CountsForQuarantine)
		}
		writeFlag(&b, "maintenance", n.Maintenance)
		writeExpiry(&b, n.MaintenanceTerm)
		if n.TickIndex != 0 {
			fmt.Fprintf(&b, " tick=%d@%d", n.LastLeaseTick, n.TickIndex)
		}
		if n.Watchdog != nil {
			fmt.Fprintf(&b, " watchdog=%s", formatWatchdog(n.Watchdog, n.Guard))
		}
		writeBoots(&b, "condemned", n.MarkedBoots)
		writeBoots(&b, "past", n.PastBoots)
		for _, level := range n.Drilled {
			fmt.Fprintf(&b, " drilled=%s", level[0].ID)
		}
		for _, c := range n.PowerCuts {
			fmt.Fprintf(&b, " cut=%s@%d", c.Device, c.Fence)
		}
		b.WriteString("\n")
	}
	writeDrain(&b, s.Drain)
	for _, g := range s.Groups {
		writeGroup(&b, g)
	}
	for _, f := range s.FormerOwners {
		fmt.Fprintf(&b, "former owner of %s: %s epoch=%d lasting=%v\n", f.Group, f.Owner, f.Epoch, f.StillRunning)
	}
	writeReplicas(&b, s)
	for _, f := range s.Fences {
		writeFence(&b, f)
	}
	for _, t := range s.Tokens {
		fmt.Fprintf(&b, "token ...%s by=%s used=%d %s\n", t.Hash[len(t.Hash)-4:], t.By, t.Used, t.UsedBy)
		if t.Ended != 0 {
			fmt.Fprintf(&b, "  ended=%d by=%s\n", t.Ended, t.EndedBy)
		}
	}
	if x := s.Bootstrap; x.Installed != 0 {
		fmt.Fprintf(&b, "bootstrap secret=%s installed=%d revoked=%d founding=%s\n", strings.TrimLeft(x.Secret.Key, "0"), x.Installed, len(x.Revoked),
			strings.TrimLeft(x.Founding, "0"))
	}
	if f := s.CA.Fingerprint; f != "" {
		fmt.Fprintf(&b, "ca %d ...%s\n", s.CA.Generation, f[len(f)-4:])
	}
	for _, k := range s.Keys.Keys {
		fmt.Fprintf(&b, "key %d", k.ID)
		writeFlag(&b, "in-use", k.ID == s.Keys.SealingID)
		fmt.Fprintf(&b, " of %d\n", s.Keys.Changed)
	}
	for _, r := range s.History {
		if len(s.History) > 1 {
			fmt.Fprintf(&b, "revision %d %s: %s\n", r.Revision, r.Operator, strings.Join(r.Summary, "; "))
		}
	}
	if p := s.Confirmation; p != nil {
		fmt.Fprintf(&b, "unconfirmed %d: %v of %v elapsed at %d, back to %s\n", p.Revision, p.Elapsed, p.Within, p.Entry, p.DescribeTarget())
	}
	if r := s.RolledBack; r.Entry != 0 {
		fmt.Fprintf(&b, "rolled back %d to %d at %d automatic=%t\n", r.Revision, r.To, r.Entry, r.Automatic)
	}
	for _, n := range s.Notes {
		fmt.Fprintf(&b, "note %d %s: %s\n", n.Index, n.Operator, n.Text)
	}
	return b.String()
}

// formatWatchdog renders a declared watchdog. If g is not nil, a slash follows with the values that count as
// evidence: the log index since which they count, and the longest reset time.
func formatWatchdog(w *state.Watchdog, g *state.Guard) string {
	out := fmt.Sprintf("%s,%v,%v", w.Device, w.Timeout, w.Longest)
	if w.Held {
		out += ",held"
	}
	if w.Armed {
		out += ",armed"
	}
	for _, d := range w.Doubts {
		out += "," + string(d)
	}
	if g != nil {
		out += fmt.Sprintf("/%d,%v", g.Since, g.Longest)
		if g.Held {
			out += ",held"
		}
	}
	return out
}

func writeExpiry(b *strings.Builder, t state.OverrideExpiry) {
	if !t.IsZero() {
		fmt.Fprintf(b, "(for %v since %d)", t.For, t.Entry)
	}
}

func writeFlag(b *strings.Builder, name string, set bool) {
	if set {
		b.WriteString(" " + name)
	}
}

func writeBoots(b *strings.Builder, name string, list []ids.Boot) {
	if len(list) == 0 {
		return
	}
	fmt.Fprintf(b, " %s=%v", name, list)
}

func writeGroup(b *strings.Builder, g state.Group) {
	fmt.Fprintf(b, "group %s", g.Name)
	if g.Epoch != 0 {
		fmt.Fprintf(b, " owner=%s epoch=%d %s", g.Owner, g.Epoch, g.Phase)
		for _, r := range g.Held {
			fmt.Fprintf(b, " %s", r.ID)
		}
		for _, r := range g.Dropped {
			fmt.Fprintf(b, " -%s", r.ID)
		}
	}
	for _, d := range g.Disks {
		fmt.Fprintf(b, " disk=%s", d.Device)
		if d.Waits != "" {
			fmt.Fprintf(b, "(waits for %s)", d.Waits)
		}
	}
	if g.RevokeFor != 0 {
		fmt.Fprintf(b, " revoke=%d for=%v", g.RevokeAt, g.RevokeFor)
	}
	writeFlag(b, "stopped", g.Stopped)
	if g.MoveTo != "" {
		fmt.Fprintf(b, " move=%s", g.MoveTo)
		writeExpiry(b, g.MoveTerm)
	}
	writeFlag(b, "unmanaged", g.Unmanaged)
	writeExpiry(b, g.UnmanagedTerm)
	for _, x := range g.Bans {
		fmt.Fprintf(b, " ban=%s", x.Node)
		writeExpiry(b, x.Term)
	}
	for _, f := range g.Failures {
		fmt.Fprintf(b, " failed=%s*%d", f.Node, f.Count)
		if f.Recent != nil {
			fmt.Fprintf(b, "@%d", f.Recent)
		}
		writeFlag(b, "start", f.Start)
		writeFlag(b, "barred", f.Barred && !f.Start)
		writeFlag(b, "away", f.Away && !f.ExcludesNode())
	}
	for _, l := range g.Evictions {
		fmt.Fprintf(b, " left=%s*%d@%d", l.Node, l.Count, l.Entry)
	}
	if f := g.ClientFailures; f.Entry != 0 {
		fmt.Fprintf(b, " client-moves=%d@%d", f.Moves, f.Entry)
		for _, x := range f.Nodes {
			fmt.Fprintf(b, " unreachable=%s", x.Node)
			writeFlag(b, "(expired)", x.Expired)
		}
	}
	if g.StartedAt != 0 {
		fmt.Fprintf(b, " started@%d", g.StartedAt)
	}
	if g.HeldAt != 0 {
		fmt.Fprintf(b, " held@%d", g.HeldAt)
	}
	if g.RestartAt != 0 {
		fmt.Fprintf(b, " restart=%s@%d", g.Restart, g.RestartAt)
	}
	writeFlag(b, "halted", g.Halted != "")
	for _, a := range g.Added {
		fmt.Fprintf(b, " added=%s", a.Resource)
		writeFlag(b, "(fails)", a.Why != "")
	}
	if g.StopFence != nil {
		fmt.Fprintf(b, " fenced=%s@%d", g.StopFence.Node, g.StopFence.Fence)
	}
	if !g.Why.IsZero() {
		fmt.Fprintf(b, " why=[%s]", g.Why)
	}
	b.WriteString("\n")
}

func writeFence(b *strings.Builder, f state.Fence) {
	fmt.Fprintf(b, "fence %d %s groups=%v drain=%v", f.ID, f.Target, f.Groups, f.Drain)
	writeFlag(b, "no-power", f.NoPower)
	if f.Operator != "" {
		fmt.Fprintf(b, " operator=%s", f.Operator)
	}
	if f.Drill != "" {
		fmt.Fprintf(b, " drill=%s", f.Drill)
	}
	writeFlag(b, "identifies", f.Identifies)
	writeFlag(b, "survived", f.Survived)
	if f.IsOpen() {
		b.WriteString(" open")
	} else {
		fmt.Fprintf(b, " confirmed=%d by %s", f.Confirmed, f.Evidence.Kind)
	}
	if !f.Reason.IsZero() {
		fmt.Fprintf(b, " why=[%s]", f.Reason)
	}
	b.WriteString("\n")
	if f.Watchdog != nil {
		fmt.Fprintf(b, "  watchdog %s", formatWatchdog(f.Watchdog, nil))
		writeFlag(b, "any", f.WatchdogAny)
		if f.Bound != 0 {
			fmt.Fprintf(b, " tick=%d bound=%v = %s", f.TickIndex, f.Bound, f.BoundFormula())
		}
		b.WriteString("\n")
	}
	for _, a := range f.Attempts {
		fmt.Fprintf(b, "  attempt %d %s %s with %s", a.N, a.Executor, a.Op, a.Device)
		if a.Report != nil {
			fmt.Fprintf(b, ": %s %s", a.Report.Outcome, a.Report.Identity)
		}
		writeFlag(b, "former", a.Former)
		b.WriteString("\n")
	}
}
