package ocf

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// A promotion makes all other replicas follow the promoted one. The code in this file prevents it while another replica has
// writes that it would erase.

const (
	// positionRequest asks the replica on another node for its server's position.
	positionRequest = "position"
	// positionTimeout bounds the wait for the positions of other replicas, because a server may hang.
	positionTimeout = 8 * time.Second
	// lastPrimaryPrefix, followed by the instance name, names the permanent cluster attribute that holds a lastPrimary.
	lastPrimaryPrefix = "picket-last-primary-"
)

// lastPrimary records the latest primary in the Raft log, so that a crash is still known after a restart of picket or of the machine.
type lastPrimary struct {
	Node ids.Node `json:"node"`
	// Demoted is set if the primary was demoted without being stopped or restarted, and so has kept all of its data.
	Demoted bool `json:"demoted,omitempty"`
}

func (b clusterView) lastPrimary() lastPrimary {
	last, _ := decodedAttribute[lastPrimary](b, "", lastPrimaryPrefix, true)
	return last
}

// recordLastPrimary stores last in the Raft log. The zero value deletes the record.
func (r *replica) recordLastPrimary(ctx context.Context, last lastPrimary) error {
	k, value := attributeKey{name: lastPrimaryPrefix + r.opt.Instance, forever: true}, encode(last)
	switch {
	case last == r.clusterView().lastPrimary() || !r.storesData():
		return nil
	case last.Node == "":
		return r.setAttribute(ctx, k, nil)
	}
	return r.setAttribute(ctx, k, &value)
}

// updateLastPrimary corrects the record of a former primary that now runs unpromoted. Its demotion may have happened without
// quorum, and its successor may run an older version. The caller must hold agentLock.
func (r *replica) updateLastPrimary(ctx context.Context) error {
	b := r.clusterView()
	switch primary, promotion := b.primary(); {
	case b.lastPrimary().Node != b.Self:
	case primary != "" && b.followedPromotion(b.Self) == promotion:
		return r.recordLastPrimary(ctx, lastPrimary{Node: primary})
	case r.wasLastPrimary:
		return r.recordLastPrimary(ctx, lastPrimary{Node: b.Self, Demoted: true})
	}
	return nil
}

// wasInterrupted reports whether the local replica, which is not a primary now, was the last one and did not end with a demotion.
func (r *replica) wasInterrupted(ctx context.Context) bool {
	interrupted := r.clusterView().lastPrimary() == lastPrimary{Node: r.opt.Node}
	_ = r.withAgentLock(ctx, func() error { // Without the lock, the record alone decides.
		interrupted = interrupted && !r.wasLastPrimary
		return nil
	})
	return interrupted
}

// readOwnPosition returns the local server's position. It does not involve the agent, which may be busy or consider the server failed.
func (r *replica) readOwnPosition(ctx context.Context) (position, error) {
	ctx, cancel := context.WithTimeout(ctx, positionTimeout)
	defer cancel()
	return r.server.readPosition(ctx)
}

// askPosition returns the position of the server on node n, and reports whether it could be read in time.
func (r *replica) askPosition(ctx context.Context, n ids.Node) (p position, ok bool) {
	ctx, cancel := withTimeoutFraction(ctx, 4, positionTimeout)
	defer cancel()
	answer, err := r.cluster.Ask(ctx, n, positionRequest)
	if err == nil {
		err = json.Unmarshal([]byte(answer), &p)
	}
	if err != nil {
		r.log.Debug("cannot read the position of a replica", "node", n, "error", err)
	}
	return p, err == nil
}

// readPositions returns the positions of the reachable servers that answer, including the local one. That is read last, so that a
// replica which is still receiving does not appear to be behind.
func (r *replica) readPositions(ctx context.Context, b clusterView) map[ids.Node]position {
	positions := map[ids.Node]position{}
	if r.server == nil {
		return positions
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, p := range b.Nodes {
		if p.Up && p.Name != b.Self {
			wg.Go(func() {
				if at, ok := r.askPosition(ctx, p.Name); ok {
					mu.Lock()
					defer mu.Unlock()
					positions[p.Name] = at
				}
			})
		}
	}
	wg.Wait()
	if own, err := r.readOwnPosition(ctx); err == nil {
		positions[b.Self] = own
	}
	return positions
}

// canTakeOver reports whether p is another node whose replica is ready and in sync.
func (b clusterView) canTakeOver(p resources.Peer) bool {
	return p.Name != b.Self && p.Up && p.Complete && p.Copy.Is == state.CopyReady
}

// crashError explains why a crashed primary gives way to the replica on node n.
func crashError(n ids.Node) error {
	return fmt.Errorf("the primary crashed on this node and may have lost writes that the replica on %s has", n)
}

// A behindError says that another node has newer data than the local replica, or is likely to.
type behindError struct{ error }

// checkNewest returns a behindError if another replica must be promoted instead of the local one, which is in sync and runs
// unpromoted. It returns another error if the local position is needed and cannot be read.
func (r *replica) checkNewest(ctx context.Context) error {
	b := r.clusterView()
	if b.Accepted == b.Version { // An operator has chosen this replica.
		return nil
	}
	positions, interrupted := r.readPositions(ctx, b), r.wasInterrupted(ctx)
	own, hasOwn := positions[b.Self]
	isOutdated := hasOwn && r.hasOutdatedDump(b, own)
	for _, p := range b.Nodes {
		other, hasOther := positions[p.Name]
		switch {
		case p.Name == b.Self:
		case hasOther && !hasOwn:
			return fmt.Errorf("the position of the replica cannot be read, so picket cannot compare it with that on %s", p.Name)
		case hasOther && r.server.lacks(own, other, p.Complete || isOutdated):
			return behindError{fmt.Errorf("the replica lacks writes that the replica on %s has", p.Name)}
		case interrupted && b.canTakeOver(p) && !(hasOther && r.server.lacks(other, own, true)):
			return behindError{crashError(p.Name)}
		case isOutdated && !hasOther && !own.Empty: // A server that restarts empty saves no dump, so neither would the other.
			return unreadPeerError(p)
		}
	}
	return nil
}

// outlivesMonitor reports whether an in-sync replica whose monitor has failed must keep running as a candidate. The mariadb agent
// fails exactly the replicas that were connected to a primary when it died, and a restart would discard what they have received.
func (r *replica) outlivesMonitor(ctx context.Context) bool {
	b := r.clusterView()
	if r.server == nil || !b.Node(b.Self).Complete || b.role(b.Self) != unpromotedRole {
		return false
	}
	if own, err := r.readOwnPosition(ctx); err != nil || own.Writable {
		return false
	}
	primary, _ := b.primary()
	l, err := r.server.readLink(ctx, "")
	return err == nil && (primary == "" || !l.receiving)
}
