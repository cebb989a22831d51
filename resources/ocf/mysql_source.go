package ocf

import (
	"context"

	"github.com/picket-ha/picket/consensus/ids"
)

// The agent heartbeat:mysql erases a replica's position whenever a primary is demoted, and later starts replication where the
// current primary was promoted. The code in this file lets it do that only to a replica whose data ends exactly there.

// These prefixes, followed by the instance name, name permanent attributes.
const (
	sourcePrefix = "picket-source-" // the node attribute that holds a source
	basePrefix   = "picket-base-"   // the cluster attribute that holds a base
)

// A source records the promotion whose writes a server received or made last.
type source struct {
	// End.History is the ID of the promotion. The rest of End is set only if Erased is, and if the position was known.
	End position `json:"end"`
	// Erased is set if the server has no replication position from which it could continue.
	Erased bool `json:"erased,omitempty"`
}

// A base records the data with which a promotion began.
type base struct {
	Promotion string   `json:"promotion"`
	Previous  position `json:"previous"`
}

// mySQLServer implements server for the agent heartbeat:mysql. Its positions count in the binary log of a promotion.
type mySQLServer struct{ sqlServer }

func (s mySQLServer) readPosition(ctx context.Context) (position, error) {
	row, err := s.query(ctx, "SELECT @@read_only AS read_only")
	if err != nil {
		return position{}, err
	}
	own, _ := s.r.clusterView().ownSource()
	p := own.End
	if !own.Erased {
		l, err := s.readLink(ctx, "")
		if err != nil {
			return position{}, err
		}
		if l.applierFault.reason == "" {
			p.File, p.Offset = l.received.File, l.received.Offset
		}
	}
	p.Empty, p.Writable = row.hasNoDatabases(), row["read_only"] == "0"
	return p, nil
}

func (mySQLServer) lacks(own, other position, isOtherInSync bool) bool {
	return isOtherInSync && own.History == other.History && own.compare(other) < 0
}

// erasesPositions reports whether the agent is heartbeat:mysql.
func (r *replica) erasesPositions() bool {
	_, ok := r.server.(mySQLServer)
	return ok
}

func (b clusterView) ownSource() (source, bool) {
	return decodedAttribute[source](b, b.Self, sourcePrefix, true)
}

// recordSource records that the server's data ends at end, within the given promotion.
func (r *replica) recordSource(ctx context.Context, promotion string, end position, erased bool) error {
	if !r.erasesPositions() {
		return nil
	}
	value := encode(source{position{History: promotion, File: end.File, Offset: end.Offset}, erased})
	return r.setAttribute(ctx, attributeKey{r.opt.Node, sourcePrefix + r.opt.Instance, true}, &value)
}

// forgetSource records that the server has not followed any promotion.
func (r *replica) forgetSource(ctx context.Context) error {
	return r.recordSource(ctx, "", position{}, true)
}

// saveSource must be called before the agent erases the position of the server, which must be running if isRunning is set.
func (r *replica) saveSource(ctx context.Context, isRunning bool) (err error) {
	own, ok := r.clusterView().ownSource()
	if !r.erasesPositions() || !ok || own.Erased {
		return nil
	}
	end := position{}
	if isRunning {
		if end, err = r.server.readPosition(ctx); err != nil {
			return err
		}
	}
	return r.recordSource(ctx, own.End.History, end, true)
}

// recordBase publishes the data with which the local server is about to be promoted.
func (r *replica) recordBase(ctx context.Context, promotion string) error {
	if !r.erasesPositions() {
		return r.recordRedisBase(ctx, promotion)
	}
	previous, err := r.server.readPosition(ctx)
	if err != nil || previous.History == "" {
		return err
	}
	return r.setBase(ctx, base{promotion, previous})
}

func (r *replica) setBase(ctx context.Context, began base) error {
	value := encode(began)
	return r.setAttribute(ctx, attributeKey{name: basePrefix + r.opt.Instance, forever: true}, &value)
}

// wouldSkipWrites reports whether the local server may lack writes from before the given promotion. Nothing is recorded about
// the first promotion, or by older versions.
func (b clusterView) wouldSkipWrites(promotion string) bool {
	own, hasSource := b.ownSource()
	began, _ := decodedAttribute[base](b, "", basePrefix, true)
	switch {
	case !hasSource || began.Promotion != promotion:
		return false
	case own.End.History != began.Previous.History:
		return true
	case promotedNode(own.End.History) == b.Self: // The previous primary has all of its own writes.
		return false
	}
	return own.End.File == 0 || own.End.File != began.Previous.File || own.End.Offset != began.Previous.Offset
}

// canResume reports whether the local server still has a position in the binary log of the given primary.
func (b clusterView) canResume(primary ids.Node) bool {
	own, ok := b.ownSource()
	return ok && !own.Erased && primary != "" && promotedNode(own.End.History) == primary
}

// mustWithholdNotification reports whether the agent must not get the post notification of the given action, which is "demote"
// or "promote". The server then keeps its replication settings, and has a fault if they are wrong.
func (r *replica) mustWithholdNotification(action string) bool {
	b := r.clusterView()
	primary, promotion := b.primary()
	if !r.erasesPositions() || primary == b.Self {
		return false
	}
	return b.recordedReplicationFault(b.Self).reason != "" || b.canResume(primary) || action == "promote" && b.wouldSkipWrites(promotion)
}

// mustStartDetached reports whether the agent must start the server as if there were no primary, which leaves replication
// unconfigured.
func (r *replica) mustStartDetached() bool {
	b := r.clusterView()
	primary, promotion := b.primary()
	return r.erasesPositions() && (primary == "" || !b.canResume(primary) && b.wouldSkipWrites(promotion))
}

// mustWaitForPrimary reports whether an out-of-sync replica must not start yet, because it would lose its position.
func (r *replica) mustWaitForPrimary() bool {
	b := r.clusterView()
	primary, _ := b.primary()
	return r.erasesPositions() && b.Founded && primary == "" && !b.Node(b.Self).Complete
}
