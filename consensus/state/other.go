package state

import (
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

// Other describes a resource or fence device whose type has no dedicated field in the log. Only the type's own
// package interprets Options. The other fields hold what the state machine needs to know, so that it treats all
// types alike and can apply an entry even if this version cannot run the type.
type Other struct {
	Kind    string          `json:"kind"`
	Options json.RawMessage `json:"options"`
	// Settings holds the options of a replicated resource that it applies while it runs. Unlike a change of Options, a
	// change of Settings restarts nothing.
	Settings json.RawMessage `json:"settings,omitempty"`
	// Format is the log format that Options requires, if the type itself is older. It keeps the options from versions
	// that could not decode them.
	Format int `json:"format,omitempty"`
	// Claims lists the objects that a resource uses, in addition to its own ID.
	Claims []Claim `json:"claims,omitempty"`
	// Trusted is the operator's assertion that a fence device belongs to its node.
	Trusted bool `json:"trusted,omitempty"`
	// Timeout is the time allowed for one power attempt, for a fence device that needs longer than the default.
	Timeout time.Duration `json:"timeout,omitempty"`
}

// NewOther returns an Other of the given kind. The options must survive a JSON round trip unchanged. NewOther
// panics if they cannot be encoded.
func NewOther(kind string, options any) *Other {
	b, err := json.Marshal(options)
	if err != nil {
		panic(fmt.Sprintf("the options of %s: %v", kind, err)) // This is a programming error that no input can cause.
	}
	return &Other{Kind: kind, Options: b}
}

// DecodeOptions decodes o.Options into the value that options points to. Unknown fields are errors.
func (o *Other) DecodeOptions(options any) error { return unmarshalStrict(o.Options, options) }

// Kind returns the name of the device's type, which is also the prefix of its ID.
func (d FenceDevice) Kind() string {
	switch {
	case d.IPMI != nil:
		return "ipmi"
	case d.Other != nil:
		return d.Other.Kind
	}
	return ""
}

// Trusted reports whether the operator has asserted that the device powers its node, which replaces the
// identity check.
func (d FenceDevice) Trusted() bool {
	return d.IPMI != nil && d.IPMI.TrustIdentity || d.Other != nil && d.Other.Trusted
}

// OptionsKey returns all settings of the device except its ID and level, as a string that is suitable for
// comparison.
func (d FenceDevice) OptionsKey() string {
	d.ID, d.Level = "", 0
	b, err := json.Marshal(d)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// SameOptions reports whether d and o are the same device, ignoring their IDs and levels.
func (d FenceDevice) SameOptions(o FenceDevice) bool {
	return d.Kind() != "" && reflect.DeepEqual(d.IPMI, o.IPMI) && reflect.DeepEqual(d.Other, o.Other)
}
