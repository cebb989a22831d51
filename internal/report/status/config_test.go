package status

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestConfigOnLaggingFollower checks that a lagging follower shows the leader's configuration, or else marks
// its own as last known.
func TestConfigOnLaggingFollower(t *testing.T) {
	ctx, now, isConfirmed := t.Context(), time.Now(), true
	lead, calls := &clustertest.Cluster{Name: "node1", Led: "node1"}, cluster.CallMux{}
	lead.SetState(*stateWithHistory(t, now, "web", "web shop"))
	leader := newFiles(lead, func(context.Context) (core.View, bool) { return core.View{State: lead.State()}, isConfirmed }, calls)
	lagging := &clustertest.Cluster{Name: "node2", Led: "node1"}
	lagging.SetState(*stateWithHistory(t, now, "web"))
	lagging.Answer = func(_ ids.Node, method string, body []byte) ([]byte, error) {
		return calls.Dispatch(ctx, "node2", method, body)
	}
	follower := newFiles(lagging, nil, cluster.CallMux{})
	wantConfig := func(when string, f *Files, revision uint64, lastKnown bool) {
		t.Helper()
		if c, err := f.Config(ctx, 0); err != nil || c.Revision != revision || c.LastKnown != lastKnown || c.Source == "" {
			t.Errorf("%s: %+v, %v", when, c, err)
		}
		h, err := f.ConfigHistory(ctx)
		if err != nil || len(h) == 0 || h[len(h)-1].Revision != revision || h[0].LastKnown != lastKnown {
			t.Errorf("%s: %+v, %v", when, h, err)
		}
	}
	wantConfig("the leader", leader, 20, false)
	wantConfig("a follower", follower, 20, false)
	if c, err := follower.Config(ctx, 20); err != nil || c.Revision != 20 {
		t.Errorf("Config for a revision that only the leader has = %+v, %v; want revision 20", c, err)
	}
	if _, err := follower.Config(ctx, 15); control.ExitCode(err) != control.ExitRefused {
		t.Errorf("Config for a revision that no node has returned %v, want a refusal", err)
	}
	isConfirmed = false
	wantConfig("a deposed leader", leader, 20, true)
	wantConfig("its follower", follower, 10, true)
	calls = cluster.CallMux{}
	wantConfig("under an older leader", follower, 10, true)
	lagging.Answer = func(ids.Node, string, []byte) ([]byte, error) { return nil, errors.New("silence") }
	wantConfig("cut off", follower, 10, true)
	lagging.Led = ""
	wantConfig("without a leader", follower, 10, true)
}

// FuzzFiles checks that arbitrary requests to the leader and arbitrary responses from it still produce an
// answer, and that a malformed response is not presented as current.
func FuzzFiles(f *testing.F) {
	for _, seed := range []string{"", "0", "10", "-1", `{"source":"x","revision":7}`, `[{"revision":7}]`, `{"revision":"7"}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		lead, calls := &clustertest.Cluster{Name: "node1", Led: "node1"}, cluster.CallMux{}
		newFiles(lead, func(context.Context) (core.View, bool) { return core.View{State: lead.State()}, true }, calls)
		if out, err := calls.Dispatch(t.Context(), "node2", callConfig, b); err == nil && !json.Valid(out) {
			t.Errorf("the leader returned invalid JSON: %q", out)
		}
		caller := &clustertest.Cluster{Name: "node2", Led: "node1", Answer: func(ids.Node, string, []byte) ([]byte, error) { return b, nil }}
		follower := newFiles(caller, nil, cluster.CallMux{})
		if c, err := follower.Config(t.Context(), 0); err != nil || !json.Valid(b) && !c.LastKnown {
			t.Errorf("%+v, %v", c, err)
		}
		if _, err := follower.ConfigHistory(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
