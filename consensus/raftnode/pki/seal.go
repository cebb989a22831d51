package pki

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"

	"golang.org/x/crypto/chacha20poly1305"
)

// Seal encrypts a cluster secret so that it can be stored in the Raft log. It uses XChaCha20-Poly1305
// (draft-irtf-cfrg-xchacha-03) with a key that HKDF-SHA-256 (RFC 5869) derives from the CA's private key, which
// only the cluster's nodes have. label describes the secret, and the same label must be passed to Unseal.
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

// Unseal decrypts a secret that Seal encrypted with the same CA and label.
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
