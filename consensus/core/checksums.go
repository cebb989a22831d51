package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// checksumQuietPeriod is how long the state must be unchanged before its checksum is compared.
	checksumQuietPeriod = time.Second
	// checksumIndexInterval is the distance between the log indexes at which every node computes a checksum. It
	// gives the nodes common indexes to compare even if the log never stops growing.
	checksumIndexInterval = 256
	// maxRecentChecksums is the number of recent checksums that a node keeps for comparison.
	maxRecentChecksums = 8
)

// Checksum is a node's state.Checksum after it applied the entry at Index. A node that has its own checksum for that index
// sends it back with Reply set.
type Checksum struct {
	Version int    `json:"version"`
	Index   uint64 `json:"index"`
	Sum     string `json:"sum"`
	Reply   bool   `json:"reply,omitempty"`
}

// checksums detects that two nodes have different states at the same log index. Every node compares its
// checksum with every other node, so that a new leader already knows of a divergence. Nothing is computed or
// sent while the log does not grow.
type checksums struct {
	*shared
	peers *peers

	recent      []Checksum // oldest first
	changedAt   time.Duration
	comparisons map[ids.Node]*comparison
	// skipped is why the latest entry that violated an invariant was refused, and skippedAt is when.
	skipped   reason.Reason
	skippedAt time.Duration
}

// skippedEntryNotice is how long a skipped entry is reported as a condition, which is what raises the alert.
const skippedEntryNotice = 10 * time.Minute

// noteIfSkipped remembers an entry that was refused because it violates an invariant.
func (c *checksums) noteIfSkipped(e Applied) {
	if e.Result.Refused.Code == reason.EntrySkipped {
		c.skipped, c.skippedAt = e.Result.Refused, c.now
	}
}

// recentlySkippedEntry returns the reason for an entry that was skipped within skippedEntryNotice, or the zero Reason.
func (c *checksums) recentlySkippedEntry() reason.Reason {
	if c.now-c.skippedAt >= skippedEntryNotice {
		return reason.Reason{}
	}
	return c.skipped
}

// comparison is the outcome of the newest comparison with one process of another node.
type comparison struct {
	session uint64
	index   uint64 // log index of the newest comparison, or zero before the first one
	sent    Checksum
	sentAt  time.Duration
	// divergence is kept when the other node's process is replaced, because the next process reads the same
	// log.
	divergence *divergence
}

// divergence records the log index at which another node's state was found to differ, and identifies the boot,
// process and admission of that node at the time.
type divergence struct {
	index    uint64
	boot     ids.Boot
	session  uint64
	admitted uint64
}

// isChecksumDue reports whether a multiple of checksumIndexInterval follows the log index before, up to the index after.
func isChecksumDue(before, after uint64) bool {
	return before/checksumIndexInterval != after/checksumIndexInterval
}

func checksumOf(s *state.State) Checksum {
	return Checksum{Version: state.ChecksumVersion, Index: s.Index, Sum: s.Checksum()}
}

// onBatch stores the checksums that were due within a batch of entries. It must be called before onApplied.
func (c *checksums) onBatch(due []Checksum) {
	if c.stage == lifeCatchUp {
		return
	}
	for _, sum := range due {
		c.store(sum)
	}
}

// onApplied records that the state has advanced from the log index before. It computes a checksum if one is due, unless a
// batch has supplied it.
func (c *checksums) onApplied(before uint64) {
	c.changedAt = c.now
	if n := len(c.recent); n > 0 {
		before = max(before, c.recent[n-1].Index)
	}
	if c.stage != lifeCatchUp && isChecksumDue(before, c.st.Index) {
		c.current()
	}
}

func (c *checksums) store(sum Checksum) {
	c.recent = append(c.recent[max(0, len(c.recent)+1-maxRecentChecksums):], sum)
}

// current returns the checksum of the current state, computing and storing it if necessary.
func (c *checksums) current() Checksum {
	if n := len(c.recent); n == 0 || c.recent[n-1].Index != c.st.Index {
		c.store(checksumOf(&c.st))
	}
	return c.recent[len(c.recent)-1]
}

// step sends the newest checksum to the nodes that have not confirmed it. A starting node sends its first
// checksum before it announces itself, so a leader whose log is idle knows of a divergence before it can act on
// the announcement.
func (c *checksums) step() {
	if c.stage == lifeCatchUp || len(c.st.Nodes) < 2 {
		return
	}
	if n := len(c.recent); n == 0 || c.recent[n-1].Index != c.st.Index && c.elapsedOrWake(c.changedAt, checksumQuietPeriod) {
		c.current()
	}
	newest := c.recent[len(c.recent)-1]
	for i := range c.st.Nodes {
		n := &c.st.Nodes[i]
		if n.Name == c.opt.Self || !c.peers.isReachable(n.Name) {
			continue
		}
		x := c.ensureComparisonWith(n.Name)
		if x.index < newest.Index && !n.Up.IsZero() && (x.sent != newest || c.elapsedOrWake(x.sentAt, c.timing.Dead)) {
			x.sent, x.sentAt = newest, c.now
			c.wakeAt(c.now + c.timing.Dead)
			c.emit(Send{n.Name, Message{Checksum: &newest}})
		}
	}
}

// ensureComparisonWith returns the comparison with the current process of node n, creating it if necessary.
func (c *checksums) ensureComparisonWith(n ids.Node) *comparison {
	x, session := c.comparisons[n], c.peers.view(n).Beat.Session
	if x == nil {
		x = &comparison{session: session}
		c.comparisons[n] = x
	} else if x.session != session {
		*x = comparison{session: session, divergence: x.divergence}
	}
	return x
}

// handleChecksum compares another node's checksum with this node's checksum for the same index, if there is
// one. It replies unless the message is itself a reply.
func (c *checksums) handleChecksum(from ids.Node, theirs Checksum) {
	x := c.ensureComparisonWith(from)
	if theirs.Version != state.ChecksumVersion {
		x.index = max(x.index, theirs.Index) // The checksums cannot be compared, so there is no point in resending ours.
		return
	}
	if theirs.Index == c.st.Index {
		c.current()
	}
	i := slices.IndexFunc(c.recent, func(own Checksum) bool { return own.Index == theirs.Index })
	if i < 0 {
		return
	}
	own := c.recent[i]
	if own.Reply = true; !theirs.Reply {
		c.emit(Send{from, Message{Checksum: &own}})
	}
	if theirs.Index < x.index {
		return
	}
	known := x.divergence != nil
	x.index, x.divergence = theirs.Index, nil
	if own.Sum != theirs.Sum {
		x.divergence = &divergence{theirs.Index, c.peers.view(from).Beat.Boot, x.session, c.st.Node(from).Admitted}
	}
	if known != (x.divergence != nil) {
		c.requestReplan()
	}
	if !known && x.divergence != nil {
		c.journalSelf(0, plan.Divergence{Node: from, Index: theirs.Index}.Reason(c.opt.Self))
	}
}

// divergedNodes lists the nodes whose state differs from this node's. It omits the nodes that can no longer act
// on their state because they have shut down cleanly, were fenced or were removed.
func (c *checksums) divergedNodes() (out []plan.Divergence) {
	for i := range c.st.Nodes {
		n := &c.st.Nodes[i]
		x := c.comparisons[n.Name]
		if x == nil || x.divergence == nil {
			continue
		}
		d := x.divergence
		fenced := c.st.IsMarkedForFencing(n.Name, d.boot) && c.st.OpenFence(n.Name, d.boot) == nil
		if n.Admitted == d.admitted && !fenced && !(n.Left && n.Session == d.session) {
			out = append(out, plan.Divergence{Node: n.Name, Index: d.index})
		}
	}
	return out
}
