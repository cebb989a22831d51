package control

import (
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Operation is a request to change or test the cluster. It is the body of POST /v1/operate. Kind determines
// which other fields apply; README.md lists them for every kind.
type Operation struct {
	// Kind names the operation, for example "group-move", "node-standby" or "apply".
	Kind string `json:"kind"`
	// ID lets the cluster tell a retry from a second command, so that the operation runs only once. Choose a
	// new random ID for each command, and reuse it when you retry. It consists of 1 to 64 lowercase letters,
	// digits and hyphens. README.md lists the few kinds for which deduplication is limited.
	ID string `json:"id,omitempty"`
	// Operator identifies the caller, for example "alice(uid 1000)", "root(uid 0)" or, after sudo,
	// "alice as root(uid 0)". The server derives it from the socket's peer and ignores the client's value.
	Operator string `json:"operator,omitempty"`
	// Node is the node to act on.
	Node string `json:"node,omitempty"`
	// Group is the resource group to act on.
	Group string `json:"group,omitempty"`
	// Resource is the ID of the resource to act on.
	Resource string `json:"resource,omitempty"`
	// Device names a fence device of Node.
	Device string `json:"device,omitempty"`
	// To is the node to which Group is moved.
	To string `json:"to,omitempty"`
	// Reason is the operator's explanation, which is recorded for auditing. It is limited to [MaxReason] bytes.
	Reason string `json:"reason,omitempty"`
	// Confirm repeats the name of Node, as a safeguard for dangerous operations.
	Confirm string `json:"confirm,omitempty"`
	// Typed is true if a person has just entered Confirm at a prompt.
	Typed bool `json:"typed,omitempty"`
	// File is the file name of the cluster configuration in Text. It is used only in messages.
	File string `json:"file,omitempty"`
	// Text is the cluster configuration to apply or check. For some other kinds, it is a witness address or the
	// ID of a token.
	Text string `json:"text,omitempty"`
	// For is the time after which the requested state or the new token expires, at most 366 days. If it is 0, a
	// requested state does not expire. For "apply-unconfirmed", it is the time that is allowed for the
	// confirmation. In JSON, it is a number of nanoseconds.
	For time.Duration `json:"for_ns,omitempty"`
	// DryRun reports what would happen, without changing anything.
	DryRun bool `json:"dry_run,omitempty"`
	// Revision makes a configuration change conditional: if it is not 0, the operation is refused unless that
	// revision is active.
	Revision uint64 `json:"revision,omitempty"`
	// Force overrides safety checks. It applies a configuration even if no node can currently run one of its
	// groups, or if a group is already running where it is not allowed. It moves a group even to a node that
	// appears to lack something that the group needs. It also lets picket demote a primary that was promoted
	// manually.
	Force bool `json:"force,omitempty"`
	// AcceptLoss lets the operation move a primary although that loses data, such as a replication slot. Force does not
	// imply it.
	AcceptLoss bool `json:"accept_loss,omitempty"`
	// Target is the revision to roll back to, or to confirm.
	Target uint64 `json:"target,omitempty"`
	// Loss is the number that identifies the data loss that the operator accepts.
	Loss uint64 `json:"loss,omitempty"`
	// Keep keeps Node drained when it returns from a reboot.
	Keep bool `json:"keep,omitempty"`
	// AllowDown lists the groups that may be down while Node is drained.
	AllowDown []string `json:"allow_down,omitempty"`
	// Drain is the [Drain.Entry] of the drain that the operation continues or withdraws.
	Drain uint64 `json:"drain,omitempty"`
	// Args holds the arguments that a helper program passes to the local replica of Resource, or the seed
	// addresses of "bootstrap-progress".
	Args []string `json:"args,omitempty"`
	// IfUnconfigured makes "apply" change nothing if the cluster has ever had a configuration.
	IfUnconfigured bool `json:"if_unconfigured,omitempty"`
	// Founding is the ID of the agreement from which the seeds founded the cluster. It makes "bootstrap-install"
	// change nothing if the cluster has ever had a bootstrap secret.
	Founding string `json:"founding,omitempty"`
}

// Check validates the limits that apply to every kind of operation, and returns nil if op satisfies them. The
// daemon checks the requirements of each kind separately.
func (op Operation) Check() *Error {
	names := []string{op.ID, op.Node, op.Group, op.Resource, op.To, op.Confirm, op.File, op.Reason}
	switch {
	case len(op.Text) > state.MaxConfigSource:
		return Usage("the cluster configuration is %d bytes long, but the limit is %d", len(op.Text), state.MaxConfigSource)
	case len(op.Reason) > MaxReason:
		return Usage("the reason is %d bytes long, but the limit is %d", len(op.Reason), MaxReason)
	case len(op.ID) > 64 || len(op.File) > 4096 ||
		slices.ContainsFunc(names[1:6], func(s string) bool { return len(s) > MaxSubject }):
		return Usage("a name in the request is too long")
	case op.For < 0 || op.For > 366*24*time.Hour:
		return Usage("invalid duration %v: it must be between 0 and 366 days", op.For)
	case slices.ContainsFunc(names, func(s string) bool { return !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) }):
		return Usage("a value in the request contains control characters")
	}
	return nil
}

// MaxReason is the maximum length of [Operation.Reason], in bytes.
const MaxReason = 500

// Answer is the result of a successful [Operation]. The daemon sends it as soon as the change is committed.
// Which fields are set depends on the kind of operation.
type Answer struct {
	// Changed is true if the operation changed something or, for a dry run, would change something. It is false
	// if the cluster already was in the requested state, and for an operation that only reads.
	Changed bool `json:"changed"`
	// Text tells the operator in one sentence what has changed or what happens next.
	Text string `json:"text"`
	// Warnings lists problems that did not prevent the operation.
	Warnings []string `json:"warnings,omitempty"`
	// Notes lists remarks that do not indicate a problem.
	Notes []string `json:"notes,omitempty"`
	// Down lists the groups that are predicted to have no node to run on after the operation. Waiting or Warnings
	// gives the cause for each.
	Down []string `json:"down,omitempty"`
	// To is the target of a "group-move" operation, which the leader chooses if the operation names none.
	To string `json:"to,omitempty"`
	// Findings lists the requirements of a cluster configuration that individual nodes do not meet. Warnings
	// and Notes contain the same information as sentences.
	Findings []Finding `json:"findings,omitempty"`
	// Exit is the exit code for the helper program that sent a "replica-call" operation.
	Exit int `json:"exit,omitempty"`
	// Examined is true if the nodes were asked to check the requirements of the configuration.
	Examined bool `json:"examined,omitempty"`
	// Index is the Raft log index of the change, or 0 for a dry run. If nothing changed, it is either 0 or the
	// index of a state in which the request is in effect.
	Index uint64 `json:"index,omitempty"`
	// Revision is the revision of the cluster configuration after an "apply" or "apply-check" operation.
	Revision uint64 `json:"revision,omitempty"`
	// PendingConfirmation is set if Revision is rolled back unless it is confirmed in time.
	PendingConfirmation *PendingConfirmation `json:"pending_confirmation,omitempty"`
	// Changes describes each change that applying the configuration makes, in one sentence.
	Changes []string `json:"changes,omitempty"`
	// Steps lists, in order, what the cluster will do because of the new configuration, as far as the planner
	// can predict it.
	Steps []Step `json:"steps,omitempty"`
	// Waiting lists the effects of the operation that cannot happen yet, each with its cause.
	Waiting []Wait `json:"waiting,omitempty"`
	// Drain describes the drain lock after a "node-drain" or "node-undrain" operation, if a node holds it.
	Drain *Drain `json:"drain,omitempty"`
	// Token is the secret that "token-create" or "web-token" has created. It cannot be retrieved later.
	Token string `json:"token,omitempty"`
	// JoinCommand is the command with which a new machine joins the cluster, using Token.
	JoinCommand string `json:"join_command,omitempty"`
	// Expires is when Token expires.
	Expires time.Time `json:"expires,omitzero"`
	// TokenID identifies Token. It is needed to revoke the token.
	TokenID string `json:"token_id,omitempty"`
	// Tokens is the result of "token-list" or "web-list".
	Tokens []Token `json:"tokens,omitempty"`
	// BootstrapSecret is the valid bootstrap secret in the result of "token-list", or nil if there is none.
	BootstrapSecret *BootstrapSecret `json:"bootstrap_secret,omitempty"`
}

// Wait is an effect of an accepted operation that is delayed until its cause is removed. It concerns a group or a node.
type Wait struct {
	// Group is the resource group that is waiting, if the effect concerns a group.
	Group string `json:"group,omitempty"`
	// Node is the node that is waiting, if the effect concerns a node.
	Node string `json:"node,omitempty"`
	// Reason is the cause of the delay.
	Reason ReasonText `json:"reason"`
	// Problem has the causes and the remedy, which match the status if the group is already blocked.
	Problem *reason.Problem `json:"problem,omitempty"`
}

// Token describes a join token or a web UI login that is still valid. It does not contain the secret.
type Token struct {
	// ID identifies the token. It is needed to revoke the token.
	ID string `json:"id"`
	// By is the user who created the token.
	By string `json:"by"`
	// Expires is when the token expires.
	Expires time.Time `json:"expires"`
}

// BootstrapSecret describes the valid bootstrap secret. It does not contain the secret.
type BootstrapSecret struct {
	// ID identifies the secret. It is the beginning of the public key that is derived from it.
	ID string `json:"id"`
	// By is the user who installed the secret.
	By string `json:"by"`
	// Expires is when the secret ceases to be valid. It is omitted until an upgrade from 0.4.0 or earlier has been finalized.
	Expires time.Time `json:"expires,omitzero"`
}

// The values of [Finding.Kind].
const (
	FindingMissing   = "missing"   // Resource of Group would not start on Node
	FindingFence     = "fence"     // Node cannot use the fence device Device, or its own "watchdog"
	FindingUnchecked = "unchecked" // Node was not queried or did not respond
)

// Finding is a requirement of a cluster configuration that one node does not meet, or that could not be
// checked.
type Finding struct {
	// Kind is [FindingMissing], [FindingFence] or [FindingUnchecked].
	Kind string `json:"kind"`
	// Node is the node that was checked.
	Node string `json:"node"`
	// Group is the resource group concerned, if any.
	Group string `json:"group,omitempty"`
	// Resource is the ID of the resource concerned, if any.
	Resource string `json:"resource,omitempty"`
	// Device is the fence device concerned, if any.
	Device string `json:"device,omitempty"`
	// Line is the relevant line of the configuration, or 0 if it is unknown.
	Line int `json:"line,omitempty"`
	// Text describes the problem.
	Text string `json:"text"`
}

// MaxSubject is the maximum length of a name in a request, in bytes.
const MaxSubject = 256

// The values of [Drain.State].
const (
	DrainDraining  = "draining"  // the node's groups are moving, so it must not go down yet
	DrainDrained   = "drained"   // the node runs nothing, or is down
	DrainSuspended = "suspended" // a group needs the node, so it must not go down
	DrainReturning = "returning" // the node is back, and the lock is released when it is healthy
)

// Drain describes the drain lock, which gives one node at a time the right to go down.
type Drain struct {
	// Node is the node that holds the lock.
	Node string `json:"node"`
	// State is [DrainDraining], [DrainDrained], [DrainSuspended] or [DrainReturning].
	State string `json:"state"`
	// Entry identifies this drain. It is the Raft log index at which the node acquired the lock.
	Entry uint64 `json:"entry"`
	// Since is when the node acquired the lock, and Operator is the user who requested that.
	Since    time.Time `json:"since,omitzero"`
	Operator string    `json:"operator"`
	// Keep is true if the node's return does not release the lock.
	Keep bool `json:"keep,omitempty"`
	// AllowDown lists the groups that may be down while the node is drained.
	AllowDown []string `json:"allow_down,omitempty"`
}
