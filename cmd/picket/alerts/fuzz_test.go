package alerts

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/state"
)

// FuzzCalls checks that arbitrary RPC payloads about deliveries and tests cannot produce an invalid state, or
// inject lines or escape sequences into the operator's output.
func FuzzCalls(f *testing.F) {
	f.Add([]byte(`{"message":5,"target":"ann","why":"refused"}`))
	f.Add([]byte(`{"by":"n2","targets":["a\nb","c"],"whys":["x\u001b[2J\ny"]}`))
	f.Add([]byte(`[{"message":5,"target":"ann","why":"x\u001b[2J\ny"}]`))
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
