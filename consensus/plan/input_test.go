package plan_test

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

var update = flag.Bool("update", false, "rewrite the saved input testdata/scenarios/saved.json")

// checkReplay checks that the saved decision at path replays with the same result and passes checkPlan.
func checkReplay(t *testing.T, path string) {
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	in, err := plan.DecodeInput(b)
	if err != nil {
		t.Fatal(err)
	}
	p, same := in.ReplayAndCompare()
	if !same {
		t.Errorf("%s: the replay produced a different decision: %s", path, cmp.Diff(strings.Join(in.Decided, "\n")+"\n", plan.Render(p)))
	}
	checkPlan(t, in.State, in.Facts, p)
}

// sampleInput returns a saved decision whose original state included a join token, a note and configuration
// text, which must not be saved. Its log format is fixed, because its encoding is compared with a golden file.
func sampleInput(t *testing.T) plan.Input {
	s, f := healthyClusterInFormat(t, 1, 3)
	for _, c := range []state.Command{state.TokenMint{Hash: strings.Repeat("ab", 32), Expires: 1, By: "canary-by"}, state.NoteCmd{Operator: "ann", Text: "canary-note"}} {
		var r state.Result
		if s, r = state.Apply(s, s.Index+1, state.Entry{Cmd: c}); !r.OK() {
			t.Fatal(r.Refused)
		}
	}
	s.Config.Source = "# canary-source\n"
	f.Nodes[0].Silent, f.Nodes[0].Agreed, f.Nodes[0].Age, f.Nodes[0].TickAge = true, true, 5e9, 5e9
	in := plan.NewInput(s, f, plan.Decide(s, f))
	in.Version, in.Node, in.Term, in.At = "v0.1.0", "n3", 4, 1700000000000
	return in
}

// TestInputRoundTrip checks that a saved decision survives encoding and decoding, replays with the same result,
// omits tokens, notes and configuration text, and matches the golden file.
func TestInputRoundTrip(t *testing.T) {
	in := sampleInput(t)
	b, err := plan.EncodeInput(in)
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(filepath.Join("testdata", "scenarios", "saved.json"), b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if strings.Contains(string(b), "canary") || strings.Contains(string(b), strings.Repeat("ab", 32)) {
		t.Error("the encoded input contains a token, a note or the cluster configuration")
	}
	decoded, err := plan.DecodeInput(b)
	if err != nil {
		t.Fatal(err)
	}
	reencoded, err := plan.EncodeInput(decoded)
	if err != nil || string(reencoded) != string(b) {
		t.Errorf("the input changed after decoding and encoding it again: %v", err)
	}
	p, same := decoded.ReplayAndCompare()
	if !same || len(p.Ops) != 1 || !strings.HasPrefix(p.Ops[0].Key, "intent/n1") {
		t.Errorf("same %t: %s", same, plan.Render(p))
	}
	decoded.Decided[0] = "do something else"
	if _, same := decoded.ReplayAndCompare(); same {
		t.Error("Replay reports a different decision as the same")
	}
	golden, err := os.ReadFile(filepath.Join("testdata", "scenarios", "saved.json"))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(golden), string(b)); diff != "" {
		t.Errorf("the format has changed, so existing files may be unreadable: %s", diff)
	}
}

// TestDecodeInputRejectsInvalid checks that DecodeInput rejects truncated input, trailing data, and unknown
// formats and fields.
func TestDecodeInputRejectsInvalid(t *testing.T) {
	b, err := plan.EncodeInput(sampleInput(t))
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	for what, bad := range map[string]string{
		"torn":            text[:len(text)/2],
		"empty":           "",
		"a format to be":  strings.Replace(text, `"format": 1`, `"format": 2`, 1),
		"an unknown fact": strings.Replace(text, `"uptime":`, `"moon": 1, "uptime":`, 1),
		"two of them":     text + text,
	} {
		if _, err := plan.DecodeInput([]byte(bad)); err == nil {
			t.Errorf("%s: DecodeInput succeeded, want an error", what)
		} else if what == "an unknown fact" && !strings.Contains(err.Error(), "v0.1.0") {
			t.Errorf("%s: the error does not name the version: %v", what, err)
		}
	}
}

// TestPlanEquivalent checks that plans are equivalent if only ages differ, but not if a node's or device's
// state differs.
func TestPlanEquivalent(t *testing.T) {
	s, f := healthyCluster(t, 3)
	base := plan.Decide(s, f)
	older := f
	older.Settled, older.Uptime = f.Settled*2, f.Uptime*2
	if !base.Equivalent(plan.Decide(s, older)) {
		t.Error("the plan is not equivalent although only time has passed")
	}
	silent := f
	silent.Nodes = append([]plan.NodeFact{}, f.Nodes...)
	silent.Nodes[0].Silent, silent.Nodes[0].Age, silent.Nodes[0].TickAge = true, 5e9, 5e9
	waiting := plan.Decide(s, silent)
	if base.Equivalent(waiting) {
		t.Error("the plan is equivalent although a node stopped sending heartbeats")
	}
	silent.Nodes[0].Agreed = true
	if lost := plan.Decide(s, silent); waiting.Equivalent(lost) || len(lost.Ops) == 0 {
		t.Error("the plan is equivalent or has no operations although the node is confirmed unreachable")
	}
	failed := f
	failed.Devices = append([]plan.DeviceFact{}, f.Devices...)
	failed.Devices[0].OK = false
	if base.Equivalent(plan.Decide(s, failed)) {
		t.Error("the plan is equivalent although a fence device failed")
	}
}

// FuzzDecodeInput checks that any input is either rejected or replayed without a panic.
func FuzzDecodeInput(f *testing.F) {
	s, facts := healthyCluster(f, 1)
	// Use compact JSON, because the fuzzer minimizes the inputs that it keeps.
	b, err := json.Marshal(plan.NewInput(s, facts, plan.Plan{}))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte(`{"format":1,"version":"","node":"","term":0,"at":0,"state":{"index":0,"revision":0,"config":{},"nodes":[{"name":"a"},{"name":"b"}],"groups":null,"fences":[{"id":1,"target":{"node":"a"},"devices":[{"id":"x"}]}],"tokens":null,"notes":null},"facts":{"self":"a","nodes":[]},"decided":[]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		in, err := plan.DecodeInput(b)
		if err != nil {
			return
		}
		in.ReplayAndCompare()
	})
}

// TestReplayIgnoresOnlyWording checks that Replay accepts a decision that another version worded differently,
// but detects any other difference.
func TestReplayIgnoresOnlyWording(t *testing.T) {
	b, err := os.ReadFile(filepath.Join("testdata", "scenarios", "saved_older_wording.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, old, new string
		same           bool
	}{
		{"older wording", "", "", true},
		{"an argument that was added since", " owner=n1]", "]", true},
		{"another code", "[WAITS_FOR_FENCE ", "[WAITS_FOR_DRAIN ", false},
		{"another node in a reason", "owner=n1", "owner=n3", false},
		{"another duration", "age=5s", "age=6s", false},
		{"another state", "g0000 held", "g0000 running", false},
		{"another operation", "do intent/n1", "do confirm/n1", false},
		{"another target", "condemn n1/a/6", "condemn n1/a/7", false},
	} {
		in, err := plan.DecodeInput(b)
		if err != nil {
			t.Fatal(err)
		}
		then := strings.Join(in.Decided, "\n")
		if !strings.Contains(then, c.old) {
			t.Fatalf("%s: the saved decision does not contain %q", c.name, c.old)
		}
		in.Decided = strings.Split(strings.Replace(then, c.old, c.new, 1), "\n")
		p, same := in.ReplayAndCompare()
		if plan.Render(p) == then+"\n" {
			t.Fatal("the saved decision has the current wording")
		}
		if same != c.same {
			t.Errorf("%s: same is %t, want %t", c.name, same, c.same)
		}
	}
}
