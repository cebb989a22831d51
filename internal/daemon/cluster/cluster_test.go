package cluster_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestCallMux checks that each RPC reaches its handler with the argument after the slash, that an unknown
// method yields CodeUnknownMethod, and that a duplicate registration panics.
func TestCallMux(t *testing.T) {
	calls := cluster.CallMux{}
	for _, m := range []string{"report", "relay/"} {
		calls.Handle(m, func(_ context.Context, c cluster.Call) ([]byte, error) {
			return []byte(m + " of " + string(c.From) + " to " + c.Arg + ": " + string(c.Body)), nil
		})
	}
	for method, want := range map[string]string{
		"report": "report of node1 to : x", "relay/node2": "relay/ of node1 to node2: x",
		"relay": "", "relay/": "", "report/": "", "report/x": "", "": "", "tomorrow": "",
	} {
		out, err := calls.Dispatch(t.Context(), "node1", method, []byte("x"))
		var re *mesh.RemoteError
		if string(out) != want || (want == "") != (errors.As(err, &re) && re.Code == cluster.CodeUnknownMethod) {
			t.Errorf("%q: %q, %v; want %q", method, out, err, want)
		}
	}
	defer func() {
		if recover() == nil {
			t.Error("a duplicate registration did not panic")
		}
	}()
	calls.Handle("report", nil)
}

// TestErrorsForOperators checks that an error for an operator crosses between nodes intact, and that NoLeaderError
// is reported only if nothing was changed.
func TestErrorsForOperators(t *testing.T) {
	var re *mesh.RemoteError
	for _, err := range []error{cluster.NoLeaderError(), control.Usage("no"), cluster.ProposalError(raftnode.ErrUnknown)} {
		if !errors.As(cluster.EncodeRemoteError(err), &re) || cluster.DecodeRemoteError(re).Error() != err.Error() {
			t.Errorf("%v became %v", err, re)
		}
	}
	if !errors.As(cluster.EncodeRemoteError(errors.New("broken")), &re) || cluster.DecodeRemoteError(re).Error() != "broken" {
		t.Errorf("an ordinary error became %v", re)
	}
	if cluster.IsNoLeader(cluster.ProposalError(context.DeadlineExceeded)) ||
		!cluster.IsNoLeader(cluster.ProposalError(errors.New("lost"))) {
		t.Error("ProposalError confuses an unknown outcome with NoLeader")
	}
	if _, err := (&clustertest.Cluster{Name: "node1"}).Propose(t.Context(), state.KeyRotate{}); !cluster.IsNoLeader(err) {
		t.Errorf("Propose on a follower: got error %v, want NoLeader", err)
	}
}

// TestEvery checks that the first call happens after the first interval, and that none happens after the
// context ends.
func TestEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		began, turns := time.Now(), 0
		if err := cluster.Every(ctx, time.Second, func() { turns++ }); err != nil || turns != 3 {
			t.Errorf("%d calls in %v, %v", turns, time.Since(began), err)
		}
	})
}

// TestCallLeader checks that the leader sends no RPC to itself, and that a request that was certainly not
// delivered yields NoLeaderError.
func TestCallLeader(t *testing.T) {
	lost := &mesh.CallError{To: "node2", Err: errors.New("no way")}
	sent := &mesh.CallError{To: "node2", Err: errors.New("silence"), MayHaveRun: true}
	no := &mesh.RemoteError{Code: "NO", Msg: "no"}
	for name, x := range map[string]struct {
		led  ids.Node
		gets error
		want func(out []byte, leader ids.Node, err error) bool
	}{
		"nobody": {"", nil, func(_ []byte, l ids.Node, err error) bool { return l == "" && cluster.IsNoLeader(err) }},
		"itself": {"node1", no, func(out []byte, l ids.Node, err error) bool { return l == "node1" && out == nil && err == nil }},
		"answers": {"node2", nil, func(out []byte, l ids.Node, err error) bool {
			return l == "node2" && string(out) == "why web" && err == nil
		}},
		"refuses":  {"node2", no, func(_ []byte, _ ids.Node, err error) bool { return errors.Is(err, no) }},
		"not sent": {"node2", lost, func(_ []byte, _ ids.Node, err error) bool { return cluster.IsNoLeader(err) }},
		"sent":     {"node2", sent, func(_ []byte, _ ids.Node, err error) bool { return errors.Is(err, sent) }},
	} {
		c := &clustertest.Cluster{
			Name: "node1",
			Led:  x.led,
			Answer: func(_ ids.Node, method string, body []byte) ([]byte, error) {
				return []byte(method + " " + string(body)), x.gets
			},
		}
		if out, leader, err := cluster.CallLeader(t.Context(), c, c.Call, "why", []byte("web")); !x.want(out, leader, err) {
			t.Errorf("%s: %q of %q, %v", name, out, leader, err)
		}
	}
}

// TestLifecycle checks that Stop cancels the context and then stops the components in reverse order, and that a
// component's failure is fatal before Stop but not during it.
func TestLifecycle(t *testing.T) {
	failed := make(chan error, 9)
	l := cluster.NewLifecycle(func(err error) { failed <- err })
	var order []string
	for _, name := range []string{"log", "socket"} {
		l.OnStop(name, func() error {
			if order = append(order, name); l.Context.Err() == nil || name == "log" {
				return errors.New("broken")
			}
			return nil
		})
	}
	l.Go("heartbeats", func(context.Context) error { return errors.New("gone") })
	if err := <-failed; err.Error() != "heartbeats: gone" {
		t.Error(err)
	}
	l.Go("links", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
	if err := l.Stop(); err == nil || err.Error() != "stop log: broken" || !slices.Equal(order, []string{"socket", "log"}) {
		t.Errorf("%v, stopped in the order %v", err, order)
	}
	if err := l.Stop(); err != nil || len(order) != 2 || len(failed) != 0 {
		t.Errorf("second Stop: %v, %v", err, order)
	}
}
