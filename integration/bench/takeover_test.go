//go:build integration && slow

package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// timeline is a sequence of named points in time during one run.
type timeline struct {
	names []string
	at    []int64
}

func (m *timeline) add(name string, t int64) {
	m.names, m.at = append(m.names, name), append(m.at, t)
}

// addDurations stores in ms, under the name of each point but the first, the milliseconds since the previous
// point.
func (m *timeline) addDurations(ms map[string]float64) {
	for i := 1; i < len(m.at); i++ {
		ms[m.names[i]] = float64(m.at[i]-m.at[i-1]) / 1e6
	}
}

// These are the names of the parts that switchovers and failovers have in common.
const (
	partOutage  = "client-seen outage"
	partApplied = "grant committed -> applied on the new owner"
	partLease   = "  -> lease in hand, start begun"
	partStart   = "  -> start done"
	partAnswer  = "  -> first answer"
	partGrant   = "grant committed -> start begun on the owner"
	partFirst   = "grant committed -> first answer"
)

// awaitStart waits until a node has completed a start after the harness time since, and the client has received
// a reply after that.
func (bc *benchCluster) awaitStart(ctx context.Context, since int64, within time.Duration) error {
	return pollUntil(ctx, within, func() (bool, error) {
		if err := bc.trace.read(); err != nil {
			return false, err
		}
		r, ok := bc.trace.findFirst(since, "", "in ran start")
		if !ok {
			return false, nil
		}
		return bc.echo.hasReplySince(r.t)
	})
}

// addStartPhases adds to m the points from the commit of the grant to the client's first reply, and stores some
// derived durations in ms. It considers only a grant that was proposed after the harness time since.
func (bc *benchCluster) addStartPhases(m *timeline, ms map[string]float64, since int64, g check.Gap) error {
	run, ok := bc.trace.findFirst(since, "", "out run start")
	if !ok {
		return fmt.Errorf("the trace shows no start")
	}
	prop, ok := bc.trace.findLast(since, run.t, "", "out propose state.Grant")
	if !ok {
		return fmt.Errorf("the trace shows no grant")
	}
	commit, ok1 := bc.trace.findFirst(prop.t, prop.node, "in applied state.Grant")
	here, ok2 := bc.trace.findFirst(prop.t, run.node, "in applied state.Grant")
	done, ok3 := bc.trace.findFirst(run.t, run.node, "in ran start")
	if !ok1 || !ok2 || !ok3 {
		return fmt.Errorf("the trace has no complete start")
	}
	m.add("  -> grant committed", commit.t)
	m.add(partApplied, here.t)
	m.add(partLease, run.t)
	m.add(partStart, done.t)
	m.add(partAnswer, max(g.End, done.t))
	ms[partGrant] = float64(run.t-commit.t) / 1e6
	ms[partFirst] = float64(g.End-commit.t) / 1e6
	ms["start, with what the ARP probe still takes"] = float64(done.t-run.t) / 1e6
	return nil
}

var startParts = []string{"  -> grant committed", partApplied, partLease, partStart, partAnswer}

var leaseParts = []string{partGrant, partFirst}

// runSeries calls trial n times, adds the results to s and prints the report. It reports and tolerates a few
// failed trials. A trial returns the durations of its parts and a note. The pseudo-part "busy" carries the
// result of awaitCalm.
func (bc *benchCluster) runSeries(
	b *testing.B,
	s *series,
	n int,
	trial func(ctx context.Context, i int) (map[string]float64, string, error),
) {
	b.Helper()
	for i := 0; i < n; i++ {
		busy := 0.0
		ms, note, err := func() (map[string]float64, string, error) {
			ctx, cancel := context.WithTimeout(b.Context(), 90*time.Second)
			defer cancel()
			return trial(ctx, i)
		}()
		if ms != nil {
			busy = ms["busy"]
			delete(ms, "busy")
		}
		if err != nil {
			s.failed++
			printLine("%s: run %d does not count: %v", s.name, i+1, err)
			if s.failed > 3+n/5 {
				b.Fatalf("%s: too many runs failed; last error: %v", s.name, err)
			}
			continue
		}
		s.add(b, ms, note, busy)
	}
	if len(s.runs) == 0 {
		b.Fatalf("%s: nothing was measured", s.name)
	}
	printLine("%s", s.report(b))
	v := s.values(partOutage, nil)
	b.ReportMetric(median(v), "outage-ms-p50")
	b.ReportMetric(harness.Quantile(v, 0.99), "outage-ms-p99")
	b.ReportMetric(0, "ns/op")
}

// prepareRun waits for the machine to be calm and discards earlier traces and replies. It then sleeps for a
// random time, so that faults are not in phase with heartbeats. It returns how busy the machine was.
func (bc *benchCluster) prepareRun(ctx context.Context) (float64, error) {
	busy := awaitCalm()
	if err := harness.MakeDaemonsRealtime(); err != nil { // A rebooted node has a new daemon, which needs the priority again.
		return busy, err
	}
	if err := bc.trace.discard(); err != nil {
		return busy, err
	}
	if _, err := bc.echo.longestGap(ctx, 0, check.Now()); err != nil {
		return busy, err
	}
	return busy, harness.Sleep(ctx, time.Duration(rand.Int64N(int64(400*time.Millisecond))))
}

var moveParts = append(
	append(
		[]string{
			partOutage,
			"command asked -> revoke committed",
			"  -> stop begun",
			"  -> stop done (address gone)",
			"  -> released committed",
		},
		startParts...),
	append([]string{"stop begun -> last answer"}, leaseParts...)...)

// measureMove measures one switchover, triggered by "group move" or, if standby is true, by putting the owner
// on standby.
func (bc *benchCluster) measureMove(ctx context.Context, standby bool) (map[string]float64, string, error) {
	st, err := bc.placeGroup(ctx, func(string, string) bool { return true })
	if err != nil {
		return nil, "", err
	}
	owner := st.Group(cluster.WebGroup).Owner
	to := bc.Nodes[(bc.NodeIndex(owner)+1)%len(bc.Nodes)]
	busy, err := bc.prepareRun(ctx)
	if err != nil {
		return nil, "", err
	}
	args, note := []string{"group", "move", cluster.WebGroup, "--to", to}, "group move "+owner+" -> "+to+", leader "+st.Leader
	if standby {
		args, note = []string{"node", "standby", owner}, "standby "+owner+", leader "+st.Leader
	}
	from := check.Now()
	if _, err := bc.PicketChecked(ctx, st.Leader, args...); err != nil {
		return nil, note, err
	}
	if err := bc.awaitStart(ctx, from, 10*time.Second); err != nil {
		return nil, note, err
	}
	if err := harness.Sleep(ctx, 300*time.Millisecond); err != nil {
		return nil, note, err
	}
	g, err := bc.echo.longestGap(ctx, from, check.Now())
	if err != nil || g.Open {
		return nil, note, fmt.Errorf("the client gets no answer: %v", err)
	}
	if err := bc.trace.read(); err != nil {
		return nil, note, err
	}
	ms, err := bc.movePhases(from, owner, g)
	if ms != nil {
		ms["busy"] = busy
	}
	if standby {
		if _, err := bc.PicketChecked(ctx, st.Leader, "node", "online", owner); err != nil {
			return nil, note, err
		}
	}
	return ms, note, err
}

func (bc *benchCluster) movePhases(from int64, owner string, g check.Gap) (map[string]float64, error) {
	ms := map[string]float64{partOutage: float64(g.Length()) / 1e6}
	prop, ok := bc.trace.findFirst(from, "", "out propose state.Revoke")
	if !ok {
		return nil, fmt.Errorf("the trace shows no revoke")
	}
	rev, ok1 := bc.trace.findFirst(prop.t, prop.node, "in applied state.Revoke")
	stop, ok2 := bc.trace.findFirst(prop.t, owner, "out run stop")
	stopped, ok3 := bc.trace.findFirst(prop.t, owner, "in ran stop")
	rel, ok4 := bc.trace.findFirst(prop.t, prop.node, "in applied state.Released")
	if !ok1 || !ok2 || !ok3 || !ok4 {
		return nil, fmt.Errorf("the trace has no complete stop")
	}
	m := &timeline{}
	m.add("", from)
	m.add("command asked -> revoke committed", rev.t)
	m.add("  -> stop begun", stop.t)
	m.add("  -> stop done (address gone)", stopped.t)
	m.add("  -> released committed", rel.t)
	if err := bc.addStartPhases(m, ms, stopped.t, g); err != nil {
		return nil, err
	}
	m.addDurations(ms)
	ms["stop begun -> last answer"] = float64(g.Start-stop.t) / 1e6
	return ms, nil
}

var crashParts = append(
	[]string{
		partOutage,
		"fault asked -> last answer",
		"detection: last answer -> intent proposed",
		"  of it: -> new leader elected",
		"  of it: -> barrier done",
		"  of it: -> intent proposed",
		"intent proposed -> committed",
		"  -> attempt begin committed",
		"  -> power command handed to the executor",
		"  -> power attempt done",
		"  of it: the leader's word (gate)",
		"  of it: the BMC",
		"  -> attempt end committed",
		"  -> proof confirmed",
	},
	append(append([]string{}, startParts...), append([]string{partRest}, leaseParts...)...)...)

const partRest = "everything except detection and the BMC"

// measureCrash measures one failover after the owner loses power. leads selects whether the owner is also the
// leader.
func (bc *benchCluster) measureCrash(ctx context.Context, leads bool) (map[string]float64, string, error) {
	st, err := bc.placeGroup(ctx, func(o, l string) bool { return (o == l) == leads })
	if err != nil {
		return nil, "", err
	}
	busy, err := bc.prepareRun(ctx)
	if err != nil {
		return nil, "", err
	}
	return bc.measurePowerCut(ctx, st, busy)
}

// measurePowerCut cuts the power of the owner in st, and measures the failover. busy is the result of prepareRun.
func (bc *benchCluster) measurePowerCut(ctx context.Context, st cluster.Status, busy float64) (map[string]float64, string, error) {
	owner := st.Group(cluster.WebGroup).Owner
	note, leads := "power off "+owner+", leader "+st.Leader, owner == st.Leader
	from := check.Now()
	if err := bc.Lab.SetPower(ctx, owner, false); err != nil {
		return nil, note, err
	}
	defer func() { _ = bc.Lab.SetPower(ctx, owner, true) }() // The next run waits for the node and reports any failure.
	if err := bc.awaitStart(ctx, from, 20*time.Second); err != nil {
		return nil, note, err
	}
	if err := harness.Sleep(ctx, 200*time.Millisecond); err != nil {
		return nil, note, err
	}
	g, err := bc.echo.longestGap(ctx, from, check.Now())
	if err != nil || g.Open {
		return nil, note, fmt.Errorf("the client gets no answer: %v", err)
	}
	if err := bc.trace.read(); err != nil {
		return nil, note, err
	}
	ms, err := bc.crashPhases(from, leads, g)
	if ms != nil {
		ms["busy"] = busy
	}
	return ms, note, err
}

func (bc *benchCluster) crashPhases(from int64, leads bool, g check.Gap) (map[string]float64, error) {
	ms := map[string]float64{
		partOutage:                   float64(g.Length()) / 1e6,
		"fault asked -> last answer": float64(g.Start-from) / 1e6,
	}
	prop, ok := bc.trace.findFirst(from, "", "out propose state.FenceIntent")
	if !ok {
		return nil, fmt.Errorf("the trace shows no intent")
	}
	lead := prop.node
	intent, ok1 := bc.trace.findFirst(prop.t, lead, "in applied state.FenceIntent")
	begin, ok2 := bc.trace.findFirst(prop.t, lead, "in applied state.FenceBegin")
	power, ok3 := bc.trace.findFirst(prop.t, "", "out power off")
	done, ok4 := bc.trace.findFirst(power.t, power.node, "in powered off")
	end, ok5 := bc.trace.findFirst(power.t, lead, "in applied state.FenceEnd")
	proof, ok6 := bc.trace.findFirst(power.t, lead, "in applied state.FenceConfirm")
	if !ok1 || !ok2 || !ok3 || !ok4 || !ok5 || !ok6 {
		return nil, fmt.Errorf("the trace has no complete fence")
	}
	m := &timeline{}
	m.add("", prop.t)
	m.add("intent proposed -> committed", intent.t)
	m.add("  -> attempt begin committed", begin.t)
	m.add("  -> power command handed to the executor", max(power.t, begin.t))
	m.add("  -> power attempt done", done.t)
	m.add("  -> attempt end committed", end.t)
	m.add("  -> proof confirmed", proof.t)
	if err := bc.addStartPhases(m, ms, done.t, g); err != nil {
		return nil, err
	}
	m.addDurations(ms)
	gate := bc.gateWaitMillis(power, done.t)
	bmc := float64(done.t-power.t)/1e6 - gate
	ms["  of it: the leader's word (gate)"], ms["  of it: the BMC"] = gate, bmc
	ms["detection: last answer -> intent proposed"] = float64(prop.t-g.Start) / 1e6
	ms[partRest] = float64(g.End-prop.t)/1e6 - bmc
	if leads {
		won, ok1 := bc.trace.findFirst(from, lead, fmt.Sprintf("in leadership %q", lead))
		bar, ok2 := bc.trace.findFirst(won.t, lead, "in barrier done")
		if ok1 && ok2 {
			ms["  of it: -> new leader elected"] = float64(won.t-g.Start) / 1e6
			ms["  of it: -> barrier done"] = float64(bar.t-won.t) / 1e6
			ms["  of it: -> intent proposed"] = float64(prop.t-bar.t) / 1e6
		}
	}
	return ms, nil
}

// gateWaitMillis returns the total time in ms that the executor waited for the leader's permission during the
// fencing attempt from power to end.
func (bc *benchCluster) gateWaitMillis(power traceEvent, end int64) float64 {
	sum := 0.0
	var asked int64
	for _, s := range bc.trace.events {
		if s.node != power.node || s.t < power.t || s.t > end {
			continue
		}
		switch {
		case s.text == "in gate asked":
			asked = s.t
		case strings.HasPrefix(s.text, "out gate answer") && asked != 0:
			sum, asked = sum+float64(s.t-asked)/1e6, 0
		}
	}
	return sum
}

// measureDaemonKill kills the owner's daemon, restarts it after the delay that systemd would apply, and
// measures the outage. The machine stays up, and the run fails if the group moves.
func (bc *benchCluster) measureDaemonKill(ctx context.Context) (map[string]float64, string, error) {
	before, err := bc.placeGroup(ctx, func(string, string) bool { return true })
	if err != nil {
		return nil, "", err
	}
	owner := before.Group(cluster.WebGroup).Owner
	note := "kill -9 on " + owner + ", leader " + before.Leader
	busy, err := bc.prepareRun(ctx)
	if err != nil {
		return nil, note, err
	}
	from := check.Now()
	if err := bc.Lab.Kill(ctx, owner); err != nil {
		return nil, note, err
	}
	if err := harness.Sleep(ctx, restartDelay); err != nil {
		return nil, note, err
	}
	if err := bc.Lab.StartDaemon(ctx, owner); err != nil {
		return nil, note, err
	}
	after, err := bc.Await(ctx, 40*time.Second, func(s cluster.Status) string {
		if s.NodeNamed(owner).Incarnation == before.NodeNamed(owner).Incarnation {
			return "the new daemon of " + owner
		}
		return bc.HealthProblems(s)
	})
	if err != nil {
		return nil, note, err
	}
	if was, now := before.Group(cluster.WebGroup), after.Group(cluster.WebGroup); was.Epoch != now.Epoch {
		return nil, note, fmt.Errorf("the group moved from %s to %s", was.Owner, now.Owner)
	}
	g, err := bc.echo.longestGap(ctx, from, check.Now())
	return map[string]float64{partOutage: float64(g.Length()) / 1e6, "busy": busy}, note, err
}

// restartDelay is the RestartSec of picket.service.
const restartDelay = 100 * time.Millisecond

// BenchmarkTakeover measures switchovers, failovers, daemon restarts and lease renewals on one cluster.
func BenchmarkTakeover(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	bc := newCluster(b, buildPicket(b), "", true)
	b.Run("move", func(b *testing.B) {
		if isFirstCall(b) {
			s := newSeries("move", moveParts...)
			bc.runSeries(
				b,
				s,
				opt.runs,
				func(ctx context.Context, i int) (map[string]float64, string, error) {
					return bc.measureMove(ctx, i%2 == 1)
				},
			)
			printLine("%s", formatVerdict("grant to start begun, median", median(s.values(partGrant, nil)), 10))
		}
	})
	for _, leads := range []bool{false, true} {
		name := map[bool]string{false: "crash", true: "crash-of-the-leader"}[leads]
		b.Run(name, func(b *testing.B) {
			if isFirstCall(b) {
				s := newSeries(name, crashParts...)
				bc.runSeries(
					b,
					s,
					opt.runs,
					func(ctx context.Context, _ int) (map[string]float64, string, error) {
						return bc.measureCrash(ctx, leads)
					},
				)
				v := s.values(partRest, nil)
				printLine("%s; p99 %.1f ms", formatVerdict(partRest+", median", median(v), 50), harness.Quantile(v, 0.99))
				printLine("%s", formatVerdict("grant to start begun, median", median(s.values(partGrant, nil)), 10))
			}
		})
	}
	b.Run("kill", func(b *testing.B) {
		if isFirstCall(b) {
			bc.runSeries(b, newSeries("kill", partOutage), opt.runs,
				func(ctx context.Context, _ int) (map[string]float64, string, error) { return bc.measureDaemonKill(ctx) })
		}
	})
	b.Run("lease", func(b *testing.B) {
		if isFirstCall(b) {
			bc.measureLeaseRenewals(b)
		}
	})
	bc.checkObservers(b)
}

// measureLeaseRenewals measures the lease renewals of an idle owner that is not the leader. A renewal consists
// of the request to the leader, one round trip to the voters, and the reply.
func (bc *benchCluster) measureLeaseRenewals(b *testing.B) {
	b.Helper()
	ctx := b.Context()
	if _, err := bc.placeGroup(ctx, func(o, l string) bool { return o != l }); err != nil {
		b.Fatal(err)
	}
	s := newSeries("lease", "renewal sent -> its grant in hand")
	busy := awaitCalm()
	if err := bc.trace.discard(); err != nil {
		b.Fatal(err)
	}
	if err := harness.Sleep(ctx, time.Duration(opt.runs)*800*time.Millisecond); err != nil {
		b.Fatal(err)
	}
	if err := bc.trace.read(); err != nil {
		b.Fatal(err)
	}
	for _, x := range bc.trace.events {
		if !strings.HasPrefix(x.text, "out send renew ") {
			continue
		}
		if got, ok := bc.trace.findFirst(x.t, x.node, "in received renewed"); ok {
			s.add(b, map[string]float64{s.parts[0]: nanosToMillis(got.t - x.t)}, "", busy)
		}
	}
	printLine("%s", s.report(b))
	b.ReportMetric(median(s.values(s.parts[0], nil)), "lease-ms-p50")
	b.ReportMetric(0, "ns/op")
}

// checkObservers fails the benchmark if the lab's observers saw a violation, such as two nodes with the virtual
// IP.
func (bc *benchCluster) checkObservers(b *testing.B) {
	r, err := bc.CheckHistory(b.Context(), check.Options{})
	if err != nil {
		b.Fatal(err)
	}
	printLine("  %s", r.Summary())
	if len(r.Violations) > 0 {
		var text strings.Builder
		if err := r.Write(&text); err != nil {
			b.Error(err)
		}
		b.Errorf("the observers reported a violation: %s", text.String())
	}
}

// BenchmarkProbeWait measures a switchover with probe_wait set to 1 ms, to show how much the default ARP probe
// costs.
func BenchmarkProbeWait(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	bc := newCluster(b, buildPicket(b), "        probe_wait: 1ms\n", true)
	s := newSeries("move-probe-wait-1ms", moveParts...)
	bc.runSeries(
		b,
		s,
		opt.peerRuns,
		func(ctx context.Context, _ int) (map[string]float64, string, error) {
			return bc.measureMove(ctx, false)
		},
	)
}
