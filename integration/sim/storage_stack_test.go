package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// stack describes the storage of a group. Each disk is a letter.
type stack struct {
	volumes  []string // see volumeDisks
	spare    string   // disks that hold no volume
	spelling int      // see diskDeviceName
	lifetime time.Duration
}

// stackOf is the inverse of stack.applyTo.
func stackOf(g *state.GroupConfig) stack {
	s := stack{lifetime: g.Proof().Lifetime}
	for _, r := range slices.Backward(g.Resources) {
		if name, ok := strings.CutPrefix(string(r.ID), "lvm:"); ok {
			s.volumes = slices.Insert(s.volumes, 0, name)
		}
		if !r.IsDisk() {
			continue
		}
		for diskDeviceName(diskNumber(r), s.spelling) != r.Device() {
			s.spelling++
		}
		if letter := string(rune('a' + diskNumber(r) - 1)); !strings.Contains(strings.Join(s.volumes, ""), letter) {
			s.spare += letter
		}
	}
	return s
}

// applyTo replaces the storage resources of g, as the parser would produce them.
func (s stack) applyTo(g *state.GroupConfig) {
	covers := slices.ContainsFunc(g.Resources, state.ResourceConfig.HasServiceDeadline)
	g.Resources = slices.DeleteFunc(slices.Clone(g.Resources), state.ResourceConfig.IsStorage)
	setExpiry(g, s.lifetime)
	var list []state.ResourceConfig
	add := func(kind, name string, devices ...string) {
		r := state.ResourceConfig{ID: ids.Resource(kind + ":" + name), Monitor: 2 * time.Second, Other: state.NewOther(kind, name)}
		if r.IsDisk() || s.lifetime > 0 {
			r.Disks = &state.ReservedDisks{Devices: devices, Life: s.lifetime}
		}
		list = append(list, r)
	}
	var devices []string
	for _, letter := range strings.Join(s.volumes, "") + s.spare {
		device := diskDeviceName(int(letter-'a')+1, s.spelling)
		devices = append(devices, device)
		add(state.DiskKind, device, device)
	}
	for _, name := range s.volumes {
		add(state.VolumeGroupKind, name, devices...)
	}
	g.Resources = append(list, g.Resources...)
	coverServices(g, covers)
}

// addStacks gives each group a volume group on two disks, a service and an address.
func addStacks(c *state.Config) {
	for i := range c.Groups {
		g := &c.Groups[i]
		g.Resources, g.StartTimeout = []state.ResourceConfig{unitResource(g), g.Resources[0]}, 5*time.Second
		stack{volumes: []string{"abcdef"[2*i : 2*i+2]}, lifetime: c.Timing.AddressLifetime()}.applyTo(g)
	}
}

// stackChanges are the ways in which a new configuration can change the stacks of two groups.
var stackChanges = []struct {
	name string
	do   func(a, b *stack)
}{
	{"a disk is added", func(a, b *stack) { a.spare, b.spare = "z", "" }},
	{"a disk is removed", func(a, _ *stack) { a.spare = "" }},
	{"the volumes move", func(a, b *stack) { a.volumes, b.volumes = nil, append(b.volumes, a.volumes...) }},
	{"the volumes are exchanged", func(a, b *stack) { a.volumes, b.volumes = b.volumes, a.volumes }},
	{"the disks are renamed", func(a, _ *stack) { a.spelling = 3 - a.spelling }},
	{"the proof is removed", func(a, _ *stack) { a.lifetime = 0 }},
	{"the proof is copied", func(a, b *stack) { a.lifetime = b.lifetime }},
}

// changedStacks returns the current configuration after a change of group i and the other group.
func (w *World) changedStacks(i int, change func(a, b *stack)) state.Config {
	c := w.ledger.head.Config
	c.Groups = slices.Clone(c.Groups)
	a, b := stackOf(&c.Groups[i]), stackOf(&c.Groups[1-i])
	change(&a, &b)
	a.applyTo(&c.Groups[i])
	b.applyTo(&c.Groups[1-i])
	return c
}

func (w *lastingWorld) changeStacks(*machine, *state.GroupConfig) {
	w.applyOrTry(w.changedStacks(w.rng.IntN(2), stackChanges[w.rng.IntN(len(stackChanges))].do))
}

// TestStackAvailability checks the safety and availability rules for storage stacks whose disks change, amid all other events
// of TestAvailability.
func TestStackAvailability(t *testing.T) {
	checkAvailability(t, func(seed uint64) Options {
		o := lastingOptions(seed, 2)
		o.Groups, o.Replicas, o.Detach, o.Adjust = 2, false, false, addStacks
		return o
	}, 102) // A start that waited for a lease grant got ever longer timeouts.
}

// TestReservedDiskStacks combines each change of a stack with each fault of its owner, in a cluster without fence devices.
func TestReservedDiskStacks(t *testing.T) {
	faults := map[string]func(*World, *machine){
		"none":           func(*World, *machine) {},
		"paused machine": func(_ *World, m *machine) { m.freeze() },
		"paused daemon":  func(_ *World, m *machine) { m.proc.pause() },
		"hanging stop":   func(_ *World, m *machine) { m.opFaults["stop lvm:ab"] = "stuck" },
		"reload":         func(w *World, m *machine) { w.reload(m, nil) },
	}
	for _, change := range stackChanges {
		for name, fault := range faults {
			t.Run(change.name+"/"+name, func(t *testing.T) {
				w := newWorld(1, Options{Groups: 2, Expiry: true, NoFence: true, Deadline: true, Adjust: addStacks})
				w.start()
				w.run(6 * time.Second)
				w.elect("node3")
				m, c := w.machine("node1"), w.changedStacks(0, change.do)
				fault(w, m)
				w.applyConfig(c)
				for round := range 2 { // The second round follows the return of the former owner.
					w.run(15 * time.Second)
					for _, gc := range c.Groups {
						g := w.ledger.head.Group(gc.Name)
						if round == 0 && strings.HasPrefix(name, "paused") && gc.Proof().NeedsFencing() {
							// The service is still on the paused node, and must now never run twice.
							if g.Owner.Node != m.name {
								w.violationf("%s has left %s without fencing", g.Name, m.name)
							}
						} else if why := w.groupProblem(g); why != "" || !state.SameResources(g.Held, gc.Resources) {
							w.violationf("%s does not run its configured resources: %s (%s)", g.Name, why, w.describePlan(g.Name))
						}
					}
					m.healHardware()
				}
				w.reportViolations(t, 1)
			})
		}
	}
}
