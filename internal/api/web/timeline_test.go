//go:build integration && slow

package web

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/report/events"
)

var screenshot = flag.String("screenshot", "", "write the manual's screenshot of the web UI to this `file`")

// raftLogEvent returns an event that comes from the Raft log. args are pairs of keys and values.
func raftLogEvent(at time.Time, kind string, code reason.Code, args ...string) control.Event {
	e := control.NewEvent(kind, reason.New(code, args...))
	e.Time, e.Index = at, 1
	return e
}

func groupEvent(at time.Time, group string, code reason.Code, args ...string) control.Event {
	e := raftLogEvent(at, "group", code, append(args, "group", group)...)
	e.Group = group
	return e
}

func nodeEvent(at time.Time, kind, node string, code reason.Code, args ...string) control.Event {
	e := raftLogEvent(at, kind, code, append(args, "node", node)...)
	e.Node = node
	return e
}

func groupRunsEvent(at time.Time, group, node string) control.Event {
	return groupEvent(at, group, reason.GroupRuns, "node", node)
}

// recoveredCluster returns a healthy cluster that was set up 50 minutes ago and has since had a switchover and
// a failover.
func recoveredCluster() *fakeCluster {
	s := healthyCluster(3, 2)
	now := time.Now()
	ago := func(minutes, ms int) time.Time {
		return now.Add(time.Duration(ms)*time.Millisecond - time.Duration(minutes)*time.Minute)
	}
	s.EventLog, s.status.Lately = events.NewEventLog(100), nil
	for _, e := range []control.Event{
		groupRunsEvent(ago(50, 0), "web", "node1"),
		groupRunsEvent(ago(50, 0), "db", "node3"),
		groupEvent(ago(35, 0), "db", reason.Moved, "node", "node2", "stop_within", "30s"),
		groupEvent(ago(35, 400), "db", reason.Moved, "node", "node2", "down", "400ms"),
		groupRunsEvent(ago(35, 1200), "db", "node2"),
		nodeEvent(ago(18, 1000), "fence", "node1", reason.LostSilent, "age", "1s"),
		groupRunsEvent(ago(18, 3600), "web", "node3"),
	} {
		s.AppendHistory(e)
	}
	web, db := &s.status.Groups[0], &s.status.Groups[1]
	web.Owner, web.Since, web.Resources[1].ID = "node3", ago(18, 3600), "systemd:haproxy"
	db.Since, db.Resources[1] = ago(35, 1200), control.ResourceStatus{ID: "postgresql:17/main", Kind: "postgresql", State: "running"}
	for _, g := range []*control.GroupStatus{web, db} {
		slices.Reverse(g.Resources)
		g.Reason = control.ReasonText{Code: string(reason.Stays), Text: reason.New(reason.Stays, "node", g.Owner, "group", g.Name).Text()}
	}
	return s
}

// TestTimeline checks that the page draws the history to scale, states it as text, and follows the selected range.
func TestTimeline(t *testing.T) {
	p := startChromium(t, t.TempDir()).openCluster(recoveredCluster())
	p.waitFor("all events have arrived", `document.querySelectorAll(".incidents .row").length === 2`)
	p.expectTexts(".incidents .row", "web ▼ Failover from node1 to node3 3.6 s", "db ◆ Switchover from node3 to node2 1.2 s")
	p.expectTexts(".availability > .row > .summary > :not(:last-child)", "web", "99.88", "3.6 s", "db", "99.96", "1.2 s")
	p.checkLayout("timeline")
	p.waitFor("the failover is drawn 18 minutes before the end of the hour, and is wide enough to see", `(() => {
		const [bar, down] = [".bar", ".bar .down"].map((x) => document.querySelector(x).getBoundingClientRect());
		return Math.abs((down.left - bar.left) / bar.width - 0.7) < 0.05 && down.width >= 3 })()`)
	if *screenshot != "" {
		p.emulate(1100, 800, "light")
		var height float64
		if err := p.eval(`document.querySelector("#timeline").getBoundingClientRect().bottom + 16`, &height); err != nil {
			t.Fatal(err)
		}
		p.capture(*screenshot, cdpParams{"clip": cdpParams{"x": 0, "y": 0, "width": 1100, "height": height, "scale": 1}})
	}
	p.mustEval(`document.querySelector(".availability .toggle").click()`)
	p.waitFor("the row expands", `document.querySelector(".periods")`)
	p.expectTexts(".periods td:first-of-type", "Up on node3", "Down", "Up on node1", "Unknown")
	p.checkLayout("timeline-expanded")
	p.mustEval(`{ const s = document.querySelector("#timeline select"); s.selectedIndex = 0; s.dispatchEvent(new Event("change")) }`)
	p.waitFor("the last five minutes have no incidents", `!document.querySelector(".incidents, .marker")`)
	p.expectTexts(".periods td:first-of-type", "Up on node3")
	p.expectTexts(".availability > .row > .summary > td:first-of-type", "100%", "100%")
}

// TestHealthyPage checks that the page of a healthy cluster contains no alarming phrases when every row is
// expanded. The cluster has a watchdog, a node without a fence device, and a past fencing operation.
func TestHealthyPage(t *testing.T) {
	s := recoveredCluster()
	s.status.Nodes[2].Fence = nil
	p := startChromium(t, t.TempDir()).openCluster(s)
	p.expectTexts("#groups .summary", "db ✓ running node2 ✓ served 192.168.60.101", "web ✓ running node3 ✓ served 192.168.60.100")
	p.mustEval(`document.querySelectorAll(".toggle").forEach((x) => x.click())`)
	p.waitFor("every row is expanded", `!document.querySelector("[aria-expanded=false]") && document.querySelectorAll(".explained").length === 5`)
	if text := p.texts("body")[0]; alarmingPhrases.MatchString(text) {
		t.Errorf("the page of a healthy cluster contains %q: %s", alarmingPhrases.FindAllString(text, -1), text)
	}
	p.checkLayout("healthy-expanded")
}
