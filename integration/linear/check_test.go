package linear

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// sequential returns a history in which each call begins after the previous one has ended.
func sequential(list ...record) []record {
	for i := range list {
		list[i].from, list[i].to = int64(10*i), int64(10*i+5)
	}
	return list
}

func newRecord(c call, a response) record { return record{call: c, response: a, node: "node1"} }

var initialFile = objectState{revisions: [retainedRevisions]uint64{5}, text: "a"}

// TestCheckHistory checks that findNonLinearizable accepts the histories that the contract allows, and identifies the
// offending call in those that it does not.
func TestCheckHistory(t *testing.T) {
	var (
		unknown = response{unknown: true}
		applied = func(text string, base, revision uint64) record {
			return newRecord(call{kind: "apply", text: text, revision: base}, response{index: revision, revision: revision})
		}
		lost = newRecord(call{kind: "apply", text: "b", revision: 5}, unknown)
		file = func(text string, revision uint64) record {
			return newRecord(call{kind: readFile}, response{text: text, revision: revision})
		}
		listed = func(revisions ...uint64) record {
			return newRecord(call{kind: readHistory}, response{history: revisions})
		}
		do = func(kind string, index uint64) record {
			return newRecord(call{kind: kind, node: "node2"}, response{index: index})
		}
		no = func(kind, code string) record {
			return newRecord(call{kind: kind, node: "node2"}, response{refused: code})
		}
		already = func(kind string) record {
			return newRecord(call{kind: kind, node: "node2"}, response{unchanged: true})
		}
		appliedAgain = newRecord(call{kind: "apply", text: "b", revision: 5}, response{unchanged: true, revision: 7})
		stopped      = func(is bool) record { return newRecord(call{kind: readWanted}, response{flag: is}) }
		again        = func(index uint64) record {
			return newRecord(call{kind: "group-stop", repeatOf: 7}, response{index: index})
		}
		back = call{kind: "config-rollback", target: 5, text: "a", revision: 7}
	)
	for name, c := range map[string]struct {
		history []record
		stuck   string // the offending call; "" if the history is linearizable
	}{
		"a read sees an apply": {sequential(applied("b", 5, 7), file("b", 7), listed(7, 5)), ""},
		"a read lags":          {sequential(applied("b", 5, 7), file("a", 5)), "read file: 5 a"},
		"a history lags":       {sequential(applied("b", 5, 7), listed(5)), "read history"},
		"a read beside an apply": {[]record{
			{from: 0, to: 9, call: call{kind: "apply", text: "b"}, response: response{index: 7, revision: 7}},
			{client: 1, from: 1, to: 2, call: call{kind: readFile}, response: response{text: "a", revision: 5}}}, ""},
		"two swaps of one revision": {sequential(applied("b", 5, 7), applied("c", 5, 9)), "apply c if 5"},
		"revisions fall":            {sequential(applied("b", 0, 7), applied("c", 0, 6)), "apply c"},
		"refused by an old revision": {sequential(applied("b", 5, 7),
			newRecord(call{kind: "apply", text: "c", revision: 7}, response{refused: refusedRevision})), refusedRevision},
		"nothing to change, by an old file": {sequential(applied("b", 5, 7), newRecord(call{kind: "apply", text: "a"}, response{unchanged: true, revision: 5})), "apply a"},
		"a rollback":                        {sequential(applied("b", 5, 7), newRecord(back, response{index: 9, revision: 9}), file("a", 9)), ""},
		"a rollback forgets too soon":       {sequential(applied("b", 5, 7), newRecord(back, response{refused: refusedUnknown})), refusedUnknown},
		"unknown, and never":                {sequential(lost, file("a", 5)), ""},
		"unknown, and late":                 {sequential(lost, file("a", 5), file("b", 8), listed(8, 5)), ""},
		"unknown, and taken back":           {sequential(lost, file("b", 8), file("a", 5)), "read file: 5 a"},
		"unknown, and twice": {sequential(newRecord(call{kind: "group-stop"}, unknown), stopped(true), do("group-start", 9), stopped(true)),
			"stopped true"},
		"refused, and done":     {sequential(no("group-stop", "REFUSED_OPEN"), stopped(true)), "stopped true"},
		"hands off":             {sequential(do("group-unmanage", 7), no("group-stop", refusedUnmanaged)), ""},
		"hands on":              {sequential(do("group-unmanage", 7), do("group-stop", 8)), "group-stop"},
		"a lost ban":            {sequential(do("group-ban", 7), no("group-unban", refusedUnknown)), "group-unban"},
		"no ban to lift":        {sequential(already("group-unban"), do("group-ban", 7), already("group-ban")), ""},
		"a ban is overlooked":   {sequential(do("group-ban", 7), already("group-unban")), "group-unban"},
		"a stop is skipped":     {sequential(already("group-stop")), "group-stop"},
		"an apply is run again": {sequential(applied("b", 5, 7), appliedAgain), ""},
		"an apply is skipped":   {sequential(applied("c", 5, 7), appliedAgain), "apply b"},
		"a lost standby":        {sequential(do("node-standby", 7), newRecord(call{kind: readMode, node: "node2"}, response{})), "standby false"},
		"a repeat":              {sequential(do("group-stop", 7), do("group-start", 8), again(7), stopped(false)), ""},
		"a repeat is done":      {sequential(do("group-stop", 7), do("group-start", 8), again(9)), "repeats 7: 9"},
	} {
		bad := findNonLinearizable(initialFile, c.history, time.Minute)
		switch {
		case c.stuck == "" && len(bad) != 0:
			t.Errorf("%s: %s, at %s", name, bad[0].result, bad[0].firstUnplacedCall(c.history))
		case c.stuck == "":
		case len(bad) != 1 || bad[0].result != porcupine.Illegal:
			t.Errorf("%s: the check did not report exactly one non-linearizable object", name)
		case !strings.Contains(bad[0].firstUnplacedCall(c.history), c.stuck):
			t.Errorf("%s: first call that cannot be linearized = %s, want %q", name, bad[0].firstUnplacedCall(c.history), c.stuck)
		}
	}
}

// TestCheckTimeoutIsFailure checks that a search that times out is not treated as a pass.
func TestCheckTimeoutIsFailure(t *testing.T) {
	var history []record
	for i := range 40 {
		history = append(history, record{client: i, call: call{kind: "apply", text: fmt.Sprint(i)}, response: response{unknown: true}})
	}
	history = append(history, record{from: 1, to: 2, call: call{kind: readFile}, response: response{text: "never applied", revision: 9}})
	if bad := findNonLinearizable(initialFile, history, time.Millisecond); len(bad) != 1 || bad[0].result != porcupine.Unknown {
		t.Errorf("got %d failed objects, want one whose check timed out", len(bad))
	}
}
