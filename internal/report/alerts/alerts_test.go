package alerts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/alerts/send"
	"github.com/picket-ha/picket/internal/report/status"
	"github.com/picket-ha/picket/resources/process"
)

// fakeCluster is a cluster whose leadership a test can move from this node to n2 and back.
type fakeCluster struct {
	*clustertest.Cluster
	deposed    atomic.Bool // n2 is the leader
	leaderless atomic.Bool // there is no leader
}

func (s *fakeCluster) Leads() bool { return !s.deposed.Load() && !s.leaderless.Load() }

func (s *fakeCluster) Leader() ids.Node {
	switch {
	case s.leaderless.Load():
		return ""
	case s.deposed.Load():
		return "n2"
	}
	return "n1"
}

func (s *fakeCluster) Propose(ctx context.Context, cmd state.Command) (uint64, error) {
	if !s.Leads() {
		return 0, cluster.NoLeaderError()
	}
	return s.Cluster.Propose(ctx, cmd)
}

// harness runs a Notifier whose targets are alert programs that the test simulates.
type harness struct {
	*Notifier
	c *fakeCluster

	mu            sync.Mutex
	conditions    []control.Condition
	runs          []string // the program runs, such as "ann first: DISK_FULL" or "ann again: ..."
	programResult func(ctx context.Context, who string) error
}

// newHarness returns a harness for a single-node cluster with the two targets ann and bob.
func newHarness(t *testing.T) *harness {
	t.Helper()
	c := &fakeCluster{Cluster: &clustertest.Cluster{Name: "n1", Led: "n1"}}
	target := func(who string) state.AlertTarget {
		return state.AlertTarget{ID: who, Program: &state.AlertProgram{Path: "/bin/true", Recipient: who, Timeout: 30 * time.Second}}
	}
	p, err := state.Profile("default")
	if err != nil {
		t.Fatal(err)
	}
	conf := state.Config{Cluster: "prod", Timing: p, Nodes: []state.NodeConfig{{Name: "n1"}}, Alerts: []state.AlertTarget{target("ann"), target("bob")}}
	for _, cmd := range []state.Command{state.NodeAdmit{Name: "n1", Role: state.Member, Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.1"}}},
		state.NodeUp{Node: "n1", Boot: "a", Session: 1, Version: state.VersionWithFormat("1")}, state.Raise{To: state.Format}, state.ConfigSet{Config: conf}} {
		if _, err := c.Propose(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
	}
	d := &harness{c: c, programResult: func(context.Context, string) error { return nil }}
	d.Notifier = d.newNotifier()
	return d
}

// newNotifier returns the Notifier of a daemon that has just started.
func (d *harness) newNotifier() *Notifier {
	began := time.Now()
	return New(Options{
		Cluster: d.c,
		Log:     slog.New(slog.DiscardHandler),
		ID:      "u",
		Observer: clustertest.ObserverFunc(func(context.Context) (core.View, error) {
			return core.View{State: d.c.State(), Leading: d.c.Leads(), Leader: d.c.Leader(), Term: 1, Inc: ids.Incarnation{Node: "n1"}}, nil
		}),
		Render: func(core.View) control.Status {
			d.mu.Lock()
			defer d.mu.Unlock()
			return control.Status{Conditions: d.conditions}
		},
		Returns: func(uint64) ([]status.Recovery, uint64) { return nil, d.c.State().Index },
		Clock:   func() time.Duration { return time.Since(began) },
		Sender:  send.Sender{Host: "n1", Now: time.Now, Run: d.runProgram},
	}, cluster.CallMux{})
}

// runProgram simulates a run of an alert program and records it.
func (d *harness) runProgram(ctx context.Context, j process.Job) (process.Outcome, error) {
	get := func(name string) string {
		for _, v := range j.Env {
			if s, ok := strings.CutPrefix(v, name+"="); ok {
				return s
			}
		}
		return ""
	}
	who := get("CRM_alert_recipient")
	d.mu.Lock()
	d.runs = append(d.runs, who+map[string]string{"true": " again: ", "false": " first: "}[get("PICKET_alert_again")]+get("PICKET_alert_code"))
	answer := d.programResult
	d.mu.Unlock()
	return process.Outcome{}, answer(ctx, who)
}

// takeRuns returns the sorted program runs since the last call.
func (d *harness) takeRuns() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	slices.Sort(d.runs)
	out := strings.Join(d.runs, "; ")
	d.runs = nil
	return out
}

func (d *harness) setConditions(codes ...reason.Code) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.conditions = nil
	for _, c := range codes {
		d.conditions = append(d.conditions, control.Condition{Code: string(c), Text: string(c), Subject: "n1"})
	}
}

// deliveryStates returns the delivery states of the newest message.
func (d *harness) deliveryStates() string {
	m := d.c.State().Alerts.Messages
	var out []string
	for _, x := range m[len(m)-1].Deliveries {
		out = append(out, x.Target+" "+deliveryStateName(x))
	}
	return strings.Join(out, ", ")
}

func startLoop(t *testing.T, f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// TestProblemAndResolutionAreSentOnce checks that an idle cluster writes nothing to the log, and that each
// target receives a problem once and its resolution once.
func TestProblemAndResolutionAreSentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		defer startLoop(t, d.Run)()
		n := len(d.c.Proposed())
		time.Sleep(time.Hour)
		if more := d.c.Proposed()[n:]; len(more) != 0 {
			t.Errorf("nothing changed, but these commands were proposed: %v", more)
		}
		d.setConditions(reason.DiskFull)
		time.Sleep(time.Minute)
		if got := d.takeRuns(); got != "ann first: DISK_FULL; bob first: DISK_FULL" || d.deliveryStates() != "ann sent, bob sent" {
			t.Errorf("%s; %s", got, d.deliveryStates())
		}
		d.setConditions()
		time.Sleep(time.Minute)
		if m := d.c.State().Alerts.Messages; d.takeRuns() != "ann first: DISK_FULL; bob first: DISK_FULL" || len(m) != 2 || !m[1].IsAllClear || m[1].Thread != m[0].ID {
			t.Errorf("%+v", m)
		}
	})
}

// TestHangingProgram checks that a program that never exits is killed and retried, does not delay other
// targets, and is reported in the status when its delivery is abandoned.
func TestHangingProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		d.programResult = func(ctx context.Context, who string) error {
			if who == "bob" {
				<-ctx.Done()
				return errors.New("alert did not end in time")
			}
			return nil
		}
		defer startLoop(t, d.Run)()
		d.setConditions(reason.DiskFull)
		time.Sleep(10 * time.Second)
		if got := d.deliveryStates(); got != "ann sent, bob waits" {
			t.Errorf("%s", got)
		}
		d.takeRuns()
		time.Sleep(2 * time.Minute)
		if got := d.takeRuns(); got != "bob again: DISK_FULL; bob again: DISK_FULL" {
			t.Errorf("got runs %s, want two retries for bob after the alert program timed out", got)
		}
		if c := d.Conditions(); len(c) != 1 || c[0].Subject != "bob" || c[0].Reason.Get("why") != "alert did not end in time" {
			t.Errorf("%+v", c)
		}
		time.Sleep(7 * time.Hour)
		if got := d.deliveryStates(); got != "ann sent, bob given-up" || len(d.Conditions()) != 1 {
			t.Errorf("%s, %+v", got, d.Conditions())
		}
	})
}

// TestRestoredTargetIsNotFailing removes a target while a delivery is pending, and then rolls that change back.
func TestRestoredTargetIsNotFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		d.programResult = func(context.Context, string) error { time.Sleep(20 * time.Second); return nil }
		defer startLoop(t, d.Run)()
		d.setConditions(reason.DiskFull)
		time.Sleep(10 * time.Second)
		both, onlyAnn := d.c.State().Config, d.c.State().Config
		onlyAnn.Alerts = both.Alerts[:1]
		for _, conf := range []state.Config{onlyAnn, both} {
			if _, err := d.c.Propose(t.Context(), state.ConfigSet{Base: d.c.State().Revision, Config: conf}); err != nil {
				t.Fatal(err)
			}
		}
		if got := d.deliveryStates(); got != "ann waits, bob given-up" || len(d.Conditions()) != 0 {
			t.Errorf("%s, %+v", got, d.Conditions())
		}
		time.Sleep(time.Minute)
	})
}

// TestLeaderDies checks that the next leader sends the messages that were logged but not recorded as sent,
// marks them as possible duplicates, and does not resend the others.
func TestLeaderDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		d.programResult = func(_ context.Context, who string) error {
			if who == "bob" {
				d.c.deposed.Store(true) // Leadership is lost during the send.
			}
			return nil
		}
		d.c.Answer = func(ids.Node, string, []byte) ([]byte, error) { return nil, errors.New("it is gone, too") }
		stop := startLoop(t, d.Run)
		d.setConditions(reason.DiskFull)
		time.Sleep(time.Minute)
		stop()
		first := d.takeRuns()
		if !strings.Contains(first, "bob first: DISK_FULL") || !strings.Contains(d.deliveryStates(), "bob waits") {
			t.Fatalf("%s; %s", first, d.deliveryStates())
		}
		d.mu.Lock()
		d.programResult = func(context.Context, string) error { return nil }
		d.mu.Unlock()
		d.c.deposed.Store(false)
		defer startLoop(t, d.newNotifier().Run)()
		time.Sleep(time.Minute)
		if got := d.takeRuns(); !strings.Contains(got, "bob again: DISK_FULL") || strings.Contains(got, "first") || d.deliveryStates() != "ann sent, bob sent" {
			t.Errorf("%s; %s", got, d.deliveryStates())
		}
	})
}

// TestHandoverDuringDelivery checks that a node that loses leadership during a send passes the outcome to the
// next leader.
func TestHandoverDuringDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		d.programResult = func(context.Context, string) error { d.c.deposed.Store(true); return nil }
		var passed []string
		d.c.Answer = func(to ids.Node, method string, body []byte) ([]byte, error) {
			d.mu.Lock()
			defer d.mu.Unlock()
			passed = append(passed, fmt.Sprintf("%s %s %s", to, method, body))
			return nil, nil
		}
		defer startLoop(t, d.Run)()
		d.setConditions(reason.DiskFull)
		time.Sleep(time.Minute)
		d.mu.Lock()
		defer d.mu.Unlock()
		if len(passed) == 0 || !strings.Contains(passed[0], `n2 alerted {"message":5,"target":`) {
			t.Errorf("%q", passed)
		}
	})
}

// TestLeaderlessAlert checks that a node reports the absence of a leader on its own, retries until each target
// has the alert, and sends the resolution once. An absence of less than a minute counts as an election and is
// not reported.
func TestLeaderlessAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		unreachable := atomic.Bool{}
		d.programResult = func(_ context.Context, who string) error {
			if who == "bob" && unreachable.Load() {
				return errors.New("no route")
			}
			return nil
		}
		defer startLoop(t, d.Run)()
		d.setConditions(reason.NoQuorum)
		d.c.leaderless.Store(true)
		time.Sleep(50 * time.Second)
		d.c.leaderless.Store(false)
		d.setConditions()
		time.Sleep(10 * time.Minute)
		if got := d.takeRuns(); got != "" {
			t.Errorf("a short leader election triggered an alert: %s", got)
		}
		n := len(d.c.Proposed())
		unreachable.Store(true)
		d.setConditions(reason.NoQuorum)
		d.c.leaderless.Store(true)
		time.Sleep(65 * time.Second)
		unreachable.Store(false)
		if got := d.takeRuns(); got != "ann first: NO_QUORUM; bob first: NO_QUORUM" {
			t.Errorf("%s", got)
		}
		time.Sleep(time.Hour)
		if got := d.takeRuns(); got != "bob first: NO_QUORUM" {
			t.Errorf("%s", got)
		}
		d.setConditions()
		d.c.leaderless.Store(false)
		time.Sleep(time.Hour)
		if got := d.takeRuns(); got != "ann first: NO_QUORUM; bob first: NO_QUORUM" || len(d.c.Proposed()) != n {
			t.Errorf("%s", got)
		}
		list, err := d.Alerts(t.Context())
		if err != nil || len(list.Messages) != 2 || list.Targets[1].State != "sent" ||
			!strings.HasPrefix(list.Messages[1].Items[0].Text, "n1 has quorum and a leader again") {
			t.Errorf("%+v, %v", list, err)
		}
	})
}

// TestSteadyLeaderReportsInstead checks that a node without a leader sends no alert while another node answers as a steady leader.
func TestSteadyLeaderReportsInstead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		s := d.c.State()
		s.Nodes = append(slices.Clone(s.Nodes), state.Node{Name: "n2", Role: state.Member})
		d.c.SetState(s)
		var isPeerSteady atomic.Bool
		d.c.Answer = func(_ ids.Node, method string, _ []byte) ([]byte, error) {
			if method == callSteady && isPeerSteady.Load() {
				return []byte("true"), nil
			}
			return nil, nil
		}
		defer startLoop(t, d.Run)()
		time.Sleep(steadyAfter / 2)
		if d.answerIfSteady() != nil {
			t.Error("a new leader answers as a steady one")
		}
		time.Sleep(steadyAfter)
		if d.answerIfSteady() == nil {
			t.Error("a steady leader does not answer")
		}
		isPeerSteady.Store(true)
		d.setConditions(reason.NoQuorum)
		d.c.leaderless.Store(true)
		time.Sleep(10 * time.Minute)
		if got := d.takeRuns(); got != "" || d.answerIfSteady() != nil {
			t.Errorf("the node that is left out sent %q and answers %q", got, d.answerIfSteady())
		}
		isPeerSteady.Store(false)
		time.Sleep(time.Minute)
		if got := d.takeRuns(); got != "ann first: NO_QUORUM; bob first: NO_QUORUM" {
			t.Errorf("without any leader, the node sent %q", got)
		}
	})
}

// TestTurns checks that a node waits only for the nodes before it that are sending heartbeats.
func TestTurns(t *testing.T) {
	v := core.View{
		Inc:   ids.Incarnation{Node: "n2"},
		State: state.State{Nodes: []state.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}},
		Peers: []heartbeat.PeerView{{Peer: "n1", Ever: true}, {Peer: "n3", Ever: true}},
	}
	if got := turnOf(v); got != 1 {
		t.Errorf("n2 waits for %d turns while n1 is sending heartbeats, want 1", got)
	}
	v.Peers[0].Silent = true
	if got := turnOf(v); got != 0 {
		t.Errorf("n2 waits for %d turns while n1 is unreachable, want 0", got)
	}
}

// TestNewSnapshot checks that a group that is down yields one item in the wording of the status, and that a
// fence is reported with its evidence.
func TestNewSnapshot(t *testing.T) {
	why := reason.New(reason.LostSilent, "node", "n1", "age", "1s")
	s := state.State{
		Index:  20,
		Groups: []state.Group{{Name: "web"}},
		Fences: []state.Fence{
			{ID: 3, Confirmed: 4, Target: ids.Incarnation{Node: "n1"}, Reason: why, Evidence: &state.Evidence{Kind: state.Rebooted, NewBoot: "b"}, Groups: []ids.Group{"web"}},
			{ID: 5, Confirmed: 19, Target: ids.Incarnation{Node: "n2"}, Reason: why, Evidence: &state.Evidence{Kind: state.Rebooted, NewBoot: "b"}}},
	}
	st := control.Status{
		Troubles: []control.Trouble{{Groups: []string{"web"}, State: control.TroubleDown, Text: "web is DOWN", Code: "FENCE_UNPROVEN"},
			{Groups: []string{"db"}, State: control.TroubleDanger, Text: "db is in danger"}},
		Conditions: []control.Condition{{Code: "NO_CANDIDATE", Subject: "web"}, {Code: "DISK_FULL", Subject: "n1"}},
	}
	recoveries := []status.Recovery{{Happening: control.Happening{Group: "web", Node: "n2", Text: "web failed and went to n2: n1 is silent"}, Failed: true},
		{Happening: control.Happening{Group: "db", Text: "db went to n2"}}}
	l := NewSnapshot(core.View{State: s}, st, recoveries, 18)
	var got []string
	for _, i := range append(l.Wrong, l.Happened...) {
		got = append(got, i.Kind+" "+string(i.Code)+" "+i.Text)
	}
	want := []string{"down FENCE_UNPROVEN web is DOWN", "wrong DISK_FULL ",
		"fence LOST_SILENT n1 went down: the heartbeats of n1 stopped; n1 has rebooted, so its previous services are no longer running",
		"service GROUP_RUNS web failed and went to n2: n1 is silent"}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// TestHeartbeatStatuses checks that an unreachable node is not reported as dead while its groups may still be
// running.
func TestHeartbeatStatuses(t *testing.T) {
	inc := ids.Incarnation{Node: "n1", Boot: "a", Gen: 1}
	s := state.State{Groups: []state.Group{{Name: "web", Owner: inc, Epoch: 3}}}
	peers := []heartbeat.PeerView{{Peer: "n1", Ever: true, Silent: true}, {Peer: "n2", Ever: true, Silent: true}, {Peer: "n3", Ever: true}, {Peer: "n4", Silent: true}}
	if got := fmt.Sprint(legacyNodeStatuses(&s, peers)); got != "map[n1:active n2:dead n3:active]" {
		t.Error(got)
	}
}

// TestLeaderlessAlertRendersWithoutLock checks that the status is rendered without the notifier's lock, which
// Conditions would take again if the node won an election at that moment.
func TestLeaderlessAlertRendersWithoutLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		render := d.Render
		d.Render = func(v core.View) control.Status {
			if d.Notifier.mu.TryLock() {
				d.Notifier.mu.Unlock()
			} else {
				t.Error("Render was called while the notifier's lock was held")
			}
			return render(v)
		}
		d.setConditions(reason.NoQuorum)
		d.c.leaderless.Store(true)
		defer startLoop(t, d.Run)()
		time.Sleep(65 * time.Second)
		if got := d.takeRuns(); got == "" {
			t.Error("no alert was sent")
		}
	})
}
