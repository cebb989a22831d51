package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// notYet is a refusal that passes: the same command is to be given again, so its token goes on.
type notYet struct{ error }

// endTokenTimeout bounds the end of a token, which goes on when the machine has hung up.
const endTokenTimeout = 5 * time.Second

// refuse answers a request that admits nobody, and ends its token: it has left the operator's hands, and nobody looks
// after it any more. A token that was used stays as it is, for the machine that repeats its join.
func (d *Admission) refuse(ctx context.Context, code string, q request, why error) error {
	d.Log.Warn("refused a join request", "code", reason.JoinRefused, "why", why)
	msg, hash, s := why.Error(), pki.HashSecret(q.Secret), d.Cluster.State()
	switch {
	case !slices.ContainsFunc(s.UsableTokens(d.Now().UnixMilli()), func(t state.Token) bool { return t.Hash == hash }):
	case errors.As(why, &notYet{}):
		msg += "; the token is still valid"
	default:
		msg += "; " + d.endToken(ctx, s, hash, q.Name)
	}
	return &mesh.RemoteError{Code: code, Msg: msg}
}

// endToken ends the token of a refused join, and says what has become of it.
func (d *Admission) endToken(ctx context.Context, s state.State, hash, name string) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTokenTimeout)
	defer cancel()
	by := "a refused join"
	if ids.CheckName("node name", name) == nil {
		by += " of " + name
	}
	if _, err := d.Cluster.Propose(ctx, s.RevokeTokenCommand(hash, by)); err != nil {
		d.Log.Warn("failed to revoke the token of a refused join request",
			"code", reason.TokenNotRevoked, "token", state.TokenID(hash), "err", err)
		return fmt.Sprintf("the token may still be valid: revoke it with picket token revoke %s, and create a new one with picket token create", state.TokenID(hash))
	}
	if !s.FormatEnabled(8) {
		return "the token was revoked, although a leader that runs an older version would still accept it: create a new one with picket token create"
	}
	return "the token was revoked: create a new one with picket token create"
}

// checkNotEnded refuses a token that somebody has ended. Before format 8 the log itself would take it.
func checkNotEnded(s state.State, hash string) error {
	for _, t := range s.Tokens {
		if by, ended := s.TokenRevokedBy(t); t.Hash == hash && t.Used == 0 && ended {
			return cluster.Refusal(state.RevokedTokenReason(by))
		}
	}
	return nil
}
