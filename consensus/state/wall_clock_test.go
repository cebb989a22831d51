package state_test

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/property"

	"github.com/picket-ha/picket/consensus/state"
)

// wallClockFields lists the JSON keys that hold wall-clock times.
var wallClockFields = []string{"at", "done_at", "up_at", "since", "over", "back"}

// withoutWallClocks returns the JSON form of s without the fields in wallClockFields and the expiry of the bootstrap secret.
func withoutWallClocks(t *rapid.T, s state.State) any {
	s.Bootstrap.Expires = 0
	b, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	var v any
	if err := json.Unmarshal(b, &v); err != nil {
		t.Fatal(err)
	}
	var strip func(any)
	strip = func(v any) {
		switch x := v.(type) {
		case map[string]any:
			for _, k := range wallClockFields {
				delete(x, k)
			}
			for _, o := range x {
				strip(o)
			}
		case []any:
			for _, o := range x {
				strip(o)
			}
		}
	}
	strip(v)
	return v
}

// TestWallClockDoesNotAffectState checks that, from format 8 on, the same entries produce the same state
// regardless of their proposers' wall clocks. It skips NodeAdmit and BootstrapToken, because join tokens and the bootstrap
// secret do expire by date.
func TestWallClockDoesNotAffectState(t *testing.T) {
	const hour = int64(3600_000)
	applied := map[string]int{}
	property.Check(t, func(t *rapid.T) {
		s := initialState(t)
		if !s.FormatEnabled(8) {
			return
		}
		other := s
		for range rapid.IntRange(50, 90).Draw(t, "steps") {
			g := generator{t, s}
			cmd := g.command()
			switch cmd.(type) {
			case nil, state.NodeAdmit, state.BootstrapToken:
				continue
			}
			at := int64(s.Index) * 1000
			jump := pick(g, 0, 0, hour, -hour, 100_000*hour, -100_000*hour)
			next, r := state.Apply(s, s.Index+1, state.Entry{At: at, Cmd: cmd})
			then, q := state.Apply(other, other.Index+1, state.Entry{At: at + jump, Cmd: cmd})
			if r.OK() != q.OK() {
				t.Fatalf("%#v: the result depends on the wall clock: refusal = %s, but %s with a shifted clock", cmd, r.Refused, q.Refused)
			}
			if r.OK() {
				applied[typeName(cmd)]++
			}
			s, other = next, then
		}
		if diff := cmp.Diff(withoutWallClocks(t, s), withoutWallClocks(t, other)); diff != "" {
			t.Fatalf("the state depends on the wall clock:\n%s", diff)
		}
	})
	t.Logf("%v", applied)
}
