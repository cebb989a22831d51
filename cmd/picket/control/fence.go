package control

import (
	"time"
)

// FenceRecord describes one fencing operation: the decision to fence a node, the attempts and the outcome. GET
// /v1/fence-history returns a list of them.
type FenceRecord struct {
	// Intent is the index of the Raft log entry that marked the node for fencing. It identifies the operation.
	Intent uint64 `json:"intent"`
	// Node is the node that was marked for fencing.
	Node string `json:"node"`
	// BootID identifies the boot of Node that the operation targets.
	BootID string `json:"boot_id"`
	// Code is the reason code for fencing the node.
	Code string `json:"code"`
	// Text explains why the node was marked for fencing.
	Text string `json:"text"`
	// State is "open", "confirmed" or "withdrawn".
	State string `json:"state"`
	// Opened is when the node was marked for fencing.
	Opened time.Time `json:"opened,omitzero"`
	// Closed is when the operation was confirmed or withdrawn.
	Closed time.Time `json:"closed,omitzero"`
	// Attempts lists the uses of fence devices.
	Attempts []FenceAttempt `json:"attempts"`
	// Evidence is how the node was confirmed down: "power-off", "watchdog", "rebooted" or "human". It is empty
	// while the operation is open.
	Evidence string `json:"evidence,omitempty"`
	// EvidenceText describes the evidence for a person.
	EvidenceText string `json:"evidence_text,omitempty"`
	// BoundS is the number of seconds after which the node's watchdog is certain to have reset it, as fixed
	// when the operation was opened. BoundS, BoundSum and BoundTick are absent if the watchdog does not count
	// as evidence.
	BoundS float64 `json:"bound_s,omitempty"`
	// BoundSum shows how BoundS was calculated.
	BoundSum string `json:"bound_sum,omitempty"`
	// BoundTick is the index of the Raft log entry from which BoundS is measured. Except in old log formats, it
	// equals Intent.
	BoundTick uint64 `json:"bound_tick,omitempty"`
	// Operator is the user who requested or manually confirmed the operation, if any.
	Operator string `json:"operator,omitempty"`
	// Reason is the explanation that the operator gave.
	Reason string `json:"reason,omitempty"`
	// Drill is set only if the operation is a fencing test ("picket fence drill").
	Drill *Drill `json:"drill,omitempty"`
}

// The values of [Drill.State].
const (
	DrillRunning = "running"
	DrillOK      = "ok"     // the node was powered off and has returned
	DrillFailed  = "failed" // the node was not powered off, or has not returned
)

// Drill is the progress or the result of a fencing test, which really powers a node off and on again.
type Drill struct {
	// Node is the node that is powered off.
	Node string `json:"node"`
	// Devices lists the tested fence device and the other devices of its level, which are used together.
	Devices []string `json:"devices"`
	// State is [DrillRunning], [DrillOK] or [DrillFailed].
	State string `json:"state"`
	// Text states in one sentence what the test is waiting for, what it measured or what went wrong.
	Text string `json:"text"`
	// Action is what the operator has to do, if anything.
	Action string `json:"action,omitempty"`
	// LoginMS is how long the executing node took to log in to the device. Like the following durations, it is
	// in milliseconds, and is 0 if unknown.
	LoginMS int64 `json:"login_ms,omitempty"`
	// OffMS is the time from the power-off command until the device had reported twice that the power was off.
	OffMS int64 `json:"off_ms,omitempty"`
	// OnMS is the time until the power was on again.
	OnMS int64 `json:"on_ms,omitempty"`
	// BackMS is the time from power-on until the node announced itself to the cluster.
	BackMS int64 `json:"back_ms,omitempty"`
}

// FenceAttempt is one use of a fence device in a fencing operation.
type FenceAttempt struct {
	// Device is the name of the fence device.
	Device string `json:"device"`
	// Level is the device's fencing level. Devices of the same level are used together.
	Level int `json:"level"`
	// Executor is the node that operated the device.
	Executor string `json:"executor"`
	// Outcome is "running", "off", "failed" or "expired".
	Outcome string `json:"outcome"`
	// Text gives details of the outcome.
	Text string `json:"text,omitempty"`
	// Began is when the attempt started.
	Began time.Time `json:"began,omitzero"`
	// TookMS is the duration of the attempt in milliseconds, or 0 while it is running.
	TookMS int64 `json:"took_ms,omitempty"`
}
