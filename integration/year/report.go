package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// timeline formats a week chronologically: the faults and remedies, the activity of services and machines, the
// changes in status, and the violations.
func (f *weekFacts) timeline(violations []violation) string {
	var all []timedNote
	add := func(at time.Duration, format string, args ...any) {
		if at >= 0 && at <= f.end {
			all = append(all, timedNote{at, fmt.Sprintf(format, args...)})
		}
	}
	for _, flt := range f.faults {
		if add(flt.from, "* %s %s %s", flt.kind, flt.group, flt.node); flt.err != nil {
			add(flt.to, "* %s could not be injected: %v", flt.kind, flt.err)
		} else if flt.to-flt.from > time.Second {
			add(flt.to, "* %s is over", flt.kind)
		}
	}
	for _, e := range f.serviceLog {
		add(f.sinceStart(e.T), "  %s on %s: %s%s", e.Group, e.Node, e.Word, map[bool]string{true: ", by hand"}[e.ByHand])
	}
	for _, o := range f.powerOutages {
		add(o.from, "  %s is off (%s)", o.node, o.source)
		add(o.to, "  %s is on", o.node)
	}
	for group, list := range f.responses {
		for i, a := range list {
			if i+1 == len(list) || list[i+1].T-a.T > int64(time.Second) {
				add(f.sinceStart(a.T)+time.Second, "  the client has lost %s", group)
			}
			if i > 0 && (a.T-list[i-1].T > int64(time.Second) || a.Life != list[i-1].Life) {
				add(f.sinceStart(a.T), "  the client has %s on %s", group, a.Node)
			}
		}
	}
	shown := map[string]bool{}
	for _, sample := range f.statusSamples {
		if key := reNumbers.ReplaceAllString(sample.summary(), ""); !shown[key] && sample.State != "" {
			add(f.sinceStart(sample.to), "    %s says %s", sample.node, sample.summary())
			if len(shown) == len(f.nodes) || sample.State == "ok" {
				clear(shown)
			}
			shown[key] = true
		}
	}
	for _, r := range f.remedies {
		add(r.at, "> the administrator %s", r.text)
	}
	if f.db != nil {
		for _, loss := range f.db.accepted {
			add(f.sinceStart(loss.at), "> %s was run; its cost was: %s", loss.command, loss.cost)
		}
		inSync := f.members
		for _, s := range f.db.samples {
			if !slices.Equal(s.inSync, inSync) {
				add(f.sinceStart(s.to), "    in-sync replicas of %s: %v", pgGroupName, s.inSync)
			}
			inSync = s.inSync
		}
	}
	for _, v := range violations {
		add(v.at, "! %s", v)
	}
	slices.SortStableFunc(all, func(a, b timedNote) int { return cmp.Compare(a.at, b.at) })
	var b strings.Builder
	fmt.Fprintf(&b, "The week began at %s.\n", f.wallStart.UTC().Format("15:04:05.000"))
	for _, r := range all {
		fmt.Fprintf(&b, "%6.1f %s\n", r.at.Seconds(), r.text)
	}
	if n := len(f.statusSamples); f.finalProblem != "" && n > 0 {
		fmt.Fprintf(&b, "\nThe last status: %+v\n", f.statusSamples[n-1].statusReport)
	}
	return b.String()
}

// runStats accumulates the statistics of all weeks. It is safe for concurrent use.
type runStats struct {
	mu                                                              sync.Mutex
	weeks, oldReleaseWeeks, groupSeconds, unexcusedSeconds          int
	responses, statusSamples, serviceStarts, powerOutages, remedies int
	longestWait                                                     time.Duration
	kinds                                                           map[string]int
	violations                                                      map[string]int

	db struct {
		weeks, acks, missing, accepted int
		longestWait                    time.Duration
	}
}

func (t *runStats) add(f *weekFacts, violations []violation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.kinds == nil {
		t.kinds, t.violations = map[string]int{}, map[string]int{}
	}
	if t.weeks++; f.ranOldRelease {
		t.oldReleaseWeeks++
	}
	for at := time.Second; at < f.end && !f.ranOldRelease; at += time.Second {
		for _, g := range scriptGroups {
			if t.groupSeconds++; !f.isOutageExcused(g.name, f.lastServingNode(g.name, at), at) {
				t.unexcusedSeconds++
			}
		}
	}
	for _, flt := range f.faults {
		if flt.err == nil {
			t.kinds[flt.kind]++
		}
	}
	for _, list := range f.responses {
		t.responses += len(list)
	}
	for _, inst := range f.instances {
		if inst.begin >= 0 {
			t.serviceStarts++
		}
	}
	t.longestWait = max(t.longestWait, f.longestWait())
	t.statusSamples, t.powerOutages, t.remedies = t.statusSamples+len(f.statusSamples), t.powerOutages+len(f.powerOutages), t.remedies+len(f.remedies)
	if f.db != nil {
		missing, _ := f.db.partitionAcksByLoss()
		t.db.weeks++
		t.db.missing += len(missing)
		t.db.accepted += len(f.db.accepted)
		t.db.longestWait = max(t.db.longestWait, f.longestDatabaseWait())
		for _, a := range f.db.acks {
			if a.T >= f.start {
				t.db.acks++
			}
		}
	}
	for _, v := range violations {
		t.violations[v.rule]++
	}
}

func (t *runStats) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	played, all := 0, 0
	for n := range maps.Values(t.kinds) {
		played += n
	}
	for _, f := range families {
		all += len(f.kinds)
	}
	if t.db.weeks > 0 {
		all += len(databaseKinds)
	}
	rows := [][]string{
		{"played", ""},
		{"weeks; weeks in which a node ran a released version", fmt.Sprintf("%d; %d", t.weeks, t.oldReleaseWeeks)},
		{"time during which every service had to be available", fmt.Sprintf("%d %%", 100*t.unexcusedSeconds/max(t.groupSeconds, 1))},
		{"troubles", fmt.Sprintf("%d, of %d of %d kinds", played, len(t.kinds), all)},
		{"service starts; machines powered off; recommended commands run", fmt.Sprintf("%d; %d; %d", t.serviceStarts, t.powerOutages, t.remedies)},
		{"longest wait for a service that a majority could serve, unless scripts were slow", t.longestWait.String()},
		{"responses to the client; status checks", fmt.Sprintf("%d; %d", t.responses, t.statusSamples)},
		{"weeks with PostgreSQL; rows acknowledged", fmt.Sprintf("%d; %d", t.db.weeks, t.db.acks)},
		{"accept-loss commands; acknowledged rows lost, including accepted losses", fmt.Sprintf("%d; %d", t.db.accepted, t.db.missing)},
		{"longest wait for a database that could be served, unless scripts were slow", t.db.longestWait.String()},
	}
	for _, checker := range checkers {
		rows = append(rows, []string{"weeks that broke " + checker.rule, strconv.Itoa(t.violations[checker.rule])})
	}
	return harness.Table(rows...)
}

var reNumbers = regexp.MustCompile(`\b[0-9.]+m?s?\b`)
