package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// checksumQuietPeriod is how long the state must be unchanged before its checksum is compared.
	checksumQuietPeriod = time.Second
	// checksumIndexInterval makes the nodes of a cluster that never comes to rest compute checksums at the same indexes.
	checksumIndexInterval = 256
	// maxRecentChecksums is the number of recent checksums that a node can compare.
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

// checksums detects that two nodes have different states at the same log index. Every node compares with every other one,
// so that a new leader already knows. Nothing is computed or sent while the log does not grow.
type checksums struct {
	*shared
	peers *peers

	recent      []Checksum // oldest first
	changedAt   time.Duration
	comparisons map[ids.Node]*comparison
}

// comparison is the outcome of the newest comparison with one process of another node.
type comparison struct {
	session uint64
	index   uint64 // zero before the first one
	sent    Checksum
	sentAt  time.Duration
	// divergence outlasts the process, because the next one reads the same log.
	divergence *divergence
}

type divergence struct {
	index    uint64
	boot     ids.Boot
	session  uint64
	admitted uint64
}

// onApplied notes that the state has advanced from the given index.
func (c *checksums) onApplied(before uint64) {
	c.changedAt = c.now
	if c.stage != lifeCatchUp && before/checksumIndexInterval != c.st.Index/checksumIndexInterval {
		c.current()
	}
}

// current returns the checksum of the current state.
func (c *checksums) current() Checksum {
	if n := len(c.recent); n == 0 || c.recent[n-1].Index != c.st.Index {
		c.recent = append(c.recent[max(0, n+1-maxRecentChecksums):], Checksum{Version: state.ChecksumVersion, Index: c.st.Index, Sum: c.st.Checksum()})
	}
	return c.recent[len(c.recent)-1]
}

// step sends the newest checksum to the nodes that have not confirmed it. A starting node sends its first one before it
// announces itself, so a leader at rest knows of a divergence before it can act on the announcement.
func (c *checksums) step() {
	if c.stage == lifeCatchUp || len(c.st.Nodes) < 2 {
		return
	}
	if n := len(c.recent); n == 0 || c.recent[n-1].Index != c.st.Index && c.hasElapsed(c.changedAt, checksumQuietPeriod) {
		c.current()
	}
	newest := c.recent[len(c.recent)-1]
	for i := range c.st.Nodes {
		n := &c.st.Nodes[i]
		if n.Name == c.opt.Self || !c.peers.isReachable(n.Name) {
			continue
		}
		x := c.comparisonWith(n.Name)
		if x.index < newest.Index && n.SupportsFormat(9) && (x.sent != newest || c.hasElapsed(x.sentAt, c.timing.Dead)) {
			x.sent, x.sentAt = newest, c.now
			c.wakeAt(c.now + c.timing.Dead)
			c.emit(Send{n.Name, Message{Checksum: &newest}})
		}
	}
}

// comparisonWith returns the comparison with the current process of a node.
func (c *checksums) comparisonWith(n ids.Node) *comparison {
	x, session := c.comparisons[n], c.peers.view(n).Beat.Session
	if x == nil {
		x = &comparison{session: session}
		c.comparisons[n] = x
	} else if x.session != session {
		*x = comparison{session: session, divergence: x.divergence}
	}
	return x
}

func (c *checksums) handleChecksum(from ids.Node, theirs Checksum) {
	x := c.comparisonWith(from)
	if theirs.Version != state.ChecksumVersion {
		x.index = max(x.index, theirs.Index) // They cannot be compared, so there is no point in sending ours again.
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

// divergedNodes lists the nodes whose state differs from this one's, except those that are known not to act on it: a node that
// has shut down cleanly, was fenced or was removed.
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
