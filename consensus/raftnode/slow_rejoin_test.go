package raftnode

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
)

// startDaemonTraffic makes a member use its mesh as the daemon does: it checks its links, looks for peers that do not
// respond, and requests a lease from each peer every second. It calls renewed for each lease that a leader grants.
func (c *cluster) startDaemonTraffic(m *member, renewed func()) {
	node, caller := m.node, mesh.NewCaller(m.mesh)
	server, err := mesh.ServeCalls(m.mesh, func(ctx context.Context, _ ids.Node, method string, _ []byte) ([]byte, error) {
		if method == "renew" {
			return nil, node.VerifyLeader(ctx)
		}
		return nil, nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
	var wg sync.WaitGroup
	c.t.Cleanup(func() { wg.Wait(); caller.Close(); server.Close() })
	ctx := c.t.Context()
	succeeds := func(limit time.Duration, call func(context.Context) error) bool {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return call(ctx) == nil
	}
	wg.Go(func() { caller.RunLinkChecks(ctx, nil) })
	for _, peer := range c.members {
		renew := func(ctx context.Context) error {
			if peer == m {
				return node.VerifyLeader(ctx)
			}
			_, err := caller.CallIdempotent(ctx, peer.name, "renew", nil)
			return err
		}
		wg.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				if succeeds(4*time.Second, renew) {
					renewed()
				}
			}
		})
		for _, addr := range peer.addrs {
			byName := func(ctx context.Context) error { _, err := caller.Call(ctx, peer.name, "find", nil); return err }
			byAddress := func(ctx context.Context) error { _, _, err := caller.CallAddress(ctx, addr, "find", nil); return err }
			wg.Go(func() {
				for peer != m && ctx.Err() == nil && !succeeds(2*time.Second, byName) && !succeeds(6*time.Second, byAddress) {
					time.Sleep(5 * time.Second)
				}
			})
		}
	}
}

// TestRejoinOfSlowMachine checks that a node's return causes no storm of handshakes among machines on which a
// handshake takes long. The node must catch up, and the other follower must keep its lease. The timing is
// that of the DRBD test on emulated machines, in which an owner stops its groups 14 s after its last renewal.
func TestRejoinOfSlowMachine(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		c.timing.RaftHeartbeat, c.timing.RaftElection, c.timing.Dead, c.timing.DiskStall = 2*time.Second, 2*time.Second, 5*time.Second, time.Second
		c.bootstrap()
		leader, owner, returning := c.members[0], c.members[1], c.members[2]
		c.stop(returning)
		returning.mesh.Close()
		c.propose("missed")
		var mu sync.Mutex
		renewedAt, longestGap := time.Now(), time.Duration(0)
		endGap := func() time.Duration {
			mu.Lock()
			defer mu.Unlock()
			renewedAt, longestGap = time.Now(), max(longestGap, time.Since(renewedAt))
			return longestGap
		}
		c.startDaemonTraffic(leader, func() {})
		c.startDaemonTraffic(owner, func() { endGap() })
		time.Sleep(10 * time.Second)

		for _, m := range c.members {
			c.net.AddProcessor(500*time.Millisecond, m.addrs[:]...)
		}
		before := c.net.Handshakes()
		c.startMesh(returning)
		c.start(returning)
		c.startDaemonTraffic(returning, func() {})
		time.Sleep(45 * time.Second)
		handshakes, gap, caughtUp := c.net.Handshakes()-before, endGap(), len(returning.fsm.list()) > 0
		t.Logf("%d handshakes, at most %v between renewals, caught up: %t", handshakes, gap, caughtUp)
		if handshakes > 80 || gap > 14*time.Second || !caughtUp {
			t.Error("want at most 80 handshakes, at most 14s between renewals, and a node that has caught up")
		}
	})
}
