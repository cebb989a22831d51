package control

import (
	"slices"
	"time"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/state"
)

// Operation is one change, as it is posted to /v1/operate.
type Operation struct {
	// Kind is one of those in README.md; each is a verb of operate.
	Kind string `json:"kind"`
	// ID is a random name the client gives to one command of a user, so that a repeat after a time-out
	// can be told from a second command. 1 to 64 bytes of a-z, 0-9 and '-'.
	ID string `json:"id,omitempty"`
	// Operator is who asks, "root(uid 0)": filled by the server from the socket's peer credentials
	// (unix(7), SO_PEERCRED). What a client writes here is ignored.
	Operator string `json:"operator,omitempty"`
	Node     string `json:"node,omitempty"`
	Group    string `json:"group,omitempty"`
	Resource string `json:"resource,omitempty"`
	// Device is a fence device of Node.
	Device string `json:"device,omitempty"`
	To     string `json:"to,omitempty"`
	// Reason is the operator's own words, at most MaxReason bytes, for the audit.
	Reason string `json:"reason,omitempty"`
	// Confirm is the node's name, typed once more by the operator. Typed says that he typed it at a prompt just now.
	Confirm string `json:"confirm,omitempty"`
	Typed   bool   `json:"typed,omitempty"`
	// File is the name of the applied file, for messages; Text its content.
	File string `json:"file,omitempty"`
	Text string `json:"text,omitempty"`
	// For is how long what is wanted lasts, in nanoseconds; 0: no end.
	For time.Duration `json:"for_ns,omitempty"`
	// DryRun asks what would happen and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// Revision makes the change conditional: refused unless this revision is in force. 0: no condition.
	Revision uint64 `json:"revision,omitempty"`
	// Force applies a file also where no node can run one of its groups now, or one runs already where it must not.
	// It moves a group also to a node that seems to lack what it needs, and lets picket demote a primary that was
	// promoted by hand.
	Force bool `json:"force,omitempty"`
	// Target is the revision to go back to.
	Target uint64 `json:"target,omitempty"`
	// Loss is the number of the loss of data that is accepted.
	Loss uint64 `json:"loss,omitempty"`
	// Args are what a program asks of this node's copy of Resource.
	Args []string `json:"args,omitempty"`
}

// Check reports what is wrong with an operation of any kind, or nil. What a kind needs its verb knows (operate).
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
	case slices.ContainsFunc(names, func(s string) bool { return !utf8.ValidString(s) || hasControlChars(s) }):
		return Usage("a value in the request contains control characters")
	}
	return nil
}

func hasControlChars(s string) bool {
	for _, r := range s {
		if r < ' ' || r == 0x7f || r >= 0x80 && r < 0xa0 {
			return true
		}
	}
	return false
}

// Truncate shortens what a client sent, for an error that quotes it.
func Truncate(s string, n int) string {
	if len(s) > n {
		return s[:n] + "..."
	}
	return s
}

// MaxReason is the longest Operation.Reason, in bytes.
const MaxReason = 500

// Answer is what an operation answers once it is committed.
type Answer struct {
	// Text is one sentence for the operator: what is now so, or what happens next.
	Text     string   `json:"text"`
	Warnings []string `json:"warnings,omitempty"`
	// Notes are worth knowing and no fault. Findings are what nodes miss of a cluster file, one by one: Warnings and
	// Notes say the same.
	Notes    []string  `json:"notes,omitempty"`
	Findings []Finding `json:"findings,omitempty"`
	// Exit is the exit code of the program that has asked a copy.
	Exit int `json:"exit,omitempty"`
	// Examined says that the nodes were asked.
	Examined bool `json:"examined,omitempty"`
	// Index is the log index of the change, 0 for a dry run.
	Index uint64 `json:"index,omitempty"`
	// Revision is the revision of the cluster file after the change (apply, apply-check).
	Revision uint64 `json:"revision,omitempty"`
	// Changes says, one sentence each, what an apply changes ("group web: move is not needed ...").
	Changes []string `json:"changes,omitempty"`
	// Steps are what an apply makes the cluster do, in order, as far as the planner decides it.
	Steps []Step `json:"steps,omitempty"`
	// Waiting lists the effects of the operation that cannot happen yet, each with its cause.
	Waiting []Wait `json:"waiting,omitempty"`
	// Token, JoinCommand and Expires are the answer to token-create. The token is shown only here.
	Token       string    `json:"token,omitempty"`
	JoinCommand string    `json:"join_command,omitempty"`
	Expires     time.Time `json:"expires,omitzero"`
	// TokenID is the ID of Token, by which it is revoked.
	TokenID string `json:"token_id,omitempty"`
	// Tokens are the answer to token-list and web-list.
	Tokens []Token `json:"tokens,omitempty"`
}

// Wait is an effect of an accepted operation that is delayed until its cause is removed. It concerns a group or a node.
type Wait struct {
	Group  string     `json:"group,omitempty"`
	Node   string     `json:"node,omitempty"`
	Reason ReasonText `json:"reason"`
}

// Token describes a join token or a login to the page that still works. It holds no secret.
type Token struct {
	ID      string    `json:"id"`
	By      string    `json:"by"`
	Expires time.Time `json:"expires"`
}

// Kinds of findings.
const (
	FindingMissing   = "missing"   // what would keep Resource of Group from starting on Node
	FindingFence     = "fence"     // what keeps Node from using the fence device Device, or its own "watchdog"
	FindingUnchecked = "unchecked" // why Node was not asked, or did not answer
)

// Finding is one thing that one node lacks of what a cluster file needs.
type Finding struct {
	Kind     string `json:"kind"`
	Node     string `json:"node"`
	Group    string `json:"group,omitempty"`
	Resource string `json:"resource,omitempty"`
	Device   string `json:"device,omitempty"`
	// Line is where it stands in the file, 0 where that is not known.
	Line int    `json:"line,omitempty"`
	Text string `json:"text"`
}
