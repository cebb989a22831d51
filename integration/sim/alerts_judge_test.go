package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// maxPagesPerOutage is how many pages one outage may cause as its cause changes.
const maxPagesPerOutage = 4

// page is a critical incident that the receiver has opened.
type page struct {
	at       time.Duration
	groups   []string
	text     string
	incident string
}

// alertJudge runs the daemon's Notifier on every node, and compares the pages with the ground truth. It uses the status
// judge's nodes and clock, but not its checks.
type alertJudge struct {
	*statusJudge
	notifiers map[*process]*alertNode
	applied   map[ids.Node]state.State // the newest state that any process of the node has applied
	answers   []func()                 // the outcomes of proposals, which must not wake a Notifier while the world runs

	// pageWithin is how long an outage may go unpaged while one daemon runs and can reach the receiver.
	pageWithin     time.Duration
	cutOff         map[ids.Node]bool // the nodes that cannot reach the receiver
	dropsProposals bool
	// acceptsOpenIncident lets the page of an earlier outage count while its incident is open, and lets each fault cause further pages.
	acceptsOpenIncident bool

	couldPage   timelines[ids.Node]
	pages       []page
	firingUntil map[string]time.Time
	// verified is when an outage was last old enough to be judged.
	verified time.Duration
}

func newAlertJudge(w *World, pageWithin time.Duration) *alertJudge {
	j := &alertJudge{statusJudge: newStatusJudge(w), notifiers: map[*process]*alertNode{}, applied: map[ids.Node]state.State{},
		pageWithin: pageWithin, cutOff: map[ids.Node]bool{}, firingUntil: map[string]time.Time{}, couldPage: timelines[ids.Node]{}}
	w.observer = j
	return j
}

func (j *alertJudge) close() {
	j.statusJudge.close()
	for _, n := range j.notifiers {
		n.stopAlerts()
	}
	time.Sleep(time.Second) // A Notifier may not have started yet.
}

func (j *alertJudge) canPage(m *machine) bool {
	return m.proc.isResponsive() && m.isReachable() && !j.cutOff[m.name]
}

func (j *alertJudge) stepped() {
	w := j.w
	if w.now-j.judged < judgeInterval/2 {
		return
	}
	j.judged = w.now
	j.truth.record(w)
	j.worldMu.Lock()
	j.updateNodes()
	answers := j.answers
	j.answers = nil
	j.worldMu.Unlock()
	for _, answer := range answers {
		answer()
	}
	time.Sleep(time.Until(j.epoch.Add(w.now)))
	synctest.Wait()
	for _, m := range w.machines {
		if n := j.notifiers[m.proc]; n != nil {
			j.forwardProposals(n)
		}
	}
	for i := range w.ledger.head.Config.Groups {
		j.checkPages(w.ledger.head.Config.Groups[i].Name)
	}
}

func (j *alertJudge) updateNodes() {
	for _, m := range j.w.machines {
		j.couldPage.get(m.name).record(j.w.now, m.isReachable())
		if !m.proc.isResponsive() {
			continue
		}
		if m.proc.raft.st.Index > j.applied[m.name].Index {
			j.applied[m.name] = m.proc.raft.st
		}
		if j.notifiers[m.proc] == nil {
			j.notifiers[m.proc] = newAlertNode(j, j.node(m.proc))
		}
	}
	for p, n := range j.notifiers {
		if p.dead {
			n.stop()
			n.stopAlerts()
		}
	}
}

func (j *alertJudge) forwardProposals(n *alertNode) {
	for len(n.proposals) > 0 {
		p := <-n.proposals
		if n.p.isResponsive() && !j.dropsProposals {
			n.p.raft.propose(p.cmd, func(ok, _ bool) { j.answers = append(j.answers, func() { p.committed <- ok }) })
		}
	}
}

func (j *alertJudge) checkPages(group ids.Group) {
	now := j.w.now
	down, count, isOpen := j.truth.down.get(group).age(now), 0, false
	for _, p := range j.pages {
		// A node that lacks the log pages under a group's former name.
		if !slices.ContainsFunc(p.groups, func(g string) bool { return isSameService(ids.Group(g), group) }) {
			continue
		}
		if p.at >= now-down {
			count++
		}
		isOpen = isOpen || j.firingUntil[p.incident].After(time.Now())
		headline, _, _ := strings.Cut(p.text, "\n")
		if p.at == now && (j.disturbances == nil || strings.Contains(headline, string(group))) && !j.truth.doubtful.get(group).during(now-time.Minute, now) {
			j.reportOnce("FALSE PAGE", "%s is served: %s", group, p.text)
		}
	}
	if count > maxPagesPerOutage && !j.acceptsOpenIncident {
		j.reportOnce("TOO MANY PAGES", "one outage of %s has caused %d pages", group, count)
	}
	hadTime := func(m *machine) bool {
		return j.canPage(m) && now-m.proc.runningSince > j.pageWithin && j.couldPage.get(m.name).age(now) > j.pageWithin
	}
	if down <= j.pageWithin || j.truth.unwanted.get(group).during(now-down, now) || !slices.ContainsFunc(j.w.machines, hadTime) {
		return
	}
	j.verified = now
	if !isOpen || count == 0 && !j.acceptsOpenIncident {
		j.reportOnce("LOST PAGE", "%s has been down for %v", group, down.Round(time.Second))
	}
}

func (j *alertJudge) reportOnce(rule, format string, args ...any) {
	if !j.reportedRules[rule] {
		j.reportedRules[rule] = true
		j.violations = append(j.violations, fmt.Sprintf("%s at %.1fs: %s", rule, j.w.now.Seconds(), fmt.Sprintf(format, args...)))
	}
}
