package cluster

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/heartbeat"
)

// TestKernelProber checks that a daemon is reported as down only if its kernel responds now, regardless of
// earlier refused connections.
func TestKernelProber(t *testing.T) {
	const peer = ids.Node("node2")
	connected, refused, silent := mesh.ProbeResult{Connected: true}, mesh.ProbeResult{Refused: true}, mesh.ProbeResult{}
	late, back := []heartbeat.LinkState{heartbeat.LinkLate}, []heartbeat.LinkState{heartbeat.LinkLate, heartbeat.LinkUp}
	refusing, recovered := core.ConnectionRefused{Peer: peer, Is: true}, core.ConnectionRefused{Peer: peer}
	for name, c := range map[string]struct {
		before bool               // whether a connection was refused recently
		finds  []mesh.ProbeResult // the result of each probe
		links  []heartbeat.LinkState
		want   []core.ConnectionRefused
	}{
		"daemon dead":                  {true, []mesh.ProbeResult{refused}, late, []core.ConnectionRefused{refusing}},
		"daemon dead, a packet lost":   {true, []mesh.ProbeResult{silent, refused}, late, []core.ConnectionRefused{refusing}},
		"daemon starting":              {true, []mesh.ProbeResult{connected}, late, []core.ConnectionRefused{refusing}},
		"daemon back":                  {true, []mesh.ProbeResult{refused}, back, []core.ConnectionRefused{refusing, recovered}},
		"daemon dead, then no power":   {true, []mesh.ProbeResult{silent, silent}, late, nil},
		"late on one link, or stopped": {false, []mesh.ProbeResult{connected}, late, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var reported []core.ConnectionRefused
				probes := 0
				k := NewKernelProber(KernelProberOptions{
					Refused: func(ids.Node) (bool, time.Duration) { return c.before, 0 },
					Within:  func() time.Duration { return time.Second },
					Tell:    func(e core.ConnectionRefused) { reported = append(reported, e) },
					Answers: func(ctx context.Context, n ids.Node) ([]mesh.ProbeResult, error) {
						a := c.finds[probes]
						if probes++; a == silent {
							<-ctx.Done()
						}
						return []mesh.ProbeResult{a}, nil
					}})
				ctx, stop := context.WithCancel(t.Context())
				go func() { _ = k.Run(ctx) }()
				for _, l := range c.links {
					k.LinkChanged(core.LinkChanged{Path: heartbeat.Path{Peer: peer}, State: l})
					time.Sleep(10 * time.Second)
				}
				stop()
				synctest.Wait()
				if !slices.Equal(reported, c.want) || probes != len(c.finds) {
					t.Errorf("reported %+v after %d probes, want %+v after %d", reported, probes, c.want, len(c.finds))
				}
				if last := len(c.want) > 0 && c.want[len(c.want)-1].Is; k.IsRefusingConnections(peer) != last {
					t.Errorf("refuses: %t", k.IsRefusingConnections(peer))
				}
			})
		})
	}
}

// TestKernelProberIgnoresStaleResult checks that the result of a probe is ignored if a link came up after the
// probe began.
func TestKernelProberIgnoresStaleResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := NewKernelProber(KernelProberOptions{
			Refused: func(ids.Node) (bool, time.Duration) { return true, 0 },
			Within:  func() time.Duration { return time.Minute },
			Tell:    func(e core.ConnectionRefused) { t.Errorf("reported %+v", e) },
			Answers: func(context.Context, ids.Node) ([]mesh.ProbeResult, error) {
				time.Sleep(time.Second)
				return []mesh.ProbeResult{{Connected: true}}, nil
			}})
		ctx, stop := context.WithCancel(t.Context())
		go func() { _ = k.Run(ctx) }()
		k.LinkChanged(core.LinkChanged{Path: heartbeat.Path{Peer: "node2"}, State: heartbeat.LinkLate})
		synctest.Wait()
		k.LinkChanged(core.LinkChanged{Path: heartbeat.Path{Peer: "node2"}, State: heartbeat.LinkUp})
		time.Sleep(time.Minute)
		stop()
		synctest.Wait()
	})
}
