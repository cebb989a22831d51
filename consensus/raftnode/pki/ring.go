package pki

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/crypto/chacha20poly1305"
)

// MaxRing is the most heartbeat keys in a ring: two while a rotation is under way.
const MaxRing = 2

// Ring is the heartbeat keys of a node. The first seals, all open. It must not be logged.
type Ring struct {
	// Changed is the log index of the rotation step that the ring comes from; 0 is the ring of init.
	Changed uint64    `json:"changed"`
	Keys    []RingKey `json:"keys"`
}

// RingKey is one heartbeat key with the id that packets name it by. The key of init has id 1.
type RingKey struct {
	ID     uint32 `json:"id"`
	Secret []byte `json:"secret"` // HeartbeatKeyLen bytes
}

// Check refuses a ring that cannot be used.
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

// Key returns the secret of a key, nil where the ring does not hold it.
func (r Ring) Key(id uint32) []byte {
	for _, k := range r.Keys {
		if k.ID == id {
			return k.Secret
		}
	}
	return nil
}

// SealingKeyID is the id of the key that seals; 0 for an empty ring.
func (r Ring) SealingKeyID() uint32 {
	if len(r.Keys) == 0 {
		return 0
	}
	return r.Keys[0].ID
}

// FirstRing is the ring of a new cluster.
func FirstRing(key [HeartbeatKeyLen]byte) Ring {
	return Ring{Keys: []RingKey{{ID: 1, Secret: key[:]}}}
}

// SaveRing writes the ring into a key directory, whole or not at all. A ring that was never rotated is the
// 32 bytes of its only key, as SaveHeartbeatKey writes them.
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

// ParseRing reads the JSON of a ring, and checks it.
func ParseRing(b []byte) (Ring, error) {
	var r Ring
	if err := json.Unmarshal(b, &r); err != nil {
		return r, err
	}
	return r, r.Check()
}

// LoadRing reads what SaveRing or SaveHeartbeatKey wrote.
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

// Seal encrypts a secret of the cluster so that it may lie in the replicated log: XChaCha20-Poly1305
// (draft-irtf-cfrg-xchacha-03) with a key derived from the CA's private key by HKDF-SHA-256 (RFC 5869).
// Every node has that key, and nobody else. label says what the secret is and must be given to Unseal.
func (c CA) Seal(label string, secret []byte) ([]byte, error) {
	aead, err := c.sealingAEAD()
	if err != nil {
		return nil, err
	}
	out := make([]byte, aead.NonceSize(), aead.NonceSize()+len(secret)+aead.Overhead())
	if _, err := rand.Read(out); err != nil {
		return nil, fmt.Errorf("seal the %s: %w", label, err)
	}
	return aead.Seal(out, out, secret, []byte(label)), nil
}

// Unseal opens what Seal made under the same CA with the same label.
func (c CA) Unseal(label string, sealed []byte) ([]byte, error) {
	aead, err := c.sealingAEAD()
	if err != nil {
		return nil, err
	}
	if len(sealed) < aead.NonceSize() {
		return nil, fmt.Errorf("the sealed %s is %d bytes long: too short", label, len(sealed))
	}
	out, err := aead.Open(nil, sealed[:aead.NonceSize()], sealed[aead.NonceSize():], []byte(label))
	if err != nil {
		return nil, fmt.Errorf("the sealed %s was not sealed by this cluster", label)
	}
	return out, nil
}

func (c CA) sealingAEAD() (cipher.AEAD, error) {
	key, err := parseKey(c.Key)
	if err != nil {
		return nil, fmt.Errorf("the CA key: %w", err)
	}
	raw, err := key.ECDH()
	if err != nil {
		return nil, fmt.Errorf("the CA key: %w", err)
	}
	k, err := hkdf.Key(sha256.New, raw.Bytes(), []byte(c.ClusterID), "picket sealed secret 1", chacha20poly1305.KeySize)
	if err != nil {
		return nil, errors.New("derive the sealing key: " + err.Error())
	}
	return chacha20poly1305.NewX(k)
}
