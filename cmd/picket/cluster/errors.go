package cluster

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
)

// Refusal turns a state machine's no into an error with the way out.
func Refusal(r reason.Reason) *control.Error {
	return control.Refused(string(r.Code), r.Text(), r.Action())
}

// ProposalError says what is known of a proposal that failed: it may still happen, or nothing was changed.
func ProposalError(err error) *control.Error {
	if errors.Is(err, raftnode.ErrUnknown) || errors.Is(err, context.DeadlineExceeded) {
		return unknownOutcomeError(err)
	}
	return NoLeader()
}

func unknownOutcomeError(err error) *control.Error {
	return &control.Error{
		Class:  control.ClassUnknown,
		Text:   "the cluster did not respond in time: " + err.Error(),
		Action: "the change may still take effect, so check 'picket status' before you retry",
	}
}

// NoLeader says that nothing was done for want of a leader.
func NoLeader() *control.Error {
	return control.Unavailable(string(reason.NoLeader), "the cluster currently has no leader, so nothing was changed",
		"try again in a moment; if the error persists, run 'picket status' and check that a majority of the voters is reachable")
}

// IsNoLeader reports whether nothing was done for want of a leader.
func IsNoLeader(err error) bool {
	var e *control.Error
	return errors.As(err, &e) && e.Code == string(reason.NoLeader) && e.Class == control.ClassUnavailable
}

// FromRemote gives an operator the leader's own answer.
func FromRemote(re *mesh.RemoteError) error {
	if re.Code == mesh.CodeBusy {
		return control.Unavailable("", re.Msg, "try again in a moment")
	}
	var e control.Error
	if json.Unmarshal([]byte(re.Msg), &e) == nil && e.Class != "" {
		return &e
	}
	return &control.Error{Class: control.ClassInternal, Text: re.Msg}
}

// ToRemote lets an error for an operator cross to the node where he is.
func ToRemote(err error) error {
	var e *control.Error
	switch {
	case errors.As(err, &e):
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded): // this daemon ends, or is replaced
		e = unknownOutcomeError(err)
	default:
		e = &control.Error{Class: control.ClassInternal, Text: err.Error()}
	}
	b, jerr := json.Marshal(e)
	if jerr != nil {
		return err
	}
	return &mesh.RemoteError{Code: "OPERATOR", Msg: string(b)}
}

// IsRemoteError reports whether the error of a call is the other node's own word, and not that it was not reached.
func IsRemoteError(err error) bool {
	var re *mesh.RemoteError
	return errors.As(err, &re)
}
