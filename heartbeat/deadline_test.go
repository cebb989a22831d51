package heartbeat

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestNextDeadline checks that, without further events, no link or peer changes state before the time that
// NextDeadline returns.
func TestNextDeadline(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	cfg := Config{Interval: 10, Warn: 25, Dead: 50}
	now := time.Duration(1000)
	d := NewDetector(cfg, now, []Path{{"b", "eth0"}, {"b", "eth1"}, {"c", "eth0"}})
	states := func(now time.Duration) (out []any) {
		for _, l := range d.Links(now) {
			out = append(out, l.State)
		}
		for _, p := range d.Peers(now) {
			out = append(out, p.Silent)
		}
		return out
	}
	for i := range 5000 {
		switch path := d.links[r.IntN(len(d.links))].Path; r.IntN(12) {
		case 0:
			d.DiscountStall(now, time.Duration(r.IntN(60)))
		case 1:
			d.SetCarrier(now, path.Interface, r.IntN(2) == 0)
		default:
			d.RecordBeat(now, path.Interface, Beat{From: path.Peer, Boot: "1", Session: 1, Seq: uint64(i + 1)})
		}
		d.Tick(now)
		before, end := states(now), d.NextDeadline(now)
		if end == now {
			end = now + 3*cfg.Dead // no deadline: nothing may ever change
		}
		for at := now; at < end; at++ {
			if !slices.Equal(states(at), before) {
				t.Fatalf("a link state changed at %d, but NextDeadline(%d) = %d", at, now, end)
			}
		}
		now += time.Duration(r.IntN(40))
	}
}
