package state

import (
	"cmp"
	"encoding/hex"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// MaxRevokedSecrets is the number of revoked bootstrap secrets that the state remembers.
const MaxRevokedSecrets = 64

// DefaultSecretLifetime is how long a bootstrap secret is valid after it has been installed. It is part of format 11.
const DefaultSecretLifetime = time.Hour

// Bootstrap records the pre-shared secret with which machines may join. The state holds only a public key that
// is derived from the secret, which lets a node verify that a machine has the secret but does not let it join.
type Bootstrap struct {
	// Founding identifies the agreement of the seeds from which the cluster was created. It is "" if the cluster
	// was created by picket init.
	Founding string `json:"founding,omitempty"`
	// Secret is the valid secret, or zero if there is none.
	Secret BootstrapSecret `json:"secret,omitzero"`
	// Suspended is the key of the secret that was valid until the CA was replaced, or "". That secret can be
	// installed again, so a revocation must still apply to it.
	Suspended string `json:"suspended,omitempty"`
	// Revoked holds the keys of the most recently revoked secrets, oldest first.
	Revoked []string `json:"revoked,omitempty"`
	// Installed is the log index of the entry that last installed a secret, or 0 if there has been none.
	Installed uint64 `json:"installed,omitempty"`
	// Expires is when Secret ceases to be valid, in Unix milliseconds. It is 0 before format 11, in which a secret does not
	// expire. Unlike a revoked secret, an expired one can be installed again.
	Expires int64 `json:"expires,omitempty"`
}

// ValidKey returns the key of the secret that is valid at the given time in Unix milliseconds, or "" if there is none.
func (b Bootstrap) ValidKey(now int64) string {
	if b.Expires != 0 && now >= b.Expires {
		return ""
	}
	return b.Secret.Key
}

// CurrentKey returns the key of the secret that is valid or suspended, or "" if there is none.
func (b Bootstrap) CurrentKey() string { return cmp.Or(b.Secret.Key, b.Suspended) }

// BootstrapSecret is the public record of a bootstrap secret.
type BootstrapSecret struct {
	// Key is the hex Ed25519 public key that is derived from the secret.
	Key string `json:"key"`
	// Endorsement is the hex signature of the cluster's CA by that key. It proves to a joining machine that a
	// holder of the secret chose this cluster.
	Endorsement string `json:"endorsement"`
	By          string `json:"by"`
}

// BootstrapTokenAuthor returns the value of Token.By for the join tokens that the secret with the given key has
// obtained. The text is stored, so it cannot be reworded.
func BootstrapTokenAuthor(key string) string { return "bootstrap secret " + TokenID(key) }

func isHexOfLength(s string, bytes int) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(b) == bytes && hex.EncodeToString(b) == s
}

// BootstrapInstall makes a bootstrap secret valid, and revokes the previous one. A revoked secret is refused.
type BootstrapInstall struct {
	Secret BootstrapSecret `json:"secret"`
	// CA is the generation of the CA that the secret endorses.
	CA uint32 `json:"ca,omitempty"`
	// Founding is set by the machine that founded the cluster. The command then has no effect if the cluster has
	// ever had a secret, so that repeating it cannot undo a later change.
	Founding string `json:"founding,omitempty"`
	// For is how long the secret is valid, or 0 for DefaultSecretLifetime (format 11).
	For time.Duration `json:"for,omitempty"`
}

func (cmd BootstrapInstall) apply(c applyContext) Result {
	b := &c.s.Bootstrap
	switch {
	case cmd.For != 0 && !c.has(RuleBootstrapSecretExpires):
		return Result{Refused: c.s.MissingRuleReason("a time limit for the bootstrap secret", RuleBootstrapSecretExpires)}
	case !isHexOfLength(cmd.Secret.Key, 32) || !isHexOfLength(cmd.Secret.Endorsement, 64) || cmd.Founding != "" && !isHexOfLength(cmd.Founding, 16):
		return refuse(reason.RefusedConfig, "why", "the record of the bootstrap secret is malformed")
	case cmd.Founding != "" && b.Installed != 0:
		return Result{}
	case slices.Contains(b.Revoked, cmd.Secret.Key):
		return refuse(reason.RefusedConfig, "why", "this bootstrap secret was revoked; generate a new one with picket bootstrap secret")
	case cmd.CA != c.s.CA.Generation:
		return refuse(reason.RefusedConfig, "why", "the cluster's CA was replaced in the meantime; repeat the command")
	}
	if b.CurrentKey() != cmd.Secret.Key {
		c.revokeBootstrapSecret(cmd.Secret.By)
	}
	if cmd.Founding != "" {
		b.Founding = cmd.Founding
	}
	b.Secret, b.Suspended, b.Installed = cmd.Secret, "", c.index
	b.Secret.By = clip(b.Secret.By)
	if c.has(RuleBootstrapSecretExpires) {
		b.Expires = c.at + cmp.Or(max(cmd.For, 0), DefaultSecretLifetime).Milliseconds()
	}
	return Result{}
}

func (BootstrapInstall) describe() string { return "a bootstrap secret" }

func (cmd BootstrapInstall) event(s *State, index uint64) Event {
	if s.Bootstrap.Installed != index {
		return Event{}
	}
	return nodeEvent("", "bootstrap secret %s was installed by %s", TokenID(cmd.Secret.Key), cmd.Secret.By)
}

// BootstrapRevoke revokes the bootstrap secret, if there is one, and the unused join tokens that it has obtained.
type BootstrapRevoke struct {
	By string `json:"by"`
}

func (cmd BootstrapRevoke) apply(c applyContext) Result {
	c.revokeBootstrapSecret(cmd.By)
	return Result{}
}

func (c applyContext) revokeBootstrapSecret(by string) {
	b := &c.s.Bootstrap
	key := b.CurrentKey()
	if key == "" {
		return
	}
	c.s.Tokens = slices.Clone(c.s.Tokens)
	for i, t := range c.s.Tokens {
		if t.By == BootstrapTokenAuthor(key) && t.Used == 0 && t.Ended == 0 {
			c.s.Tokens[i].Ended, c.s.Tokens[i].EndedBy = c.index, clip(by)
		}
	}
	b.Revoked = keepLast(append(slices.Clone(b.Revoked), key), MaxRevokedSecrets)
	b.Secret, b.Suspended = BootstrapSecret{}, ""
}

func (BootstrapRevoke) describe() string { return "revocation of the bootstrap secret" }

func (cmd BootstrapRevoke) event(*State, uint64) Event {
	return nodeEvent("", "the bootstrap secret was revoked by %s", cmd.By)
}

// BootstrapToken stores the hash of a join token for a machine that has proved that it has the bootstrap secret.
// It is refused unless that secret is valid, so no token can be created after a revocation.
type BootstrapToken struct {
	Key     string `json:"key"`
	Hash    string `json:"hash"`
	Expires int64  `json:"expires"` // Unix ms
}

func (cmd BootstrapToken) apply(c applyContext) Result {
	if cmd.Key == "" || cmd.Key != c.s.Bootstrap.ValidKey(c.at) {
		return refuse(reason.RefusedToken, "why", "the bootstrap secret is not valid")
	}
	return TokenMint{Hash: cmd.Hash, Expires: cmd.Expires, By: BootstrapTokenAuthor(cmd.Key)}.apply(c)
}

func (BootstrapToken) describe() string { return "a join token for a bootstrap secret" }

func (cmd BootstrapToken) event(s *State, index uint64) Event {
	return TokenMint{By: BootstrapTokenAuthor(cmd.Key)}.event(s, index)
}
