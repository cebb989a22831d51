package state

import (
	"slices"
)

// FirstKey is the id of the heartbeat key that init makes. It never travels through the log.
const FirstKey uint32 = 1

// MaxSealed is the largest sealed key in an entry, in bytes.
const MaxSealed = 256

// KeyRing is the heartbeat keys as the log knows them. Its zero value means the one key of init.
type KeyRing struct {
	// Use is the id of the key that seals heartbeats. Every key of the ring opens them.
	Use uint32 `json:"use"`
	// Keys are in rising order of their ids: one, or two while a rotation is under way.
	Keys []SealedKey `json:"keys"`
	// Changed is the log index of the newest change.
	Changed uint64 `json:"changed"`
	// Due says that a node was removed or the CA replaced since the newest key was made: others know the keys, and the
	// leader begins a rotation.
	Due bool `json:"due,omitempty"`
}

// SealedKey is one heartbeat key. The log holds it only sealed under the cluster CA's key, which every
// node has; the state machine cannot read it. Sealed is empty for the key of init.
type SealedKey struct {
	ID     uint32 `json:"id"`
	Sealed []byte `json:"sealed,omitempty"`
}

// Newest is the highest id ever put into the ring.
func (r *KeyRing) Newest() uint32 {
	if len(r.Keys) == 0 {
		return FirstKey
	}
	return r.Keys[len(r.Keys)-1].ID
}

// Rotating reports whether a rotation is under way: a new key is offered, or the old one not yet dropped.
func (r *KeyRing) Rotating() bool { return len(r.Keys) > 1 }

// cloneKeyRing returns the ring, ready to be changed.
func (c applyContext) cloneKeyRing() KeyRing {
	r := c.s.Keys
	r.Keys = slices.Clone(r.Keys)
	if len(r.Keys) == 0 {
		r.Use, r.Keys = FirstKey, []SealedKey{{ID: FirstKey}}
	}
	return r
}

func checkKeys(r KeyRing, index uint64, violate func(rule, f string, a ...any)) {
	if len(r.Keys) == 0 && r.Use == 0 && r.Changed == 0 && !r.Due {
		return
	}
	if len(r.Keys) < 1 || len(r.Keys) > 2 || r.Changed > index ||
		!slices.ContainsFunc(r.Keys, func(k SealedKey) bool { return k.ID == r.Use }) {
		violate("keys", "key %d is in use, of %d keys, changed at %d of %d", r.Use, len(r.Keys), r.Changed, index)
	}
	for i, k := range r.Keys {
		if i > 0 && k.ID != r.Keys[i-1].ID+1 || (len(k.Sealed) == 0) != (k.ID == FirstKey) {
			violate("keys", "key %d is out of sequence or empty", k.ID)
		}
	}
}
