package sim

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// componentFailure is a failure that can be switched on and off in a world whose group runs on the first
// machine.
type componentFailure struct {
	name string
	set  func(w *World, broken bool)
}

const (
	witnessFailure   = "witness"
	sitePowerFailure = "site power"
	// siteOutageTime is the duration of a site-wide power failure.
	siteOutageTime = 20 * time.Second
)

var componentFailures = []componentFailure{
	{"active node", func(w *World, broken bool) { w.machines[0].setBroken(broken) }},
	{"standby node", func(w *World, broken bool) { w.machines[1].setBroken(broken) }},
	{"active BMC", func(w *World, broken bool) { w.machines[0].bmc.dead = broken }},
	{"standby BMC", func(w *World, broken bool) { w.machines[1].bmc.dead = broken }},
	{"interconnect", func(w *World, broken bool) {
		w.setBlocked("node1", "node2", broken)
		w.setBlocked("node2", "node1", broken)
	}},
	{"active node's network", func(w *World, broken bool) { w.machines[0].setIsolated(broken) }},
	{"switch", func(w *World, broken bool) {
		for _, m := range w.machines {
			m.setIsolated(broken)
		}
	}},
	{witnessFailure, func(w *World, broken bool) {
		if w.witnessStoreAt(defaultStore).unavailable = broken; w.opt.Witness {
			w.machines[2].setBroken(broken)
		}
	}},
	{sitePowerFailure, func(w *World, broken bool) {
		if !broken {
			return
		}
		for _, m := range w.machines {
			m.pluggedIn = false
			m.powerOff("the site has no power")
			w.after(siteOutageTime, func() { m.pluggedIn = true; m.powerOn(time.Second) })
		}
	}},
}

func (m *machine) setBroken(broken bool) {
	if m.keptOff = broken; broken {
		m.powerOff("it is broken")
	}
	m.powerOn(time.Second)
}

func (m *machine) setIsolated(cut bool) {
	for i := range m.nics {
		m.setNIC(i, nic{inCut: cut, outCut: cut})
	}
	for _, o := range m.w.machines {
		if o.bmc.unreachableFrom == nil {
			o.bmc.unreachableFrom = map[ids.Node]bool{}
		}
		o.bmc.unreachableFrom[m.name] = cut
	}
}

// measureOutage runs the world for span. It returns the total time during which the group was not served, and
// whether it is served at the end.
func (w *World) measureOutage(span time.Duration) (outage time.Duration, served bool) {
	const step = 100 * time.Millisecond
	for end := w.now + span; w.now < end; {
		w.run(step)
		if served = slices.ContainsFunc(w.machines, func(m *machine) bool { return len(m.running) == 2 && !m.nics[0].outCut }); !served {
			outage += step
		}
	}
	return outage, served
}

// describeOutcome simulates the listed failures simultaneously, and returns the text for a cell of the failure
// table. That is the longest outage or, if the service stays down, the repair that it waits for, which is found
// by repairing each failure separately.
func describeOutcome(t *testing.T, o Options, list []componentFailure) string {
	span := time.Minute
	if slices.ContainsFunc(list, func(f componentFailure) bool { return f.name == sitePowerFailure }) {
		span = 3 * time.Minute // A BMC that has just restarted is not trusted immediately.
	}
	play := func(seed uint64, repaired []componentFailure) (time.Duration, bool) {
		w := newSettledWorld(t, seed, o)
		for _, f := range list {
			f.set(w, true)
		}
		outage, served := w.measureOutage(span)
		if repaired != nil {
			for _, f := range list {
				f.set(w, false)
			}
			for _, f := range list {
				if f.name != sitePowerFailure && !slices.ContainsFunc(repaired, func(m componentFailure) bool { return m.name == f.name }) {
					f.set(w, true)
				}
			}
			for i := 0; i < 3 && !served; i++ {
				_, served = w.measureOutage(50 * time.Second)
				w.powerOnAsAdvised()
			}
		}
		if *printTrace {
			fmt.Println(strings.Join(w.trace, "\n"))
		}
		w.reportViolations(t, seed)
		return outage, served
	}
	var worst time.Duration
	for seed := range uint64(4) {
		outage, served := play(seed, nil)
		if worst = max(worst, outage); served {
			continue
		}
		var enough []string
		for _, f := range list {
			if _, served := play(seed, []componentFailure{f}); served {
				enough = append(enough, f.name)
			}
		}
		if _, served := play(seed, list); !served {
			t.Errorf("%+v: the service is still down after all failures were repaired", o)
		}
		switch {
		case len(enough) == 0:
			return "waits for both"
		case len(enough) == 2:
			return "waits for either"
		}
		return "waits for the " + enough[0]
	}
	switch {
	case worst == 0:
		return "no outage"
	case slices.ContainsFunc(list, func(f componentFailure) bool { return f.name == sitePowerFailure }):
		worst -= siteOutageTime
	}
	return fmt.Sprintf("%d s", (worst+time.Second-1)/time.Second)
}

var tableRows = flag.Int("rows", byTier(1, 0), "how many rows TestTableOfFailures checks; 0 means all")

// TestTableOfFailures checks the failure table in the manual by simulating each failure and each pair of
// failures with each type of witness. The default tier checks only the first row. The slow tier checks all
// rows, and -rewrite regenerates them.
func TestTableOfFailures(t *testing.T) {
	const page, head = "../../docs/testing.md", "| Failure | Witness node | Witness server or storage | BMCs only |\n|---|---|---|---|\n"
	var rows [][]componentFailure
	for _, f := range componentFailures {
		rows = append(rows, []componentFailure{f})
	}
	for i, f := range componentFailures {
		for _, g := range componentFailures[i+1:] {
			if f.name != "active node's network" || g.name != "switch" {
				rows = append(rows, []componentFailure{f, g})
			}
		}
	}
	if *tableRows > 0 && !isRewriting() {
		rows = rows[:min(*tableRows, len(rows))]
	}
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), head)
	table, after, _ := strings.Cut(rest+"\n", "\n\n")
	lines, documented := make([]string, len(rows)), strings.Split(table, "\n")
	inParallel(len(rows), func(n int) {
		var names []string
		for _, f := range rows[n] {
			names = append(names, f.name)
		}
		t.Run(strings.Join(names, " + "), func(t *testing.T) {
			lines[n] = simulateRow(t, names, rows[n])
			if !isRewriting() && (n >= len(documented) || documented[n] != lines[n]) {
				t.Errorf("row %d in %s should be (-rewrite):\n%s", n+1, page, lines[n])
			}
		})
	})
	if isRewriting() && !slices.Contains(lines, "") {
		if err := os.WriteFile(page, []byte(strings.TrimRight(before+head+strings.Join(lines, "\n")+"\n\n"+after, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// simulateRow returns the line of the table for failures that happen together.
func simulateRow(t *testing.T, names []string, failures []componentFailure) string {
	line := "| " + strings.Join(names, " + ")
	for _, o := range []Options{{Witness: true}, {Pair: defaultStore}, {Pair: vote.BMC}} {
		o.Profile = "default"
		cell := "-"
		if o.Pair != vote.BMC || !slices.Contains(names, witnessFailure) {
			cell = describeOutcome(t, o, failures)
		}
		if o.Watchdog = true; strings.HasPrefix(cell, "waits") {
			if with := describeOutcome(t, o, failures); !strings.HasPrefix(with, "waits") {
				cell += "; with a watchdog, " + with
			}
		}
		line += " | " + cell
	}
	return line + " |"
}

// isRewriting reports whether the -rewrite flag of the datadriven package is set.
func isRewriting() bool { return flag.Lookup("rewrite").Value.String() == "true" }

// TestFailuresAtAnyTime checks short worlds with each type of witness, in which one to three failures from the
// table or from injectPairFault begin and end at random times. The usual invariants must hold, and the service
// must be running again at the end.
func TestFailuresAtAnyTime(t *testing.T) {
	for _, witness := range []string{"node", "store", "bmc"} {
		t.Run(witness, func(t *testing.T) {
			var sum totals
			window{normal: 10, slow: 60, required: func() map[string]int {
				if witness == "node" {
					return map[string]int{"fence": sum.Fences}
				}
				return map[string]int{"fence": sum.Fences, "node that continued alone": sum.Alone}
			}}.run(t, func(seed uint64) bool {
				w := runShortPairWorld(seed, Options{Witness: witness == "node", Pair: map[string]string{"store": defaultStore, "bmc": vote.BMC}[witness]})
				sum.add(w.stats)
				return w.reportViolations(t, seed)
			})
		})
	}
}

func runShortPairWorld(seed uint64, o Options) *World {
	o.Groups, o.Profile, o.Sound = 1+int(seed%4/3), "default", true
	w := newWorld(seed, o)
	w.hideLinkEvents = true
	w.start()
	w.run(w.randomDuration(2*time.Second, 4*time.Second))
	var broken []componentFailure
	for range 1 + w.rng.IntN(3) {
		if f := componentFailures[w.rng.IntN(len(componentFailures))]; o.Pair != "" && w.chance(35) {
			w.injectPairFault()
		} else {
			w.tracef("fault: %s", f.name)
			f.set(w, true)
			broken = append(broken, f)
		}
		w.run(w.randomDuration(0, 3*time.Second))
		if len(broken) > 0 && w.chance(30) {
			broken[0].set(w, false)
			w.run(w.randomDuration(0, 3*time.Second))
		}
	}
	w.run(w.randomDuration(time.Second, 5*time.Second))
	w.heal()
	serves := func() bool {
		return len(w.ledger.head.Groups) > 0 && !slices.ContainsFunc(w.ledger.head.Groups, func(g state.Group) bool { return w.groupProblem(&g) != "" })
	}
	for spent := 0; len(w.violations) == 0 && (spent < 2 || !serves()); spent++ {
		if w.run(time.Second); spent > 300 {
			w.violationf("NOT ALIVE: the service does not come back")
		}
	}
	return w
}
