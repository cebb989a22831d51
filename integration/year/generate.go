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
	weeksOfYear = 52
	// busy is the part of a week in which troubles begin.
	busy = 36 * time.Second
	// A week has that many troubles at least, and at most, beside those that follow from others.
	fewest, most = 6, 10
	// mixedWeeks is how long a cluster that was made with a release runs several versions.
	mixedWeeks = 4
	// unreported is added to the reports of each family: what few report happens all the same.
	unreported = 6
	// grain is the resolution of a story.
	grain = 100 * time.Millisecond
)

// reports lists public bug reports, each with the family of what set it off.
//
//go:embed reports.tsv
var reports string

// weights counts the reports of each family.
func weights() map[string]int {
	count := map[string]int{}
	for line := range strings.Lines(reports) {
		if family, _, ok := strings.Cut(line, "\t"); ok && !strings.HasPrefix(line, "#") {
			count[family]++
		}
	}
	return count
}

// generate makes the first weeks of the year of a seed. Every third cluster has a witness, and every second begins with
// a release, each in its turn.
func generate(seed uint64, weeks int) story {
	s := story{witness: seed%3 == 0}
	if seed%2 == 0 {
		s.release = history.Releases[seed/2%uint64(len(history.Releases))]
	}
	return s.lived(seed, weeks)
}

// lived is the story with the weeks of a seed.
func (s story) lived(seed uint64, weeks int) story {
	weight := weights()
	for i := range weeks {
		d := dice{Rand: rand.New(rand.NewPCG(seed, uint64(i))), weight: weight}
		w := d.week()
		if s.release != "" && i < mixedWeeks {
			w = append(w, d.upgrades(i == mixedWeeks-1)...)
		}
		s.weeks = append(s.weeks, w.sorted())
	}
	return s
}

func (w week) sorted() week {
	slices.SortStableFunc(w, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	return w
}

// dice draws the events of one week.
type dice struct {
	*rand.Rand
	weight map[string]int
	hot    string // the group that has a bad week: troubles that are spread evenly seldom meet
}

func (d dice) week() week {
	d.hot = groups[d.IntN(len(groups))].name
	// Where machines and cables fail, much is excused. So every third week spares them, and excuses little.
	gentle := d.IntN(3) == 0
	var w week
	for range fewest + d.IntN(most-fewest+1) {
		k := d.kind()
		for gentle && k.harm&disruptive != 0 {
			k = d.kind()
		}
		w = append(w, d.withFollowUp(k)...)
	}
	return w
}

// withFollowUp draws an event of a kind and, in two of three cases, one of the kinds in k.then, which overlaps it.
func (d dice) withFollowUp(k *kind) week {
	e := d.event(k, d.between(0, busy))
	if len(k.then) == 0 || d.IntN(3) == 0 {
		return week{e}
	}
	next := d.event(kindNamed(k.then[d.IntN(len(k.then))]), e.at+d.between(grain, e.lasts/2))
	if next.where = e.where; kindNamed(next.kind).only == "" {
		next.group = e.group
	}
	if e.where == spare && next.kind != "move-here" {
		next.where = owner
	}
	return week{e, next}
}

// kind draws a family by its reports, then one of its kinds.
func (d dice) kind() *kind {
	total := 0
	for _, f := range families {
		total += d.weight[f.name] + unreported
	}
	n := d.IntN(total)
	for _, f := range families {
		if n -= d.weight[f.name] + unreported; n < 0 {
			return &f.kinds[d.IntN(len(f.kinds))]
		}
	}
	panic("the weights do not add up")
}

func (d dice) event(k *kind, at time.Duration) event {
	e := event{at: at, kind: k.name, group: d.hot, where: k.where, n: d.IntN(12)}
	if d.IntN(3) == 0 {
		e.group = groups[d.IntN(len(groups))].name
	}
	e.group = cmp.Or(k.only, e.group)
	if e.where == "" {
		e.where = []string{owner, owner, owner, spare, leader, same, nodes[d.IntN(len(nodes))]}[d.IntN(7)]
	}
	if k.lasts > 0 {
		e.lasts = d.between(k.lasts/3, k.lasts)
	}
	return e
}

// upgrades are the steps forth and back of a week with several versions. In the last one all nodes go forth.
func (d dice) upgrades(last bool) week {
	var w week
	for _, i := range d.Perm(len(nodes)) {
		name := "upgrade"
		if !last && d.IntN(3) == 0 {
			name = "way-back"
		}
		if last || d.IntN(4) > 0 {
			w = append(w, event{at: d.between(0, busy), kind: name, group: groups[0].name, where: nodes[i]})
		}
	}
	if last {
		w = append(w, event{at: busy, kind: "finalize", group: groups[0].name, where: leader})
	}
	return w
}

func (d dice) between(from, to time.Duration) time.Duration {
	return (from + time.Duration(d.Int64N(int64(max(to-from, 1))))).Truncate(grain)
}
