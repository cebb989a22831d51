// Package wire implements the packet format of heartbeats.
//
// A packet consists of a fixed header, a nonce, and a body that is encrypted and authenticated with
// XChaCha20-Poly1305 (draft-irtf-cfrg-xchacha-03). The body is not parsed until it has been authenticated.
// Every rejected packet has a Cause, by which the receiver counts it.
package wire

import (
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// A packet has these fields, with their lengths in bytes: magic (4), version (1), cluster tag (8), key ID (4,
// big-endian), nonce (24), encrypted body, and authentication tag (16). Everything before the body is
// authenticated as additional data.
const (
	// MaxPacket is the length of the longest packet that is accepted.
	MaxPacket = 1400
	// maxSentPacket is the length of the longest packet that is sent. With IPv6 and UDP headers, it fits the
	// minimum IPv6 MTU of 1280 bytes (RFC 8200 section 5), so it passes through any tunnel.
	maxSentPacket = 1280 - 40 - 8
	// Version is the format version of the header and the body.
	Version = 1

	magic         = "PKHB"
	headerLen     = 4 + 1 + 8 + 4
	prefixLen     = headerLen + chacha20poly1305.NonceSizeX
	overhead      = prefixLen + chacha20poly1305.Overhead
	maxBody       = maxSentPacket - overhead
	clusterTagLen = 8
	maxKeys       = 4
)

// LooksLikePacket reports whether b has the beginning and the minimum length of a heartbeat of any cluster. It
// authenticates nothing.
func LooksLikePacket(b []byte) bool { return len(b) >= overhead && string(b[:len(magic)]) == magic }

// KeySize is the length of a key's secret in bytes.
const KeySize = chacha20poly1305.KeySize

// Key is one of the cluster's heartbeat keys. Printing or logging a Key never reveals its secret.
type Key struct {
	ID     uint32
	Secret [KeySize]byte
}

// String returns the key's ID without the secret.
func (k Key) String() string { return fmt.Sprintf("key %d", k.ID) }

// GoString returns the same text as String, so that "%#v" does not reveal the secret.
func (k Key) GoString() string { return k.String() }

// Format implements fmt.Formatter. It writes the result of String for every verb.
func (k Key) Format(s fmt.State, _ rune) { _, _ = io.WriteString(s, k.String()) }

// LogValue implements slog.LogValuer. It returns the result of String.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.String()) }

// MarshalText returns the result of String, so that generic encoders do not reveal the secret.
func (k Key) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// DropError is the error for a rejected packet. It carries only the cause and does not wrap another error.
type DropError struct{ Cause Cause }

// Error returns a message that describes the cause.
func (d DropError) Error() string { return "heartbeat packet dropped: " + d.Cause.Text() }

// CauseOf returns the cause of a DropError. It returns false if err is not a DropError.
func CauseOf(err error) (Cause, bool) {
	var d DropError
	ok := errors.As(err, &d)
	return d.Cause, ok
}

// Label is the part of a packet's body that binds the packet to one link.
type Label struct {
	To   ids.Node // destination node
	From string   // name of the sender's NIC
	At   string   // name of the receiver's NIC
	// Receiving is set if the receiver's heartbeats currently arrive at the sender between the same two NICs.
	Receiving bool
}

// Codec encrypts and decrypts the packets of one cluster. It is immutable and safe for concurrent use.
type Codec struct {
	cluster  [clusterTagLen]byte
	sealKey  keyedCipher
	openKeys []keyedCipher
	random   io.Reader
}

type keyedCipher struct {
	id   uint32
	aead cipher.AEAD
}

// NewCodec returns a Codec for the given cluster. It encrypts with the first key and decrypts with any of the
// keys, which allows key rotation. There must be one to four keys, with distinct IDs.
func NewCodec(clusterID string, keys ...Key) (*Codec, error) {
	return newCodec(rand.Reader, clusterID, keys)
}

func newCodec(random io.Reader, clusterID string, keys []Key) (*Codec, error) {
	if clusterID == "" {
		return nil, errors.New("heartbeat: the cluster ID is empty: pass the ID that init generated")
	}
	if len(keys) == 0 || len(keys) > maxKeys {
		return nil, fmt.Errorf("heartbeat: %d keys given, but there must be 1 to %d", len(keys), maxKeys)
	}
	c := &Codec{cluster: clusterTag(clusterID), random: random}
	for _, k := range keys {
		if k.Secret == [KeySize]byte{} {
			return nil, fmt.Errorf("heartbeat: %v is all zeros: generate a random key", k)
		}
		if c.cipherFor(k.ID) != nil {
			return nil, fmt.Errorf("heartbeat: %v is given twice: key IDs must be unique", k)
		}
		aead, err := chacha20poly1305.NewX(k.Secret[:])
		if err != nil {
			return nil, fmt.Errorf("heartbeat: %v: %w", k, err)
		}
		c.openKeys = append(c.openKeys, keyedCipher{id: k.ID, aead: aead})
	}
	c.sealKey = c.openKeys[0]
	return c, nil
}

// clusterTag derives the header field that identifies a cluster. The tag is checked before any key is tried, so
// that a packet from another cluster on the same network is not counted as a forgery.
func clusterTag(id string) (tag [clusterTagLen]byte) {
	sum := sha256.Sum256([]byte("picket heartbeat cluster\x00" + id))
	copy(tag[:], sum[:])
	return tag
}

// cipherFor returns the cipher for a key ID, or nil if the ID is unknown.
func (c *Codec) cipherFor(id uint32) cipher.AEAD {
	for _, k := range c.openKeys {
		if k.id == id {
			return k.aead
		}
	}
	return nil
}

// Seal returns the encrypted packet that carries b over the link that l identifies.
//
// If the packet would be too long, Seal omits entries from the end of b.Links, then of b.Refused, and then of
// b.Silent, and returns their number. It returns an error if the heartbeat is invalid, for example because of a
// name that ids.CheckName rejects, or if no random nonce can be generated.
func (c *Codec) Seal(l Label, b heartbeat.Beat) (packet []byte, omitted int, err error) {
	body, omitted, err := encodeTruncated(l, b)
	if err != nil {
		return nil, 0, err
	}
	packet = make([]byte, prefixLen, prefixLen+len(body)+chacha20poly1305.Overhead)
	copy(packet, magic)
	packet[4] = Version
	copy(packet[5:], c.cluster[:])
	binary.BigEndian.PutUint32(packet[5+clusterTagLen:], c.sealKey.id)
	nonce := packet[headerLen:prefixLen]
	if _, err := io.ReadFull(c.random, nonce); err != nil {
		return nil, 0, fmt.Errorf("heartbeat: cannot generate a nonce: %w", err)
	}
	return c.sealKey.aead.Seal(packet, nonce, body, packet[:prefixLen]), omitted, nil
}

// Open authenticates and decodes a packet. It does not check that the label matches the link, because only the
// caller knows its links. Every error is a DropError. Open does not retain packet.
func (c *Codec) Open(packet []byte) (Label, heartbeat.Beat, error) {
	body, cause := c.authenticate(packet)
	if cause != "" {
		return Label{}, heartbeat.Beat{}, DropError{cause}
	}
	l, b, err := decode(body)
	if err != nil {
		return Label{}, heartbeat.Beat{}, DropError{Malformed}
	}
	return l, b, nil
}

// authenticate checks the header and returns the decrypted body, or the cause for which the packet is rejected.
func (c *Codec) authenticate(packet []byte) ([]byte, Cause) {
	switch {
	case len(packet) > MaxPacket:
		return nil, Oversized
	case len(packet) < overhead:
		return nil, Short
	case string(packet[:4]) != magic:
		return nil, Magic
	case packet[4] != Version:
		return nil, BadVersion
	case [clusterTagLen]byte(packet[5:5+clusterTagLen]) != c.cluster:
		return nil, Cluster
	}
	aead := c.cipherFor(binary.BigEndian.Uint32(packet[5+clusterTagLen:]))
	if aead == nil {
		return nil, Forged
	}
	body, err := aead.Open(nil, packet[headerLen:prefixLen], packet[prefixLen:], packet[:prefixLen])
	if err != nil {
		return nil, Forged
	}
	return body, ""
}

// Cause is the reason why a packet was dropped.
type Cause string

// The causes, in the order in which they are checked. Cause.Text describes each of them.
const (
	Oversized   Cause = "oversized"
	Short       Cause = "short"
	Magic       Cause = "magic"
	BadVersion  Cause = "version"
	Cluster     Cause = "cluster"
	Forged      Cause = "forged"
	Malformed   Cause = "malformed"
	Misdirected Cause = "misdirected"
	Unknown     Cause = "unknown"
	Replayed    Cause = "replayed"
	Unverified  Cause = "unverified"
)

// Causes returns all causes in a fixed order.
func Causes() []Cause {
	return []Cause{Oversized, Short, Magic, BadVersion, Cluster, Forged, Malformed, Misdirected, Unknown, Replayed, Unverified}
}

// Text returns a short description of the cause.
func (c Cause) Text() string {
	switch c {
	case Oversized:
		return "too long to be a heartbeat"
	case Short:
		return "too short to be a heartbeat"
	case Magic:
		return "not a picket heartbeat"
	case BadVersion:
		return "uses another version of the heartbeat format"
	case Cluster:
		return "belongs to another cluster"
	case Forged:
		return "not encrypted with a key of this cluster"
	case Malformed:
		return "encrypted with this cluster's key but malformed"
	case Misdirected:
		return "addressed to another node or link"
	case Unknown:
		return "sent by a node that has no link to this one"
	case Replayed:
		return "replayed, too old, or sent before its sender restarted"
	case Unverified:
		return "authentic, but may have been sent before this process started"
	}
	return "unknown cause"
}

// Counters counts accepted and dropped packets. The zero value is ready to use, and it is safe for concurrent
// use.
type Counters struct {
	accepted atomic.Uint64
	dropped  [11]atomic.Uint64
}

// Count is the number of packets that were dropped for one cause.
type Count struct {
	Cause   Cause
	Packets uint64
}

// CountAccepted counts an accepted packet.
func (c *Counters) CountAccepted() { c.accepted.Add(1) }

// CountDropped counts a dropped packet and returns the new count for its cause. It returns 0 if the cause is not one of
// Causes.
func (c *Counters) CountDropped(cause Cause) uint64 {
	for i, x := range Causes() {
		if x == cause {
			return c.dropped[i].Add(1)
		}
	}
	return 0
}

// Accepted returns the number of accepted packets.
func (c *Counters) Accepted() uint64 { return c.accepted.Load() }

// Dropped returns the count for every cause, including zero counts, in the order of Causes.
func (c *Counters) Dropped() []Count {
	out := make([]Count, 0, len(c.dropped))
	for i, x := range Causes() {
		out = append(out, Count{Cause: x, Packets: c.dropped[i].Load()})
	}
	return out
}

// DroppedFor returns the number of packets that were dropped for the given cause.
func (c *Counters) DroppedFor(cause Cause) uint64 {
	for i, x := range Causes() {
		if x == cause {
			return c.dropped[i].Load()
		}
	}
	return 0
}
