package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// This file applies the alert judge and the status judge to a lasting world.

const (
	// lastingPageBound is the longest time that the manual allows for the page of an outage that nobody has planned.
	lastingPageBound = 160 * time.Second
	// lastingStatusInterval is the time between two checks of the status, for which the nodes take turns.
	lastingStatusInterval = 2 * time.Second
)

var pagerTargets = []state.AlertTarget{
	{ID: "pager", Webhook: &state.AlertWebhook{URL: "http://127.0.0.1/api/v2/alerts", Format: state.HookAlertmanager}},
}

// reportJudges runs both judges. It checks the status far less often than the status judge alone does, which makes up for the number
// of worlds.
type reportJudges struct {
	*alertJudge
	askedAt time.Duration
	turn    int
}

func newReportJudges(w *lastingWorld) *reportJudges {
	j := &reportJudges{alertJudge: newAlertJudge(w.World, lastingPageBound)}
	j.acceptsOpenIncident, j.disturbances = true, &w.disturbances
	w.observer = j
	return j
}

func (j *reportJudges) stepped() {
	w := j.w
	if len(w.trace) != j.traceLen {
		j.truth.record(w)
		j.traceLen = len(w.trace)
	}
	if len(w.q) > 0 && w.q[0].at == w.now {
		return // A request cannot arrive between two events of the same instant.
	}
	if j.alertJudge.stepped(); j.judged != w.now || w.now-j.askedAt < lastingStatusInterval {
		return
	}
	j.askedAt = w.now
	if live := slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return !m.proc.isResponsive() }); len(live) > 0 {
		j.turn++
		j.check(j.node(live[j.turn%len(live)].proc))
	}
}
