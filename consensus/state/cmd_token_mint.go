package state

import (
	"encoding/hex"
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
)

// TokenMint stores the hash of a new join token.
type TokenMint struct {
	Hash    string `json:"hash"`
	Expires int64  `json:"expires"` // Unix ms
	By      string `json:"by"`
}

func (cmd TokenMint) apply(c applyContext) Result {
	if b, err := hex.DecodeString(cmd.Hash); err != nil || len(b) != 32 ||
		slices.ContainsFunc(c.s.Tokens, func(t Token) bool { return t.Hash == cmd.Hash }) {
		return refuse(reason.RefusedToken, "why", "its hash is not a hexadecimal SHA-256 hash, or is already in use")
	}
	c.s.Tokens = keepLast(
		append(slices.Clone(c.s.Tokens), Token{Hash: cmd.Hash, Expires: cmd.Expires, By: clip(cmd.By)}), MaxTokens)
	return Result{}
}

func (TokenMint) describe() string { return "join token" }

func (cmd TokenMint) event(*State, uint64) Event {
	return nodeEvent("", "a join token was created by %s", cmd.By)
}
