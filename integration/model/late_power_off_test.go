package model

import (
	"reflect"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
	"github.com/picket-ha/picket/integration/tier"
)

// rebootedDuringFence has a new boot that a command for its predecessor may still power off.
var rebootedDuringFence = Scenario{"n2 has rebooted, and the outcome of its power-off is unknown", slices.Concat(
	grantAndStartSteps("n2", "db"),
	[]string{
		"log: n2 is marked for fencing",
		"log: outlet " + outlets[1][0] + " of n2 is to be switched off",
		"log: it is unknown whether outlet " + outlets[1][0] + " of n2 went off",
		"n2 boots",
		"n2 announces itself",
		"log: n2 is confirmed down: it has rebooted",
		"n2 applies the pending entries",
	},
)}

// exposesData reports whether a power-off is on its way to an owner of db that is not marked for fencing.
func (w *world) exposesData() bool {
	g := &w.log.Groups[db]
	return g.Epoch != 0 && !w.log.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) &&
		slices.ContainsFunc(w.attempts, func(x powerAttempt) bool { return x.pending && !x.on && nodeNames[x.node] == g.Owner.Node })
}

// TestLatePowerOff checks rule 16 for a node that runs an address while a power-off may still reach it. Whenever the
// command arrives, no group runs twice, and it never hits the group that holds data.
func TestLatePowerOff(t *testing.T) {
	depth := 4
	if tier.Slow {
		depth = 6
	}
	for name, c := range map[string]struct {
		opt     Options
		violate bool
	}{
		"all rules":                        {Options{Apply: state.Apply}, false},
		"the wait ends before the command": {Options{Apply: state.Apply, Without: AttemptOutlastsCommand}, true},
		"a group with data is exempt too": {Options{Apply: bypassCheck(func(s *state.State, cmd state.Grant) state.Command {
			s.Config.Groups = slices.Clone(s.Config.Groups)
			s.Config.Groups[db].Resources = slices.Clone(s.Config.Groups[db].Resources)
			s.Config.Groups[db].Resources[0].MayRunTwice = true
			return cmd
		})}, true},
	} {
		t.Run(name, func(t *testing.T) {
			w, err := Scenario{Steps: slices.Concat(rebootedDuringFence.Steps, grantAndStartSteps("n2", "web"))}.buildWorld()
			if err != nil {
				t.Fatal(err)
			}
			f, s := canonicalizer{layouts: map[reflect.Type]*layout{}}, stepFilter{opt: c.opt}
			graph := search.Graph[*world, step]{Next: s.successors, Hash: f.fingerprint,
				Bad: func(w *world) bool { return w.hasUnauthorizedGroup() || w.exposesData() }}
			stats, path := graph.Search([]*world{w}, depth)
			if t.Logf("%d states", stats.States); path != nil {
				t.Log(path.Steps)
			}
			if found := path != nil; found != c.violate {
				t.Errorf("found a violation: %v, want %v", found, c.violate)
			}
		})
	}
}

// TestOffReadingDuringReset checks rule 16 for a machine that was read as off while it reset itself, before the device had
// executed the command.
func TestOffReadingDuringReset(t *testing.T) {
	outlet := "outlet " + outlets[1][0] + " of n2"
	for _, trustReading := range []bool{false, true} {
		w, err := Scenario{Steps: slices.Concat(grantAndStartSteps("n2", "db"), []string{
			"log: n2 is marked for fencing",
			"log: " + outlet + " is to be switched off",
			"the fence device reports " + outlet + " as off, but it is on",
			"log: " + outlet + " was read off",
			"n2 boots",
			"n2 announces itself",
		})}.buildWorld()
		if err != nil {
			t.Fatal(err)
		}
		w.attempts[0].pending = true
		if trustReading {
			w.log.Fences[0].Attempts[0].PowerReturned = false
		}
		f, s := canonicalizer{layouts: map[reflect.Type]*layout{}}, stepFilter{opt: Options{Apply: state.Apply}}
		graph := search.Graph[*world, step]{Next: s.successors, Hash: f.fingerprint, Bad: (*world).exposesData}
		if _, path := graph.Search([]*world{w}, 4); (path != nil) != trustReading {
			t.Errorf("found a violation: %v, want %v", path != nil, trustReading)
		}
	}
}
