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

// ReplicaAbandoned says that the caller no longer waits for a ReplicaRequest. The entry may still be committed.
type ReplicaAbandoned struct{ Token uint64 }

// ReplicaAnswer answers a ReplicaRequest when its entry has been applied on this node. Refused is zero if the entry
// took effect.
type ReplicaAnswer struct {
	Token   uint64
	Refused reason.Reason
}

// ReportByCall delivers the entry of a ReplicaRequest by the remote call that versions before log format 9 use, because
// a leader of such a version ignores it in a Report. Like a Send, it may be lost.
type ReportByCall struct {
	To    ids.Node
	Entry []byte
}

func (ReplicaRequest) event()   {}
func (ReplicaAbandoned) event() {}
func (ReplicaAnswer) action()   {}
func (ReportByCall) action()    {}

// replicaRequests holds the requests of this node's replicas that have not been answered yet.
type replicaRequests struct {
	*shared
	reports *reports
	pending []ReplicaRequest
}

// replicaKey names the report of a request. Reports are sent in the order of their keys.
func replicaKey(token uint64) string { return fmt.Sprintf("replica/%020d", token) }

func (r *replicaRequests) add(e ReplicaRequest) {
	if state.Author(e.Cmd) != r.opt.Self {
		r.do(ReplicaAnswer{e.Token, reason.New(reason.RefusedUnknown, "what", "request of a replica", "name", state.What(e.Cmd))})
		return
	}
	r.pending = append(r.pending, e)
	r.reports.say(replicaKey(e.Token), e.Cmd)
}

func (r *replicaRequests) abandon(token uint64) {
	r.remove(func(p ReplicaRequest) bool { return p.Token == token })
}

// applied answers the requests for an entry. The entry may be a duplicate of an earlier request. That serves equally
// well, because it follows everything that the caller had seen when it made the request.
func (r *replicaRequests) applied(e Applied) {
	if len(r.pending) == 0 || state.Author(e.Entry.Cmd) != r.opt.Self {
		return
	}
	r.remove(func(p ReplicaRequest) bool {
		if e.Index <= p.After || !sameEntry(p.Cmd, e.Entry.Cmd) {
			return false
		}
		r.do(ReplicaAnswer{p.Token, e.Result.Refused})
		return true
	})
}

func (r *replicaRequests) remove(match func(ReplicaRequest) bool) {
	r.pending = slices.DeleteFunc(r.pending, func(p ReplicaRequest) bool {
		if !match(p) {
			return false
		}
		r.reports.drop(replicaKey(p.Token))
		return true
	})
}

// sameEntry reports whether applied is what the log makes of requested. Encoding replaces invalid UTF-8, so the two may
// differ as values.
func sameEntry(requested, applied state.Command) bool {
	b, err := state.Encode(state.Entry{Cmd: requested})
	if err != nil {
		return false
	}
	e, err := state.Decode(b)
	return err == nil && e.Cmd == applied
}
