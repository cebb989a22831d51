package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestSecondSite adds a distant replica node, and members that become asynchronous for a while, to the worlds of TestDurability.
// Nothing that happens to the distant node excuses an outage.
func TestSecondSite(t *testing.T) {
	checkAvailability(t, func(seed uint64) Options {
		return Options{
			Groups: 1, Expiry: true, Orders: true, Sound: true, Confirm: true, Relay: true, Replicas: true, SecondSite: true,
			Durability: seed%3 == 0, Detach: seed%2 == 1, NoFence: seed%4 == 1, Async: seed%8 == 2, Witness: seed%5 == 0,
		}
	}, 300065) // The only complete replica was asynchronous, which also blocked a rollback.
}

func (w *World) distantMachine() *machine { return w.machines[len(w.machines)-1] }

func (w *lastingWorld) breakSecondSite(_ *machine, gc *state.GroupConfig) {
	w.breakNode(w.distantMachine(), gc)
}

// makeAsync moves a member to async_nodes, until a repair or a rollback moves it back.
func (w *lastingWorld) makeAsync(m *machine, _ *state.GroupConfig) {
	if m.role != state.Member {
		return
	}
	config := func(async bool) state.Config {
		c := w.ledger.head.Config
		g := c.Groups[0]
		g.Nodes = slices.DeleteFunc(slices.Clone(g.Nodes), func(n ids.Node) bool { return n == m.name })
		g.Async = slices.DeleteFunc(slices.Clone(g.Async), func(a state.AsyncNode) bool { return a.Node == m.name })
		if async {
			g.Async = append(g.Async, state.AsyncNode{Node: m.name})
		} else {
			g.Nodes = append(g.Nodes, m.name)
		}
		c.Groups = []state.GroupConfig{g}
		return c
	}
	w.applyOrTry(config(true))
	w.until(string(m.name)+" is asynchronous", func() {
		w.confirmIfRollbackIsOverdue()
		w.applyConfig(config(false))
	})
}

// confirmIfRollbackIsOverdue follows the advice with which picket refuses a change while a blocked rollback is pending.
func (w *World) confirmIfRollbackIsOverdue() {
	if p := w.ledger.head.Confirmation; p != nil && w.now-w.ledger.committedAt[p.Revision-1] > 2*p.Within {
		w.submitOperatorCommand(state.ConfigConfirm{Revision: p.Revision, Operator: "root"})
	}
}

// TestSecondSiteDisturbsNothing checks that the faults of a replica node cause no election, no failover and no pause of the commits,
// that the node does not hold up a drain, and that it then follows the new primary.
func TestSecondSiteDisturbsNothing(t *testing.T) {
	for seed := range uint64(byTier(2, 40)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := Options{Groups: 1, Sound: true, Relay: true, Replicas: true, SecondSite: true, Grow: true}
			if seed%2 == 0 {
				o.Pair = defaultStore
			}
			w := newWorld(seed, o)
			far, st := w.distantMachine(), &w.ledger.head
			require := func(ok bool, what string) {
				t.Helper()
				if r := w.result(); !ok || len(r.Violations) > 0 {
					t.Fatalf("%s: %t %v\n%s", what, ok, r.Violations, strings.Join(r.Trace[max(0, len(r.Trace)-40):], "\n"))
				}
			}
			w.start()
			w.run(90 * time.Second) // By then, the owner has passed the leadership on.
			list := voters(w.leader().raft.conf)
			require(len(list) == len(w.machines)-1 && !slices.Contains(list, far.name), "exactly the main site votes")

			term, group := w.maxTerm, *st.Group(dataGroup)
			setNICs := func(n nic) func() { return func() { far.setNIC(0, n); far.setNIC(1, n) } }
			for _, event := range []func(){
				func() { far.stallReplication(5 * time.Second) }, setNICs(nic{loss: 60}), setNICs(nic{inCut: true}), setNICs(nic{}),
				func() { far.powerOff("power cut") },
			} {
				event()
				for range 16 {
					w.run(500 * time.Millisecond)
					require(w.isDatabaseServed() && w.maxTerm == term && st.Group(dataGroup).Epoch == group.Epoch, "the main site is undisturbed")
				}
			}
			drained := false
			w.machine(group.Owner.Node).runDrainCommand(10*time.Second, func(ok bool) { drained = ok })
			w.run(15 * time.Second)
			require(drained, "the primary's node is drained")

			far.powerOn(0)
			w.run(20 * time.Second)
			require(far.db.data.end().Epoch > group.Epoch && len(st.Fences) == 0, "the replica follows the new primary")
		})
	}
}
