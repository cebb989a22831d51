package model

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/model/internal/search"
)

// The bounds of the model of storage stacks.
const stackMachines, stackDisks, stackGrants = 3, 2, 3

// stackWorld is a state of that model. A grant can happen at any time, and the previous owner never learns of it.
type stackWorld struct {
	machines [stackMachines]stackMachine
	disks    [stackDisks]stackDisk
	epoch    int8
	// An administrator can make the volume a mirror, or extend it to a disk that the group does not reserve.
	mirrored, extended bool
	// diverged is set if a write was acknowledged that only one half of the mirror has.
	diverged bool
	damage   string
}

type stackDisk struct {
	keys   [stackMachines]int8
	holder int8 // a key, or 0
}

func (d stackDisk) accepts(m int) bool { return d.holder == 0 || d.keys[m] != 0 }

type stackMachine struct {
	key, disk, rival int8 // disk is the one that the start has reached, and rival the key that it is about to preempt
	next             stackStep
	// active is set while the stack is in use, and stale if another machine has written to it since then.
	active, stale bool
}

// stackStep is the next command of a start.
type stackStep int8

const (
	stackIdle stackStep = iota
	stackInspect
	stackExchange
	stackRegister
	stackReadKeys
	stackPreempt
	stackActivate
)

var stackStepNames = []string{"", "inspects", "exchanges its key with", "registers with", "reads the keys of", "preempts on", "activates after"}

// stackModel names the rule that a mutant lacks.
type stackModel string

const (
	activatesEarly   stackModel = "the stack starts after the first disk"
	registersInUse   stackModel = "a machine registers while it uses the stack"
	adoptsByRegister stackModel = "an adoption registers instead of exchanging the key"
	releasesOnStop   stackModel = "a stop releases the disks"
	acceptsMirror    stackModel = "a mirror is activated"
	acceptsExtension stackModel = "a volume on an unreserved disk is activated"
	preemptsLater    stackModel = "an owner preempts a later key"
	yieldsToEarlier  stackModel = "an owner gives up if another has some of the disks"
)

// advance takes the next step of the start on machine i.
func (mutant stackModel) advance(w stackWorld, i int) stackWorld {
	m := &w.machines[i]
	d, step := &w.disks[m.disk], m.next
	m.next = stackIdle
	switch step {
	case stackIdle:
	case stackInspect:
		if !m.active || mutant == registersInUse {
			m.next = stackRegister
		} else if d.holder != 0 && d.keys[i] == d.holder {
			m.next = stackExchange
		}
	case stackExchange, stackRegister:
		if d.keys[i] != 0 && d.keys[i] == d.holder {
			d.holder = m.key
		}
		if step == stackRegister || d.keys[i] != 0 || mutant == adoptsByRegister {
			d.keys[i], m.next = m.key, stackReadKeys
		}
	case stackReadKeys:
		mutant.readKeys(&w, i)
	case stackPreempt: // Without a rival, it reserves.
		if d.keys[i] != 0 && d.holder == m.rival {
			d.holder = m.key
		}
		if at := slices.Index(d.keys[:], m.rival); d.keys[i] != 0 && at >= 0 {
			d.keys[at] = 0
		}
		m.rival, m.next = 0, stackReadKeys
	case stackActivate:
		if !m.active && (!w.mirrored || mutant == acceptsMirror) && (!w.extended || mutant == acceptsExtension) {
			m.active = true
			if w.diverged {
				w.damage = "the mirror may be rebuilt from the half that lacks an acknowledged write"
			}
		}
	}
	if m.next == stackIdle {
		m.disk = 0
	}
	return w
}

// readKeys corresponds to nextStep in resources/reservation. An abandoned start leaves its key behind, as a killed daemon would.
func (mutant stackModel) readKeys(w *stackWorld, i int) {
	m := &w.machines[i]
	d := w.disks[m.disk]
	rival := slices.IndexFunc(d.keys[:], func(k int8) bool { return k != 0 && k != m.key })
	switch {
	case d.keys[i] == 0, slices.Max(d.keys[:]) > m.key && mutant != preemptsLater:
	case mutant == yieldsToEarlier && m.disk == 0 && d.holder != m.key && d.holder != w.disks[1].holder:
	case d.holder != m.key:
		m.rival, m.next = d.holder, stackPreempt
	case rival >= 0:
		m.rival, m.next = d.keys[rival], stackPreempt
	case m.disk == stackDisks-1 || mutant == activatesEarly:
		m.next = stackActivate
	default:
		m.disk, m.next = m.disk+1, stackInspect
	}
}

// write sends a write of machine i to every device of the volume.
func (w stackWorld) write(i int) stackWorld {
	first, second := w.disks[0].accepts(i), w.disks[1].accepts(i)
	if !first && !second && !w.extended {
		return w
	}
	if w.machines[i].stale {
		w.damage = "a write that is based on outdated caches has reached a disk"
	}
	w.diverged = w.diverged || w.mirrored && first != second
	for o := range w.machines {
		w.machines[o].stale = o != i && w.machines[o].active
	}
	return w
}

func (w stackWorld) beginStart(i int, key int8) stackWorld {
	m := &w.machines[i]
	m.key, m.disk, m.rival, m.next, w.epoch = key, 0, 0, stackInspect, max(w.epoch, key)
	return w
}

func (w stackWorld) holdsAll(i int) bool { return w.disks[0].accepts(i) && w.disks[1].accepts(i) }

func (mutant stackModel) successors(w stackWorld, _ bool, yield func(string, stackWorld)) {
	for i, m := range w.machines {
		name := string(rune('a'+i)) + " "
		if w.epoch < stackGrants && (i == 0 || w.machines[i-1].key != 0) {
			yield(name+"is granted the group", w.beginStart(i, w.epoch+1))
		}
		if m.key != 0 {
			yield(name+"restarts its daemon or its resources", w.beginStart(i, m.key))
		}
		if m.next != stackIdle {
			yield(fmt.Sprint(name, stackStepNames[m.next], " disk ", m.disk), mutant.advance(w, i))
		}
		if !m.active {
			continue
		}
		yield(name+"writes", w.write(i))
		stopped := w
		stopped.machines[i] = stackMachine{key: m.key}
		if mutant == releasesOnStop && w.holdsAll(i) {
			stopped.disks = [stackDisks]stackDisk{}
		}
		yield(name+"stops", stopped)
		// A former owner keeps the layout with which it has started, so the model changes it only if there is none.
		if w.holdsAll(i) && !w.mirrored && !w.extended && !slices.ContainsFunc(w.machines[:], func(o stackMachine) bool { return o != m && o.active }) {
			mirrored, extended := w, w
			mirrored.mirrored, extended.extended = true, true
			yield(name+"converts the volume to a mirror", mirrored)
			yield(name+"extends the volume", extended)
		}
	}
}

// violation returns the damage in w, or reports that the newest owner could not run a valid stack while all others are paused.
func (mutant stackModel) violation(w stackWorld) string {
	if w.damage != "" || w.epoch == 0 || w.mirrored || w.extended {
		return w.damage
	}
	i := slices.IndexFunc(w.machines[:], func(m stackMachine) bool { return m.key == w.epoch })
	if w.machines[i].active || w.machines[i].next == stackIdle {
		w.machines[i].active = false
		w = w.beginStart(i, w.epoch)
	}
	for w.machines[i].next != stackIdle {
		w = mutant.advance(w, i)
	}
	if !w.machines[i].active || !w.holdsAll(i) {
		return "the newest owner cannot use the stack"
	}
	return ""
}

// TestStorageStack checks every order of the disk commands of three owners, and that each rule is necessary.
func TestStorageStack(t *testing.T) {
	seed := maphash.MakeSeed()
	for _, mutant := range []stackModel{"", activatesEarly, registersInUse, adoptsByRegister, releasesOnStop, acceptsMirror, acceptsExtension,
		preemptsLater, yieldsToEarlier} {
		stats, path := search.Graph[stackWorld, string]{
			Next: mutant.successors,
			Hash: func(w stackWorld) uint64 { return maphash.Comparable(seed, w) },
			Bad:  func(w stackWorld) bool { return mutant.violation(w) != "" },
		}.Search([]stackWorld{{}}, search.Unlimited)
		if path == nil {
			t.Logf("%q: no violation in %d states", mutant, stats.States)
		} else {
			t.Logf("%q: %s: %s", mutant, mutant.violation(path.End), strings.Join(path.Steps, "; "))
		}
		if (path == nil) != (mutant == "") {
			t.Errorf("%q has the wrong result", mutant)
		}
	}
}
