package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/headline"
)

// maxLogLag is the number of Raft log entries that a node may be behind before the table shows its lag. A few
// entries are always in transit.
const maxLogLag = 16

// filterByOnline returns the nodes that are online if online is true, and the other nodes if it is false.
func filterByOnline(nodes []control.NodeStatus, online bool) []control.NodeStatus {
	return slices.DeleteFunc(slices.Clone(nodes), func(n control.NodeStatus) bool { return n.Is(state.NodeOnline) != online })
}

// renderNodes renders the table of nodes, beginning with those that are not online.
func renderNodes(b *strings.Builder, s control.Status, now time.Time) {
	var rows [][]string
	for _, n := range slices.Concat(filterByOnline(s.Nodes, false), filterByOnline(s.Nodes, true)) {
		cell := formatNodeState(n.TypedState())
		if n.Mode != "" && n.Mode != control.ModeActive {
			cell += ", " + markAsWarning(display.Line(n.Mode))
		}
		if !n.Voter {
			cell += ", no vote"
		}
		lagNote := ""
		if n.Behind != nil && *n.Behind > maxLogLag && n.Is(state.NodeOnline, state.NodeJoining) {
			lagNote = fmt.Sprintf("log %d behind", *n.Behind)
		}
		lastSeen := faint(formatAgeMS(n.AgeMS))
		if n.Name == s.Node {
			lastSeen = "self"
		}
		if n.Source == control.SourceStale && s.Source != control.SourceStale {
			lastSeen += markAsWarning(" STALE")
		}
		devices := deviceCells(n, s.Leader != "")
		rows = append(rows, []string{orDash(n.Name), orDash(n.Role), cell, linkCell(n), lastSeen,
			faint(formatSince(n.Since, now)), devices[0]})
		if lagNote != "" && len(devices) == 1 {
			devices = append(devices, "")
		}
		for _, d := range devices[1:] {
			rows = append(rows, []string{"", "", lagNote, "", "", "", d})
			lagNote = ""
		}
	}
	writeTable(b, []string{"node", "role", "state", "links", "seen", "since", "fence device"}, rows)
}

// linkCell returns the table cell that shows how many of a node's links are up and how many ping targets it
// reaches.
func linkCell(n control.NodeStatus) string {
	if len(n.Links) == 0 {
		return "-"
	}
	up := 0
	for _, l := range n.Links {
		if l.State == "up" {
			up++
		}
	}
	out := fmt.Sprintf("%d/%d", up, len(n.Links))
	if n.Ping != nil && up > 0 { // The results arrive with the heartbeats.
		out += fmt.Sprintf(", ping %d/%d", n.Ping.Reachable, n.Ping.Total)
	}
	return out
}

// deviceCells returns a table cell for each fence device of a node, with its state and the age of its last
// check, and one for the watchdog. The details of a fault are reported separately, as a condition.
func deviceCells(n control.NodeStatus, hasLeader bool) []string {
	if (n.Role == "witness" || n.IsReplicaOnly()) && len(n.Fence) == 0 {
		return []string{"not needed"}
	}
	if len(n.Fence) == 0 && n.Watchdog == nil {
		return []string{markAsWarning("NONE")}
	}
	var out []string
	for _, f := range n.Fence {
		t := display.Line(f.Device) + " " + formatDeviceState(f)
		if !hasLeader && f.AgeMS < 0 { // Only a leader collects the results of checks.
			t = display.Line(f.Device) + " unknown"
		}
		if f.AgeMS >= 0 && !f.Checked.IsZero() {
			t += faint(" " + formatAgeMS(f.AgeMS))
		}
		out = append(out, t)
	}
	if w := n.Watchdog; w != nil {
		out = append(out, watchdogCell(*w))
	}
	return out
}

// formatDeviceState returns the marked result of a fence device's latest check.
func formatDeviceState(f control.FenceStatus) string {
	if f.State == "ok" {
		return markAsHealthy("ok")
	}
	return markAsWarning(strings.ToUpper(display.Line(f.State)))
}

// watchdogCell returns the table cell that says whether a watchdog can be trusted for fencing. If it cannot, a
// condition gives the reason.
func watchdogCell(w control.WatchdogStatus) string {
	if !w.Admissible {
		return "watchdog " + markAsWarning("NOT TRUSTED")
	}
	return fmt.Sprintf("watchdog %s, bound %.1fs", markAsHealthy("ok"), w.BoundS)
}

// formatNodeState returns the marked state of a node. States that need an operator's attention are in uppercase.
func formatNodeState(st state.NodeState) string {
	text := orDash(string(st))
	switch st {
	case state.NodeLost, state.NodeFencing, state.NodeFenced:
		return markAsCritical(strings.ToUpper(text))
	case state.NodeOnline:
		return markAsHealthy(text)
	case state.NodeJoining, state.NodeLeft:
	}
	return text
}

// formatService says whether the clients of a group are served.
func formatService(s control.Service) string {
	switch {
	case s.State == control.Served:
		return markAsHealthy("served")
	case s.State == control.NotServed && s.Outage:
		return markAsCritical("NOT SERVED")
	case s.State == control.NotServed:
		return "not served"
	}
	return markAsWarning("UNKNOWN")
}

// groupSortRank returns a sort key that puts the groups that need attention first.
func groupSortRank(g control.GroupStatus) int {
	switch g.TypedState() {
	case state.GroupHeld, state.GroupFailed:
		return 0
	case state.GroupRunning, state.GroupStopped:
		return 2
	case state.GroupStarting, state.GroupStopping, state.GroupUnmanaged:
	}
	return 1
}

const (
	// maxSimilarGroups is the largest number of groups with the same state and cause that are still listed
	// individually. maxHealthyRows is the same limit for groups that are running normally.
	maxSimilarGroups, maxHealthyRows = 4, 10
	// maxListedGroups is the maximum number of group names in one row.
	maxListedGroups = 24
)

// groupRow is a row of the group table. It represents one group, or several groups with the same state and
// reason.
type groupRow struct {
	groups        []control.GroupStatus
	state, reason string
	healthy       bool // the groups are running and have nothing to report
}

// newGroupRow returns the row for g. If one of the displayed headlines already explains the group's state, the
// row refers to it instead of repeating the reason.
func newGroupRow(s control.Status, g control.GroupStatus, headlines []control.Headline) groupRow {
	r := groupRow{groups: []control.GroupStatus{g}, state: formatGroupState(g.TypedState()), reason: display.Line(g.Reason.Text)}
	if left := (time.Duration(g.TimeoutInMS) * time.Millisecond).Round(time.Second); left > 0 {
		r.reason += "; this times out in " + left.String()
	}
	ordinary := reason.Code(g.Reason.Code).Severity() == reason.Info
	if !ordinary {
		r.reason += " " + bracketReasonCode(g.Reason.Code)
	}
	if g.Reason.Code == string(reason.LastKnown) && g.Owner != s.Node && !s.Quorum.OK {
		r.state, r.reason = markAsWarning("UNKNOWN"), display.Line(g.State)+": "+r.reason
	}
	service := s.ServiceOf(g)
	if s.Source == control.SourceLeader && g.Is(state.GroupRunning, state.GroupUnmanaged) && (service.Outage || g.Is(state.GroupRunning) && service.State != control.Served) {
		r.state, ordinary = display.Line(g.State)+", clients "+formatService(service), false
	}
	inHeadline := (!g.Is(state.GroupRunning) || service.Outage) && g.Reason.Code != string(reason.LastKnown) && !s.LacksLeaderOrQuorum() &&
		slices.ContainsFunc(headlines, func(h control.Headline) bool { return h.Act != control.ActSoon && slices.Contains(h.Groups, g.Name) })
	if inHeadline {
		r.reason = "see above"
	}
	if len(g.RunsOn) > 0 {
		r.groups[0].Owner, r.state, r.reason, ordinary = strings.Join(g.RunsOn, ","), formatGroupState(state.GroupRunning), "the group consists only of clones", true
	} else if g.Proof != "" {
		r.reason += "; proof: " + display.Line(g.Proof) + formatDeadlineCoverage(g.Deadline)
		ordinary = ordinary && (g.Deadline == nil || g.Deadline.Cause != control.UncoveredEscapes)
	}
	if slices.ContainsFunc(g.Resources, isFailing) {
		ordinary = false
	}
	if g.Source == control.SourceStale {
		mark := "STALE"
		if g.AgeMS >= 0 {
			mark += " " + formatAgeMS(g.AgeMS)
		}
		r.reason, ordinary = r.reason+markAsWarning(" ("+mark+")"), false
	}
	r.healthy = ordinary && g.Is(state.GroupRunning)
	return r
}

// foldKey returns a key that is equal for rows that can be combined.
func (r groupRow) foldKey() string {
	if r.healthy {
		return ""
	}
	g := r.groups[0]
	return strings.Join([]string{g.Wanted, r.state, g.Owner, g.Reason.Code, headline.MaskNumbersAndNames(r.reason, g.Name)}, "\n")
}

// foldGroupRows combines rows with the same foldKey into one if there are more than maxSimilarGroups of them,
// or more than maxHealthyRows for healthy groups.
func foldGroupRows(rows []groupRow) (out []groupRow) {
	keys, byKey := make([]string, len(rows)), map[string][]control.GroupStatus{}
	for i, r := range rows {
		keys[i] = r.foldKey()
		byKey[keys[i]] = append(byKey[keys[i]], r.groups...)
	}
	for i, r := range rows {
		switch list := byKey[keys[i]]; {
		case len(list) <= maxSimilarGroups || r.healthy && len(list) <= maxHealthyRows:
			out = append(out, r)
		case list[0].Name == r.groups[0].Name:
			r.groups = list
			out = append(out, r)
		}
	}
	return out
}

func (r groupRow) cells() []string {
	g := r.groups[0]
	if len(r.groups) == 1 {
		return []string{orDash(g.Name), orDash(g.Wanted), r.state, orDash(g.Owner), strings.TrimSpace(r.reason)}
	}
	var names, where []string
	owned := map[string]int{}
	for _, g := range r.groups {
		names = append(names, display.Line(g.Name))
		owned[display.Line(g.Owner)]++
	}
	for _, n := range slices.Sorted(maps.Keys(owned)) {
		where = append(where, fmt.Sprintf("%d on %s", owned[n], n))
	}
	why, _ := headline.CutFirstClause(display.Line(g.Reason.Text)) // The rest can differ between the groups.
	if why += ": " + display.AndMore(names, maxListedGroups); r.healthy {
		why = strings.Join(where, ", ") + "; to list them, run: picket status --all"
	}
	if len(owned) > 1 {
		g.Owner = ""
	}
	return []string{fmt.Sprintf("%d groups", len(names)), orDash(g.Wanted), r.state, orDash(g.Owner), why}
}

func renderGroups(b *strings.Builder, s control.Status, all bool) {
	groups, headlines := slices.Clone(s.Groups), s.Headlines
	if !all {
		headlines = headlines[:min(len(headlines), maxHeadlines)]
	}
	slices.SortStableFunc(groups, func(a, b control.GroupStatus) int { return groupSortRank(a) - groupSortRank(b) })
	var rows, healthyRows []groupRow
	for _, g := range groups {
		if r := newGroupRow(s, g, headlines); r.healthy && len(groups) > maxHealthyRows {
			healthyRows = append(healthyRows, r)
		} else {
			rows = append(rows, r)
		}
	}
	if rows = append(rows, healthyRows...); !all {
		rows = foldGroupRows(rows)
	}
	var cells [][]string
	for _, r := range rows {
		cells = append(cells, r.cells())
	}
	var t strings.Builder
	writeTable(&t, []string{"group", "wanted", "state", "node", "reason"}, cells)
	for i, line := range slices.Collect(strings.Lines(t.String())) {
		b.WriteString(line)
		if i > 0 { // The first line has the column headings.
			b.WriteString(resourceLines(rows[i-1].groups, all))
		}
	}
}

// formatGroupState returns the marked state of a group. States that need an operator's attention are in uppercase.
func formatGroupState(st state.GroupState) string {
	text := orDash(string(st))
	switch st {
	case state.GroupHeld, state.GroupFailed:
		return markAsCritical(strings.ToUpper(text))
	case state.GroupRunning:
		return markAsHealthy(text)
	case state.GroupStarting, state.GroupStopping, state.GroupStopped, state.GroupUnmanaged:
	}
	return text
}

// replicasToShow selects the replicas that the status lists: all replicas of promotable resources, failed
// replicas, and clones that should be ready but are not. If all is set, it returns every replica.
func replicasToShow(groups []control.GroupStatus, all bool) (out []control.CopyStatus) {
	for _, g := range groups {
		for _, c := range g.Copies {
			if all || c.Kind == "promoted" || c.State == "failed" || c.Kind == "cloned" && c.State != "ready" && g.Wanted != control.WantedStopped {
				out = append(out, c)
			}
		}
	}
	return out
}

// renderReplicas renders a table of replicas for each resource. The resource ID can be long, so it appears once
// as a heading and not in a column.
func renderReplicas(b *strings.Builder, list []control.CopyStatus) {
	var rows [][]string
	for i, c := range list {
		state := orDash(c.State)
		switch {
		case c.State == "failed" || c.State == "lost":
			state = markAsCritical(strings.ToUpper(state))
		case c.Primary:
			state = markAsHealthy("primary")
		case c.Kind == "followed" && c.State == "busy":
			state = "not the leader"
		case c.Cost != "" && c.State == "ready":
			state = markAsWarning("BEHIND")
		case c.Unverified && c.State == "ready":
			state = "unverified"
		}
		rows = append(rows, []string{"  " + orDash(c.Node), state, display.Line(c.Text)})
		if i == len(list)-1 || list[i+1].Resource != c.Resource {
			b.WriteString("\n" + hangingLine("", "replicas of "+display.Line(c.Resource)))
			writeTable(b, rows[0], rows[1:])
			rows = nil
		}
	}
}

// formatDeadlineCoverage returns the text that follows a group's proof, or "" if the group has no service that a deadline could cover.
func formatDeadlineCoverage(d *control.DeadlineCoverage) string {
	if d == nil || d.Cause == control.UncoveredNoServices {
		return ""
	}
	return "; " + display.Line(d.Text())
}
