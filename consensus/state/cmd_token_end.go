package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
)

// TokenEnd revokes an unused join token.
type TokenEnd struct {
	Hash string `json:"hash"`
	// By names the operator, or the refused join, that revokes the token.
	By string `json:"by"`
}

func (cmd TokenEnd) apply(c applyContext) Result {
	i := slices.IndexFunc(c.s.Tokens, func(t Token) bool { return t.Hash == cmd.Hash })
	switch {
	case i < 0:
		return refuse(reason.RefusedToken, "why", "it was not created by this cluster")
	case c.s.Tokens[i].Used != 0:
		return refuse(reason.RefusedToken, "why", "it was already used by "+string(c.s.Tokens[i].UsedBy))
	case c.s.Tokens[i].Ended != 0:
		return Result{}
	}
	c.s.Tokens = slices.Clone(c.s.Tokens)
	c.s.Tokens[i].Ended, c.s.Tokens[i].EndedBy = c.index, clip(cmd.By)
	return Result{}
}

func (TokenEnd) describe() string { return "revocation of a join token" }

func (cmd TokenEnd) event(*State, uint64) Event {
	return nodeEvent("", "join token %s was revoked by %s", TokenID(cmd.Hash), cmd.By)
}

// TokenID returns the short identifier that is displayed for the token with the given hash.
func TokenID(hash string) string { return hash[:min(len(hash), 8)] }

// TokenRevokedBy reports whether t was revoked, by a TokenEnd or by a stored note, and by whom.
func (s *State) TokenRevokedBy(t Token) (by string, ended bool) {
	if i := slices.IndexFunc(s.Notes, func(n Note) bool { return n.Text == revocationNote(t.Hash) }); i >= 0 {
		return s.Notes[i].Operator, true
	}
	return t.EndedBy, t.Ended != 0
}

// UsableTokens returns the tokens that would admit a new machine at the given time, in Unix milliseconds.
func (s *State) UsableTokens(at int64) []Token {
	return slices.DeleteFunc(slices.Clone(s.Tokens), func(t Token) bool {
		_, ended := s.TokenRevokedBy(t)
		return ended || t.Used != 0 || at >= t.Expires
	})
}

// RevokedTokenReason returns the reason for refusing a token that by has revoked.
func RevokedTokenReason(by string) reason.Reason {
	return reason.New(reason.RefusedToken, "why", "it was revoked by "+by+"; create a new one with picket token create")
}
