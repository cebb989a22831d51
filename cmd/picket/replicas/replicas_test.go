package replicas

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const data = "ocf:test:data"

// copyOf is a copy that does what it is told, and notes it.
type copyOf struct {
	mu      sync.Mutex
	primary bool
	calls   []string
	views   []resources.View
	// hangs has Tend wait for the end of its context.
	hangs bool
	lag   int64
}

func (c *copyOf) with(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func (c *copyOf) note(call string, primary bool) error {
	c.with(func() { c.calls, c.primary = append(c.calls, call), primary })
	return nil
}

func (c *copyOf) Start(context.Context, ids.Epoch, bool) error { return c.note("promote", true) }
func (c *copyOf) Stop(context.Context) error                   { return c.note("demote", false) }
func (c *copyOf) Halt(context.Context) error                   { return c.note("halt", false) }
func (c *copyOf) Monitor(context.Context) error                { return nil }
func (c *copyOf) Describe() string                             { return "the data" }

func (c *copyOf) Tend(ctx context.Context, v resources.View) (is resources.ReplicaStatus) {
	hangs := false
	c.with(func() {
		c.views, hangs = append(c.views, v), c.hangs
		is = resources.ReplicaStatus{Is: state.CopyReady, Primary: c.primary, Origin: "x", Score: int64(len(c.views)), Lag: map[ids.Node]int64{"n2": c.lag}}
	})
	if hangs {
		<-ctx.Done()
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: ctx.Err().Error()}
	}
	return is
}

// world is n1, which leads, with a copy of the group db of n1 and n2.
type world struct {
	t    *testing.T
	log  *clustertest.Cluster
	r    *Replicas
	copy *copyOf
	conf state.Config
	told []reason.Code
}

func play(t *testing.T, story func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, log: &clustertest.Cluster{Name: "n1", Led: "n1", At: 1}, copy: &copyOf{}}
		s := state.State{Format: 8, Index: 5}
		for i, n := range []ids.Node{"n1", "n2"} {
			s.Nodes = append(s.Nodes, state.Node{Name: n, Role: state.Member, Session: 7, Up: ids.Incarnation{Node: n, Boot: "a", Gen: uint64(i + 1)}})
		}
		w.log.SetState(s)
		w.conf = state.Config{Cluster: "prod", Nodes: []state.NodeConfig{{Name: "n1"}, {Name: "n2"}}, Groups: []state.GroupConfig{{
			Name: "db", Nodes: []ids.Node{"n1", "n2"}, StartTimeout: time.Minute, StopTimeout: time.Minute,
			Resources: []state.ResourceConfig{{ID: data, Copies: state.Promoted, Monitor: time.Second, OCF: &state.OCFResource{Provider: "test", Agent: "data"}}},
		}}}
		w.conf.Timing, _ = state.Profile("default")
		w.r = New(Options{
			Cluster: w.log,
			Log:     slog.New(slog.DiscardHandler),
			Session: 7,
			Commit: func(ctx context.Context, cmd state.Command) error {
				_, err := w.log.Propose(ctx, cmd)
				return err
			},
			Make:   func(state.ResourceConfig, resources.Cluster) (resources.Replica, error) { return w.copy, nil },
			Silent: func() []ids.Node { return nil },
			Tell:   func(_ ids.Group, r reason.Reason) { w.copy.with(func() { w.told = append(w.told, r.Code) }) },
		}, cluster.CallMux{})
		go func() { _ = w.r.Follow(t.Context()) }()
		story(w)
	})
}

// enter commits commands, and lets the keeper do what follows from each.
func (w *world) enter(cmds ...state.Command) {
	w.t.Helper()
	for _, cmd := range cmds {
		if _, err := w.log.Propose(w.t.Context(), cmd); err != nil {
			w.t.Fatalf("%T: %v", cmd, err)
		}
		w.r.Changed()
		synctest.Wait()
	}
}

func (w *world) state() *state.State { s := w.log.State(); return &s }

func (w *world) apply() {
	w.t.Helper()
	conf := w.conf
	conf.Groups = slices.Clone(conf.Groups)
	w.enter(state.ConfigSet{Base: w.state().Revision, Config: conf})
}

// grant gives the group to a node, with both copies in the set.
func (w *world) grant(n ids.Node) resources.Resource {
	w.t.Helper()
	w.apply()
	w.enter(state.ReplicaReport{Resource: data, Copy: state.Copy{Node: "n2", Boot: "a", Is: state.CopyReady, Origin: "x"}})
	w.enter(state.Grant{Group: "db", To: w.state().Node(n).Up, Revision: w.state().Revision})
	return w.r.Resource(w.conf.Groups[0].Resources[0], "the data")
}

func (w *world) release() {
	w.t.Helper()
	g := w.state().Group("db")
	w.enter(state.Released{Group: "db", Inc: g.Owner, Epoch: g.Epoch})
}

// did checks what was done with the copy since it was last asked.
func (w *world) did(want string) {
	w.t.Helper()
	time.Sleep(3 * time.Second)
	synctest.Wait()
	w.copy.with(func() {
		if got := strings.Join(w.copy.calls, " "); got != want {
			w.t.Errorf("the copy was told %q, want %q", got, want)
		}
		w.copy.calls = nil
	})
}

func TestNothingIsWrittenWhileAllIsWell(t *testing.T) {
	play(t, func(w *world) {
		w.grant("n2")
		w.did("")
		before := w.state().Index
		time.Sleep(time.Hour)
		if after := w.state().Index; after != before {
			w.t.Errorf("%d entries were written in an hour of rest", after-before)
		}
		w.release()
		if c := w.state().Copy(data, "n1"); c.After != w.state().Group("db").LastEpoch || c.Score < 3600 {
			w.t.Errorf("after the owner's end the log has %+v, want a look of now", c)
		}
	})
}

func TestASecondPrimaryIsDemoted(t *testing.T) {
	play(t, func(w *world) {
		w.grant("n2")
		w.enter(state.GroupManage{Group: "db", Unmanaged: true})
		w.copy.with(func() { w.copy.primary = true })
		w.did("")
		w.enter(state.GroupManage{Group: "db"})
		w.did("demote")
		if !slices.Contains(w.told, reason.SecondPrimary) {
			w.t.Errorf("people were told %v", w.told)
		}
	})
}

func TestAPrimaryThatRunsAlreadyIsLeftAlone(t *testing.T) {
	play(t, func(w *world) {
		w.copy.primary = true
		w.apply()
		w.did("")
		w.r.Leave(w.t.Context())
		w.did("")
	})
}

func TestAGroupThatComesStoppedIsOnlyLookedAt(t *testing.T) {
	play(t, func(w *world) {
		w.conf.Groups[0].Stopped = true
		w.apply()
		w.did("")
		w.conf.Groups = nil
		w.apply()
		w.did("")
		if len(w.copy.views) == 0 || slices.ContainsFunc(w.copy.views, func(v resources.View) bool { return !v.Passive }) {
			w.t.Errorf("it was tended with %+v", w.copy.views)
		}
	})
}

// The writes of a primary wait for the other copies, so those stop after it.
func TestACopyAwaitsTheClonesBesideIt(t *testing.T) {
	play(t, func(w *world) {
		const clone = "systemd:topology.service"
		w.conf.Groups[0].Beside = []ids.Group{"topology"}
		w.conf.Groups = append(w.conf.Groups, state.GroupConfig{
			Name: "topology", Nodes: []ids.Node{"n1", "n2"}, StartTimeout: time.Minute, StopTimeout: time.Minute,
			Resources: []state.ResourceConfig{{
				ID: clone, Copies: state.Cloned, Monitor: time.Second, Systemd: &state.SystemdResource{Unit: "topology.service"},
			}},
		})
		w.apply()
		view := func(n ids.Node) resources.View {
			return core.PlanReplica(w.state(), data, core.ReplicaFacts{Self: n}).View
		}
		if here, there := view("n1"), view("n2"); here.Awaits != "" || there.Awaits != clone {
			t.Errorf("n1, whose clone is ready, awaits %q, and n2 %q", here.Awaits, there.Awaits)
		}
	})
}

func TestCopiesStopAfterThePrimary(t *testing.T) {
	for name, end := range map[string]func(w *world){
		"group stop": func(w *world) { w.enter(state.GroupMode{Group: "db", Stopped: true}) },
		"removal":    func(w *world) { w.conf.Groups = nil; w.apply() },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(w *world) {
				w.grant("n2")
				end(w)
				w.did("")
				w.release()
				w.did("halt")
			})
		})
	}
}

func TestACleanStopHaltsTheCopy(t *testing.T) {
	play(t, func(w *world) {
		w.grant("n2")
		w.r.Leave(w.t.Context())
		w.did("halt")
		if c := w.state().Copy(data, "n1"); c.Is != state.CopyStopped {
			w.t.Errorf("the log has %+v", c)
		}
	})
}

func TestADemotionDoesNotWaitForALookThatHangs(t *testing.T) {
	play(t, func(w *world) {
		x := w.grant("n1")
		w.copy.with(func() { w.copy.hangs = true })
		w.did("")
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		defer cancel()
		if err := x.Monitor(ctx); !errors.Is(err, resources.ErrNotAsked) {
			w.t.Errorf("a check that never came to the service says %v", err)
		}
		ctx, cancel = context.WithTimeout(w.t.Context(), time.Millisecond)
		defer cancel()
		if err := x.Stop(ctx); err != nil {
			w.t.Error(err)
		}
		w.did("demote")
		if c := w.state().Copy(data, "n1"); c.Is != state.CopyReady {
			w.t.Errorf("a look that was cut short counts: %+v", c)
		}
	})
}

func TestAnOwnerThatLeftTheSetIsNotPromotedAgain(t *testing.T) {
	play(t, func(w *world) {
		x := w.grant("n1")
		w.enter(state.ReplicaReport{Resource: data, Copy: state.Copy{Node: "n1", Boot: "a", Is: state.CopyLost}})
		clustertest.RequireError(w.t, x.Start(w.t.Context(), 1, false), "may lack acknowledged writes")
		w.did("")
	})
}

func TestTheSet(t *testing.T) {
	play(t, func(w *world) {
		w.grant("n1")
		k := w.r.keeper(data)
		seen := k.View()
		if err := k.Exclude(w.t.Context(), "n2", "not connected", 0); err != nil || k.View().Node("n2").Complete {
			w.t.Fatalf("n2 is still in the set: %v", err)
		}
		if err := k.Include(w.t.Context(), "n2", seen); err == nil {
			w.t.Error("what was seen before n2 left brings it back")
		}
		before := w.state().Index
		for range 1000 {
			w.copy.with(func() { w.copy.lag += 1 << 20 })
			time.Sleep(time.Second)
		}
		if b, n := w.state().Replica(data).OutOfSyncRecord("n2"), w.state().Index-before; b.Bytes < 500<<20 || n > 12 || b.Why != "not connected" {
			w.t.Errorf("%d entries say that n2 lacks %+v", n, b)
		}
	})
}

func TestANodeSpeaksOnlyForItself(t *testing.T) {
	play(t, func(w *world) {
		w.grant("n1")
		g := w.state().Group("db")
		for _, cmd := range []state.Command{
			state.ReplicaSet{Resource: data, Inc: g.Owner, Epoch: g.Epoch, Node: "n2"},
			state.ReplicaReport{Resource: data, Copy: state.Copy{Node: "n1", Boot: "a", Is: state.CopyLost}},
			state.GroupMode{Group: "db", Stopped: true},
		} {
			body, _ := state.Encode(state.Entry{Cmd: cmd})
			if _, err := w.r.answerSay(w.t.Context(), cluster.Call{From: "n2", Body: body}); !strings.Contains(fmt.Sprint(err), "is not allowed to send") {
				w.t.Errorf("n2 says %T: %v", cmd, err)
			}
		}
	})
}

// After a switchover by hand, the old owner must not promote its replica again before the other one is demoted.
func TestRestartWaitsForTheOtherPrimary(t *testing.T) {
	play(t, func(w *world) {
		x := w.grant("n1")
		epoch := w.state().Group("db").Epoch
		other := state.Copy{Node: "n2", Boot: "a", Is: state.CopyReady, Primary: true, After: epoch}
		w.enter(state.ReplicaReport{Resource: data, Copy: other})
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		clustertest.RequireError(w.t, x.Start(ctx, epoch, false), "n2 still reports that its replica of the data is a primary")
		w.did("")

		started := make(chan error)
		go func() { started <- x.Start(w.t.Context(), epoch, false) }()
		w.did("")
		other.Primary, other.After = false, 0
		w.enter(state.ReplicaReport{Resource: data, Copy: other})
		if err := <-started; err != nil {
			w.t.Error(err)
		}
		w.did("promote")
	})
}

// An Include that is committed after a restart of the primary would add a node that the new primary does not wait for.
func TestRestartCancelsInclude(t *testing.T) {
	play(t, func(w *world) {
		x, k := w.grant("n1"), w.r.keeper(data)
		late := w.includeTooSlowly("n2")
		if err := x.Start(w.t.Context(), k.View().Epoch, false); err != nil {
			w.t.Fatal(err)
		}
		if _, err := w.log.Propose(w.t.Context(), late); err == nil || k.View().Node("n2").Complete {
			w.t.Errorf("the late %+v was committed", late)
		}
	})
}

func TestSlowIncludeDoesNotAffectLaterStop(t *testing.T) {
	play(t, func(w *world) {
		x, k := w.grant("n1"), w.r.keeper(data)
		w.enter(w.includeTooSlowly("n2"))
		if err := x.Stop(w.t.Context()); err != nil || !k.View().Node("n2").Complete {
			w.t.Errorf("the demotion failed (%v), or removed a replica that was in sync", err)
		}
	})
}

// includeTooSlowly excludes a node and asks to include it again. It returns the Include, which has not been committed in time.
func (w *world) includeTooSlowly(n ids.Node) (late state.Command) {
	k := w.r.keeper(data)
	if err := k.Exclude(w.t.Context(), n, "not connected", 0); err != nil {
		w.t.Fatal(err)
	}
	synctest.Wait()
	commit := w.r.o.Commit
	w.r.o.Commit = func(_ context.Context, cmd state.Command) error {
		late, w.r.o.Commit = cmd, commit
		return context.DeadlineExceeded
	}
	_ = k.Include(w.t.Context(), n, k.View())
	return late
}

// A node that the group no longer lists never reports again, so its last report must not block promotions.
func TestUnlistedPrimaryBlocksNothing(t *testing.T) {
	play(t, func(w *world) {
		w.grant("n2")
		w.enter(state.GroupManage{Group: "db", Unmanaged: true})
		w.copy.with(func() { w.copy.primary = true })
		w.did("")
		if len(w.state().UnexpectedPrimaries()) != 1 {
			w.t.Fatal("the primary on n1 is not reported")
		}
		w.conf.Groups[0].Nodes = w.conf.Groups[0].Nodes[1:]
		w.apply()
		if p := w.state().UnexpectedPrimaries(); len(p) > 0 {
			w.t.Errorf("still reported: %+v", p)
		}
	})
}
