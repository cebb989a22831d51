package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
)

// Version is the version of the encoding of entries, and of snapshots before format 8. The decoders reject an
// unknown version instead of guessing its meaning.
const Version = 1

// MaxEntry is the size limit of an encoded entry, in bytes. It is large enough for a complete configuration
// with its source text.
const MaxEntry = 8 << 20

const entryMagic = 'P'

// Encode encodes an entry as the magic byte 'P', the version byte, the kind byte, and a JSON object with the
// time, command and ID. The encoding must not change, and golden files verify that.
func Encode(e Entry) ([]byte, error) {
	if e.Cmd == nil {
		return nil, fmt.Errorf("encode entry: no command")
	}
	number := kindByType[reflect.TypeOf(e.Cmd)]
	if number == 0 {
		return nil, fmt.Errorf("encode entry: %T has no registered kind and could not be decoded", e.Cmd)
	}
	body, err := json.Marshal(struct {
		At  int64   `json:"at"`
		Cmd Command `json:"cmd"`
		ID  string  `json:"id,omitempty"`
	}{e.At, e.Cmd, e.ID})
	if err != nil {
		return nil, fmt.Errorf("encode entry: %w", err)
	}
	if len(body)+3 > MaxEntry {
		return nil, fmt.Errorf("encode entry: %d bytes exceed the limit of %d", len(body)+3, MaxEntry)
	}
	return append([]byte{entryMagic, Version, number}, body...), nil
}

// Decode decodes an entry strictly: unknown fields, kinds or versions and trailing bytes are errors. The caller
// must stop the process if a committed entry cannot be decoded (rule 17).
func Decode(b []byte) (Entry, error) { return new(Decoder).Decode(b) }

// Decoder decodes many entries with one buffer. The zero value is ready to use, and must not be copied afterward.
type Decoder struct {
	input bytes.Reader
	json  *json.Decoder // reads from input and has nothing buffered; may be nil
}

// Decode is like the function Decode. The result does not depend on earlier calls.
func (d *Decoder) Decode(b []byte) (Entry, error) {
	switch {
	case len(b) < 3 || b[0] != entryMagic:
		return Entry{}, fmt.Errorf("decode entry: not a picket entry")
	case len(b) > MaxEntry:
		return Entry{}, fmt.Errorf("decode entry: %d bytes exceed the limit of %d", len(b), MaxEntry)
	case b[1] != Version:
		return Entry{}, fmt.Errorf("decode entry: format %d is not supported (this version supports %d): upgrade picket on this node", b[1], Version)
	}
	if b[2] == 0 || int(b[2]) > NewestKind {
		return Entry{}, fmt.Errorf("decode entry: kind %d is not supported by this version: upgrade picket on this node", b[2])
	}
	e, err := commands[b[2]].decode(d, b[3:])
	if err != nil {
		return Entry{}, fmt.Errorf("decode entry of kind %d: %w", b[2], err)
	}
	return e, nil
}

// unmarshalStrict decodes exactly one JSON object into v and rejects unknown fields. It also rejects null and
// empty input, which would leave v unchanged and so yield a zero command that was never committed.
func unmarshalStrict(b []byte, v any) error { return new(Decoder).unmarshal(b, v) }

func (d *Decoder) unmarshal(b []byte, v any) error {
	if len(b) == 0 || b[0] != '{' {
		return fmt.Errorf("not a JSON object")
	}
	d.input.Reset(b)
	stream := d.json
	if d.json = nil; stream == nil {
		stream = json.NewDecoder(&d.input)
		stream.DisallowUnknownFields()
	}
	begin := stream.InputOffset()
	if err := stream.Decode(v); err != nil {
		return err
	}
	rest := b[stream.InputOffset()-begin:]
	if len(bytes.TrimLeft(rest, " \t\r\n")) > 0 {
		return fmt.Errorf("trailing bytes")
	}
	if len(rest) == 0 {
		d.json = stream
	}
	return nil
}

// EncodeState encodes the complete state as a snapshot that DecodeState can read. Equal states produce equal
// bytes.
func EncodeState(s State) ([]byte, error) {
	b, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("encode state: %w", err)
	}
	return append([]byte{entryMagic, snapshotVersion(s.Format), 0}, b...), nil
}

// snapshotVersion returns the version byte of a snapshot, which from format 8 on is the enabled format. A
// snapshot replaces the Raise entry that would stop an older program, and it may contain no field unknown to
// that program. Without this byte, the program would continue under different rules than the other nodes.
func snapshotVersion(format int) byte {
	if format < 8 {
		return Version
	}
	return byte(format)
}

// DecodeState decodes a snapshot written by EncodeState. It rejects unknown fields, unknown versions and
// trailing bytes.
func DecodeState(b []byte) (State, error) {
	if len(b) < 3 || b[0] != entryMagic || b[2] != 0 {
		return State{}, fmt.Errorf("decode state: not a picket snapshot")
	}
	if b[1] != snapshotVersion(min(int(b[1]), Format)) {
		return State{}, fmt.Errorf("decode state: format %d is not supported (this version supports up to %d): upgrade picket on this node", b[1], Format)
	}
	var s State
	if err := unmarshalStrict(b[3:], &s); err != nil {
		return State{}, fmt.Errorf("decode state: %w", err)
	}
	for i := range s.Groups {
		s.Groups[i].aliasHeldToConfig(s.Config.Group(s.Groups[i].Name))
	}
	return s, nil
}

// Digest returns the hex SHA-256 hash of the encoded state. It is the same on every node at the same log index.
func (s State) Digest() string {
	b, err := EncodeState(s)
	if err != nil {
		return "unencodable: " + err.Error()
	}
	h := sha256.Sum256(b)
	return hex.EncodeToString(h[:])
}
