// Package witness is a bounded model of two Raft nodes with a witness vote (rule 25 of consensus/DESIGN.md).
package witness

import (
	"fmt"
	"hash/maphash"
	"strconv"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/integration/model/internal/search"
)

// A Rule is a condition that the model enforces. Config.Without removes one.
type Rule string

// Rules that the product enforces.
const (
	FirstClaimWins            Rule = "a store keeps the first claim"
	OfferRequired             Rule = "a claim counts only while the offer exists"
	OfferReadLast             Rule = "the offer is read after the claim"
	OfferOnce                 Rule = "a vote is not offered again once a configuration names it"
	UniqueEpochs              Rule = "an epoch contains the term of its leader"
	LatestVoteOnly            Rule = "only the vote of the latest configuration counts"
	HolderReplaces            Rule = "only the holder replaces a usable vote in one entry"
	OneChangeAtATime          Rule = "a vote is replaced only after its configuration is committed"
	AssignedToOneNode         Rule = "a vote that the log gives to a node counts only for that node"
	AssignedAfterAnnouncement Rule = "a node takes a given vote only after its announcement"
	OverruledAssignmentUnused Rule = "a node does not take a given vote that the log records as overruled"
	RenewWithPeer             Rule = "a leader gives up its vote only after the other node has caught up"
	OverruleJumps             Rule = "an overrule raises the term"
	SeparateTerms             Rule = "the nodes use separate ranges of terms after an overrule"
	HolderRefusesVote         Rule = "the holder does not vote for a log with a higher term"
)

// Rules that the operator must follow.
const (
	TruthfulOverrule Rule = "the overruled machine is off"
	// GuardOldOffer applies while the overruled node could take a vote from the store.
	GuardOldOffer Rule = "an overruled node with a usable offer runs only while it reaches the running survivor"
	// GuardNewerLog applies while the log of the overruled node would win an election. It is not enough that
	// the survivor is running and reachable, because it does not hold its vote immediately after a reboot.
	GuardNewerLog Rule = "an overruled node with a higher log term runs only while the survivor holds its vote"
)

// A Property is a set of safety properties.
type Property uint8

// The safety properties. An overrule discards the committed entries that the survivor lacks, so the properties
// no longer protect those entries.
const (
	// Agreement holds if no two different entries are committed at one index.
	Agreement Property = 1 << iota
	// LeaderCompleteness holds if a new leader has every entry that was committed.
	LeaderCompleteness
	// LogMatching holds if no two different entries have the same index and term.
	LogMatching
	// Durability holds if no node overwrites a committed entry. That includes the survivor of the latest overrule.
	Durability

	All = Agreement | LeaderCompleteness | LogMatching | Durability
)

// String describes the violation of the first property in p.
func (p Property) String() string {
	switch p & -p {
	case Agreement:
		return "two different entries are committed at one index"
	case LeaderCompleteness:
		return "a new leader lacks a committed entry"
	case LogMatching:
		return "two different entries have the same index and term"
	case Durability:
		return "a committed entry is overwritten"
	}
	return "no violation"
}

// Config bounds the model. Steps that would exceed a bound are omitted.
type Config struct {
	Entries   int // length of a log from the last committed entry that both nodes have; at most 6
	Terms     int // highest term, counted from the start of its range
	Votes     int // number of votes that these entries refer to; at most 6
	Overrules int
	Depth     int // length of a schedule; 0 for no limit

	Without Rule     // a rule to remove, if any
	Check   Property // the properties to check; 0 for all
}

// Result is the outcome of Check.
type Result struct {
	search.Stats
	// Violated is the set of properties that Schedule violates. Schedule is a shortest counterexample, or nil.
	Violated Property
	Schedule []string
}

// Check explores every schedule within the bounds. It begins with a leader, a follower and a vote that both can take.
func Check(c Config) Result {
	if c.Entries > maxEntries || c.Votes > maxVotes {
		panic("witness: bounds are too large")
	}
	if c.Check == 0 {
		c.Check = All
	}
	if c.Depth == 0 {
		c.Depth = search.Unlimited
	}
	m := model{Config: c, offerLast: readsOfferLast() && c.Without != OfferReadLast}
	seed := maphash.MakeSeed()
	graph := search.Graph[world, step]{
		Next: m.successors,
		Hash: func(w world) uint64 { return w.hash(seed) },
		Bad:  func(w world) bool { return w.violated != 0 },
	}
	stats, path := graph.Search([]world{initialWorld()}, c.Depth)
	r := Result{Stats: stats}
	if path != nil {
		r.Violated = path.End.violated
		for _, s := range path.Steps {
			r.Schedule = append(r.Schedule, s.String())
		}
	}
	return r
}

// A step describes a transition. Its format has the acting node as %[1]s, the other node as %[2]s and the object as %[3]s.
type step struct {
	format string
	node   uint8
	object object
}

// An object is the term, log index or vote that a step concerns.
type object struct {
	number int
	epoch  vote.Epoch
}

func (o object) String() string {
	if o.epoch != 0 {
		return o.epoch.String()
	}
	return strconv.Itoa(o.number)
}

func termObject(term uint32) object         { return object{number: int(term)} }
func (w *world) indexObject(k int) object   { return object{number: int(w.compacted) + k} }
func (w *world) voteObject(v voteID) object { return object{epoch: w.epochs[v]} }

func (s step) String() string {
	return fmt.Sprintf(s.format+"%.0[1]s%.0[2]s%.0[3]s", nodeNames[s.node], nodeNames[1-s.node], s.object)
}
