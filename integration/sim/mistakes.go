package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Mistake is a kind of administrative mistake that affects one group in an otherwise healthy cluster.
type Mistake int

// These are the mistakes that RunMistake can inject. With the first three, a node's kernel can confirm that
// nothing is running, so no node needs to be fenced.
const (
	MissingProgram Mistake = iota // The group's program is not installed on some or all nodes.
	FalseStatus                   // The health check fails although the group is running.
	BadAddition                   // A resource that cannot start anywhere is added to the group.
	NeverStops                    // The group cannot be stopped on any node.
	numMistakes
)

// mistakeGroup is the group that a Mistake affects.
const mistakeGroup = ids.Group("db")

// RunMistake runs a healthy cluster in which one group is affected by a mistake while operators move groups
// around. The result contains a violation if another group loses its service or a node is fenced. NeverStops
// may cause one fence.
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
		w.submitOperatorCommand(w.randomMove(kind))
	}
	w.run(40 * time.Second)
	w.checkMistakeContained(kind, nodes, before)
	return w.result()
}

// injectMistake introduces the mistake and returns the nodes that it affects.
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

// randomMove returns a command that moves a group to a random member. Except with BadAddition, it usually picks
// mistakeGroup.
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

// checkMistakeContained checks the conditions that must hold for however long the mistake persists. nodes are the
// affected nodes, and before holds the groups' earlier epochs. For MissingProgram, it then installs the program
// and checks that the group recovers automatically.
func (w *World) checkMistakeContained(kind Mistake, nodes []ids.Node, before map[ids.Group]ids.Epoch) {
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
	for range 70 { // This covers the longest retry delay plus one round of starts.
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
