package linear

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// inTurn makes a history in which each call begins after the one before has ended.
func inTurn(list ...record) []record {
	for i := range list {
		list[i].from, list[i].to = int64(10*i), int64(10*i+5)
	}
	return list
}

func did(c call, a answer) record { return record{call: c, answer: a, via: "node1"} }

var firstFile = value{revisions: [remembered]uint64{5}, text: "a"}

// TestJudge: the checker takes what the contract allows, and can fail.
func TestJudge(t *testing.T) {
	var (
		unknown = answer{unknown: true}
		applied = func(text string, base, revision uint64) record {
			return did(call{kind: "apply", text: text, revision: base}, answer{index: revision, revision: revision})
		}
		lost = did(call{kind: "apply", text: "b", revision: 5}, unknown)
		file = func(text string, revision uint64) record {
			return did(call{kind: readFile}, answer{text: text, revision: revision})
		}
		listed = func(revisions ...uint64) record { return did(call{kind: readHistory}, answer{history: revisions}) }
		do     = func(kind string, index uint64) record {
			return did(call{kind: kind, node: "node2"}, answer{index: index})
		}
		no      = func(kind, code string) record { return did(call{kind: kind, node: "node2"}, answer{refused: code}) }
		stopped = func(is bool) record { return did(call{kind: readWanted}, answer{set: is}) }
		again   = func(index uint64) record { return did(call{kind: "group-stop", repeats: 7}, answer{index: index}) }
		back    = call{kind: "config-rollback", target: 5, text: "a", revision: 7}
	)
	for name, c := range map[string]struct {
		history []record
		stuck   string // "" where it is linearizable
	}{
		"a read sees an apply": {inTurn(applied("b", 5, 7), file("b", 7), listed(7, 5)), ""},
		"a read lags":          {inTurn(applied("b", 5, 7), file("a", 5)), "read file: 5 a"},
		"a history lags":       {inTurn(applied("b", 5, 7), listed(5)), "read history"},
		"a read beside an apply": {[]record{
			{from: 0, to: 9, call: call{kind: "apply", text: "b"}, answer: answer{index: 7, revision: 7}},
			{client: 1, from: 1, to: 2, call: call{kind: readFile}, answer: answer{text: "a", revision: 5}}}, ""},
		"two swaps of one revision": {inTurn(applied("b", 5, 7), applied("c", 5, 9)), "apply c if 5"},
		"revisions fall":            {inTurn(applied("b", 0, 7), applied("c", 0, 6)), "apply c"},
		"refused by an old revision": {inTurn(applied("b", 5, 7),
			did(call{kind: "apply", text: "c", revision: 7}, answer{refused: refusedRevision})), refusedRevision},
		"nothing to change, by an old file": {inTurn(applied("b", 5, 7), did(call{kind: "apply", text: "a"}, answer{revision: 5})), "apply a"},
		"a rollback":                        {inTurn(applied("b", 5, 7), did(back, answer{index: 9, revision: 9}), file("a", 9)), ""},
		"a rollback forgets too soon":       {inTurn(applied("b", 5, 7), did(back, answer{refused: refusedUnknown})), refusedUnknown},
		"unknown, and never":                {inTurn(lost, file("a", 5)), ""},
		"unknown, and late":                 {inTurn(lost, file("a", 5), file("b", 8), listed(8, 5)), ""},
		"unknown, and taken back":           {inTurn(lost, file("b", 8), file("a", 5)), "read file: 5 a"},
		"unknown, and twice": {inTurn(did(call{kind: "group-stop"}, unknown), stopped(true), do("group-start", 9), stopped(true)),
			"stopped true"},
		"refused, and done": {inTurn(no("group-stop", "REFUSED_OPEN"), stopped(true)), "stopped true"},
		"hands off":         {inTurn(do("group-unmanage", 7), no("group-stop", refusedUnmanaged)), ""},
		"hands on":          {inTurn(do("group-unmanage", 7), do("group-stop", 8)), "group-stop"},
		"a lost ban":        {inTurn(do("group-ban", 7), no("group-unban", refusedUnknown)), "group-unban"},
		"a lost standby":    {inTurn(do("node-standby", 7), did(call{kind: readMode, node: "node2"}, answer{})), "standby false"},
		"a repeat":          {inTurn(do("group-stop", 7), do("group-start", 8), again(7), stopped(false)), ""},
		"a repeat is done":  {inTurn(do("group-stop", 7), do("group-start", 8), again(9)), "repeats 7: 9"},
	} {
		bad := judge(firstFile, c.history, time.Minute)
		switch {
		case c.stuck == "" && len(bad) != 0:
			t.Errorf("%s: %s, at %s", name, bad[0].result, bad[0].stuck(c.history))
		case c.stuck == "":
		case len(bad) != 1 || bad[0].result != porcupine.Illegal:
			t.Errorf("%s: it passed", name)
		case !strings.Contains(bad[0].stuck(c.history), c.stuck):
			t.Errorf("%s: stuck at %s, not at %q", name, bad[0].stuck(c.history), c.stuck)
		}
	}
}

// TestUndecided: a search that does not end is no pass.
func TestUndecided(t *testing.T) {
	var history []record
	for i := range 40 {
		history = append(history, record{client: i, call: call{kind: "apply", text: fmt.Sprint(i)}, answer: answer{unknown: true}})
	}
	history = append(history, record{from: 1, to: 2, call: call{kind: readFile}, answer: answer{text: "never applied", revision: 9}})
	if bad := judge(firstFile, history, time.Millisecond); len(bad) != 1 || bad[0].result != porcupine.Unknown {
		t.Errorf("%d objects are objected to", len(bad))
	}
}
