package core

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ReplicaRequest asks for a state.ReplicaReport, state.ReplicaSet or state.AttributeSet of this node to be committed.
// The core sends it to the leader like any other report, until it has been applied here or is abandoned. The entry may
// be committed more than once.
type ReplicaRequest struct {
	Token uint64
	Cmd   state.Command
	// After is the newest log index that the caller had seen. Only a later entry answers the request.
	After uint64
}

// ReplicaAbandoned says that the caller no longer waits for a ReplicaRequest. The entry may still be committed. The removal
// of a node from the in-sync set is still pursued, and the group is not released before it has been applied. A demotion can
// therefore finish without a leader, and yet keep a lagging replica from being promoted.
type ReplicaAbandoned struct{ Token uint64 }

// ReplicaWithdrawn is like ReplicaAbandoned, but also ends the attempts to commit a removal. It is safe only if the node lacks no
// acknowledged write, and if the primary keeps waiting for it.
type ReplicaWithdrawn struct{ Token uint64 }

// ReplicaAnswer answers a ReplicaRequest when its entry has been applied on this node. Refused is zero if the entry
// took effect.
type ReplicaAnswer struct {
	Token   uint64
	Refused reason.Reason
}

func (ReplicaRequest) event()   {}
func (ReplicaAbandoned) event() {}
func (ReplicaWithdrawn) event() {}
func (ReplicaAnswer) action()   {}

// replicaRequests holds the requests of this node's replicas that have not been answered yet.
type replicaRequests struct {
	*shared
	reports *reportQueue
	pending []ReplicaRequest
	// abandoned holds the tokens of the pending removals that nobody waits for.
	abandoned []uint64
}

// replicaReportKey names the report of a request. Reports are sent in the order of their keys.
func replicaReportKey(token uint64) string { return fmt.Sprintf("replica/%020d", token) }

func (r *replicaRequests) add(e ReplicaRequest) {
	if state.ReplicaCommandAuthor(e.Cmd) != r.opt.Self {
		r.emit(ReplicaAnswer{e.Token, reason.New(reason.RefusedUnknown, "what", "replica request", "name", state.DescribeCommand(e.Cmd))})
		return
	}
	r.pending = append(r.pending, e)
	r.reports.enqueue(replicaReportKey(e.Token), e.Cmd)
}

func (r *replicaRequests) abandon(token uint64) {
	i := slices.IndexFunc(r.pending, func(p ReplicaRequest) bool { return p.Token == token })
	if i < 0 {
		return
	}
	cmd, needed := r.asNeededInSyncRemoval(r.pending[i].Cmd)
	// One abandoned request for each node is enough, however often the caller tries.
	r.remove(func(p ReplicaRequest) bool {
		older, _ := p.Cmd.(state.ReplicaSet)
		return p.Token == token && !needed ||
			needed && slices.Contains(r.abandoned, p.Token) && older.Resource == cmd.Resource && older.Node == cmd.Node
	})
	if needed {
		r.abandoned = append(r.abandoned, token)
	}
}

func (r *replicaRequests) withdraw(token uint64) {
	r.remove(func(p ReplicaRequest) bool { return p.Token == token })
}

// asNeededInSyncRemoval reports whether a command removes a node from an in-sync set of a group that this process still
// owns. The removal matters even if the node is outside the set, because it invalidates an Include that is
// still in flight. An entry that records where the primary has stopped is treated like a removal.
func (r *replicaRequests) asNeededInSyncRemoval(c state.Command) (state.ReplicaSet, bool) {
	cmd, ok := c.(state.ReplicaSet)
	if !ok || cmd.Complete {
		return cmd, false
	}
	g, _ := groupHoldingResource(&r.st, cmd.Resource)
	return cmd, g != nil && g.Owner == cmd.Inc && g.Epoch == cmd.Epoch
}

// step drops the abandoned requests that can no longer have an effect.
func (r *replicaRequests) step() {
	if len(r.abandoned) == 0 {
		return
	}
	r.remove(func(p ReplicaRequest) bool {
		_, needed := r.asNeededInSyncRemoval(p.Cmd)
		return !needed && slices.Contains(r.abandoned, p.Token)
	})
}

// delaysReport reports whether a report must be held back because it gives up a group while a removal from one
// of the group's in-sync sets is pending.
func (r *replicaRequests) delaysReport(report state.Command) bool {
	var epoch ids.Epoch
	switch report := report.(type) {
	case state.Released:
		epoch = report.Epoch
	case state.StartFailed:
		epoch = report.Epoch
	default:
		return false
	}
	return slices.ContainsFunc(r.pending, func(p ReplicaRequest) bool {
		cmd, needed := r.asNeededInSyncRemoval(p.Cmd)
		return needed && cmd.Epoch == epoch
	})
}

// onApplied answers the requests for an entry. The entry may be a duplicate of an earlier request. That serves equally
// well, because it follows everything that the caller had seen when it made the request.
func (r *replicaRequests) onApplied(e Applied) {
	if len(r.pending) == 0 || state.ReplicaCommandAuthor(e.Entry.Cmd) != r.opt.Self {
		return
	}
	r.remove(func(p ReplicaRequest) bool {
		if e.Index <= p.After || !sameEntry(p.Cmd, e.Entry.Cmd) {
			return false
		}
		r.emit(ReplicaAnswer{p.Token, e.Result.Refused})
		return true
	})
}

func (r *replicaRequests) remove(match func(ReplicaRequest) bool) {
	r.pending = slices.DeleteFunc(r.pending, func(p ReplicaRequest) bool {
		if !match(p) {
			return false
		}
		r.reports.drop(replicaReportKey(p.Token))
		r.abandoned = slices.DeleteFunc(r.abandoned, func(t uint64) bool { return t == p.Token })
		return true
	})
}

// sameEntry reports whether applied equals requested after encoding and decoding. Encoding replaces invalid
// UTF-8, so a direct comparison could fail.
func sameEntry(requested, applied state.Command) bool {
	b, err := state.Encode(state.Entry{Cmd: requested})
	if err != nil {
		return false
	}
	e, err := state.Decode(b)
	return err == nil && e.Cmd == applied
}
