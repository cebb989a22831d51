package operate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

var tokenCreate = Verb{
	Kind:      "token-create",
	MayExpire: true,
	Line: &Line{
		Parent: "token",
		Use:    "create [--ttl 1h]",
		Short:  "Create a token that lets one machine join",
		Long: `Creates a token that lets one machine join the cluster, once, before the token expires. The
token is shown only now, because the cluster stores only its hash. Anyone who has the token
can add a node, so treat it like a password.

In a terminal, the output is a join command that prompts for the token, followed by the token.
In a pipe or a file, the output is one line with the command and the token, which you can pass
unchanged to the standard input of "picket join --token-file -".`,
		Flags: func(f Flags, op *control.Operation) func() error {
			f.DurationVar(&op.For, "ttl", config.DefaultTokenTTL, "how long the token is valid, a `TIME` from 1m to 168h")
			return func() error {
				if op.For < time.Minute || op.For > 7*24*time.Hour {
					return control.Usage("--ttl must be between 1m and 168h, not %v", op.For)
				}
				return nil
			}
		},
		Show: func(a control.Answer) (answer, talk string) {
			if answer = a.JoinCommand; answer == "" {
				answer = a.Token
			}
			if !a.Expires.IsZero() {
				talk = fmt.Sprintf("The token can be used once, until %s.", a.Expires.UTC().Format(time.RFC3339))
			}
			return answer, talk
		},
	},
	Run: runTokenCreate,
}

func runTokenCreate(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	ttl := op.For
	if ttl == 0 {
		ttl = config.DefaultTokenTTL
	}
	ca := r.CA()
	if ca.Generation != r.State().CA.Generation {
		return control.Answer{}, control.Unavailable("", "the leader does not have the cluster's new CA yet", "try again in a moment")
	}
	t, err := pki.NewToken(ca.Fingerprint(), ttl, time.Now())
	if err != nil {
		return control.Answer{}, control.Usage("%s", err.Error())
	}
	warnings := evictedTokenWarnings(r.State(), time.Now())
	// Use Propose rather than ProposeOnce. The log has only the token's hash, so another leader could not
	// return the same token for a repeated operation.
	i, err := r.Propose(ctx, state.TokenMint{Hash: t.Hash, Expires: t.Expires.UnixMilli(), By: op.Operator})
	if err != nil {
		return control.Answer{}, err
	}
	return control.Answer{
		Text:        "the token lets one node join",
		Index:       i,
		Token:       t.Text,
		TokenID:     state.TokenID(t.Hash),
		Expires:     t.Expires,
		Warnings:    warnings,
		JoinCommand: r.JoinCommand(t.Text),
	}, nil
}

// evictedTokenWarnings returns a warning if creating another token evicts one that is still valid. The state
// keeps only the newest state.MaxTokens tokens.
func evictedTokenWarnings(s state.State, now time.Time) []string {
	if len(s.Tokens) < state.MaxTokens {
		return nil
	}
	t := s.Tokens[0]
	if !slices.Contains(s.UsableTokens(now.UnixMilli()), t) {
		return nil
	}
	return []string{
		fmt.Sprintf("the cluster keeps only the newest %d tokens, so a token created by %s and valid until %s was revoked; create a new one if it is still needed",
			state.MaxTokens, t.By, time.UnixMilli(t.Expires).UTC().Format(time.RFC3339)),
	}
}
