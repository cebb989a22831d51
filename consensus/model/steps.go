package model

import (
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// step is one thing that happens. Its text has the node as %[1]s, and a group or a fence device as %[2]s.
type step struct {
	text string
	node int
	what string
}

func (s step) String() string { return fmt.Sprintf(s.text+"%.0[1]s%.0[2]s", nodeNames[s.node], s.what) }

// walker finds what can happen next.
type walker struct {
	opt   Options
	yield func(step, *world)
	// takes, if set, reports whether a step is wanted. It saves applying entries whose result would be discarded.
	takes func(step) bool
}

func (k *walker) keeps(r Rule) bool { return k.opt.Without != r }

// next yields every world that may follow.
func (k *walker) next(w *world) {
	k.decisive(w)
	for i := range w.machines {
		k.machine(w, i)
		if w.machines[i].on {
			k.process(w, i)
		}
	}
	for i := range w.log.Nodes {
		k.intent(w, i)
	}
	for g := range groups {
		k.ending(w, g)
	}
	k.power(w)
}

// decisive yields those of them that start a group or may change who owns one: after any other step the same machines
// are astray as before, so a schedule need not end with one.
func (k *walker) decisive(w *world) {
	for i := range w.machines {
		if m := &w.machines[i]; m.on {
			k.starts(w, i)
		}
		k.words(w, i)
		k.announce(w, i)
	}
	for g := range groups {
		k.ownership(w, g)
	}
	for i := range w.log.Fences {
		k.proofs(w, &w.log.Fences[i])
	}
	if w.before != nil && !k.keeps(NoWord) {
		n := *w
		n.before = nil
		n.applied(w.before)
		k.yield(step{text: "a voter is restored from a snapshot, so the newest entry is forgotten by the log"}, &n)
	}
}

// entry yields the world after an entry of the log, unless it is refused. physics is what has become true besides.
func (k *walker) entry(w *world, s step, cmd state.Command, physics func(*world)) {
	if k.takes != nil && !k.takes(s) {
		return
	}
	log, r := k.opt.Apply(*w.log, w.log.Index+1, state.Entry{Cmd: cmd})
	if !r.OK() {
		return
	}
	next, n := log, *w // what is refused needs no memory of its own
	if physics != nil {
		physics(&n)
	}
	if !k.keeps(NoWord) {
		n.before = w.log
	}
	n.applied(&next)
	k.yield(s, &n)
}

// machine is what may happen to a machine by itself. One that dies and stays dead is left out: it does less than one
// that stands still.
func (k *walker) machine(w *world, i int) {
	m := &w.machines[i]
	if m.lit() || m.moved {
		n := *w
		n.machines[i].die()
		n.begins(i, m.boot+1)
		k.yield(step{"%[1]s boots", i, ""}, &n)
	}
	if m.on {
		n := *w
		n.begins(i, m.boot)
		k.yield(step{"the daemon of %[1]s is restarted", i, ""}, &n)
	}
	if m.runs != [groups]ids.Epoch{} && w.left.boot == 0 {
		n := *w
		n.left = left{i, m.boot, m.runs}
		n.machines[i].die()
		n.machines[i].moved = true
		n.begins(i, m.boot+1)
		k.yield(step{"the disk of %[1]s is put into another machine while its resources keep running", i, ""}, &n)
	}
	for o := range outlets[i] {
		if !m.power[o] {
			n := *w
			n.era++
			n.switches(i, o, true)
			k.yield(step{"somebody switches outlet %[2]s of %[1]s on", i, outlets[i][o]}, &n)
		}
	}
}

// announce is a process that says that it is there. What it has said arrives also when it is not any more.
func (k *walker) announce(w *world, i int) {
	m := &w.machines[i]
	if w.log.Nodes[i].Session != session(i, m.process) {
		k.entry(w, step{"%[1]s announces itself", i, ""}, announcement(i, m.life, w.hardware(i, m.boot)), nil)
	}
	if m.hello.process != 0 {
		k.entry(w, step{"a delayed announcement from an earlier process of %[1]s arrives", i, ""},
			announcement(i, m.hello, w.hardware(i, m.hello.boot)), func(n *world) { n.machines[i].hello = life{} })
	}
}

// process is what a living daemon may do besides.
func (k *walker) process(w *world, i int) {
	m := &w.machines[i]
	if len(m.views) > 1 {
		n := *w
		n.machines[i].catchUp(1)
		k.yield(step{"%[1]s applies the pending entries", i, ""}, &n)
	}
	v := &m.views[0]
	if v.gen == 0 {
		return // nothing is said before a process has applied its own announcement
	}
	k.lease(w, i)
	for g, e := range v.epochs {
		if e != 0 && m.ended[g] != e {
			n := *w
			x := &n.machines[i]
			if k.keeps(TrueWord) {
				x.runs[g] = 0
			}
			x.ended[g], x.words[g] = e, word{m.boot, v.gen, e}
			k.yield(step{"%[1]s says that %[2]s is stopped", i, string(groupNames[g])}, &n)
		}
	}
}

// starts are those that a daemon's lease allows.
func (k *walker) starts(w *world, i int) {
	m := &w.machines[i]
	for g, e := range m.views[0].epochs {
		if m.runs[g] == 0 && m.mayStart(g, k) {
			n := *w
			n.machines[i].runs[g] = e
			k.yield(step{"%[1]s starts %[2]s", i, string(groupNames[g])}, &n)
		}
	}
}

// mayStart reports whether a process starts a group by its lease.
func (m *machine) mayStart(g int, k *walker) bool {
	v, e := &m.views[0], m.views[0].epochs[g]
	return e != 0 && !v.stop[g] && (m.may[g] == e || m.leased && !k.keeps(AskedSince)) &&
		(m.ended[g] != e || !k.keeps(LastWord))
}

// lease is a renewal that is granted. An owner acts on it only with all that was committed by then, so it has applied
// that in the same step: what it does between the two it could do before.
func (k *walker) lease(w *world, i int) {
	m, v := &w.machines[i], &w.machines[i].views[0]
	if k.keeps(NoneForDead) && w.log.IsMarkedForFencing(nodeNames[i], bootIDs[i][m.boot]) || w.log.Nodes[i].Up.Gen != v.gen {
		return
	}
	n := *w
	x := &n.machines[i]
	x.may = v.epochs
	if k.keeps(AllCommitted) {
		x.catchUp(len(m.views) - 1)
	} else {
		x.catchUp(0)
	}
	x.late = w.log.IsMarkedForFencing(nodeNames[i], bootIDs[i][m.boot]) || w.log.Groups[web].LapseAt != 0 && x.may[web] != 0
	x.leased = !k.keeps(AskedSince)
	if x.may != m.may || x.late != m.late || x.leased != m.leased {
		k.yield(step{"%[1]s asks for a lease and gets it", i, ""}, &n)
	}
}

// words are those of an owner that reach the log, however late.
func (k *walker) words(w *world, i int) {
	for g, said := range w.machines[i].words {
		if said.epoch != 0 {
			k.entry(w, step{"log: %[2]s is released by %[1]s", i, string(groupNames[g])},
				state.Released{
					Group: groupNames[g],
					Epoch: said.epoch,
					Inc:   ids.Incarnation{Node: nodeNames[i], Boot: bootIDs[i][said.boot], Gen: said.gen},
				}, nil)
		}
	}
}

// ownership is what a leader may propose for a group.
func (k *walker) ownership(w *world, g int) {
	o, name := &w.log.Groups[g], string(groupNames[g])
	for i := range w.log.Nodes {
		k.entry(w, step{"log: %[2]s is granted to %[1]s", i, name},
			state.Grant{Group: o.Name, To: w.log.Nodes[i].Up, Revision: w.log.Revision}, nil)
	}
	if o.Epoch == 0 {
		return
	}
	k.entry(w, step{"log: %[2]s on %[1]s has expired", nodeOfName(o.Owner.Node), name},
		state.Lapsed{Group: o.Name, Epoch: o.Epoch, At: o.LapseAt, Waited: o.LapseFor}, func(n *world) {
			if g == web && k.keeps(WholeLapse) {
				n.expires(g)
			}
		})
}

// ending is what a leader may propose in order that an owner gives a group up.
func (k *walker) ending(w *world, g int) {
	o, name := &w.log.Groups[g], string(groupNames[g])
	if o.Epoch == 0 {
		return
	}
	owner := nodeOfName(o.Owner.Node)
	k.entry(w, step{"log: %[2]s is taken back from %[1]s", owner, name},
		state.Revoke{Group: o.Name, Epoch: o.Epoch, For: o.HeldStop}, nil)
	k.entry(w, step{"log: %[2]s on %[1]s is extended no more", owner, name},
		state.Lapse{Group: o.Name, Epoch: o.Epoch}, nil)
}

// expires is the end of what a group has running that nobody has extended since its Lapse.
func (w *world) expires(g int) {
	for i := range w.machines {
		if m := &w.machines[i]; !m.late {
			m.runs[g], m.may[g] = 0, 0
		}
	}
	w.left.runs[g] = 0
}

// intent condemns the newest boot of a node: an owner, or one that an operator wants dead.
func (k *walker) intent(w *world, i int) {
	n := &w.log.Nodes[i]
	by := ""
	if len(w.log.OwnedGroups(n.Name, n.Up.Boot)) == 0 {
		by = "operator"
	}
	k.entry(w, step{"log: %[1]s is marked for fencing", i, ""},
		state.FenceIntent{Target: n.Up, Reason: reason.New(reason.LostSilent), Operator: by}, nil)
}
