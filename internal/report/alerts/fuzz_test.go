package alerts

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// FuzzCalls checks that arbitrary RPC payloads about deliveries and tests cannot produce an invalid state, or
// inject lines or escape sequences into the operator's output.
func FuzzCalls(f *testing.F) {
	f.Add([]byte(`{"message":5,"target":"ann","why":"refused"}`))
	f.Add([]byte(`{"by":"n2","targets":["a\nb","c"],"whys":["x\u001b[2J\ny"]}`))
	f.Add([]byte(`[{"message":5,"target":"ann","why":"x\u001b[2J\ny"}]`))
	f.Add([]byte(`{"ann":{"why":"x\u001b[2J\ny"}}`))
	f.Add([]byte(`{"ann":["db"]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		d := newHarness(t)
		calls := cluster.CallMux{}
		New(d.Options, calls)
		_, _ = calls.Dispatch(t.Context(), "n2", callAlerted, body)
		_, _ = calls.Dispatch(t.Context(), "n2", callRelay, body)
		if bad := state.Check(d.c.State()); len(bad) != 0 {
			t.Fatal(bad)
		}
		for _, x := range decodeFailures(body) {
			if strings.ContainsAny(x.Why, "\x1b\r\n") {
				t.Fatalf("%q", x.Why)
			}
		}
		if wasPaged([][]byte{body}, "ann", []ids.Group{"\xff"}) { // JSON cannot encode this name.
			t.Fatal("a response that does not name the group suppresses its page")
		}
		var keepalives map[string]keepalive
		_ = json.Unmarshal(body, &keepalives)
		for _, k := range keepalives {
			var shown control.AlertTarget
			k.describe(&shown, time.Minute)
			if strings.ContainsAny(shown.Text, "\x1b\r\n") {
				t.Fatalf("%q", shown.Text)
			}
		}
		var x testResult
		if json.Unmarshal(body, &x) != nil {
			return
		}
		a, err := formatTestResults([]testResult{x}, []error{nil})
		text := a.Text
		if err != nil {
			text = err.Error()
		}
		if strings.Count(text, "\n") > len(x.Targets)+1 || strings.ContainsAny(text, "\x1b\r") {
			t.Fatalf("%q", text)
		}
	})
}
