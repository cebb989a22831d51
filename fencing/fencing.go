// Package fencing defines the contract between the code that decides to fence a node and the devices that power
// it off. The package is pure: it reads no clock, opens no file or connection and starts no process, so the
// state machine can import it and evaluate a [Report] identically on every node. The device implementations are
// in the subpackages.
package fencing

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/picket-ha/picket/internal/display"
)

// Op is a power operation. All operations are idempotent: a BMC that receives a command twice, because a
// response was lost, must end up in the same state. Power cycle and reset are deliberately missing, because a
// lost response would make them run again and a later "on" reading proves nothing.
type Op string

// The power operations.
const (
	OpOff Op = "off" // IPMI chassis control 0, power down (IPMI 2.0 section 28.3)
	OpOn  Op = "on"  // IPMI chassis control 1, power up
)

// Identity states how certain it is that a device controls the intended node.
type Identity string

// The Identity values, from most to least certain.
const (
	// IdentityMatched means that the device reported its machine's UUID in the same session, and the UUID is
	// the node's.
	IdentityMatched Identity = "matched"
	// IdentityTrusted means that the configuration declares the device to be the right one, which replaces a
	// UUID match.
	IdentityTrusted Identity = "trusted"
	// IdentityUnproven means that the device reports no usable UUID, or that the node has never declared one.
	IdentityUnproven Identity = "unproven"
	// IdentityMismatch means that the device reported another machine's UUID. No power command is ever sent to
	// such a device.
	IdentityMismatch Identity = "mismatch"
)

// Outcome is the result of one power attempt.
type Outcome string

// The Outcome values. Only OutcomeOff can become evidence that a node is down.
const (
	OutcomeOff     Outcome = "off"     // the status was off at least twice in a row
	OutcomeOn      Outcome = "on"      // the status was on
	OutcomeFailed  Outcome = "failed"  // the device was silent, refused, or did not act
	OutcomeRefused Outcome = "refused" // the gate refused or the identity mismatched; no command followed
	OutcomeExpired Outcome = "expired" // the deadline passed; a command may or may not have arrived
)

// Limits on a [Report]. They keep the Raft log entry of an attempt small, whatever a device returns.
const (
	// MaxDetail is the maximum length of Report.Detail, in bytes.
	MaxDetail = 200
	// MaxSent is the maximum number of power commands that one attempt may send.
	MaxSent = 3
	// NeedOffReadings is the number of consecutive "off" readings that OutcomeOff requires.
	NeedOffReadings = 2
)

// Report describes one power attempt on one device. It is stored in the Raft log as JSON, with durations in
// nanoseconds.
type Report struct {
	// Op is the operation that was requested.
	Op Op `json:"op"`
	// Outcome is the result of the attempt.
	Outcome Outcome `json:"outcome"`
	// Detail is a human-readable sentence of at most MaxDetail bytes. It never contains a secret.
	Detail string `json:"detail,omitempty"`
	// GUID is the machine UUID that the device reported in this session (for a BMC, by Get System GUID, IPMI
	// 2.0 section 22.14). It is in the byte order that the device sent, formatted as 8-4-4-4-12 lowercase hex,
	// and is empty if it could not be read. Compare it with MatchUUID, never with ==.
	GUID string `json:"guid,omitempty"`
	// Identity states whether the device is known to control the intended node.
	Identity Identity `json:"identity"`
	// OffReadings is the number of consecutive "off" readings at the end of the attempt, after the last
	// command.
	OffReadings int `json:"off_readings"`
	// AlreadyOff is true if the first reading was off and no reading was on, which means that no command of
	// this attempt powered the machine off.
	AlreadyOff bool `json:"already_off,omitempty"`
	// Sent is the number of power commands that were transmitted, excluding retransmissions. It includes
	// commands that were never answered.
	Sent int `json:"sent"`
	// Took is the duration of the whole attempt. Login is the time until the session was open. Power is the
	// time from the first power command, or from the first reading if no command was needed, until the end.
	Took  time.Duration `json:"took_ns"`
	Login time.Duration `json:"login_ns"`
	Power time.Duration `json:"power_ns"`
}

// Check returns an error if the report is malformed or inconsistent. Call it on every report from another node
// before using any field. It checks the bounds of every field, and it rejects an "off" outcome that has fewer
// than NeedOffReadings readings or an identity mismatch.
func (r Report) Check() error {
	switch {
	case r.Op != OpOff && r.Op != OpOn:
		return fmt.Errorf("fence report: unknown operation %q: want off or on", display.Truncate(string(r.Op), 40))
	case !r.Outcome.isKnown():
		return fmt.Errorf("fence report: unknown outcome %q", display.Truncate(string(r.Outcome), 40))
	case !r.Identity.isKnown():
		return fmt.Errorf("fence report: unknown identity %q", display.Truncate(string(r.Identity), 40))
	case len(r.Detail) > MaxDetail:
		return fmt.Errorf("fence report: detail is %d bytes long, but the limit is %d", len(r.Detail), MaxDetail)
	case !utf8.ValidString(r.Detail):
		return errors.New("fence report: detail is not valid UTF-8")
	case r.Sent < 0 || r.Sent > MaxSent:
		return fmt.Errorf("fence report: %d commands sent, but the range is 0 to %d", r.Sent, MaxSent)
	case r.OffReadings < 0:
		return fmt.Errorf("fence report: invalid number of off readings: %d", r.OffReadings)
	case r.Took < 0 || r.Login < 0 || r.Power < 0:
		return errors.New("fence report: a duration is negative")
	}
	if r.GUID != "" {
		if c, err := CanonicalUUID(r.GUID); err != nil || c != r.GUID {
			return fmt.Errorf("fence report: guid %q is not in canonical form", display.Truncate(r.GUID, 40))
		}
	}
	return r.checkConsistency()
}

// checkConsistency rejects combinations of fields that a correct device cannot report.
func (r Report) checkConsistency() error {
	switch {
	case r.Outcome == OutcomeOff && r.Op != OpOff, r.Outcome == OutcomeOn && r.Op != OpOn:
		return fmt.Errorf("fence report: outcome %q cannot result from operation %q", r.Outcome, r.Op)
	case r.Outcome == OutcomeOff && r.OffReadings < NeedOffReadings:
		return fmt.Errorf("fence report: outcome off with %d off readings, but %d consecutive readings are required",
			r.OffReadings, NeedOffReadings)
	case r.Outcome == OutcomeOff && r.Sent == 0 && !r.AlreadyOff:
		return errors.New("fence report: outcome off, but no command was sent and the machine was not already off")
	case r.Identity == IdentityMismatch && (r.Outcome == OutcomeOff || r.Outcome == OutcomeOn || r.Sent > 0):
		return errors.New("fence report: a device of another machine was used")
	case r.Identity == IdentityMatched && r.GUID == "":
		return errors.New("fence report: identity matched, but no guid was read")
	}
	return nil
}

func (o Outcome) isKnown() bool {
	switch o {
	case OutcomeOff, OutcomeOn, OutcomeFailed, OutcomeRefused, OutcomeExpired:
		return true
	}
	return false
}

func (i Identity) isKnown() bool {
	switch i {
	case IdentityMatched, IdentityTrusted, IdentityUnproven, IdentityMismatch:
		return true
	}
	return false
}

// Gate authorizes a power command. A device calls it immediately before each command and does not send the
// command if it returns an error. This prevents late commands: the caller uses the gate to check that its
// leadership and the decision to fence are still valid. A Gate must return when ctx is done.
type Gate func(ctx context.Context) error

// Status is the result of querying a device without sending a power command.
type Status struct {
	On       bool
	GUID     string // same format as Report.GUID
	Identity Identity
	Took     time.Duration // time from the call to the response
}

// Device controls the power of one node. An implementation must be safe for concurrent use.
type Device interface {
	// Describe returns a human-readable name for the device, such as "ipmi 10.0.0.1:623 as admin". The name
	// contains no secrets.
	Describe() string
	// Verify logs in and reads the identity and the power status. It sends no power command. If the identity
	// does not match, Verify returns both the status that it read and an error.
	Verify(ctx context.Context) (Status, error)
	// Power performs one operation and reads the power status back. It calls gate immediately before each power
	// command. It never panics, and it returns at most 100 ms after ctx's deadline.
	Power(ctx context.Context, op Op, gate Gate) Report
}

// ClipDetail converts s to a valid Report.Detail: a single line of valid UTF-8 with at most MaxDetail bytes.
func ClipDetail(s string) string { return display.Fit(display.Line(s), MaxDetail) }
