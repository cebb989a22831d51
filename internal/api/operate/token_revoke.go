package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

var tokenList = Verb{
	Kind: "token-list",
	Line: &Line{
		Parent: "token",
		Use:    "list",
		Short:  "List the valid join tokens",
		Long:   `Lists the join tokens that are still valid, and the bootstrap secret if one is valid.`,
		Show: func(a control.Answer) (answer, note string) {
			answer, note = formatTokenTable(a)
			if b := a.BootstrapSecret; b != nil {
				answer += fmt.Sprintf("bootstrap secret %s, installed by %s, is %s; to revoke it now, run: picket bootstrap revoke",
					b.ID, b.By, describeSecretValidity(b.Expires))
			}
			return answer, note
		},
	},
	Run: func(_ context.Context, r *Operations, _ control.Operation) (control.Answer, error) {
		s := r.State()
		var a control.Answer
		for _, t := range s.UsableTokens(time.Now().UnixMilli()) {
			a.Tokens = append(a.Tokens, control.Token{ID: state.TokenID(t.Hash), By: t.By, Expires: time.UnixMilli(t.Expires).UTC()})
		}
		if b := s.Bootstrap.Secret; s.Bootstrap.ValidKey(time.Now().UnixMilli()) != "" {
			a.BootstrapSecret = &control.BootstrapSecret{ID: state.TokenID(b.Key), By: b.By, Expires: secretExpiry(s.Bootstrap)}
		}
		a.Text = fmt.Sprintf("valid join tokens: %d", len(a.Tokens))
		return a, nil
	},
}

var tokenRevoke = Verb{
	Kind:   "token-revoke",
	Object: "text",
	Check:  idValidator("picket token list"),
	Line: &Line{
		Parent: "token",
		Use:    "revoke ID",
		Short:  "Revoke an unused join token",
		Long:   `Revokes a join token that no machine has used. "picket token list" shows the IDs.`,
	},
	already: func(op control.Operation) string { return "join token " + op.Text + " is already revoked" },
	Run:     runTokenRevoke,
}

func runTokenRevoke(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	at := slices.IndexFunc(s.Tokens, func(t state.Token) bool { return state.TokenID(t.Hash) == op.Text })
	if at < 0 && op.Text == state.TokenID(s.Bootstrap.Secret.Key) {
		return control.Answer{}, control.Refused("", op.Text+" is the bootstrap secret, not a join token", "to revoke it, run: picket bootstrap revoke")
	}
	if at < 0 {
		return control.Answer{}, control.Refused("", "there is no join token "+op.Text, "to list the valid tokens, run: picket token list")
	}
	t := s.Tokens[at]
	if t.Used != 0 {
		return control.Answer{}, control.Refused("", fmt.Sprintf("join token %s was already used by %s and cannot be used again", op.Text, t.UsedBy),
			"if you do not recognize that node, run: picket node remove "+string(t.UsedBy))
	}
	i, err := r.proposeUnless(ctx, op, state.TokenEnd{Hash: t.Hash, By: operatorNameWithReason(op)}, func(s state.State) bool {
		return slices.ContainsFunc(s.Tokens, func(x state.Token) bool { _, revoked := s.TokenRevokedBy(x); return revoked && x.Hash == t.Hash })
	})
	if err != nil {
		return control.Answer{}, err
	}
	a := control.Answer{Text: "join token " + op.Text + " is revoked", Index: i}
	if i == 0 {
		a.Text = unchangedText(op, r.verbs[op.Kind].already(op))
	}
	return a, nil
}

// idValidator returns a Verb.Check function that requires op.Text to be an ID of the kind that listCommand
// prints. Its error does not quote the text, which may be the secret token itself.
func idValidator(listCommand string) func(control.Operation) *control.Error {
	return func(op control.Operation) *control.Error {
		if len(op.Text) != 8 || strings.Trim(op.Text, "0123456789abcdef") != "" {
			return control.Usage("an ID consists of 8 hexadecimal digits; to list the IDs, run: %s", listCommand)
		}
		return nil
	}
}

// formatTokenTable formats join tokens or web UI logins as a table.
func formatTokenTable(a control.Answer) (answer, note string) {
	if len(a.Tokens) == 0 {
		return "", a.Text
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tUNTIL\tCREATED BY")
	for _, t := range a.Tokens {
		fmt.Fprintf(w, "%s\t%s\t%s\n", t.ID, t.Expires.UTC().Format(time.RFC3339), t.By)
	}
	w.Flush()
	return b.String(), ""
}
