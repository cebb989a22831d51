package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/reason"
)

// maxBehind is how many entries of the log a node may lack before it is shown: a few are always on their way.
const maxBehind = 16

// withState lists the nodes that are online, or the others.
func withState(nodes []control.NodeStatus, online bool) []control.NodeStatus {
	return slices.DeleteFunc(slices.Clone(nodes), func(n control.NodeStatus) bool { return (n.State == "online") != online })
}

// renderNodes shows those first that are not online.
func renderNodes(b *strings.Builder, s control.Status, now time.Time) {
	var rows [][]string
	for _, n := range slices.Concat(withState(s.Nodes, false), withState(s.Nodes, true)) {
		state := orDash(n.State)
		switch n.State {
		case "lost", "fencing", "fenced":
			state = critical(strings.ToUpper(state))
		case "online":
			state = well(state)
		}
		if n.Mode != "" && n.Mode != "active" {
			state += ", " + warning(plain(n.Mode))
		}
		if !n.Voter {
			state += ", no vote"
		}
		below := ""
		if n.Behind != nil && *n.Behind > maxBehind && (n.State == "online" || n.State == "joining") {
			below = fmt.Sprintf("log %d behind", *n.Behind)
		}
		heard := faint(ageMS(n.AgeMS))
		if n.Name == s.Node {
			heard = "self"
		}
		if n.Source == control.SourceStale && s.Source != control.SourceStale {
			heard += warning(" STALE")
		}
		devices := deviceCells(n, s.Leader != "")
		rows = append(rows, []string{orDash(n.Name), orDash(n.Role), state, linkCell(n), heard,
			faint(sinceAt(n.Since, now)), devices[0]})
		if below != "" && len(devices) == 1 {
			devices = append(devices, "")
		}
		for _, d := range devices[1:] {
			rows = append(rows, []string{"", "", below, "", "", "", d})
			below = ""
		}
	}
	table(b, []string{"node", "role", "state", "links", "seen", "since", "fence device"}, rows)
}

// linkCell counts the links that are up.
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
	if n.Ping != nil {
		out += fmt.Sprintf(", ping %d/%d", n.Ping.Reachable, n.Ping.Total)
	}
	return out
}

// deviceCells has a line for each device: its state and the age of its check. What is wrong with it is a
// condition of its own.
func deviceCells(n control.NodeStatus, led bool) []string {
	if n.Role == "witness" && len(n.Fence) == 0 {
		return []string{"not needed"}
	}
	if len(n.Fence) == 0 && n.Watchdog == nil {
		return []string{warning("NONE")}
	}
	var out []string
	for _, f := range n.Fence {
		t := plain(f.Device) + " " + deviceState(f)
		if !led && f.AgeMS < 0 { // only a leader collects the checks
			t = plain(f.Device) + " unknown"
		}
		if f.AgeMS >= 0 && !f.Checked.IsZero() {
			t += faint(" " + ageMS(f.AgeMS))
		}
		out = append(out, t)
	}
	if w := n.Watchdog; w != nil {
		out = append(out, watchdogCell(*w))
	}
	return out
}

// deviceState is what the newest check of a fence device came to.
func deviceState(f control.FenceStatus) string {
	if f.State == "ok" {
		return well("ok")
	}
	return warning(strings.ToUpper(plain(f.State)))
}

// watchdogCell says whether a watchdog counts as proof; the reason is in the conditions.
func watchdogCell(w control.WatchdogStatus) string {
	if !w.Admissible {
		return "watchdog " + warning("NOT TRUSTED")
	}
	return fmt.Sprintf("watchdog %s, bound %.1fs", well("ok"), w.BoundS)
}

// groupOrder sorts groups: those that need attention first.
func groupOrder(g control.GroupStatus) int {
	switch g.State {
	case "held", "failed":
		return 0
	case "running", "stopped":
		return 2
	}
	return 1
}

const (
	// maxAlike is how many groups have rows of their own that are not served for one cause, maxCalm how many that run.
	maxAlike, maxCalm = 4, 10
	// maxListed is how many groups a row names.
	maxListed = 24
)

// groupRow is the row of one group, or of several that stand alike.
type groupRow struct {
	groups     []control.GroupStatus
	state, why string
	calm       bool // they run, and nothing more is to be said
}

func rowOf(s control.Status, g control.GroupStatus, told []control.Headline) groupRow {
	r := groupRow{groups: []control.GroupStatus{g}, state: groupState(g.State), why: plain(g.Reason.Text)}
	ordinary := reason.Explain(reason.Code(g.Reason.Code)).Severity == reason.Info
	if !ordinary {
		r.why += " " + code(g.Reason.Code)
	}
	if g.Reason.Code == string(reason.LastKnown) && g.Owner != s.Node && !s.Quorum.OK {
		r.state, r.why = warning("UNKNOWN"), plain(g.State)+": "+r.why
	}
	above := g.State != "running" && g.Reason.Code != string(reason.LastKnown) && !s.Leaderless() &&
		slices.ContainsFunc(told, func(h control.Headline) bool { return h.Act != control.ActSoon && slices.Contains(h.Groups, g.Name) })
	if above {
		r.why = "see above"
	}
	if len(g.RunsOn) > 0 {
		r.groups[0].Owner, r.state, r.why, ordinary = strings.Join(g.RunsOn, ","), groupState("running"), "the group consists only of clones", true
	} else if g.Proof != "" {
		r.why += "; proof: " + plain(g.Proof)
	}
	if slices.ContainsFunc(g.Resources, isFailing) {
		ordinary = false
	}
	if g.Source == control.SourceStale {
		mark := "STALE"
		if g.AgeMS >= 0 {
			mark += " " + ageMS(g.AgeMS)
		}
		r.why, ordinary = r.why+warning(" ("+mark+")"), false
	}
	r.calm = ordinary && g.State == "running"
	return r
}

// key is the same for rows that stand alike.
func (r groupRow) key() string {
	if r.calm {
		return ""
	}
	g := r.groups[0]
	return strings.Join([]string{g.Wanted, r.state, g.Owner, g.Reason.Code, headline.Gist(r.why, g.Name)}, "\n")
}

// fold makes one row of many that stand alike.
func fold(rows []groupRow) (out []groupRow) {
	keys, alike := make([]string, len(rows)), map[string][]control.GroupStatus{}
	for i, r := range rows {
		keys[i] = r.key()
		alike[keys[i]] = append(alike[keys[i]], r.groups...)
	}
	for i, r := range rows {
		switch list := alike[keys[i]]; {
		case len(list) <= maxAlike || r.calm && len(list) <= maxCalm:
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
		return []string{orDash(g.Name), orDash(g.Wanted), r.state, orDash(g.Owner), strings.TrimSpace(r.why)}
	}
	var names, where []string
	owned := map[string]int{}
	for _, g := range r.groups {
		names = append(names, plain(g.Name))
		owned[plain(g.Owner)]++
	}
	for _, n := range slices.Sorted(maps.Keys(owned)) {
		where = append(where, fmt.Sprintf("%d on %s", owned[n], n))
	}
	why, _ := headline.FirstClause(plain(g.Reason.Text)) // The rest can differ between the groups.
	if why += ": " + headline.List(names, maxListed); r.calm {
		why = strings.Join(where, ", ") + "; to list them, run: picket status --all"
	}
	if len(owned) > 1 {
		g.Owner = ""
	}
	return []string{fmt.Sprintf("%d groups", len(names)), orDash(g.Wanted), r.state, orDash(g.Owner), why}
}

func renderGroups(b *strings.Builder, s control.Status, all bool) {
	groups, told := slices.Clone(s.Groups), s.Headlines
	if !all {
		told = told[:min(len(told), maxHeadlines)]
	}
	slices.SortStableFunc(groups, func(a, b control.GroupStatus) int { return groupOrder(a) - groupOrder(b) })
	var rows, calm []groupRow
	for _, g := range groups {
		if r := rowOf(s, g, told); r.calm && len(groups) > maxCalm {
			calm = append(calm, r)
		} else {
			rows = append(rows, r)
		}
	}
	if rows = append(rows, calm...); !all {
		rows = fold(rows)
	}
	var cells [][]string
	for _, r := range rows {
		cells = append(cells, r.cells())
	}
	var t strings.Builder
	table(&t, []string{"group", "wanted", "state", "node", "reason"}, cells)
	for i, line := range slices.Collect(strings.Lines(t.String())) {
		b.WriteString(line)
		if i > 0 { // The first line has the column headings.
			b.WriteString(resourceLines(rows[i-1].groups, all))
		}
	}
}

// groupState is the state of a group; the ones that need somebody are in capitals.
func groupState(state string) string {
	switch s := orDash(state); state {
	case "held", "failed":
		return critical(strings.ToUpper(s))
	case "running":
		return well(s)
	default:
		return s
	}
}

// copiesToShow are all copies of data, and of the others those that are not as they should be.
func copiesToShow(groups []control.GroupStatus, all bool) (out []control.CopyStatus) {
	for _, g := range groups {
		for _, c := range g.Copies {
			if all || c.Kind == "promoted" || c.State == "failed" || c.Kind == "cloned" && c.State != "ready" && g.Wanted != "stopped" {
				out = append(out, c)
			}
		}
	}
	return out
}

// renderCopies names each resource once, above the rows of its nodes: its id may be long.
func renderCopies(b *strings.Builder, list []control.CopyStatus) {
	var rows [][]string
	for i, c := range list {
		is := orDash(c.State)
		switch {
		case c.State == "failed" || c.State == "lost":
			is = critical(strings.ToUpper(is))
		case c.Primary:
			is = well("primary")
		case c.Kind == "followed" && c.State == "busy":
			is = "not the leader"
		case c.Cost != "" && c.State == "ready":
			is = warning("BEHIND")
		}
		rows = append(rows, []string{"  " + orDash(c.Node), is, plain(c.Text)})
		if i == len(list)-1 || list[i+1].Resource != c.Resource {
			b.WriteString("\n" + hanging("", "replicas of "+plain(c.Resource)))
			table(b, rows[0], rows[1:])
			rows = nil
		}
	}
}
