package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Mistake is a kind of mistake that people make with a group whose nodes and network are well.
type Mistake int

// The mistakes. The kernel of a node can tell of the first three that nothing runs, so they cost nobody its power.
const (
	MissingProgram Mistake = iota // its program is not installed on some nodes, or on all
	FalseStatus                   // its status says that it does not run, while it does
	BadAddition                   // a resource is added to it that does not start anywhere
	NeverStops                    // it cannot be stopped, on any node
	numMistakes
)

// mistakeGroup is the group that somebody has made a mistake with; the other ones are well.
const mistakeGroup = ids.Group("db")

// RunMistake runs a healthy cluster in which somebody makes one mistake with one group, and operators work. No other
// group may lose its service by it, and no more nodes their power than the one that a stop may cost.
func RunMistake(seed uint64, kind Mistake) Result {
	w := newWorld(seed, Options{Groups: 3, Class: ClassNone, Witness: seed%4 == 1, Failback: seed%4 == 2})
	w.start()
	w.run(20 * time.Second)
	before := map[ids.Group]ids.Epoch{}
	for _, g := range w.ledger.head.Groups {
		before[g.Name] = g.Epoch
	}
	nodes := w.injectMistake(kind)
	for range 6 {
		w.run(w.randomDuration(2*time.Second, 20*time.Second))
		w.runCommand(w.randomMove(kind))
	}
	w.run(40 * time.Second)
	w.checkMistake(kind, nodes, before)
	return w.result()
}

// injectMistake makes the mistake and returns the nodes on which it shows.
func (w *World) injectMistake(kind Mistake) []ids.Node {
	var nodes []ids.Node
	fault := map[Mistake]string{MissingProgram: "start ", FalseStatus: "monitor ", NeverStops: "stop "}[kind] + string(
		mistakeGroup,
	)
	if kind == BadAddition {
		c := w.baseConfig()
		i := slices.IndexFunc(c.Groups, func(g state.GroupConfig) bool { return g.Name == mistakeGroup })
		r := c.Groups[i].Resources[0]
		r.ID += "9"
		at := w.rng.IntN(3)
		c.Groups[i].Resources = slices.Insert(slices.Clone(c.Groups[i].Resources), at, r)
		fault = "start " + string(r.ID)
		w.applyConfig(c)
	}
	some := w.rng.IntN(3)
	for i, m := range w.machines {
		if m.role == state.Member && (kind != MissingProgram || i <= some) {
			m.opFaults[fault] = "fail"
			nodes = append(nodes, m.name)
		}
	}
	w.tracef("mistake: %s fails on %v", fault, nodes)
	return nodes
}

// randomMove is what operators do all day: with the mistaken group most of the time.
func (w *World) randomMove(kind Mistake) state.Command {
	to := w.randomMachine()
	for to.role != state.Member {
		to = w.randomMachine()
	}
	if kind != BadAddition && w.chance(70) {
		return state.Move{Group: mistakeGroup, To: to.name, Operator: "root"}
	}
	return state.Move{Group: groupName(1), To: to.name, Operator: "root"}
}

// checkMistake is what must be true however long the mistake stands.
func (w *World) checkMistake(kind Mistake, nodes []ids.Node, before map[ids.Group]ids.Epoch) {
	st, most := w.ledger.head, 0
	if kind == NeverStops {
		most = 1
	}
	if w.stats.Fences > most {
		w.violationf("a mistake with %s cost %d nodes their power", mistakeGroup, w.stats.Fences)
	}
	for i := range st.Groups {
		g := &st.Groups[i]
		why := w.groupProblem(g)
		switch {
		case g.Name != mistakeGroup && why != "":
			w.violationf("a mistake with %s cost group %s its service: %s (%s)", mistakeGroup, g.Name, why, w.describePlan(g.Name))
		case g.Name == mistakeGroup && kind == BadAddition && g.Epoch != before[g.Name]:
			w.violationf("an added resource cost group %s its epoch %d", g.Name, before[g.Name])
		case g.Name == mistakeGroup && kind == MissingProgram && why != "" && len(nodes) < w.countMembers():
			w.violationf("%s runs nowhere although its program is there: %s (%s)", mistakeGroup, why, w.describePlan(g.Name))
		}
	}
	if kind != MissingProgram {
		return
	}
	for _, m := range w.machines {
		m.opFaults = map[string]string{}
	}
	w.tracef("the program is installed")
	for range 70 { // the longest pause and one round
		if w.run(5 * time.Second); w.isHealthy() {
			return
		}
	}
	w.violationf("%s is not retried: %s", mistakeGroup, fmt.Sprint(w.describePlan(mistakeGroup)))
}

func (w *World) countMembers() (n int) {
	for _, m := range w.machines {
		if m.role == state.Member {
			n++
		}
	}
	return n
}
