package core

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources"
)

// addClientCheck gives the group web a client check with an interval and a timeout of 1 s, fall 3, rise 2 and a
// grace period of 10 s.
func (b *testNode) addClientCheck() {
	c := b.s.Config
	c.Groups = []state.GroupConfig{c.Groups[0]}
	c.Groups[0].ClientCheck = scenario.ClientCheck("10.9.0.1:80")
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: c}); !r.OK() {
		b.t.Fatal(r.Refused)
	}
}

// newProber returns the follower n1 in a cluster in which web runs on n2.
func newProber(t *testing.T) *testNode {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "grant web n2", "started web"), Options{HasRecord: true})
	b.becomeFollower()
	b.commitReports()
	b.addClientCheck()
	return b
}

// nextProbe advances the time until the node asks for a probe, and returns its token.
func (b *testNode) nextProbe() uint64 {
	b.t.Helper()
	for end := b.now + 5*secs; b.now < end; b.advance(50*time.Millisecond, "n2", "n3") {
		for _, a := range b.takeActions() {
			if p, ok := a.(ProbeService); ok {
				return p.Token
			}
		}
	}
	b.t.Fatal("the node makes no probe")
	return 0
}

// answerProbes answers one probe for each letter: s for a success, f for a failure, and l for a local error.
func (b *testNode) answerProbes(letters string) {
	b.t.Helper()
	for _, c := range letters {
		b.step(ServiceProbed{Token: b.nextProbe(), Err: map[rune]string{'f': "refused", 'l': "no route"}[c], Local: c == 'l'})
	}
}

func (b *testNode) ownResult() plan.ProbeResult { return b.c.clients.localResults()[0] }

// reportProbe delivers another node's result for the current run of web.
func (b *testNode) reportProbe(from ids.Node, outcome plan.ProbeOutcome) {
	b.seq++
	r := plan.ProbeResult{Group: "web", Run: b.s.ClientCheckRun("web"), Outcome: outcome, LatestFailed: outcome == plan.ProbeUnreachable}
	b.step(Received{From: from, Msg: Message{ClientCheck: &ClientCheckMessage{Inc: b.s.Node(from).Up, Seq: b.seq, Results: []plan.ProbeResult{r}}}})
}

func TestProbeOutcomes(t *testing.T) {
	for letters, want := range map[string]plan.ProbeOutcome{
		"s":                     plan.ProbeReachable,
		"sffsff":                plan.ProbeReachable,
		"sfff":                  plan.ProbeUnreachable,
		"sfffs":                 plan.ProbeUnreachable,
		"sfffss":                plan.ProbeReachable,
		"sfffl":                 plan.ProbeUnavailable,
		"sfflff":                plan.ProbeUnavailable,
		strings.Repeat("f", 12): plan.ProbePending, // Ten probes fall into the grace period.
		strings.Repeat("f", 13): plan.ProbeUnreachable,
	} {
		b := newProber(t)
		if b.answerProbes(letters); b.ownResult().Outcome != want {
			t.Errorf("after the probes %q, the outcome is %s, want %s", letters, b.ownResult().Outcome, want)
		}
	}
}

func TestProbesFailedSinceStart(t *testing.T) {
	for first, want := range map[string]bool{"f": true, "s": false, "l": false} {
		b := newProber(t)
		if b.answerProbes(first + strings.Repeat("f", 12)); b.ownResult().FailedSinceStart != want {
			t.Errorf("after the probe %q and 12 failures, the result is %+v", first, b.ownResult())
		}
	}
}

// TestProbesThatDoNotCount checks the events after which a third failed probe does not make the service unreachable.
func TestProbesThatDoNotCount(t *testing.T) {
	for name, disturb := range map[string]func(b *testNode){
		"a restart in place": func(b *testNode) {
			b.commit("restart web")
			g := b.s.Group("web")
			b.commitCmd(state.Started{Group: "web", Inc: g.Owner, Epoch: g.Epoch, Restart: g.RestartAt})
		},
		"a new epoch": func(b *testNode) {
			for _, line := range []string{"released web", "grant web n2", "started web"} {
				b.commit(line)
			}
		},
		"a new configuration":    (*testNode).addClientCheck,
		"a pause of the process": func(b *testNode) { b.now += secs; b.step(ProcessDelayed{By: secs}) },
		"a late answer":          func(b *testNode) { b.advance(3*secs, "n2", "n3") },
	} {
		b := newProber(t)
		b.answerProbes("sff")
		token := b.nextProbe()
		disturb(b)
		b.step(ServiceProbed{Token: token, Err: "timeout"})
		if r := b.ownResult(); r.Outcome == plan.ProbeUnreachable || r.LatestFailed || r.Run != b.s.ClientCheckRun("web") {
			t.Errorf("after %s, the result is %+v", name, r)
		}
	}
}

// TestContradictedProberIsDiscounted checks that one outdated success of another node does not discount a failing
// node, that repeated ones do, and that this lasts until the node's own next success.
func TestContradictedProberIsDiscounted(t *testing.T) {
	b := newProber(t)
	b.answerProbes("sfff")
	for i, want := range []bool{false, true} {
		b.reportProbe("n3", plan.ProbeReachable)
		if b.answerProbes("ff"); b.ownResult().Discounted != want {
			t.Fatalf("after %d successes of n3, the result is %+v", i+1, b.ownResult())
		}
	}
	if b.addClientCheck(); !b.ownResult().Discounted {
		t.Error("a new run has ended the discount")
	}
	if b.answerProbes("s"); b.ownResult().Discounted {
		t.Error("a success has not ended the discount")
	}
}

func TestReportsOnProbesExpire(t *testing.T) {
	b := newProber(t)
	knows := func() bool {
		for _, f := range b.c.clients.facts() {
			if f.Node == "n3" {
				return f.Outcome == plan.ProbeUnreachable
			}
		}
		return false
	}
	b.reportProbe("n3", plan.ProbeUnreachable)
	b.seq -= 2
	if b.reportProbe("n3", plan.ProbeReachable); !knows() {
		t.Error("an overtaken report has replaced a newer one")
	}
	if b.advance(clientCheckMaxAge+secs, "n2", "n3"); knows() {
		t.Error("an outdated report still counts")
	}
	b.reportProbe("n3", plan.ProbeUnreachable)
	if b.commit("up n3 boot=c session=9 start=9"); knows() {
		t.Error("the report of an earlier process still counts")
	}
}

// TestOwnerChecksItselfWhenProbesFail checks that the owner makes no probes, and runs its health checks as soon as
// another node reports a failed one.
func TestOwnerChecksItselfWhenProbesFail(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.addClientCheck()
	b.advance(200*time.Millisecond, "n2", "n3")
	count := func() (probes, monitors int) {
		for _, a := range b.takeActions() {
			if _, ok := a.(ProbeService); ok {
				probes++
			} else if r, ok := a.(Run); ok && r.Request.Op == resources.OpMonitor {
				monitors++
			}
		}
		return probes, monitors
	}
	probes, _ := count()
	wantCount(t, "probes by the owner", probes, 0)
	for _, want := range []int{1, 0} {
		b.reportProbe("n2", plan.ProbeUnreachable)
		b.advance(100*time.Millisecond, "n2", "n3")
		_, monitors := count()
		wantCount(t, "health checks after a report", monitors, want)
	}
}

// TestSlowerProberDoesNotContradict checks that a node whose probes fail at once is not discounted because another node
// repeats its last success while its own probe is waiting for the timeout.
func TestSlowerProberDoesNotContradict(t *testing.T) {
	b := newProber(t)
	b.c.clients.probes[0].conf.Timeout = 10 * secs
	b.answerProbes("s")
	for range 10 {
		b.reportProbe("n3", plan.ProbeReachable)
		b.answerProbes("f")
	}
	if b.ownResult().Discounted {
		t.Error("the node is discounted")
	}
}

// TestProbesWaitForGroupWithAddress checks that a group is not blamed while the colocated group that has the probed address is down.
func TestProbesWaitForGroupWithAddress(t *testing.T) {
	b := newProber(t)
	b.configureWeb("ip1 clientcheck=10.9.0.2:80\ngroup www n1,n2 ip2 with=web\ngroup xmpp n1,n2 ip3 with=web")
	for _, line := range []string{"grant www n2", "started www", "restart www", "released www"} {
		b.commit(line)
		if probes := len(b.c.clients.localResults()) > 0; probes != (line == "started www") {
			t.Errorf("after %q, probes=%t", line, probes)
		}
	}
}

// TestProbesDuringFencing checks that a node keeps probing an owner that is being fenced, and that no decision sees the results.
func TestProbesDuringFencing(t *testing.T) {
	b := newProber(t)
	b.answerProbes("s")
	b.commit("intent n2 why=LOST_SILENT")
	if b.ownResult().Outcome != plan.ProbePending {
		t.Errorf("a probe from before the fence counts: %+v", b.ownResult())
	}
	b.answerProbes("ss")
	f := plan.Facts{ClientChecks: b.c.clients.facts()}
	if b.ownResult().Outcome != plan.ProbeReachable || len(f.ClientCheckResults(&b.s, "web")) > 0 {
		t.Errorf("got %+v and %+v", b.ownResult(), f.ClientChecks)
	}
}

// TestProbeDetectionTime checks that a result tells how long the probes had been timing out before its outcome changed.
func TestProbeDetectionTime(t *testing.T) {
	p := serviceProbe{conf: state.ClientCheck{Fall: 3, Rise: 2}}
	p.begin(1, &state.Group{Owner: ids.Incarnation{Node: "node1"}}, 0)
	for i, step := range []struct {
		err  string
		want time.Duration
	}{{"", 0}, {"timeout", 0}, {"timeout", 0}, {"timeout", 15 * time.Second}, {"timeout", 15 * time.Second}, {"", 0}, {"timeout", 5 * time.Second}} {
		p.sentAt = time.Duration(i) * 5 * time.Second
		p.record(ServiceProbed{Err: step.err}, p.sentAt+5*time.Second)
		if got := p.result().Detection; got != step.want {
			t.Errorf("after probe %d, the detection time is %v, want %v", i, got, step.want)
		}
	}
}
