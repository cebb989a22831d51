package node

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
)

// OlderThanLog is the former name of [LogTooNewMessage].
//
// Deprecated: Use [LogTooNewMessage] instead.
const OlderThanLog = LogTooNewMessage

// Agreed is the former name of [Reloader.Prepared].
//
// Deprecated: Use [Reloader.Prepared] instead.
func (r *Reloader) Agreed() <-chan struct{} { return r.Prepared() }

// Hears is the former name of [Reloader.HearsPeers].
//
// Deprecated: Use [Reloader.HearsPeers] instead.
func (r *Reloader) Hears(ctx context.Context) bool { return r.HearsPeers(ctx) }

// Touches is the former name of [Node.CanModifyMachine].
//
// Deprecated: Use [Node.CanModifyMachine] instead.
func (n *Node) Touches() bool { return n.CanModifyMachine() }

// Unlinked is the former name of [DevVersion].
//
// Deprecated: Use [DevVersion] instead.
const Unlinked = DevVersion

// Check is the former name of [CheckFiles].
//
// Deprecated: Use [CheckFiles] instead.
func Check(p config.Paths) error { return CheckFiles(p) }

// ReplayDecision is the former name of [NewDecisionReplayer].
//
// Deprecated: Use [NewDecisionReplayer] instead.
func ReplayDecision(version string) func(config.Paths, string) (control.Replay, error) {
	return NewDecisionReplayer(version)
}

// Take is the former name of Acquire.
//
// Deprecated: Use Acquire instead.
func (l *reloadLock) Take(ctx context.Context) error { return l.Acquire(ctx) }

// Drop is the former name of Release.
//
// Deprecated: Use Release instead.
func (l *reloadLock) Drop() { l.Release() }
