package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// temporaryError marks a refusal after which the operator is expected to run the same command again, so the
// join token is not revoked.
type temporaryError struct{ error }

// revokeTokenTimeout bounds the revocation of a token, which continues even if the joining machine disconnects.
const revokeTokenTimeout = 5 * time.Second

// refuseJoinAndRevokeToken returns the error for a refused join request. Unless cause is a temporaryError, it also revokes
// the request's token, because the token has left the operator's hands and nobody is keeping track of it any
// longer. A token that was already used is left unchanged, so that its machine can retry the join.
func (adm *Admission) refuseJoinAndRevokeToken(ctx context.Context, code string, req joinRequest, cause error) error {
	adm.Log.Warn("refused a join request", "code", reason.JoinRefused, "why", cause)
	msg, hash, s := cause.Error(), pki.HashSecret(req.Secret), adm.Cluster.State()
	switch {
	case !adm.isTokenUsable(s, hash):
	case errors.As(cause, &temporaryError{}):
		msg += "; the token is still valid"
	default:
		msg += "; " + adm.revokeToken(ctx, hash, req.Name)
	}
	return &mesh.RemoteError{Code: code, Msg: msg}
}

// isTokenUsable reports whether the token with the given hash exists, is unused and has not expired.
func (adm *Admission) isTokenUsable(s state.State, hash string) bool {
	return slices.ContainsFunc(s.UsableTokens(adm.Now().UnixMilli()), func(t state.Token) bool { return t.Hash == hash })
}

// revokeToken revokes the token of a refused join, and returns a message that tells the operator the outcome.
func (adm *Admission) revokeToken(ctx context.Context, hash, name string) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), revokeTokenTimeout)
	defer cancel()
	revokedBy := "a refused join"
	if ids.CheckName("node name", name) == nil {
		revokedBy += " of " + name
	}
	if _, err := adm.Cluster.Propose(ctx, state.TokenEnd{Hash: hash, By: revokedBy}); err != nil {
		adm.Log.Warn("failed to revoke the token of a refused join request",
			"code", reason.TokenNotRevoked, "token", state.TokenID(hash), "err", err)
		return fmt.Sprintf("the token may still be valid: revoke it with picket token revoke %s, and create a new one with picket token create", state.TokenID(hash))
	}
	return "the token was revoked: create a new one with picket token create"
}

// checkNotRevoked returns an error if the token with the given hash has been revoked. The state machine itself would
// accept a token that a note has revoked.
func checkNotRevoked(s state.State, hash string) error {
	for _, t := range s.Tokens {
		if by, revoked := s.TokenRevokedBy(t); t.Hash == hash && t.Used == 0 && revoked {
			return cluster.RefusalError(state.RevokedTokenReason(by))
		}
	}
	return nil
}
