package pki

import (
	"encoding/json"
	"fmt"
	"path/filepath"
)

// MaxRing is the maximum number of keys in a Ring. A ring has two keys during a rotation.
const MaxRing = 2

// Ring holds a node's heartbeat keys. The first key seals outgoing heartbeats, and any key can open incoming
// ones. A Ring must not be logged.
type Ring struct {
	// Changed is the Raft log index of the rotation step that produced the ring, or 0 for the cluster's initial
	// ring.
	Changed uint64    `json:"changed"`
	Keys    []RingKey `json:"keys"`
}

// RingKey is a heartbeat key together with the ID by which packets refer to it. The cluster's initial key has
// ID 1.
type RingKey struct {
	ID     uint32 `json:"id"`
	Secret []byte `json:"secret"` // HeartbeatKeyLen bytes
}

// Check returns an error if the ring is not usable.
func (r Ring) Check() error {
	if len(r.Keys) == 0 || len(r.Keys) > MaxRing {
		return fmt.Errorf("the heartbeat key ring contains %d keys, but must contain 1 to %d", len(r.Keys), MaxRing)
	}
	for i, k := range r.Keys {
		if k.ID == 0 || len(k.Secret) != HeartbeatKeyLen || (i > 0 && k.ID == r.Keys[0].ID) {
			return fmt.Errorf("heartbeat key %d has %d bytes instead of %d, or is a duplicate", k.ID, len(k.Secret), HeartbeatKeyLen)
		}
	}
	return nil
}

// Key returns the secret of the key with the given ID, or nil if the ring has no such key.
func (r Ring) Key(id uint32) []byte {
	for _, k := range r.Keys {
		if k.ID == id {
			return k.Secret
		}
	}
	return nil
}

// SealingKeyID returns the ID of the key that seals outgoing heartbeats, or 0 if the ring is empty.
func (r Ring) SealingKeyID() uint32 {
	if len(r.Keys) == 0 {
		return 0
	}
	return r.Keys[0].ID
}

// FirstRing returns the initial ring of a new cluster.
func FirstRing(key [HeartbeatKeyLen]byte) Ring {
	return Ring{Keys: []RingKey{{ID: 1, Secret: key[:]}}}
}

// SaveRing atomically writes the ring to a key directory. A ring that has never been rotated is stored as the
// 32 bytes of its only key, as by SaveHeartbeatKey. Any other ring is stored as JSON.
func SaveRing(dir string, r Ring) error {
	if err := r.Check(); err != nil {
		return err
	}
	if r.Changed == 0 && len(r.Keys) == 1 && r.Keys[0].ID == 1 {
		return WriteSecret(dir, HeartbeatFile, r.Keys[0].Secret)
	}
	b, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode the heartbeat keys: %w", err)
	}
	return WriteSecret(dir, HeartbeatFile, b)
}

// ParseRing decodes a ring from JSON and validates it.
func ParseRing(b []byte) (Ring, error) {
	var r Ring
	if err := json.Unmarshal(b, &r); err != nil {
		return r, err
	}
	return r, r.Check()
}

// LoadRing reads a ring that SaveRing or SaveHeartbeatKey wrote.
func LoadRing(dir string) (Ring, error) {
	b, err := ReadSecret(dir, HeartbeatFile)
	if err != nil {
		return Ring{}, err
	}
	if len(b) == HeartbeatKeyLen {
		return FirstRing([HeartbeatKeyLen]byte(b)), nil
	}
	r, err := ParseRing(b)
	if err != nil {
		return Ring{}, fmt.Errorf("%s is not a valid heartbeat key file (copy it from another node): %w", filepath.Join(dir, HeartbeatFile), err)
	}
	return r, nil
}
