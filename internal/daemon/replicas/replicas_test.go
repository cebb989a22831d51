package replicas

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/resources"
)

const testResource = "ocf:test:data"

// fakeReplica is a replica whose operations succeed and are recorded.
type fakeReplica struct {
	mu      sync.Mutex
	primary bool
	calls   []string
	views   []resources.View
	// hangs makes Tend block until its context is done.
	hangs bool
	lag   int64
	// interval is the latest argument of SetMonitorInterval.
	interval time.Duration
}

func (c *fakeReplica) SetMonitorInterval(d time.Duration) { c.locked(func() { c.interval = d }) }

func (c *fakeReplica) locked(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func (c *fakeReplica) recordCall(call string, primary bool) error {
	c.locked(func() { c.calls, c.primary = append(c.calls, call), primary })
	return nil
}

func (c *fakeReplica) Start(context.Context, ids.Epoch, bool) error {
	return c.recordCall("promote", true)
}
func (c *fakeReplica) Stop(context.Context) error    { return c.recordCall("demote", false) }
func (c *fakeReplica) Halt(context.Context) error    { return c.recordCall("halt", false) }
func (c *fakeReplica) Monitor(context.Context) error { return nil }
func (c *fakeReplica) Describe() string              { return "the data" }

func (c *fakeReplica) Tend(ctx context.Context, v resources.View) (status resources.ReplicaStatus) {
	hangs := false
	c.locked(func() {
		c.views, hangs = append(c.views, v), c.hangs
		status = resources.ReplicaStatus{Is: state.CopyReady, Primary: c.primary, Origin: "x", Score: int64(len(c.views)), Lag: map[ids.Node]int64{"n2": c.lag}}
	})
	if hangs {
		<-ctx.Done()
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: ctx.Err().Error()}
	}
	return status
}

// testEnv is a fixture for the leader n1, which has a replica in the group db. The group's nodes are n1 and n2.
type testEnv struct {
	t        *testing.T
	cluster  *clustertest.Cluster
	replicas *Replicas
	replica  *fakeReplica
	conf     state.Config
	events   []reason.Code
}

// runScenario runs scenario with a new testEnv in a synctest bubble.
func runScenario(t *testing.T, scenario func(w *testEnv)) {
	synctest.Test(t, func(t *testing.T) {
		w := &testEnv{t: t, cluster: &clustertest.Cluster{Name: "n1", Led: "n1", At: 1}, replica: &fakeReplica{}}
		s := state.State{Format: state.OldestWorkingFormat, Index: 5}
		for i, n := range []ids.Node{"n1", "n2"} {
			s.Nodes = append(s.Nodes, state.Node{Name: n, Role: state.Member, Session: 7, Up: ids.Incarnation{Node: n, Boot: "a", Gen: uint64(i + 1)}})
		}
		w.cluster.SetState(s)
		w.conf = state.Config{Cluster: "prod", Nodes: []state.NodeConfig{{Name: "n1"}, {Name: "n2"}}, Groups: []state.GroupConfig{{
			Name: "db", Nodes: []ids.Node{"n1", "n2"}, StartTimeout: time.Minute, StopTimeout: time.Minute,
			Resources: []state.ResourceConfig{{ID: testResource, Copies: state.Promoted, Monitor: time.Second, OCF: &state.OCFResource{Provider: "test", Agent: "data"}}},
		}}}
		w.conf.Timing, _ = state.Profile("default")
		w.replicas = New(Options{
			Cluster: w.cluster,
			Log:     slog.New(slog.DiscardHandler),
			Session: 7,
			Commit: func(ctx context.Context, cmd state.Command) error {
				_, err := w.cluster.Propose(ctx, cmd)
				return err
			},
			Make:   func(state.ResourceConfig, resources.Cluster) (resources.Replica, error) { return w.replica, nil },
			Silent: func() []ids.Node { return nil },
			Tell:   func(_ ids.Group, r reason.Reason) { w.replica.locked(func() { w.events = append(w.events, r.Code) }) },
		}, cluster.CallMux{})
		go func() { _ = w.replicas.RunReconcilers(t.Context()) }()
		scenario(w)
	})
}

// commit commits the commands one at a time, and lets the reconciler react to each.
func (w *testEnv) commit(cmds ...state.Command) {
	w.t.Helper()
	for _, cmd := range cmds {
		if _, err := w.cluster.Propose(w.t.Context(), cmd); err != nil {
			w.t.Fatalf("%T: %v", cmd, err)
		}
		w.replicas.NotifyClusterChanged()
		synctest.Wait()
	}
}

func (w *testEnv) state() *state.State { s := w.cluster.State(); return &s }

func (w *testEnv) applyConfig() {
	w.t.Helper()
	conf := w.conf
	conf.Groups = slices.Clone(conf.Groups)
	w.commit(state.ConfigSet{Base: w.state().Revision, Config: conf})
}

// grant assigns the group to node n, with both replicas in the in-sync set. It returns the resource that the
// core would run on n1.
func (w *testEnv) grant(n ids.Node) resources.Resource {
	w.t.Helper()
	w.applyConfig()
	w.commit(state.ReplicaReport{Resource: testResource, Copy: state.Copy{Node: "n2", Boot: "a", Is: state.CopyReady, Origin: "x"}})
	w.commit(state.Grant{Group: "db", To: w.state().Node(n).Up, Revision: w.state().Revision})
	return w.replicas.OwnerResource(w.conf.Groups[0].Resources[0], "the data")
}

func (w *testEnv) release() {
	w.t.Helper()
	g := w.state().Group("db")
	w.commit(state.Released{Group: "db", Inc: g.Owner, Epoch: g.Epoch})
}

// expectCalls lets the reconciler run for three seconds, and then checks the calls that the replica has
// received since the previous check.
func (w *testEnv) expectCalls(want string) {
	w.t.Helper()
	time.Sleep(3 * time.Second)
	synctest.Wait()
	w.replica.locked(func() {
		if got := strings.Join(w.replica.calls, " "); got != want {
			w.t.Errorf("the replica received calls %q, want %q", got, want)
		}
		w.replica.calls = nil
	})
}

// TestSteadyStateWritesNothing checks that a healthy replica writes no log entries while the group has an
// owner, and reports a current score once the owner has released the group.
func TestSteadyStateWritesNothing(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.grant("n2")
		w.expectCalls("")
		before := w.state().Index
		time.Sleep(time.Hour)
		if after := w.state().Index; after != before {
			w.t.Errorf("%d entries were written in an idle hour, want 0", after-before)
		}
		w.release()
		if c := w.state().LatestReplicaReport(testResource, "n1"); c.After != w.state().Group("db").LastEpoch || c.Score < 3600 {
			w.t.Errorf("after the release the Raft log has %+v, want a fresh report of the replica", c)
		}
	})
}

// TestSecondPrimaryIsDemoted checks that a primary on a node other than the owner is demoted and reported,
// unless the group is unmanaged.
func TestSecondPrimaryIsDemoted(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.grant("n2")
		w.commit(state.GroupManage{Group: "db", Unmanaged: true})
		w.replica.locked(func() { w.replica.primary = true })
		w.expectCalls("")
		w.commit(state.GroupManage{Group: "db"})
		w.expectCalls("demote")
		if !slices.Contains(w.events, reason.SecondPrimary) {
			w.t.Errorf("got events %v, want a SecondPrimary event", w.events)
		}
	})
}

// TestExistingPrimaryIsKeptBeforeFirstGrant checks that a running primary is neither demoted nor stopped before
// the group's first grant, even during a clean shutdown.
func TestExistingPrimaryIsKeptBeforeFirstGrant(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.replica.primary = true
		w.applyConfig()
		w.expectCalls("")
		w.replicas.StopForShutdown(w.t.Context())
		w.expectCalls("")
	})
}

// TestGroupAddedAsStoppedIsPassive checks that the replica of a group that is added in the stopped state is
// only observed, and is not stopped when the group is removed.
func TestGroupAddedAsStoppedIsPassive(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.conf.Groups[0].Stopped = true
		w.applyConfig()
		w.expectCalls("")
		w.conf.Groups = nil
		w.applyConfig()
		w.expectCalls("")
		if len(w.replica.views) == 0 || slices.ContainsFunc(w.replica.views, func(v resources.View) bool { return !v.Passive }) {
			w.t.Errorf("Tend was called with views %+v, want at least one, and all passive", w.replica.views)
		}
	})
}

// TestReplicaAwaitsCloneOfOtherGroup checks that a replica waits for the clone of a group that its own group
// runs beside, until that clone is ready on the same node.
func TestReplicaAwaitsCloneOfOtherGroup(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		const clone = "systemd:topology.service"
		w.conf.Groups[0].Beside = []ids.Group{"topology"}
		w.conf.Groups = append(w.conf.Groups, state.GroupConfig{
			Name: "topology", Nodes: []ids.Node{"n1", "n2"}, StartTimeout: time.Minute, StopTimeout: time.Minute,
			Resources: []state.ResourceConfig{{
				ID: clone, Copies: state.Cloned, Monitor: time.Second, Systemd: &state.SystemdResource{Unit: "topology.service"},
			}},
		})
		w.applyConfig()
		view := func(n ids.Node) resources.View {
			return core.PlanReplica(w.state(), testResource, core.ReplicaFacts{Self: n}).View
		}
		if here, there := view("n1"), view("n2"); here.Awaits != "" || there.Awaits != clone {
			t.Errorf("n1 awaits %q and n2 awaits %q, want only n2 to await the clone", here.Awaits, there.Awaits)
		}
	})
}

// TestReplicasStopAfterPrimary checks that when a group is stopped or removed, a replica stops only after the
// owner has released the group. The order matters because the primary's writes wait for the other replicas.
func TestReplicasStopAfterPrimary(t *testing.T) {
	for name, end := range map[string]func(w *testEnv){
		"group stop": func(w *testEnv) { w.commit(state.GroupMode{Group: "db", Stopped: true}) },
		"removal":    func(w *testEnv) { w.conf.Groups = nil; w.applyConfig() },
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, func(w *testEnv) {
				w.grant("n2")
				end(w)
				w.expectCalls("")
				w.release()
				w.expectCalls("halt")
			})
		})
	}
}

// TestLeaveHaltsReplica checks that a clean shutdown stops the replica and records that in the Raft log.
func TestLeaveHaltsReplica(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.grant("n2")
		w.replicas.StopForShutdown(w.t.Context())
		w.expectCalls("halt")
		if c := w.state().LatestReplicaReport(testResource, "n1"); c.Is != state.CopyStopped {
			w.t.Errorf("the Raft log has replica %+v, want it stopped", c)
		}
	})
}

// TestDemotionInterruptsHangingCheck checks that a demotion does not wait for a hanging Tend, and that the
// result of the interrupted call is not reported.
func TestDemotionInterruptsHangingCheck(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		x := w.grant("n1")
		w.replica.locked(func() { w.replica.hangs = true })
		w.expectCalls("")
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		defer cancel()
		if err := x.Monitor(ctx); !errors.Is(err, resources.ErrNotAsked) {
			w.t.Errorf("a health check that never reached the service returned %v, want ErrNotAsked", err)
		}
		ctx, cancel = context.WithTimeout(w.t.Context(), time.Millisecond)
		defer cancel()
		if err := x.Stop(ctx); err != nil {
			w.t.Error(err)
		}
		w.expectCalls("demote")
		if c := w.state().LatestReplicaReport(testResource, "n1"); c.Is != state.CopyReady {
			w.t.Errorf("an interrupted health check changed the replica to %+v, want it ready", c)
		}
	})
}

// TestOutOfSyncOwnerIsNotPromoted checks that an owner that has left the in-sync set cannot promote its replica
// again.
func TestOutOfSyncOwnerIsNotPromoted(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		x := w.grant("n1")
		w.commit(state.ReplicaReport{Resource: testResource, Copy: state.Copy{Node: "n1", Boot: "a", Is: state.CopyLost}})
		clustertest.RequireError(w.t, x.Start(w.t.Context(), 1, false), "may lack acknowledged writes")
		w.expectCalls("")
	})
}

// TestInSyncSetUpdates checks that Exclude removes a node, that an Include with an outdated view is refused,
// and that a growing lag causes only a few log entries.
func TestInSyncSetUpdates(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.grant("n1")
		rec := w.replicas.ensureReconciler(testResource)
		seen := rec.View()
		if err := rec.Exclude(w.t.Context(), "n2", "not connected", 0); err != nil || rec.View().Node("n2").Complete {
			w.t.Fatalf("n2 was not removed from the in-sync replicas: %v", err)
		}
		if err := rec.Include(w.t.Context(), "n2", seen); err == nil {
			w.t.Error("Include accepted a view from before n2 was excluded")
		}
		before := w.state().Index
		for range 1000 {
			w.replica.locked(func() { w.replica.lag += 1 << 20 })
			time.Sleep(time.Second)
		}
		if b, n := w.state().Replica(testResource).OutOfSyncRecord("n2"), w.state().Index-before; b.Bytes < 500<<20 || n > 12 || b.Why != "not connected" {
			w.t.Errorf("got %d entries and out-of-sync record %+v for n2, want at most 12 entries, at least 500 MiB and the original reason", n, b)
		}
	})
}

// TestRestartWaitsForTheOtherPrimary checks that after a switchover outside picket, the owner does not promote
// its replica again until the other replica has been demoted.
func TestRestartWaitsForTheOtherPrimary(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		x := w.grant("n1")
		epoch := w.state().Group("db").Epoch
		other := state.Copy{Node: "n2", Boot: "a", Is: state.CopyReady, Primary: true, After: epoch}
		w.commit(state.ReplicaReport{Resource: testResource, Copy: other})
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		clustertest.RequireError(w.t, x.Start(ctx, epoch, false), "n2 still reports that its replica of the data is a primary")
		w.expectCalls("")

		started := make(chan error)
		go func() { started <- x.Start(w.t.Context(), epoch, false) }()
		w.expectCalls("")
		other.Primary, other.After = false, 0
		w.commit(state.ReplicaReport{Resource: testResource, Copy: other})
		if err := <-started; err != nil {
			w.t.Error(err)
		}
		w.expectCalls("promote")
	})
}

// TestRestartCancelsInclude checks that a restart of the primary invalidates an unresolved Include. If it were
// committed later, it would add a node for which the new primary's writes do not wait.
func TestRestartCancelsInclude(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		x, rec := w.grant("n1"), w.replicas.ensureReconciler(testResource)
		late := w.timeOutInclude("n2")
		if err := x.Start(w.t.Context(), rec.View().Epoch, false); err != nil {
			w.t.Fatal(err)
		}
		if _, err := w.cluster.Propose(w.t.Context(), late); err == nil || rec.View().Node("n2").Complete {
			w.t.Errorf("the delayed command %+v was committed after the restart", late)
		}
	})
}

// TestSlowIncludeDoesNotAffectLaterStop checks that a demotion does not exclude a node whose Include timed out
// but has since been committed.
func TestSlowIncludeDoesNotAffectLaterStop(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		x, rec := w.grant("n1"), w.replicas.ensureReconciler(testResource)
		w.commit(w.timeOutInclude("n2"))
		if err := x.Stop(w.t.Context()); err != nil || !rec.View().Node("n2").Complete {
			w.t.Errorf("the demotion failed (%v), or removed a replica that was in sync", err)
		}
	})
}

// timeOutInclude excludes a node and then makes an Include of that node time out. It returns the Include
// command, which has not been committed.
func (w *testEnv) timeOutInclude(n ids.Node) (late state.Command) {
	rec := w.replicas.ensureReconciler(testResource)
	if err := rec.Exclude(w.t.Context(), n, "not connected", 0); err != nil {
		w.t.Fatal(err)
	}
	synctest.Wait()
	commit := w.replicas.opts.Commit
	w.replicas.opts.Commit = func(_ context.Context, cmd state.Command) error {
		late, w.replicas.opts.Commit = cmd, commit
		return context.DeadlineExceeded
	}
	_ = rec.Include(w.t.Context(), n, rec.View())
	return late
}

// TestUnlistedPrimaryBlocksNothing checks that the last report of a node that the group no longer lists does
// not block promotions, because such a node never reports again.
func TestUnlistedPrimaryBlocksNothing(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.grant("n2")
		w.commit(state.GroupManage{Group: "db", Unmanaged: true})
		w.replica.locked(func() { w.replica.primary = true })
		w.expectCalls("")
		if len(w.state().UnexpectedPrimaries()) != 1 {
			w.t.Fatal("the primary on n1 is not reported")
		}
		w.conf.Groups[0].Nodes = w.conf.Groups[0].Nodes[1:]
		w.applyConfig()
		if p := w.state().UnexpectedPrimaries(); len(p) > 0 {
			w.t.Errorf("unexpected primaries are still reported: %+v", p)
		}
	})
}

// TestChangedIntervalKeepsReplica checks that a new monitor interval reaches the running replica. A new replica
// would not know that it was promoted, because no start follows such a change.
func TestChangedIntervalKeepsReplica(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.grant("n2")
		w.replicas.opts.Make = func(state.ResourceConfig, resources.Cluster) (resources.Replica, error) {
			w.t.Error("the replica was replaced")
			return w.replica, nil
		}
		changed := slices.Clone(w.conf.Groups[0].Resources)
		changed[0].Monitor, w.conf.Groups[0].Resources = 2*time.Second, changed
		w.applyConfig()
		w.expectCalls("")
		w.replica.locked(func() {
			if w.replica.interval != 2*time.Second {
				w.t.Errorf("the replica has the interval %v, want 2s", w.replica.interval)
			}
		})
	})
}

// TestReconfiguredPrimaryKeepsItsNewParameters checks the time between the restart of a reconfigured primary and the owner's
// report of it, in which the log still lists the old parameters as well.
func TestReconfiguredPrimaryKeepsItsNewParameters(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		old := w.grant("n1")
		epoch := w.state().Group("db").Epoch
		if err := old.Start(w.t.Context(), epoch, false); err != nil {
			w.t.Fatal(err)
		}
		w.expectCalls("promote")

		changed := w.conf.Groups[0].Resources[0]
		changed.OCF = &state.OCFResource{Provider: "test", Agent: "data", Params: []state.Param{{Name: "port", Value: "1"}}}
		w.conf.Groups[0].Resources = []state.ResourceConfig{changed}
		w.applyConfig()
		w.expectCalls("")
		if err := errors.Join(old.Stop(w.t.Context()), w.replicas.OwnerResource(changed, "the data").Start(w.t.Context(), epoch, false)); err != nil {
			w.t.Fatal(err)
		}
		w.expectCalls("demote halt promote")
		if len(w.state().Group("db").Dropped) != 1 {
			w.t.Error("the old parameters are no longer in the log")
		}
	})
}
