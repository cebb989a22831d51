package main

import (
	"cmp"
	_ "embed"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/history"
)

const (
	weeksPerYear = 52
	// injectionWindow is the first part of a week, during which faults begin.
	injectionWindow = 36 * time.Second
	// minEventsPerWeek and maxEventsPerWeek bound the number of events in a week, not counting follow-up
	// events.
	minEventsPerWeek, maxEventsPerWeek = 6, 10
	// mixedVersionWeeks is how many weeks a cluster that was created with an earlier release runs a mix of
	// versions.
	mixedVersionWeeks = 4
	// baseWeight is added to the number of bug reports of each family, so that rarely reported faults still
	// occur.
	baseWeight = 6
	// timeResolution is the granularity of the times in a generated scenario.
	timeResolution = 100 * time.Millisecond
)

// bugReports lists public bug reports, each labelled with the family of the event that triggered it.
//
//go:embed reports.tsv
var bugReports string

// familyWeights returns the number of bug reports for each family.
func familyWeights() map[string]int {
	count := map[string]int{}
	for line := range strings.Lines(bugReports) {
		if family, _, ok := strings.Cut(line, "\t"); ok && !strings.HasPrefix(line, "#") {
			count[family]++
		}
	}
	return count
}

// generateYear returns the first weeks of the year for a seed. Every third seed has a witness node. Every
// second seed starts with the last release.
func generateYear(seed uint64, weeks int) scenario {
	s := scenario{witnessNode: seed%3 == 0}
	if seed%2 == 0 {
		s.release = history.Last()
	}
	return s.withWeeks(seed, weeks)
}

// withWeeks returns s with the given number of weeks, generated from a seed. Each week has its own random
// stream.
func (s scenario) withWeeks(seed uint64, weeks int) scenario {
	weight := familyWeights()
	for i := range weeks {
		gen := generator{Rand: rand.New(rand.NewPCG(seed, uint64(i))), weight: weight}
		w := gen.drawWeek()
		if s.release != "" && i < mixedVersionWeeks {
			w = append(w, gen.drawUpgrades(i == mixedVersionWeeks-1)...)
		}
		s.weeks = append(s.weeks, w.sortByTime())
	}
	return s
}

func (w week) sortByTime() week {
	slices.SortStableFunc(w, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	return w
}

// A generator draws the random events of one week.
type generator struct {
	*rand.Rand
	weight map[string]int
	// focusGroup receives most of the events, because faults that are spread evenly over the groups rarely
	// interact.
	focusGroup string
}

func (gen generator) drawWeek() week {
	gen.focusGroup = scriptGroups[gen.IntN(len(scriptGroups))].name
	// Failures of machines and cables excuse many outages. One week in three is therefore gentle: its primary
	// events include no such failure, so that the checkers can be strict.
	gentle := gen.IntN(3) == 0
	var w week
	for range minEventsPerWeek + gen.IntN(maxEventsPerWeek-minEventsPerWeek+1) {
		k := gen.drawKind()
		for gentle && k.impact&disruptive != 0 {
			k = gen.drawKind()
		}
		w = append(w, gen.drawWithFollowUp(k)...)
	}
	return w
}

// drawWithFollowUp draws an event of kind k and, in two of three cases, an overlapping event of one of the
// kinds in k.followUps.
func (gen generator) drawWithFollowUp(k *eventKind) week {
	e := gen.drawEvent(k, gen.drawDuration(0, injectionWindow))
	if len(k.followUps) == 0 || gen.IntN(3) == 0 {
		return week{e}
	}
	followUp := gen.drawEvent(findKind(k.followUps[gen.IntN(len(k.followUps))]), e.at+gen.drawDuration(timeResolution, e.duration/2))
	if followUp.target = e.target; findKind(followUp.kind).onlyGroup == "" {
		followUp.group = e.group
	}
	if e.target == roleSpare && followUp.kind != "move-here" {
		followUp.target = roleOwner
	}
	return week{e, followUp}
}

// drawKind draws a family, weighted by its bug reports, and then one of the family's kinds.
func (gen generator) drawKind() *eventKind {
	total := 0
	for _, f := range families {
		total += gen.weight[f.name] + baseWeight
	}
	n := gen.IntN(total)
	for _, f := range families {
		if n -= gen.weight[f.name] + baseWeight; n < 0 {
			return &f.kinds[gen.IntN(len(f.kinds))]
		}
	}
	panic("the weights do not add up")
}

func (gen generator) drawEvent(k *eventKind, at time.Duration) event {
	e := event{at: at, kind: k.name, group: gen.focusGroup, target: k.target, variant: gen.IntN(12)}
	if gen.IntN(3) == 0 {
		e.group = scriptGroups[gen.IntN(len(scriptGroups))].name
	}
	e.group = cmp.Or(k.onlyGroup, e.group)
	if e.target == "" {
		e.target = []string{roleOwner, roleOwner, roleOwner, roleSpare, roleLeader, roleSame, nodeNames[gen.IntN(len(nodeNames))]}[gen.IntN(7)]
	}
	if k.maxDuration > 0 {
		e.duration = gen.drawDuration(k.maxDuration/3, k.maxDuration)
	}
	return e
}

// drawUpgrades draws the upgrades and downgrades of a mixed-version week. In the last such week, all nodes are
// upgraded and the upgrade is finalized.
func (gen generator) drawUpgrades(last bool) week {
	var w week
	for _, i := range gen.Perm(len(nodeNames)) {
		name := "upgrade"
		if !last && gen.IntN(3) == 0 {
			name = "way-back"
		}
		if last || gen.IntN(4) > 0 {
			w = append(w, event{at: gen.drawDuration(0, injectionWindow), kind: name, group: scriptGroups[0].name, target: nodeNames[i]})
		}
	}
	if last {
		w = append(w, event{at: injectionWindow, kind: "finalize", group: scriptGroups[0].name, target: roleLeader})
	}
	return w
}

func (gen generator) drawDuration(from, to time.Duration) time.Duration {
	return (from + time.Duration(gen.Int64N(int64(max(to-from, 1))))).Truncate(timeResolution)
}
