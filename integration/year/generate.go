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
	// injectionWindow is the part of a week in which troubles begin.
	injectionWindow = 36 * time.Second
	// A week has that many troubles at least, and at most, beside those that follow from others.
	minEventsPerWeek, maxEventsPerWeek = 6, 10
	// mixedVersionWeeks is how long a cluster that was made with a release runs several versions.
	mixedVersionWeeks = 4
	// baseWeight is added to the reports of each family: what few report happens all the same.
	baseWeight = 6
	// timeResolution is the resolution of a story.
	timeResolution = 100 * time.Millisecond
)

// bugReports lists public bug reports, each with the family of what set it off.
//
//go:embed reports.tsv
var bugReports string

// familyWeights counts the reports of each family.
func familyWeights() map[string]int {
	count := map[string]int{}
	for line := range strings.Lines(bugReports) {
		if family, _, ok := strings.Cut(line, "\t"); ok && !strings.HasPrefix(line, "#") {
			count[family]++
		}
	}
	return count
}

// generateYear makes the first weeks of the year of a seed. Every third cluster has a witness, and every second begins with
// a release, each in its turn.
func generateYear(seed uint64, weeks int) scenario {
	s := scenario{witnessNode: seed%3 == 0}
	if seed%2 == 0 {
		s.release = history.Releases[seed/2%uint64(len(history.Releases))]
	}
	return s.withWeeks(seed, weeks)
}

// withWeeks is the story with the weeks of a seed.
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

// generator draws the events of one week.
type generator struct {
	*rand.Rand
	weight     map[string]int
	focusGroup string // the group that has a bad week: troubles that are spread evenly seldom meet
}

func (gen generator) drawWeek() week {
	gen.focusGroup = scriptGroups[gen.IntN(len(scriptGroups))].name
	// Where machines and cables fail, much is excused. So every third week spares them, and excuses little.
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

// drawWithFollowUp draws an event of a kind and, in two of three cases, one of the kinds in k.then, which overlaps it.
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

// drawKind draws a family by its reports, then one of its kinds.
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

// drawUpgrades are the steps forth and back of a week with several versions. In the last one all nodes go forth.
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
