//go:build integration && slow

package web

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/events"
)

// openCluster serves a cluster until the test ends, and opens its page.
func (c *chromium) openCluster(s *fakeCluster) *tab {
	c.t.Helper()
	address, stop := serveLocal(c.t, s)
	c.t.Cleanup(stop)
	return c.openLoaded(address)
}

// TestPageSummary checks that the summary at the top gives the cause, whether the operator must act, and what
// to do. A command that can destroy data must be labeled and less prominent, and the page must not repeat what
// a headline already says.
func TestPageSummary(t *testing.T) {
	c := startChromium(t, t.TempDir())
	s := degradedCluster(3, 3)
	p := c.openCluster(s)
	p.expectTexts("h1", "node2 is unreachable and not fenced; db is DOWN")
	p.expectTexts("h1 .clause", s.status.Headlines[0].Cause, s.status.Headlines[0].Impact)
	p.expectTexts(".badge", "✕ Action required")
	p.expectTexts(".head .todo", "What to do check whether node2 has power")
	p.expectTexts(".risky", "Can destroy data only if you have seen that node2 has no power: picket fence confirm node2")
	p.expectTexts(".condition", "! voter node2 is not reachable")
	p.waitFor("the harmless action is bolder and larger than the risky one", `(() => {
		const [a, b] = [".head .todo", ".risky"].map((x) => getComputedStyle(document.querySelector(x)));
		return a.fontWeight >= 700 && b.fontWeight <= 400 && parseFloat(a.fontSize) > parseFloat(b.fontSize) })()`)
	p.checkLayout("top-now")

	setHeadlines := func(name string, list ...control.Headline) {
		s.update(func(x *control.Status) { x.Headlines = list }, name)
		p.waitFor("the headline is told", fmt.Sprintf(`document.querySelector("h1").innerText.endsWith(%q)`, list[0].Text[1:]))
		p.checkLayout(name)
	}
	waits := control.Headline{Act: control.ActWait, Text: "node2 is being fenced; db is DOWN", DeadlineMS: 60_000}
	setHeadlines("top-wait", waits)
	p.expectTexts(".badge", "… Recovering automatically")
	p.expectTexts(".head :is(.todo, .risky)")
	soon := control.Headline{Act: control.ActSoon, Text: "node2 went down; db is running again after 3.6s", Detail: "the cluster cannot tolerate another node failure", Action: "repair node2"}
	setHeadlines("top-soon", soon)
	p.expectTexts(".badge", "! Repair needed soon")
	setHeadlines("top-ordered", control.Headline{Act: control.ActNone, Text: "node2 is on standby", Remedy: reason.Remedy{reason.Run("to use it again", "picket node online node2")}, Codes: []string{"NODE_STANDBY"}})
	p.expectTexts(".badge", "– Requested by an operator")
	p.expectTexts(".head kbd", "picket node online node2")
	s.update(func(x *control.Status) {
		then := time.Now().Add(-5 * time.Hour)
		x.Brief = &control.Brief{Lately: []control.Happening{{Time: then, Text: "web moved", DownMS: 3600, Told: true},
			{Time: then, Text: "20 groups moved", DownMS: 78_000, MostMS: -1}, {Time: then, Text: "db failed", DownMS: 1000, MostMS: 6000}}}
	}, "time passes")
	setHeadlines("top-again", control.Headline{Act: control.ActNone, Text: "the cluster is healthy again", Detail: "web moved; down for 3.6s", Since: time.Now().Add(-5 * time.Hour)})
	p.expectTexts(".head > .why li, .head > .codes", "web moved; down for 3.6s", "5 h ago")
	p.expectTexts(".lately p", "20 groups moved (5 h ago, down for at least 78 s)", "db failed (5 h ago, down for 1.0 s to 6.0 s)")
	setHeadlines("top-several", control.Headline{Act: "of a later version", Text: "shop is DOWN on all nodes", Action: "fix the cause, then: picket group start shop"},
		waits, soon, soon, soon)
	p.expectTexts(".head > .badge, .head > article > .badge", "✕ Action required", "… Recovering automatically", "! Repair needed soon")
	p.expectTexts(".head > .rest > summary", "2 more problems")

	p = c.openCluster(clusterWithoutQuorum())
	p.expectTexts("h1", "no quorum; web is not served by node1")
	p.expectTexts("#groups .summary", "customer-4 ✕ stopped", "web ✕ stopped", "4 groups ? unknown")
	p.checkLayout("no-majority")
}

// TestPageOfHungService checks the layout of a problem, of resources with long names, and of the alerts and the configuration.
func TestPageOfHungService(t *testing.T) {
	const script, check = "script:/etc/picket/scripts/web-shop", "http:web:127.0.0.1:8080/health"
	s := healthyCluster(3, 1)
	x := &s.status
	x.Nodes[0].Links = slices.Concat(x.Nodes[1].Links, x.Nodes[2].Links)
	x.Groups[0].Resources = []control.ResourceStatus{{ID: script, State: "stopping"},
		{ID: check, State: "running", Failure: &control.ResourceFailure{Node: "node1", Text: "no response within 2s"}}}
	why := []string{"127.0.0.1 did not respond within 2s", "resource " + script + " is still stopping on node1"}
	x.Troubles = []control.Trouble{{Groups: []string{"web"}, State: control.TroubleDown, Cause: why[1], ForMS: 31_000}}
	x.Headlines = []control.Headline{{Act: control.ActWait, Text: "web is DOWN for 31s", Groups: []string{"web"}, Why: why, DeadlineMS: 270_000,
		Codes: []string{"RESTART_LASTS"}, Remedy: reason.Remedy{reason.Run("to read the log, run", "journalctl --unit web-shop --no-pager --since=-10min"),
			reason.Do("discard the data").Risky()}}}
	p := startChromium(t, t.TempDir()).openCluster(s)
	p.expectTexts(".badge.warn", "! Outage")
	p.expectTexts(".why li", why...)
	p.expectTexts(".optional kbd", x.Headlines[0].Remedy[0].Command)
	p.expectTexts(".risky li", "discard the data")
	p.waitFor("the deadline is shown", `/\d\d:\d\d:\d\d \(in \d/.test(document.querySelector(".deadline").innerText)`)
	p.expectTexts("#groups .summary", "web ✕ running node1 ✕ not served 192.168.60.100 "+why[1])
	p.expectTexts("#groups .part", script+" … stopping", check+" ✕ failed failed on node1: no response")
	p.expectTexts("#nodes [data-label=Links]", "2 of 2 up", "2 of 2 up", "2 of 2 up")
	p.expectTexts(".targets .row", "mail:on-call@example.org ✓ delivered", "webhook:hooks.example.org ✕ given up")
	p.expectTexts(".revisions .row", "7 ✓ active", "5 – replaced")
	p.mustEval(`document.querySelectorAll("#groups .toggle, .revisions .row:last-child .toggle").forEach((x) => x.click())`)
	p.waitFor("the old revision is shown", `document.querySelector(".reasons") && document.querySelector(".revisions pre")?.innerText.includes("shop-5")`)
	p.expectTexts(".failed-action pre, .failed-action kbd", "picket why web", "picket why web") // A login must not see the output.
	p.expectTexts(".reasons .good, pre b")
	p.checkLayout("hung")
}

// TestPageOfOlderDaemon checks that the page builds its summary from the status's troubles if the daemon sends
// no headlines.
func TestPageOfOlderDaemon(t *testing.T) {
	c := startChromium(t, t.TempDir())
	for want, s := range map[string]*fakeCluster{"✓ The cluster is healthy": healthyCluster(3, 3), "db is DOWN": degradedCluster(3, 3), "web is not served by node1": clusterWithoutQuorum()} {
		s.status.Headlines = nil
		p := c.openCluster(s)
		p.expectTexts("h1", want)
		if s.status.Brief != nil {
			p.expectTexts(".trouble .unrated", "Check before use "+s.status.Troubles[0].Action)
			p.expectTexts(".trouble .todo")
		}
	}
}

// TestPageFoldsRows checks that a failed node comes first, followed by one row for each problem and one row for
// all running groups. A folded row can be expanded, and the search finds the groups inside it. A small number
// of groups is not folded.
func TestPageFoldsRows(t *testing.T) {
	c := startChromium(t, t.TempDir())
	const rows = ":is(#nodes, #groups) .summary"
	p := c.openCluster(healthyCluster(3, 4))
	p.expectTexts(rows, "customer-4 ✓ running", "db ✓", "files ✓", "web ✓", "node1", "node2", "node3")
	p.checkLayout("groups-4")

	p = c.openCluster(healthyCluster(3, 20))
	p.expectTexts(rows, "20 groups ✓ running ✓ served 7 on node1, 7 on node2, 6 on node3", "node1", "node2", "node3")
	p.checkLayout("groups-20")

	p = c.openCluster(degradedCluster(16, 100))
	p.expectTexts(rows, "node2 ✕ being fenced", "15 nodes ✓ online", "7 groups ✕ blocked (held)", "93 groups ✓ running")
	p.checkLayout("groups-100")

	s := degradedCluster(3, 60)
	s.status.Groups[0].State, s.status.Groups[0].Reason.Text = "failed", "it failed on every node that may own it: port 80 is in use"
	s.status.Groups[2].State, s.status.Groups[2].Wanted = "stopped", "stopped"
	p = c.openCluster(s)
	p.expectTexts(rows, "node2 ✕ being fenced", "node1", "node3", "20 groups ✕ blocked (held)", "web ✕ failed", "files – stopped", "38 groups ✓ running")
	p.checkLayout("groups-held")
	p.mustEval(`document.querySelector("#groups .fold .toggle").click()`)
	p.waitFor("the fold opens", `document.querySelectorAll("#groups .member").length === 20`)
	if text := p.texts("#groups")[0]; strings.Count(text, "BMC at") != 1 {
		t.Errorf("the reason shared by twenty groups does not appear exactly once: %s", text)
	}
	p.checkLayout("groups-held-open")
	p.mustEval(`{ const i = document.querySelector("#groups input"); i.value = "192.168.60.141"; i.dispatchEvent(new Event("input")) }`)
	p.waitFor("the search is done", `!document.querySelector("#groups .fold")`)
	p.expectTexts("#groups .summary", "customer-42 ✓ running node3 ✓ served 192.168.60.141")
	p.expectTexts("#groups .part", "ip:192.168.60.141 ✓ running", "systemd:customer-42 ✓ running")
}

// TestPageReplicas checks that a group with a lagging replica is not shown as healthy, and that its row expands
// to show the state of each replica. A group of clones lists all nodes on which it runs instead of an active
// node.
func TestPageReplicas(t *testing.T) {
	s := healthyCluster(3, 2)
	s.status.Groups[0].RunsOn = []string{"node1", "node3"}
	s.status.Groups[1].Copies = []control.CopyStatus{
		{Resource: "drbd:r0", Node: "node2", State: "ready", Primary: true, Complete: true, Text: "has every write"},
		{Resource: "drbd:r0", Node: "node1", State: "ready", Cost: "all since 3:00", Text: "lags by 20 MiB"},
	}
	p := startChromium(t, t.TempDir()).openCluster(s)
	p.expectTexts("#groups .summary", "db ! running node2", "web ✓ running node1, node3")
	p.mustEval(`document.querySelector("#groups .toggle").click()`)
	p.waitFor("the row opens", `!!document.querySelector(".copies")`)
	p.expectTexts(".copies tbody tr", "drbd:r0 ✓ primary node2 has every write", "drbd:r0 ! out of sync node1 lags by 20 MiB")
	p.checkLayout("copies")
}

// TestPageFoldsEvents checks that events with the same cause share one row with a count, which can be expanded
// and stays open as more events arrive. Much older events, and events without a common cause, have rows of
// their own.
func TestPageFoldsEvents(t *testing.T) {
	s := healthyCluster(3, 3)
	s.EventLog = events.NewEventLog(100)
	now := time.Now()
	add := func(ago time.Duration, kind, node, group, text string) {
		s.Append(control.Event{Time: now.Add(-ago), Kind: kind, Node: node, Group: group, Text: text})
	}
	runs := func(ago time.Duration, i int) {
		name := fmt.Sprint("app-", i)
		add(ago, "group", "", name, "group "+name+" runs on node2")
	}
	for i, ago := range []time.Duration{180, 30, 25, 20} {
		s.Append(control.Event{Time: now.Add(-ago * time.Minute), Kind: "fence", Node: "node1", Step: string(state.StepPowerOff),
			Text: fmt.Sprintf("attempt %d: node3 powers it off with ipmi-1", i+1)})
	}
	runs(3*time.Minute, 99)
	for i := range 20 {
		if runs(time.Minute, i); i == 7 || i == 9 {
			add(time.Minute+time.Duration(i), "node", "node3", "", "its clock was set")
		}
	}
	p := startChromium(t, t.TempDir()).openCluster(s)
	p.waitFor("all have come", `document.querySelector(".count")?.innerText.startsWith("20 ")`)
	p.expectTexts("#events .summary > :last-child", "group app-19 runs on node2 20 similar events since ", "node3: its clock was set", "node3: its clock was set",
		"group app-99 runs on node2", "node1: attempt 4: node3 powers it off with ipmi-1 3 similar events since ", "node1: attempt 1:")
	p.mustEval(`document.querySelector("#events .toggle").click()`)
	p.waitFor("the line opens", `document.querySelectorAll("#events .member").length === 20`)
	runs(time.Minute, 20)
	p.waitFor("it stays open", `document.querySelectorAll("#events .open ~ .member").length === 21`)
	p.checkLayout("events")
	p.mustEval(`{ const i = document.querySelector("#events input"); i.value = "app-12"; i.dispatchEvent(new Event("input")) }`)
	p.waitFor("what is folded is found", `!document.querySelector("#events .fold") && document.querySelector("#events .row").innerText.includes("app-12")`)
}

// TestPageForScreenReaders checks that the accessibility tree has named landmarks and an outline of headings. A
// change of the problem must be announced, but not each update of its duration.
func TestPageForScreenReaders(t *testing.T) {
	s := degradedCluster(3, 60)
	p := startChromium(t, t.TempDir()).openCluster(s)
	type value struct{ Value any }
	type node struct {
		NodeID     string
		ChildIDs   []string
		Role, Name value
		Properties []struct {
			Name  string
			Value value
		}
	}
	var tree struct{ Nodes []node }
	p.emulate(360, 800, "light") // The narrow layout is the one that could lose the structure of the tables.
	p.send("Accessibility.getFullAXTree", nil, &tree)
	var outline, rows []string
	var table string
	columns := map[string][]string{}
	var walk func(n node)
	walk = func(n node) {
		switch role, name := n.Role.Value, fmt.Sprint(n.Name.Value); role {
		case "banner", "main", "region", "search", "contentinfo":
			outline = append(outline, strings.TrimSpace(fmt.Sprint(role, " ", name)))
		case "heading":
			for _, x := range n.Properties {
				if x.Name == "level" {
					outline = append(outline, fmt.Sprintf("h%v %s", x.Value.Value, name))
				}
			}
		case "table":
			table = name
		case "columnheader":
			columns[table] = append(columns[table], name)
		case "rowheader":
			rows = append(rows, name)
		case "textbox", "checkbox", "combobox", "button", "link", "image":
			if name == "" {
				t.Errorf("an element with role %s has no accessible name", role)
			}
		}
		for _, id := range n.ChildIDs {
			if i := slices.IndexFunc(tree.Nodes, func(x node) bool { return x.NodeID == id }); i >= 0 {
				walk(tree.Nodes[i])
			}
		}
	}
	walk(tree.Nodes[0])
	want := []string{"banner", "main", "region Cluster health", "h1 " + s.status.Headlines[0].Text, "h2 Other warnings", "h2 Recent incidents",
		"region Nodes 3", "h2 Nodes 3", "region Resource groups 60", "h2 Resource groups 60", "search groups",
		"region Availability", "h2 Availability", "h3 Failovers, switchovers and outages",
		"region Fault tolerance", "h2 Fault tolerance", "region Fencing history", "h2 Fencing history",
		"region Alert delivery", "h2 Alert delivery", "h3 Recent alerts", "region Configuration", "h2 Configuration",
		"region Events in the last 24 hours", "h2 Events in the last 24 hours", "search events", "contentinfo"}
	if !slices.Equal(outline, want) {
		t.Errorf("the outline is\n%q, want\n%q", outline, want)
	}
	wantColumns := map[string][]string{
		"Nodes":                              {"Node", "State", "Role", "Links", "Fencing"},
		"Resource groups":                    {"Group", "State", "Node", "Clients", "Virtual IPs", "Details"},
		"Availability of each group":         {"Group", "Availability", "Downtime", "Timeline"},
		"Failovers, switchovers and outages": {"Group", "Event", "Nodes", "Downtime", "Running again"},
		"Fencing history":                    {"Node", "Result", "Started", "Original cause"},
		"Alert targets":                      {"Target", "Last alert", "Time", "Receives", "Details"},
		"Recent alerts":                      {"Time", "Number", "Alert", "Delivery"},
		"Configuration history":              {"Revision", "State", "Applied", "By", "Changes"},
		"Events":                             {"Time", "Type", "Message"},
	}
	if !maps.EqualFunc(columns, wantColumns, slices.Equal) {
		t.Errorf("the column headings are\n%q, want\n%q", columns, wantColumns)
	}
	if !slices.Contains(rows, "20 groups") {
		t.Errorf("the row names are %q, want them to include \"20 groups\"", rows)
	}

	const live = `#page > [role="status"]`
	announcement := "Action required: " + s.status.Headlines[0].Text
	p.expectTexts(live, announcement)
	later := s.status.Headlines[0]
	later.Text, later.Impact = strings.Replace(later.Text, "41s", "46s", 1), strings.Replace(later.Impact, "41s", "46s", 1)
	s.update(func(x *control.Status) { x.Headlines = []control.Headline{later} }, "time passes")
	p.waitFor("the headline counts on", `document.querySelector("h1").innerText.includes("46s")`)
	p.expectTexts(live, announcement)
	s.update(func(x *control.Status) {
		x.Headlines = []control.Headline{{Act: control.ActNone, Text: "the cluster is healthy"}}
	}, "it is over")
	p.waitFor("the end is said", `document.querySelector('`+live+`').innerText === "the cluster is healthy"`)
}
