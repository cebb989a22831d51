package drbd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// exitPeerOutdated is the exit code with which the fence-peer handler lets writes resume.
const exitPeerOutdated = 4

// excludeOutOfSyncPeers removes the nodes that are not receiving writes from the in-sync set. If evenIfExcluded
// is set, it also writes entries for nodes that the view already shows outside the set. The view may be stale,
// and only a committed entry proves that this node is still the owner.
func (r *replica) excludeOutOfSyncPeers(ctx context.Context, s snapshot, evenIfExcluded bool) error {
	if !s.hasGoodData() && !s.hasUpToDatePeer() {
		return errors.New("this node does not have up-to-date data") // Such a node must not become the only one in the set.
	}
	for _, p := range s.otherNodes() {
		if l := s.linkTo(p.Name); !l.isInSync() && (p.Complete || evenIfExcluded) {
			if err := r.cluster.Exclude(ctx, p.Name, l.outOfSyncReason(), l.outOfSyncBytes); err != nil {
				return err
			}
		}
	}
	return nil
}

// updateInSyncSet makes the in-sync set match what the primary observes. It also resumes writes that a failed
// fence-peer handler has left suspended.
func (r *replica) updateInSyncSet(ctx context.Context, s snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if s.canRejoinInSyncSet() {
		return r.cluster.Include(ctx, s.view.Self, s.view) // The next call sees the new set.
	}
	if !s.suspendedForFencing {
		r.suspendedSince = time.Time{}
	} else if r.suspendedSince.IsZero() {
		r.suspendedSince = time.Now()
	}
	// The handler usually ends the suspension, so give it time before healthy peers are removed from the set.
	due := s.suspendedForFencing && (len(s.peersToExcludeForResume()) == 0 || time.Since(r.suspendedSince) >= commitTimeout)
	// Any entry about the set also consumes an operator's acceptance of data loss, which allows only one forced
	// promotion.
	if err := r.excludeOutOfSyncPeers(ctx, s, due || s.isLossJustAccepted()); err != nil {
		return err
	}
	if due && !s.suspendedByUser && !slices.ContainsFunc(s.links, func(l link) bool { return !l.isDisconnected() && !l.isInSync() }) {
		return r.resumeIO(ctx, s)
	}
	for _, p := range s.otherNodes() {
		if p.Complete || !s.linkTo(p.Name).isInSync() {
			delete(r.excludedForResume, p.Name)
		} else if r.excludedForResume[p.Name] || r.configErr == nil && r.appliedConfig == s.conf.text {
			// An Include is refused after any other entry about the set. The next call retries.
			_ = r.cluster.Include(ctx, p.Name, s.view)
		}
	}
	return nil
}

// canRejoinInSyncSet reports whether this primary left the in-sync set when it lost its disk, and has an up-to-date
// disk again. DRBD attaches a disk to a primary only if the disk has the current data or is resynchronized
// first.
func (s snapshot) canRejoinInSyncSet() bool {
	return s.primary && s.hasGoodData() && !s.view.Node(s.view.Self).Complete
}

// resumeIO resumes suspended writes. "drbdadm resume-io" ends the suspension for all connections, including one
// that was lost after s was taken, so the connected peers leave the in-sync set first. The next call of
// updateInSyncSet adds them again.
func (r *replica) resumeIO(ctx context.Context, s snapshot) error {
	r.suspendedSince = time.Now()
	if r.isProof && !s.hasGoodData() {
		return nil // The peer stays in the set, so nothing would authorize the command.
	}
	for _, p := range s.peersToExcludeForResume() {
		r.excludedForResume[p.Name] = r.excludedForResume[p.Name] || p.Complete
		if err := r.cluster.Exclude(ctx, p.Name, "DRBD is resuming suspended writes", 0); err != nil {
			return err
		}
	}
	return r.runDrbdadm(ctx, "resume-io")
}

// peersToExcludeForResume returns the connected peers, which leave the in-sync set before writes resume. It
// returns none if this node may lack data, because such a node must not become the only one in the set.
func (s snapshot) peersToExcludeForResume() []resources.Peer {
	if !s.hasGoodData() || !s.view.Node(s.view.Self).Complete {
		return nil
	}
	return slices.DeleteFunc(s.otherNodes(), func(p resources.Peer) bool { return !s.linkTo(p.Name).isInSync() })
}

// Answer handles a call from a DRBD handler, whose name is the only argument. For fence-peer, it removes the
// out-of-sync peers from the in-sync set before it lets writes resume. Any other handler only triggers Tend. Answer
// also handles the confirmRequest of a secondary.
func (r *replica) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	if from != "" && len(args) == 2 && args[0] == confirmRequest {
		if err := r.checkWaitsFor(ctx, from, args[1]); err != nil {
			return err.Error(), 0, nil
		}
		return confirmResponse, 0, nil
	}
	defer r.cluster.Wake()
	if from != "" || !slices.Equal(args, []string{"fence-peer"}) {
		return "", 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	s := snapshot{view: r.cluster.View(), conf: *r.conf.Load()}
	if r.shadow || s.view.Owner != s.view.Self {
		return "", 0, fmt.Errorf("%s is not the active node of group %s", s.view.Self, s.view.Group)
	}
	// The handler does not say which node DRBD has lost, but that node is among those that are not connected.
	var err error
	if s.status, err = r.readStatus(ctx); err != nil {
		return "", 0, err
	}
	if err := r.excludeOutOfSyncPeers(ctx, s, true); err != nil {
		return "", 0, err
	}
	return "", exitPeerOutdated, nil
}
