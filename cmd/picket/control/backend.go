// Package control is the daemon's control socket: HTTP and JSON over a unix socket. It has the wire types, the server,
// the client and the log of events. README.md is the contract: fields and routes may be added, never renamed or
// removed.
package control

import (
	"context"
)

// Backend is what a running node offers through the socket. The daemon implements it. Every method
// may be called from many goroutines at once and returns soon after ctx ends.
//
// Errors: a method returns *Error (see Refused, Unavailable, Usage) when the caller can do something
// about it; any other error is reported as an internal one.
type Backend interface {
	// Status returns what this node knows now. It works without a leader and without quorum: what is
	// old says so by its age.
	Status(ctx context.Context) (Status, error)
	// Why explains a group or a node by its name: a verdict, then one line per node. An unknown subject
	// is a Usage error that lists the known names.
	Why(ctx context.Context, subject string) (Explanation, error)
	// Events calls emit for each kept event with Seq > since, oldest first, and with follow goes on
	// until ctx ends or emit fails. It calls emit with no lock held: emit writes to the client and may
	// take up to the server's write timeout before it returns ErrSlowClient. EventLog implements this.
	Events(ctx context.Context, since uint64, follow bool, emit func(Event) error) error
	// FenceHistory returns the fences that the log holds, oldest first.
	FenceHistory(ctx context.Context) ([]FenceRecord, error)
	// Config returns the cluster file of a revision, as the operator wrote it; 0 is the one in force. A
	// revision that is not remembered is a Refused error.
	Config(ctx context.Context, revision uint64) (ConfigText, error)
	// ConfigHistory returns the applied cluster files that are remembered, oldest first.
	ConfigHistory(ctx context.Context) ([]ConfigRevision, error)
	// Alerts returns who is told what is wrong, and what was told last, by this node's log.
	Alerts(ctx context.Context) (Alerts, error)
	// Simulate says what would happen if nodes died now. It needs a leader.
	Simulate(ctx context.Context, q SimulateQuery) (Forecast, error)
	// Shadow says what another cluster manager did, and what picket would have done. A cluster that is no shadow
	// cluster is a Refused error.
	Shadow(ctx context.Context) (Shadow, error)
	// Local returns what this node measures and knows of its own machine; it asks the others what only
	// they know, and says which answered.
	Local(ctx context.Context) (Local, error)
	// Metrics returns what this node measures, in the Prometheus text format (version 0.0.4).
	Metrics(ctx context.Context) ([]byte, error)
	// Check says what is wrong with the shape of an operation, or nil: whether its kind is known, and has what it
	// needs.
	Check(op Operation) *Error
	// ForOperators reports whether operators, who are not root, may do operations of that kind.
	ForOperators(kind string) bool
	// Operate carries out every change. The server has already filled Operator and refused callers who
	// may not change anything. The answer comes after the change is committed (not after its effects).
	Operate(ctx context.Context, op Operation) (Answer, error)
}
