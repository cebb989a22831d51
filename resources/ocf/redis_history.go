package ocf

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Redis remembers only two replication IDs, so they do not show that a dump from an earlier history is outdated. Its offset continues
// across promotions, though, and the Raft log records the offset at which the last one began.

// recordRedisBase publishes the position at which the local server is about to be promoted, if that is Redis and can be read.
func (r *replica) recordRedisBase(ctx context.Context, promotion string) error {
	if _, isRedis := r.server.(redisServer); !isRedis {
		return nil
	}
	own, err := r.readOwnPosition(ctx)
	if err != nil {
		return nil // checkNewest has decided whether the promotion needs the position.
	}
	return r.setBase(ctx, base{promotion, own})
}

// hasOutdatedDump reports whether the local server, which is at own, is Redis and has gone back to before the last promotion.
func (r *replica) hasOutdatedDump(b clusterView, own position) bool {
	_, isRedis := r.server.(redisServer)
	began, _ := decodedAttribute[base](b, "", basePrefix, true)
	promoted := promotedNode(began.Promotion)
	mayHaveLagged := promoted != b.Self && own.History == began.Previous.History
	return isRedis && promoted == b.lastPrimary().Node && own.Offset < began.Previous.Offset && !own.LosesOffset && !mayHaveLagged
}

// unreadPeerError explains why an outdated dump must not replace the data of p, whose position could not be read.
func unreadPeerError(p resources.Peer) error {
	err := fmt.Errorf("the replica has restarted with a dump that is older than the last promotion, and %s may have newer data", p.Name)
	if p.Up && p.Copy.Is != state.CopyFailed { // Its server is about to start.
		return err
	}
	return behindError{err}
}
