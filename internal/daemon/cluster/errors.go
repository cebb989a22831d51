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

// RefusalError converts the state machine's reason for refusing a command into an error for the operator, including
// the suggested action.
func RefusalError(r reason.Reason) *control.Error {
	return control.Refused(string(r.Code), r.Text(), r.Advice())
}

// ProposalError converts the error of a failed proposal into an error for the operator. The result has the
// class control.ClassUnknown if the entry may still be committed. Otherwise nothing was changed, and the result
// is NoLeaderError.
func ProposalError(err error) *control.Error {
	if errors.Is(err, raftnode.ErrUnknown) || errors.Is(err, context.DeadlineExceeded) {
		return unknownOutcomeError(err)
	}
	return NoLeaderError()
}

func unknownOutcomeError(err error) *control.Error {
	return &control.Error{
		Class:  control.ClassUnknown,
		Text:   "the cluster did not respond in time: " + err.Error(),
		Action: "the change may still take effect, so check 'picket status' before you retry",
	}
}

// NoLeaderError returns the error for a request that changed nothing because there was no leader.
func NoLeaderError() *control.Error {
	return control.Unavailable(string(reason.NoLeader), "the cluster currently has no leader, so nothing was changed",
		"try again in a moment; if the error persists, run 'picket status' and check that a majority of the voters is reachable")
}

// IsNoLeader reports whether err's chain contains an error from NoLeaderError.
func IsNoLeader(err error) bool {
	var e *control.Error
	return errors.As(err, &e) && e.Code == string(reason.NoLeader) && e.Class == control.ClassUnavailable
}

// DecodeRemoteError recovers the *control.Error that another node encoded with EncodeRemoteError. It reports a busy node as
// control.ClassUnavailable, and any other remote error as control.ClassInternal.
func DecodeRemoteError(re *mesh.RemoteError) error {
	if re.Code == mesh.CodeBusy {
		return control.Unavailable("", re.Msg, "try again in a moment")
	}
	var e control.Error
	if json.Unmarshal([]byte(re.Msg), &e) == nil && e.Class != "" {
		return &e
	}
	return &control.Error{Class: control.ClassInternal, Text: re.Msg}
}

// EncodeRemoteError encodes err as the error of an RPC, so that it reaches the operator's node with its class, code and
// action intact.
func EncodeRemoteError(err error) error {
	var e *control.Error
	switch {
	case errors.As(err, &e):
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded): // this daemon is stopping or reloading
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

// IsRemoteError reports whether the other node returned err, as opposed to the RPC failing to get a response.
func IsRemoteError(err error) bool {
	var re *mesh.RemoteError
	return errors.As(err, &re)
}
