package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
)

// Version is the format of entries and snapshots. A newer one is refused, never guessed at.
const Version = 1

// MaxEntry is the largest encoded entry, in bytes: room for a whole configuration with its source.
const MaxEntry = 8 << 20

const entryMagic = 'P'

// Encode renders an entry: magic 'P', version, kind, then the command as JSON with its time. The
// bytes are stable: golden files hold them.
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

// Decode parses an entry strictly: unknown fields, kinds or versions and trailing bytes are errors. A
// committed entry that does not decode must stop the process (rule 17).
func Decode(b []byte) (Entry, error) {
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
	var env struct {
		At  int64           `json:"at"`
		Cmd json.RawMessage `json:"cmd"`
		ID  string          `json:"id"`
	}
	if err := unmarshalStrict(b[3:], &env); err != nil {
		return Entry{}, fmt.Errorf("decode entry of kind %d: %w", b[2], err)
	}
	cmd, err := commands[b[2]].decode(env.Cmd)
	if err != nil {
		return Entry{}, fmt.Errorf("decode entry of kind %d: command: %w", b[2], err)
	}
	return Entry{At: env.At, Cmd: cmd, ID: env.ID}, nil
}

// unmarshalStrict parses one JSON object. A null, or nothing at all, is not one: it would leave v as it is,
// and a command of zeros is not what somebody committed.
func unmarshalStrict(b []byte, v any) error {
	if len(b) == 0 || b[0] != '{' {
		return fmt.Errorf("not a JSON object")
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	if _, err := d.Token(); err != io.EOF {
		return fmt.Errorf("trailing bytes")
	}
	return nil
}

// EncodeState renders the whole state for a snapshot; DecodeState reads it back. Equal states give
// equal bytes.
func EncodeState(s State) ([]byte, error) {
	b, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("encode state: %w", err)
	}
	return append([]byte{entryMagic, snapshotVersion(s.Format), 0}, b...), nil
}

// snapshotVersion is the format in force, from format 8 on. A snapshot takes the place of the Raise on which an older
// program would end, and need not have a field that it does not know: it would go on, by other rules than the others.
func snapshotVersion(format int) byte {
	if format < 8 {
		return Version
	}
	return byte(format)
}

// DecodeState parses what EncodeState wrote, strictly.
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
		s.Groups[i].shareResourceSlice(s.Config.Group(s.Groups[i].Name))
	}
	return s, nil
}

// Digest is the hex SHA-256 of the encoded state: equal on every node at an equal index.
func (s State) Digest() string {
	b, err := EncodeState(s)
	if err != nil {
		return "unencodable: " + err.Error()
	}
	h := sha256.Sum256(b)
	return hex.EncodeToString(h[:])
}
