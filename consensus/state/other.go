package state

import (
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

// Other is a resource or a fence device of a kind that the log has no field of its own for. Its
// options are the affair of its package; what the state machine has to know stands beside them, so that it judges every
// kind alike, and an entry of a kind that this version does not run can be read.
type Other struct {
	Kind    string          `json:"kind"`
	Options json.RawMessage `json:"options"`
	// Claims are what a resource uses, beside itself.
	Claims []Claim `json:"claims,omitempty"`
	// Trusted is the operator's word that a fence device belongs to its node.
	Trusted bool `json:"trusted,omitempty"`
	// Timeout is how long one power attempt with a fence device may take, where the usual time is not enough.
	Timeout time.Duration `json:"timeout,omitempty"`
}

// NewOther keeps the options of a kind: a value that JSON gives back as it was.
func NewOther(kind string, options any) *Other {
	b, err := json.Marshal(options)
	if err != nil {
		panic(fmt.Sprintf("the options of %s: %v", kind, err)) // a type that JSON does not know: no input leads here
	}
	return &Other{Kind: kind, Options: b}
}

// DecodeOptions gives the options back.
func (o *Other) DecodeOptions(options any) error { return unmarshalStrict(o.Options, options) }

// Kind names the device's kind, as its id begins.
func (d FenceDevice) Kind() string {
	switch {
	case d.IPMI != nil:
		return "ipmi"
	case d.Other != nil:
		return d.Other.Kind
	}
	return ""
}

// Trusted reports whether the operator's word stands in for the proof that the device powers its node.
func (d FenceDevice) Trusted() bool {
	return d.IPMI != nil && d.IPMI.TrustIdentity || d.Other != nil && d.Other.Trusted
}

// Options are all that makes the device what it is, whatever its id and level, as text that can be compared.
func (d FenceDevice) Options() string {
	d.ID, d.Level = "", 0
	b, err := json.Marshal(d)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// SameOptions reports whether two devices are one, whatever their ids and levels.
func (d FenceDevice) SameOptions(o FenceDevice) bool {
	return d.Kind() != "" && reflect.DeepEqual(d.IPMI, o.IPMI) && reflect.DeepEqual(d.Other, o.Other)
}
