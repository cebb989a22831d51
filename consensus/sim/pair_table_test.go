package sim

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// failure is one thing that fails, or is mended, in a world whose group runs on its first machine.
type failure struct {
	name string
	set  func(w *World, broken bool)
}

const (
	witnessFails = "witness"
	siteFails    = "site power"
	// siteDark is for how long that lasts.
	siteDark = 20 * time.Second
)

var failures = []failure{
	{"active node", func(w *World, broken bool) { w.machines[0].die(broken) }},
	{"standby node", func(w *World, broken bool) { w.machines[1].die(broken) }},
	{"active BMC", func(w *World, broken bool) { w.machines[0].bmc.dead = broken }},
	{"standby BMC", func(w *World, broken bool) { w.machines[1].bmc.dead = broken }},
	{"interconnect", func(w *World, broken bool) {
		w.block("node1", "node2", broken)
		w.block("node2", "node1", broken)
	}},
	{"active node's network", func(w *World, broken bool) { w.machines[0].isolate(broken) }},
	{"switch", func(w *World, broken bool) {
		for _, m := range w.machines {
			m.isolate(broken)
		}
	}},
	{witnessFails, func(w *World, broken bool) {
		if w.store(someStore).away = broken; w.opt.Witness {
			w.machines[2].die(broken)
		}
	}},
	{siteFails, func(w *World, broken bool) {
		if !broken {
			return
		}
		for _, m := range w.machines {
			m.cord = false
			m.powerOff("the site has no power")
			w.after(siteDark, func() { m.cord = true; m.powerOn(time.Second) })
		}
	}},
}

func (m *machine) die(broken bool) {
	if m.kept = broken; broken {
		m.powerOff("it is broken")
	}
	m.powerOn(time.Second)
}

func (m *machine) isolate(cut bool) {
	for i := range m.nics {
		m.setNIC(i, nic{inCut: cut, outCut: cut})
	}
	for _, o := range m.w.machines {
		if o.bmc.cut == nil {
			o.bmc.cut = map[ids.Node]bool{}
		}
		o.bmc.cut[m.name] = cut
	}
}

// pause lets a world go on, and returns for how long its clients were not served, and whether they are in the end.
func (w *World) pause(span time.Duration) (pause time.Duration, served bool) {
	const step = 100 * time.Millisecond
	for end := w.now + span; w.now < end; {
		w.run(step)
		if served = slices.ContainsFunc(w.machines, func(m *machine) bool { return len(m.runs) == 2 && !m.nics[0].outCut }); !served {
			pause += step
		}
	}
	return pause, served
}

// fate plays failures that come at once, and says what becomes of the service. Where it waits, each is mended by itself.
func fate(t *testing.T, o Options, list []failure) string {
	span := time.Minute
	if slices.ContainsFunc(list, func(f failure) bool { return f.name == siteFails }) {
		span = 3 * time.Minute // a BMC that is just back is not believed at once
	}
	play := func(seed uint64, mend []failure) (time.Duration, bool) {
		w := settled(t, seed, o)
		for _, f := range list {
			f.set(w, true)
		}
		pause, served := w.pause(span)
		if mend != nil {
			for _, f := range list {
				f.set(w, false)
			}
			for _, f := range list {
				if f.name != siteFails && !slices.ContainsFunc(mend, func(m failure) bool { return m.name == f.name }) {
					f.set(w, true)
				}
			}
			for i := 0; i < 3 && !served; i++ {
				_, served = w.pause(50 * time.Second)
				w.obey()
			}
		}
		if *tell {
			fmt.Println(strings.Join(w.story, "\n"))
		}
		w.judge(t, seed)
		return pause, served
	}
	var worst time.Duration
	for seed := range uint64(4) {
		pause, served := play(seed, nil)
		if worst = max(worst, pause); served {
			continue
		}
		var enough []string
		for _, f := range list {
			if _, served := play(seed, []failure{f}); served {
				enough = append(enough, f.name)
			}
		}
		if _, served := play(seed, list); !served {
			t.Errorf("%+v: the service stays down after all was mended", o)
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
	case slices.ContainsFunc(list, func(f failure) bool { return f.name == siteFails }):
		worst -= siteDark
	}
	return fmt.Sprintf("%d s", (worst+time.Second-1)/time.Second)
}

var tableRows = flag.Int("rows", byTier(1, 0), "how many rows TestTableOfFailures plays; 0 means all")

// TestTableOfFailures plays each failure and each pair against each way of two machines, and holds the manual's table
// against that. The default tier plays only the first row; the slow tier and -rewrite play all of them.
func TestTableOfFailures(t *testing.T) {
	const page, head = "../../docs/evidence/two-machines.md", "| Failure | Witness node | Witness server or storage | BMCs only |\n|---|---|---|---|\n"
	var rows [][]failure
	for _, f := range failures {
		rows = append(rows, []failure{f})
	}
	for i, f := range failures {
		for _, g := range failures[i+1:] {
			if f.name != "active node's network" || g.name != "switch" {
				rows = append(rows, []failure{f, g})
			}
		}
	}
	if *tableRows > 0 && !rewriting() {
		rows = rows[:min(*tableRows, len(rows))]
	}
	lines := make([]string, len(rows))
	each(len(rows), func(n uint64) bool {
		row := rows[n-*from]
		var names []string
		for _, f := range row {
			names = append(names, f.name)
		}
		line := "| " + strings.Join(names, " + ")
		for _, o := range []Options{{Witness: true}, {Pair: someStore}, {Pair: vote.BMC}} {
			o.Profile = "default"
			cell := "-"
			if o.Pair != vote.BMC || !slices.Contains(names, witnessFails) {
				cell = fate(t, o, row)
			}
			if o.Watchdog = true; strings.HasPrefix(cell, "waits") {
				if with := fate(t, o, row); !strings.HasPrefix(with, "waits") {
					cell += "; with a watchdog, " + with
				}
			}
			line += " | " + cell
		}
		lines[n-*from] = line + " |\n"
		return true
	})
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(b), head)
	table := strings.Join(lines, "")
	if rewriting() {
		_, after, _ := strings.Cut("\n"+rest, "\n\n")
		err = os.WriteFile(page, []byte(before+head+table+"\n"+after), 0o644)
	} else if !strings.HasPrefix(rest, table) {
		err = fmt.Errorf("%s says something else (-rewrite):\n%s", page, table)
	}
	if err != nil {
		t.Error(err)
	}
}

// rewriting is the flag of the stories.
func rewriting() bool { return flag.Lookup("rewrite").Value.String() == "true" }

// TestFailuresAtAnyTime plays short worlds of each way, in which one to three failures of the table come and are mended at
// any moment, beside what is worst for two. It judges as TestSeeds does, and in the end the service runs again.
func TestFailuresAtAnyTime(t *testing.T) {
	for _, name := range []string{"node", "store", "bmc"} {
		if *way != "" && *way != name {
			continue
		}
		var mu sync.Mutex
		var sum Stats
		begun := time.Now()
		each(*pairs, func(seed uint64) bool {
			w := briefWorld(seed, Options{Witness: name == "node", Pair: map[string]string{"store": someStore, "bmc": vote.BMC}[name]})
			mu.Lock()
			defer mu.Unlock()
			sum = add(sum, w.stats)
			return w.judge(t, seed)
		})
		fmt.Printf("sim: %d short worlds of two machines (%s) in %v: %+v\n", *pairs, name, time.Since(begun).Round(time.Second), sum)
		if *pairs >= 100 && !t.Failed() && (sum.Fences == 0 || name != "node" && sum.Alone == 0) {
			t.Error("these worlds have seen nothing")
		}
	}
}

func briefWorld(seed uint64, o Options) *World {
	o.Groups, o.Profile, o.Sound = 1+int(seed%4/3), "default", true
	w := newWorld(seed, o)
	w.quiet = true
	w.start()
	w.run(w.between(2*time.Second, 4*time.Second))
	var broken []failure
	for range 1 + w.rng.IntN(3) {
		if f := failures[w.rng.IntN(len(failures))]; o.Pair != "" && w.chance(35) {
			w.pairFault()
		} else {
			w.say("fault: %s", f.name)
			f.set(w, true)
			broken = append(broken, f)
		}
		w.run(w.between(0, 3*time.Second))
		if len(broken) > 0 && w.chance(30) {
			broken[0].set(w, false)
			w.run(w.between(0, 3*time.Second))
		}
	}
	w.run(w.between(time.Second, 5*time.Second))
	w.heal()
	serves := func() bool {
		return len(w.ledger.head.Groups) > 0 && !slices.ContainsFunc(w.ledger.head.Groups, func(g state.Group) bool { return w.why(&g) != "" })
	}
	for spent := 0; len(w.bad) == 0 && (spent < 2 || !serves()); spent++ {
		if w.run(time.Second); spent > 300 {
			w.violation("NOT ALIVE: the service does not come back")
		}
	}
	return w
}
