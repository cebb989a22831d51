package node

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestReloaderPrepare checks that Prepare reports each obstacle before it changes anything, and that a refusal
// does not block the next attempt. On success, a leader must step down and Prepared must be signaled.
func TestReloaderPrepare(t *testing.T) {
	conf := config.Node{
		Cluster:   "prod",
		ClusterID: strings.Repeat("ab", 16),
		Name:      "node1",
		Role:      config.RoleMember,
		Port:      6940,
		Group:     config.DefaultGroup,
		LogLevel:  "info",
		Realtime:  config.RealtimeAuto,
		Watchdog:  config.WatchdogAuto,
		Links:     []config.Link{{Interface: "lo", Addr: netip.MustParseAddr("127.0.0.1")}},
	}
	c := &clustertest.Cluster{Name: "node1", Led: "node1"}
	r := newReloader(
		ReloadOptions{Cluster: c, Log: slog.New(slog.DiscardHandler), Conf: conf, File: filepath.Join(t.TempDir(), "node.yaml"),
			Servers:  func() []core.Server { return []core.Server{{Name: "node1", Voter: true}, {Name: "node2", Voter: true}} },
			StepDown: func(context.Context, ids.Node) error { c.Led = "node2"; return nil },
			View: func(context.Context) (core.View, error) {
				return core.View{Local: []core.LocalGroup{{Name: "web", MayRun: true}}, Lease: &core.LeaseView{Sent: 2}}, nil
			},
			Clock: func() time.Duration { return 1 }},
	)
	r.Turn = newReloadLock(c, r.View, cluster.CallMux{})
	refuses := func(want string) {
		t.Helper()
		if _, err := r.Prepare(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if c.Led != "node1" {
			t.Error("the node gave up leadership although the reload was refused")
		}
	}
	refuses("was not started by 'picket daemon'")
	r.Trial = func(context.Context, int) (string, error) { return "", errors.New("it is older") }
	refuses("node.yaml")
	other := conf
	other.Port = 6941
	for _, x := range []struct {
		conf config.Node
		want string
	}{{other, "a reload cannot change it from 6940"}, {conf, "it is older"}} {
		if err := x.conf.Write(r.File); err != nil {
			t.Fatal(err)
		}
		refuses(x.want)
	}
	r.Trial = func(context.Context, int) (string, error) { return "9.9", nil }
	c.SetState(state.State{Fences: []state.Fence{{Target: ids.Incarnation{Node: "node3", Boot: "b", Gen: 1}}}})
	refuses("currently fencing node3")
	c.SetState(state.State{Config: state.Config{Groups: []state.GroupConfig{
		{Nodes: []ids.Node{"node1"}, Resources: []state.ResourceConfig{{IP: &state.IPResource{Lifetime: time.Second}}}}}}})
	suspended, stepDown := false, r.StepDown
	r.Post = func(e core.Event) { suspended = e.(core.SuspendAddressDeadline).For > 0 }
	r.StepDown = func(context.Context, ids.Node) error { return errors.New("no successor") }
	if refuses("no successor"); suspended {
		t.Error("the address deadline stays suspended after a refusal")
	}
	r.StepDown = stepDown
	a, err := r.Prepare(t.Context())
	if !suspended {
		t.Error("the address deadline was not suspended")
	}
	if err != nil || !strings.Contains(a.Text, "picket 9.9 is replacing the daemon") || c.Led != "node2" {
		t.Fatalf("%q, %v; %s leads", a.Text, err, c.Led)
	}
	select {
	case <-r.Prepared():
	default:
		t.Error("Prepared was not signaled, so the process would not be replaced")
	}
	if _, err := r.Prepare(t.Context()); err == nil || !strings.Contains(err.Error(), "already in progress") {
		t.Errorf("second reload: got error %v, want \"already in progress\"", err)
	}
}

// TestReloadOutlastsSlowTransfer checks that a leadership transfer that times out does not by itself refuse a reload.
func TestReloadOutlastsSlowTransfer(t *testing.T) {
	type result struct {
		leader ids.Node
		err    error
	}
	timeout, unfit := result{"node1", raftnode.ErrUnknown}, result{"node1", raftnode.ErrTransferNotStarted}
	for name, x := range map[string]struct {
		transfers []result
		ok        bool
	}{
		"the second transfer succeeds":  {[]result{timeout, {"node2", nil}}, true},
		"the successor takes over late": {[]result{{"node2", raftnode.ErrUnknown}}, true},
		"every transfer times out":      {[]result{timeout, timeout, timeout}, false},
		"no follower is fit":            {[]result{unfit, unfit, unfit}, false},
		"a follower becomes fit":        {[]result{timeout, unfit, {"node2", nil}}, true},
		"nobody is elected":             {[]result{{"", raftnode.ErrUnknown}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, left := &clustertest.Cluster{Name: "node1", Led: "node1"}, x.transfers
				r := newReloader(ReloadOptions{Cluster: c, Log: slog.New(slog.DiscardHandler),
					Servers: func() []core.Server { return []core.Server{{Name: "node1", Voter: true}, {Name: "node2", Voter: true}} },
					View:    func(context.Context) (core.View, error) { return core.View{}, nil },
					StepDown: func(context.Context, ids.Node) (err error) {
						if len(left) == 0 {
							t.Fatal("too many transfers were attempted")
						}
						c.Led, err, left = left[0].leader, left[0].err, left[1:]
						return err
					}})
				if err := r.transferLeadership(t.Context()); (err == nil) != x.ok || len(left) > 0 {
					t.Errorf("error = %v with %d transfers left, want success = %t and none left", err, len(left), x.ok)
				}
			})
		})
	}
}
