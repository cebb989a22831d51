//go:build integration && slow

package bench

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	partRenewalAge = "last renewal -> last answer"
	partLapse      = "detection: last answer -> lapse proposed"
	partWait       = "  -> wait over, proof proposed"
	partWholeWait  = "last renewal -> wait over"
	partAfterWait  = "wait over -> first answer"
)

var expiryParts = slices.Concat([]string{partOutage, partRenewalAge, partLapse, partWait}, startParts, []string{partWholeWait, partAfterWait})

// BenchmarkExpiry measures the phases of a failover without a fence device.
func BenchmarkExpiry(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	file := cluster.WithAddressExpiry(cluster.ConfigText([]string{"node1", "node2", "node3"}, "", ""))
	bc := newProbedCluster(b, cluster.Options{
		File: file,
		Lab:  netlab.Options{Picket: buildPicket(b), Daemon: []string{"picket", "daemon", "--log-level", "debug"}},
	})
	if err := bc.applyServiceTuning(b.Context(), cluster.WithTiming(file, opt.timing)); err != nil {
		b.Fatal(err)
	}
	for i, name := range []string{"expiry", "expiry-of-the-leader"} {
		bc.runSeries(b, newSeries(name, expiryParts...), opt.runs, func(ctx context.Context, _ int) (map[string]float64, string, error) {
			ms, err := bc.measureExpiry(ctx, i == 1)
			return ms, "", err
		})
	}
}

// measureExpiry measures one failover after the owner loses power. leads selects whether the owner is also the leader.
func (bc *benchCluster) measureExpiry(ctx context.Context, leads bool) (map[string]float64, error) {
	st, err := bc.placeGroup(ctx, func(o, l string) bool { return (o == l) == leads })
	if err != nil {
		return nil, err
	}
	busy, err := bc.prepareRun(ctx)
	if err != nil {
		return nil, err
	}
	owner, from := st.Group(cluster.WebGroup).Owner, check.Now()
	defer func() { _ = bc.Lab.SetPower(ctx, owner, true) }() // The next run waits for the node and reports any failure.
	if err := errors.Join(cutPower(ctx, bc.Lab, owner), bc.awaitStart(ctx, from, 20*time.Second)); err != nil {
		return nil, err
	}
	g, err := bc.echo.longestGap(ctx, from, check.Now())
	if err != nil {
		return nil, err
	}
	lapse, ok1 := bc.trace.findFirst(from, "", "out propose state.Lapse")
	lapsed, ok2 := bc.trace.findFirst(from, "", "out propose state.Lapsed")
	if !ok1 || !ok2 {
		return nil, errors.New("the trace has no complete expiry")
	}
	ms := map[string]float64{"busy": busy, partOutage: nanosToMillis(g.End - g.Start), partAfterWait: nanosToMillis(g.End - lapsed.t)}
	if renewal, ok := bc.trace.findLast(0, g.Start, owner, "out send renew "); ok {
		ms[partRenewalAge], ms[partWholeWait] = nanosToMillis(g.Start-renewal.t), nanosToMillis(lapsed.t-renewal.t)
	}
	m := &timeline{}
	m.add("", g.Start)
	m.add(partLapse, lapse.t)
	m.add(partWait, lapsed.t)
	err = bc.addStartPhases(m, ms, lapsed.t, g)
	m.addDurations(ms)
	return ms, err
}
