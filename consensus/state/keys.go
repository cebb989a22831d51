package state

import (
	"slices"
)

// FirstKey is the ID of the heartbeat key that init creates. That key is never stored in the Raft log.
const FirstKey uint32 = 1

// MaxSealed is the size limit of a sealed key in an entry, in bytes.
const MaxSealed = 256

// KeyRing holds the heartbeat keys that are recorded in the Raft log. The zero value stands for the single key
// that init created.
type KeyRing struct {
	// SealingID is the ID of the key that seals outgoing heartbeats. Incoming heartbeats may use any key in the ring.
	SealingID uint32 `json:"use"`
	// Keys holds one key, or two during a rotation, sorted by ID.
	Keys []SealedKey `json:"keys"`
	// Changed is the log index of the latest rotation step.
	Changed uint64 `json:"changed"`
	// IsRotationDue is set if a node was removed or the CA was replaced since the newest key was created. Outsiders then
	// know the keys, so the leader begins a rotation.
	IsRotationDue bool `json:"due,omitempty"`
}

// SealedKey is a heartbeat key, sealed under the key of the cluster's CA. Every node has the CA's key, but the
// state machine cannot unseal the heartbeat key. Sealed is empty for the key that init created.
type SealedKey struct {
	ID     uint32 `json:"id"`
	Sealed []byte `json:"sealed,omitempty"`
}

// NewestKeyID returns the highest key ID that has been added to the ring.
func (r *KeyRing) NewestKeyID() uint32 {
	if len(r.Keys) == 0 {
		return FirstKey
	}
	return r.Keys[len(r.Keys)-1].ID
}

// Rotating reports whether a rotation is in progress, which it is from the offer of a new key until the old one
// is dropped.
func (r *KeyRing) Rotating() bool { return len(r.Keys) > 1 }

// cloneKeyRing returns a copy of the key ring that the caller may modify. It expands the zero ring to one that
// lists FirstKey.
func (c applyContext) cloneKeyRing() KeyRing {
	r := c.s.Keys
	r.Keys = slices.Clone(r.Keys)
	if len(r.Keys) == 0 {
		r.SealingID, r.Keys = FirstKey, []SealedKey{{ID: FirstKey}}
	}
	return r
}

func checkKeys(r KeyRing, index uint64, violate func(rule, f string, a ...any)) {
	if len(r.Keys) == 0 && r.SealingID == 0 && r.Changed == 0 && !r.IsRotationDue {
		return
	}
	if len(r.Keys) < 1 || len(r.Keys) > 2 || r.Changed > index ||
		!slices.ContainsFunc(r.Keys, func(k SealedKey) bool { return k.ID == r.SealingID }) {
		violate("keys", "key %d is in use, of %d keys, changed at %d of %d", r.SealingID, len(r.Keys), r.Changed, index)
	}
	for i, k := range r.Keys {
		if i > 0 && k.ID != r.Keys[i-1].ID+1 || (len(k.Sealed) == 0) != (k.ID == FirstKey) {
			violate("keys", "key %d is out of sequence or empty", k.ID)
		}
	}
}
