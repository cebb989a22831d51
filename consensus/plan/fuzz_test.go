package plan_test

import (
	"testing"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// FuzzReadInput checks that any saved decision that decodes to a valid state can be replayed and rendered. Such
// a file may come from an untrusted source, such as a bug report.
func FuzzReadInput(f *testing.F) {
	s := clusterWithGroups(f, 2)
	facts, err := parseFacts(s, "node n1 silent=5s agreed")
	if err != nil {
		f.Fatal(err)
	}
	b, err := plan.EncodeInput(plan.NewInput(s, facts, plan.Decide(s, facts)))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte(`{"format":1,"state":{}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		in, err := plan.DecodeInput(b)
		if err != nil || len(state.Check(in.State)) != 0 {
			return
		}
		p, _ := in.ReplayAndCompare()
		_ = plan.Render(p)
	})
}
