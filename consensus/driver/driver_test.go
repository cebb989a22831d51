package driver

import (
	"bytes"
	"context"
	"encoding/json"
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

	"go.uber.org/goleak"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var errLost = errors.New("the connection broke")

// fakeEnv is a fake of a driver's entire environment: log, network, machine and clock.
type fakeEnv struct {
	t         *testing.T
	d         *Driver
	now       atomic.Int64 // value of the clock while it is frozen
	clockRuns atomic.Bool  // false while the clock is frozen

	mu            sync.Mutex
	st            state.State
	index         uint64
	leader        ids.Node
	servers       []core.Server
	unresponsive  []ids.Node
	answersToLose int // number of proposals that commit but lose their answer
	recorded      []string
	fatal         []error
	resets        []reason.Reason
	records       [][]core.RunEntry
	recordErr     error
	sent          map[ids.Node]int
	relayed       []string
	power         func(ctx context.Context, p core.Power, gate fencing.Gate) fencing.Report
	send          func(ctx context.Context, to ids.Node) error
}

var (
	_ Log     = (*fakeEnv)(nil)
	_ Network = (*fakeEnv)(nil)
	_ Machine = (*fakeEnv)(nil)
)

const boot = ids.Boot("11111111-1111-4111-8111-111111111111")

func newFakeEnv(t *testing.T) *fakeEnv {
	t.Helper()
	w := &fakeEnv{t: t, st: state.State{Format: state.Format}, sent: map[ids.Node]int{}}
	w.clockRuns.Store(true)
	began := time.Now()
	clock := func() time.Duration {
		if w.clockRuns.Load() {
			return time.Since(began)
		}
		return time.Duration(w.now.Load())
	}
	w.d = New(Options{Logger: slog.New(slog.DiscardHandler), Clock: clock, Wall: func() int64 { return 1 },
		Core: core.Options{Self: "a", Boot: boot, Session: 7, Version: "test", Now: clock(), HasRecord: true}})
	w.d.network, w.d.machine = w, w
	t.Cleanup(w.d.Stop)
	return w
}

// freezeClock stops the clock. After that, only advanceClock moves it.
func (w *fakeEnv) freezeClock() {
	w.now.Store(int64(w.d.opts.Clock()))
	w.clockRuns.Store(false)
}

func (w *fakeEnv) advanceClock(d time.Duration) { w.now.Add(int64(d)) }

func (w *fakeEnv) recordCall(s string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.recorded = append(w.recorded, s)
}

func (w *fakeEnv) recordedCalls() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.recorded)
}

// Submit commits the entry immediately.
func (w *fakeEnv) Submit(ctx context.Context, data []byte) (func() error, error) {
	_, _, err := w.Propose(ctx, data)
	return func() error { return err }, nil
}

func (w *fakeEnv) Propose(_ context.Context, data []byte) (uint64, any, error) {
	e, err := state.Decode(data)
	if err != nil {
		return 0, nil, err
	}
	w.mu.Lock()
	w.index++
	i := w.index
	next, res := state.Apply(w.st, i, e)
	w.st = next
	lost := w.answersToLose > 0
	if lost {
		w.answersToLose--
	}
	w.mu.Unlock()
	w.d.Applied(core.Applied{Index: i, Entry: e, Result: res, State: next})
	if lost {
		return 0, nil, errLost
	}
	return i, res, nil
}

func (w *fakeEnv) Unknown(err error) bool        { return errors.Is(err, errLost) }
func (w *fakeEnv) Barrier(context.Context) error { return nil }
func (w *fakeEnv) Committed() uint64             { return 0 }

func (w *fakeEnv) VerifyLeader(context.Context) error { return nil }
func (w *fakeEnv) Nudge()                             {}
func (w *fakeEnv) OnChange(func())                    {}
func (w *fakeEnv) Leader() (ids.Node, uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leader, 1
}
func (w *fakeEnv) Servers() []core.Server {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.servers)
}
func (w *fakeEnv) Answering() []ids.Node     { return nil }
func (w *fakeEnv) OldestUncommitted() uint64 { return 0 }

func (w *fakeEnv) Mute() []ids.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.unresponsive)
}
func (w *fakeEnv) AddNonvoter(context.Context, ids.Node) error  { return nil }
func (w *fakeEnv) AddVoter(context.Context, ids.Node) error     { return nil }
func (w *fakeEnv) RemoveServer(context.Context, ids.Node) error { return nil }
func (w *fakeEnv) StepDown(context.Context, ids.Node) error     { return nil }

func (w *fakeEnv) Send(ctx context.Context, to ids.Node, _ []byte) error {
	if w.send != nil {
		if err := w.send(ctx, to); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent[to]++
	return nil
}

func (w *fakeEnv) Relay(_ context.Context, via, to ids.Node, msg []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.relayed = append(w.relayed, fmt.Sprintf("%s>%s %s", via, to, msg))
	return nil
}
func (w *fakeEnv) Kick()                 {}
func (w *fakeEnv) Refused(ids.Node) bool { return false }

func (w *fakeEnv) Look(context.Context, []state.ResourceConfig) []state.Disk { return nil }

func (w *fakeEnv) Prepare(context.Context, state.ResourceConfig, ids.Node) {}
func (w *fakeEnv) Extend(time.Duration, []ids.Group)                       {}

func (w *fakeEnv) RunResource(ctx context.Context, r state.ResourceConfig, q resources.Request, _ Claim) (resources.StartInfo, error) {
	w.recordCall("run " + string(r.ID))
	if strings.HasSuffix(string(r.ID), ":hangs") {
		<-ctx.Done()
		return resources.StartInfo{}, ctx.Err()
	}
	w.recordCall("ran " + string(r.ID))
	return resources.StartInfo{}, nil
}
func (w *fakeEnv) Power(ctx context.Context, p core.Power, gate fencing.Gate) fencing.Report {
	return w.power(ctx, p, gate)
}
func (w *fakeEnv) Record(e []core.RunEntry) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.records = append(w.records, e)
	return w.recordErr
}
func (w *fakeEnv) Reset(r reason.Reason) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resets = append(w.resets, r)
}
func (w *fakeEnv) Fatal(err error) {
	w.recordCall("fatal")
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fatal = append(w.fatal, err)
}
func (w *fakeEnv) Journal(j core.Journal) { w.recordCall("journal " + string(j.Reason.Code)) }

func (w *fakeEnv) LinkChanged(l core.LinkChanged) { w.recordCall("link " + string(l.State)) }
func (w *fakeEnv) Exit(clean bool)                { w.recordCall(fmt.Sprintf("exit clean=%t", clean)) }

// mustFinishWithin runs f and returns how long it took. It fails the test if f does not return in time.
func mustFinishWithin(t *testing.T, within time.Duration, what string, f func()) time.Duration {
	t.Helper()
	began := time.Now()
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	select {
	case <-done:
	case <-time.After(within):
		t.Fatalf("timed out after %v waiting for %s", within, what)
	}
	return time.Since(began)
}

// startSingleNode starts the driver with node a as the leader of a one-node cluster.
func (w *fakeEnv) startSingleNode() {
	w.leader, w.servers = "a", []core.Server{{Name: "a", Voter: true}}
	b, err := state.Encode(state.Entry{Cmd: state.NodeAdmit{Name: "a", Role: state.Member, Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.1"}}}})
	if err != nil {
		w.t.Fatal(err)
	}
	w.d.Start(w, w, w)
	if _, _, err := w.Propose(w.t.Context(), b); err != nil {
		w.t.Fatal(err)
	}
}

func (w *fakeEnv) state() state.State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.st
}

// TestSingleNodeLifecycle checks that a single node announces itself and leaves when it is asked to shut down.
// The answers to its first proposals are lost, which must not cause anything to be done twice.
func TestSingleNodeLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.startSingleNode()
		w.mu.Lock()
		w.answersToLose = 3
		w.mu.Unlock()
		wait.Until(t, 10*time.Second, "it is up", func() bool { s := w.state(); return !s.Node("a").Up.IsZero() })
		var v core.View
		wait.Until(t, 10*time.Second, "it leads and knows of it", func() bool {
			if err := w.d.Do(t.Context(), func(c *core.Core) { v = c.View() }); err != nil {
				t.Fatal(err)
			}
			return v.Leading && v.Inc.Gen != 0
		})
		if s := w.state(); s.Node("a").Up.Gen != v.Inc.Gen {
			t.Errorf("the node's incarnation is %v, but the Raft log has %v", v.Inc, s.Node("a").Up)
		}
		wait.Until(t, 10*time.Second, "heartbeats carry the generation", func() bool { return w.d.HeartbeatContent().Gen == v.Inc.Gen })
		w.d.Post(core.Shutdown{})
		wait.Until(t, 10*time.Second, "it has left", func() bool { return slices.Contains(w.recordedCalls(), "exit clean=true") })
		if s := w.state(); !s.Node("a").Left {
			t.Error("the Raft log does not record that the node left")
		}
		if len(w.fatal)+len(w.resets) > 0 {
			t.Errorf("got fatal errors %v and resets %v, want none", w.fatal, w.resets)
		}
	})
}

// fakeFenceDevice returns a fence device that asks the gate and then sends a single command.
func fakeFenceDevice(sent *atomic.Int32, after func(ctx context.Context)) func(context.Context, core.Power, fencing.Gate) fencing.Report {
	return func(ctx context.Context, p core.Power, gate fencing.Gate) fencing.Report {
		if err := gate(ctx); err != nil {
			return fencing.Report{Op: p.Op, Outcome: fencing.OutcomeRefused, Identity: fencing.IdentityUnproven, Detail: err.Error()}
		}
		sent.Add(1)
		if after != nil {
			after(ctx)
		}
		return fencing.Report{Op: p.Op, Outcome: fencing.OutcomeFailed, Identity: fencing.IdentityUnproven, Sent: 1}
	}
}

// answerGate waits until the gate has asked for permission, and answers it. The event loop is not running, so
// only the test answers.
func (w *fakeEnv) answerGate(token uint64, ok bool, until time.Duration) {
	w.t.Helper()
	wait.Until(w.t, 10*time.Second, "the gate asks", func() bool {
		w.d.mu.Lock()
		defer w.d.mu.Unlock()
		return w.d.gateWaiters[token] != nil
	})
	w.d.answerGate(core.GateAnswer{Token: token, OK: ok, Until: until})
}

func TestPowerGate(t *testing.T) {
	attempt := core.Power{Fence: 9, N: 1, Node: "b", Op: fencing.OpOff, Deadline: time.Minute}
	for _, c := range []struct {
		name  string
		ok    bool
		until time.Duration // relative to now
		sends int32
	}{
		{"no", false, time.Minute, 0},
		{"yes, but too late", true, -time.Millisecond, 0},
		{"yes", true, time.Minute, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newFakeEnv(t)
				var sent atomic.Int32
				w.power = fakeFenceDevice(&sent, nil)
				w.d.runPowerAttempt(attempt)
				w.answerGate(1, c.ok, w.d.opts.Clock()+c.until)
				mustFinishWithin(t, 5*time.Second, "the attempt", w.d.wg.Wait)
				if n := len(w.d.queue); n != 2 { // GateAsked and PowerDone
					t.Errorf("got %d events, want 2", n)
				}
				if sent.Load() != c.sends {
					t.Errorf("%d commands were sent, wanted %d", sent.Load(), c.sends)
				}
				if len(w.d.gateWaiters) != 0 {
					t.Error("a gate waiter was not removed")
				}
			})
		})
	}
	t.Run("unknown to core", func(t *testing.T) { // The event loop is running, and the core knows of no such attempt.
		synctest.Test(t, func(t *testing.T) {
			w := newFakeEnv(t)
			var sent atomic.Int32
			w.power = fakeFenceDevice(&sent, nil)
			w.startSingleNode()
			done := make(chan fencing.Report, 1)
			inner := w.power
			w.power = func(ctx context.Context, p core.Power, g fencing.Gate) fencing.Report {
				r := inner(ctx, p, g)
				done <- r
				return r
			}
			w.d.runPowerAttempt(attempt)
			if r := <-done; r.Outcome != fencing.OutcomeRefused || sent.Load() != 0 {
				t.Errorf("got report %+v and %d commands sent, want a refusal and 0", r, sent.Load())
			}
		})
	})
	t.Run("deadline", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newFakeEnv(t)
			var sent atomic.Int32
			ended := make(chan time.Duration, 1)
			w.power = fakeFenceDevice(&sent, func(ctx context.Context) { // The BMC never responds.
				<-ctx.Done()
				ended <- w.d.opts.Clock()
			})
			w.d.runPowerAttempt(attempt)
			until := w.d.opts.Clock() + 200*time.Millisecond
			w.answerGate(1, true, until)
			if at := <-ended; at != until {
				t.Errorf("the device was stopped %v after its deadline", at-until)
			}
		})
	})
	t.Run("never answered", func(t *testing.T) { // The device gives up after a short timeout of its own.
		synctest.Test(t, func(t *testing.T) {
			w := newFakeEnv(t)
			var sent atomic.Int32
			w.power = func(ctx context.Context, p core.Power, gate fencing.Gate) fencing.Report {
				gctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
				defer cancel()
				return fakeFenceDevice(&sent, nil)(gctx, p, gate)
			}
			w.d.runPowerAttempt(attempt)
			mustFinishWithin(t, 5*time.Second, "the attempt", w.d.wg.Wait)
			if sent.Load() != 0 {
				t.Error("a command was sent without an answer from the gate")
			}
		})
	})
	t.Run("stopped", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newFakeEnv(t)
			var sent atomic.Int32
			w.power = fakeFenceDevice(&sent, nil)
			w.d.runPowerAttempt(attempt)
			wait.Until(t, 10*time.Second, "the gate asks", func() bool { return len(w.d.queue) == 1 })
			mustFinishWithin(t, 2*time.Second, "the stop", w.d.Stop)
			if sent.Load() != 0 {
				t.Error("a command was sent while the driver was stopping")
			}
		})
	})
}

// TestDeadPeerDelaysNoOtherPeer checks that the queue to a peer that never responds is bounded and does not
// delay messages to other peers.
func TestDeadPeerDelaysNoOtherPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.send = func(ctx context.Context, to ids.Node) error {
			if to == "dead" {
				<-ctx.Done()
				return ctx.Err()
			}
			return nil
		}
		w.servers = []core.Server{{Name: "a"}, {Name: "dead"}}
		w.d.Start(w, w, w)
		took := mustFinishWithin(t, 2*time.Second, "sending to a dead peer", func() {
			for range 10 * sendQueueLen {
				w.d.enqueueBundle("dead", []core.Message{{Report: &core.Report{}}})
			}
		})
		t.Logf("%d messages were queued or lost in %v", 10*sendQueueLen, took)
		w.d.mu.Lock()
		if n := len(w.d.sendQueues[sendQueueKey{"dead", false}]); n > sendQueueLen {
			t.Errorf("%d messages are queued, want at most sendQueueLen", n)
		}
		w.d.mu.Unlock()
		for range 100 {
			w.d.enqueueBundle("b", []core.Message{{Report: &core.Report{}}})
		}
		wait.Until(t, 10*time.Second, "the living peer gets all of its messages", func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.sent["b"] == 100
		})
		mustFinishWithin(t, 2*time.Second, "the stop", w.d.Stop)
	})
}

// TestRelay checks that a message that cannot be sent directly is relayed through another server.
func TestRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.send = func(context.Context, ids.Node) error { return errLost }
		w.servers = []core.Server{{Name: "a"}, {Name: "b"}, {Name: "c"}}
		w.d.Start(w, w, w)
		msg := core.Message{Ask: &core.PermissionRequest{Fence: 3, N: 1, Nonce: 2}}
		w.d.enqueueMessage(core.Send{To: "b", Msg: msg})
		body, err := json.Marshal(msg)
		if err != nil {
			t.Fatal(err)
		}
		wait.Until(t, 10*time.Second, "it is relayed by c", func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return slices.Equal(w.relayed, []string{"c>b " + string(body)})
		})
	})
}

// TestPollPeerResponsiveness checks that the core learns of an unresponsive server once two consecutive polls
// agree, and learns when the server responds again.
func TestPollPeerResponsiveness(t *testing.T) {
	w := newFakeEnv(t)
	for i, x := range []struct{ is, told []ids.Node }{
		{[]ids.Node{"b"}, nil}, {[]ids.Node{"b", "c"}, []ids.Node{"b"}}, {[]ids.Node{"c"}, []ids.Node{"c"}}, {nil, nil}, {[]ids.Node{"c"}, nil}, {nil, nil},
	} {
		w.unresponsive = x.is
		w.d.log = w
		w.d.pollPeerResponsiveness()
		if !slices.Equal(w.d.unresponsive, x.told) {
			t.Errorf("poll %d: with %v unresponsive, the core was notified of the wrong nodes %v", i, x.is, w.d.unresponsive)
		}
	}
}

// TestQueueOverflow checks the handling of full queues: observations are dropped, a message is rejected so that
// its sender knows, and events that must not be lost wait.
func TestQueueOverflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		mustFinishWithin(t, 5*time.Second, "filling the queue", func() {
			for range queueLen + 50 {
				w.d.TryPost(core.Tick{})
			}
			for range beatQueueLen + 50 {
				w.d.PostHeartbeat(core.Beat{Interface: "eth0", Beat: heartbeat.Beat{From: "b"}})
			}
		})
		if n := w.d.dropped.Load(); n != 100 || len(w.d.queue) != queueLen {
			t.Errorf("%d events were dropped and %d are queued, want 100 and queueLen", n, len(w.d.queue))
		}
		if err := w.d.HandleMessage("b", []byte(`{}`)); err == nil {
			t.Error("a message was accepted although the queue is full")
		}
		w.d.RecheckLeader() // This must not block.
		w.mu.Lock()
		w.leader = "b"
		w.mu.Unlock()
		posted := make(chan struct{})
		go func() {
			defer close(posted)
			w.d.Applied(core.Applied{Index: 4, Entry: state.Entry{Cmd: state.NoteCmd{}}, State: state.State{Index: 4}})
		}()
		select {
		case <-posted:
			t.Fatal("posting an applied entry did not block on the full queue")
		case <-time.After(50 * time.Millisecond):
		}
		w.d.Start(w, w, w)
		<-posted
		wait.Until(t, 10*time.Second, "the applied entry arrives", func() bool { return w.d.HeartbeatContent().Applied == 4 })
		if n := w.d.dropped.Load(); n != 100 {
			t.Errorf("%d events were dropped, want 100", n)
		}
	})
}

func TestHandleMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		for _, b := range [][]byte{nil, []byte("x"), []byte(`[]`), []byte(`{"report":5}`), bytes.Repeat([]byte("["), 1<<16)} {
			if err := w.d.HandleMessage("b", b); err == nil {
				t.Errorf("%.20q was accepted as a message", b)
			}
		}
		w.startSingleNode()
		for _, s := range []string{`{}`, `{"report":{}}`, `{"renew":{}}`, `{"ask":{"fence":1}}`, `{"stand":{"nonce":77}}`, `{"renewed":{}}`, `{"devices":[{}]}`, `{"report":{"Entry":"AAAA"}}`} {
			if err := w.d.HandleMessage("b", []byte(s)); err != nil {
				t.Errorf("%s: %v", s, err)
			}
		}
		if err := w.d.Do(t.Context(), func(*core.Core) {}); err != nil {
			t.Error(err)
		}
	})
}

// TestRecordFails checks that a resource is not started if it cannot be recorded.
func TestRecordFails(t *testing.T) {
	w := newFakeEnv(t)
	w.recordErr = errors.New("no space left on device")
	w.d.executeAll([]core.Action{core.Record{}, core.Run{Resource: state.ResourceConfig{ID: "ip:1"}, Request: resources.Request{Timeout: time.Second}}})
	w.d.wg.Wait()
	if got := w.recordedCalls(); !slices.Equal(got, []string{"fatal"}) {
		t.Errorf("got calls %v after a failed record, want [fatal]", got)
	}
	if len(w.fatal) != 1 || !errors.Is(w.fatal[0], w.recordErr) {
		t.Errorf("fatal %v", w.fatal)
	}
}

// TestOptionalRecordFails checks that the daemon warns and continues if it cannot record an inconclusive health check.
func TestOptionalRecordFails(t *testing.T) {
	w := newFakeEnv(t)
	w.recordErr = errors.New("no space left on device")
	var log strings.Builder
	w.d.opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	if !w.d.execute(core.Record{IsOptional: true}) || len(w.fatal) > 0 {
		t.Errorf("the driver has stopped: %v", w.fatal)
	}
	if !strings.Contains(log.String(), string(reason.StateFileNotSaved)) {
		t.Errorf("the log does not report the failure: %q", &log)
	}
}

// TestLatenessIsReportedFirst checks that a loop that was paused reports the delay before it handles the next
// event.
func TestLatenessIsReportedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.freezeClock()
		w.d.Start(w, w, w)
		ready := make(chan struct{})
		hold := make(chan struct{})
		w.d.queue <- func() { close(ready); <-hold }
		<-ready
		w.advanceClock(iterationAllowance + lateThreshold + 150*time.Millisecond) // The process was paused.
		w.d.queue <- func() { w.recordCall("event") }
		close(hold)
		wait.Until(t, 10*time.Second, "the event", func() bool { return slices.Contains(w.recordedCalls(), "event") })
		if got := w.recordedCalls(); !slices.Equal(got, []string{"journal LOOP_LATE", "event"}) {
			t.Errorf("order: %v", got)
		}
		w.advanceClock(iterationAllowance + lateThreshold/2) // This delay is too short to be reported.
		if err := w.d.Do(t.Context(), func(*core.Core) {}); err != nil {
			t.Fatal(err)
		}
		if got := w.recordedCalls(); len(got) != 2 {
			t.Errorf("order: %v", got)
		}
	})
}

// TestNothingBlocksAfterStop checks that, after Stop, no call blocks and nothing runs.
func TestNothingBlocksAfterStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.startSingleNode()
		w.d.Stop()
		mustFinishWithin(t, 2*time.Second, "calls after the stop", func() {
			for range queueLen + 10 {
				w.d.Applied(core.Applied{})
				w.d.Post(core.Shutdown{})
			}
			w.d.Restored(state.State{})
			if err := w.d.Do(t.Context(), func(*core.Core) {}); err == nil {
				t.Error("Do ran after the stop")
			}
			w.d.Stop()
		})
	})
}

func (*fakeEnv) Vote() vote.Vote { return vote.Vote{} }

func (*fakeEnv) ChangeVote(context.Context, vote.Vote, vote.Vote) error { return nil }

func (*fakeEnv) Consult(_ context.Context, c core.Consult) core.Consulted {
	return core.Consulted{ID: c.ID}
}

func (*fakeEnv) Hold(core.Hold) {}
