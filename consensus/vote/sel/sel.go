// Package sel stores the witness vote in the system event log (SEL) of a BMC. The log is append-only and
// totally ordered, so the first claim in it wins. This package never deletes entries or clears the log.
// DESIGN.md lists the requirements on a BMC and which models are known to meet them.
package sel

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/ipmi"
	"github.com/picket-ha/picket/internal/bounded"
)

const (
	// minFreeEntries is the free space below which Check fails. A failing machine logs events of its own, which
	// must leave space for a claim.
	minFreeEntries = 8
	// readBackInterval is the pause between attempts to read back an entry that the BMC has acknowledged.
	readBackInterval = 50 * time.Millisecond
	// maxAttemptGap is the longest gap between two calls of Claim whose waits still accumulate toward
	// Options.Patience.
	maxAttemptGap = 10 * time.Second

	remedyFull         = "save and clear the log with: ipmitool sel list >FILE && ipmitool sel clear"
	remedyOtherWitness = "switch to another witness with: picket witness use ADDRESS"
)

// Options identifies the BMC that stores the vote and the node that uses it.
type Options struct {
	Cluster string
	// Nodes must be sorted, because a claim identifies its node by position.
	Nodes [2]ids.Node
	// Self is this node. Host is the node whose BMC stores the vote, and UUID is the system UUID of Host's
	// machine.
	Self, Host ids.Node
	UUID       string
	BMC        state.IPMIOpts
	// Other is the BMC of the node that is not Host, or nil. The store only tests whether it is reachable, and
	// never logs in.
	Other *state.IPMIOpts
	// Patience is how long Host delays a claim through its local IPMI device while neither BMC responds over
	// the LAN. The waits of consecutive calls accumulate.
	Patience time.Duration
	// Use provides Log and Dial for the connections to the BMCs.
	Use device.Params
}

// store implements vote.Store in a BMC's event log.
type store struct {
	logReader
	opts             Options
	bmcs             []*ipmi.Device
	readBackAttempts int // reads that may be needed to find an acknowledged entry

	overwrites        bool       // the log accepted an entry while it was full
	unconfirmedWrites int        // consecutive entries that were acknowledged but not found
	lastWritten       recordBody // the most recently acknowledged entry
	backoffUntil      time.Time  // only claims are written before this time

	lanWaitStart, lanWaitEnd time.Time // first start and latest end of consecutive waits in awaitLAN
}

// New returns a store without performing any I/O. Callers should reuse it, because it remembers how far it has
// read the log and which logins were refused.
func New(o Options) vote.Store {
	o.Use.Node, o.Use.UUID = o.Host, func() string { return o.UUID }
	s := &store{opts: o, readBackAttempts: 40, bmcs: []*ipmi.Device{ipmi.New(o.BMC, o.Use)}}
	if o.Other != nil {
		s.bmcs = append(s.bmcs, ipmi.New(*o.Other, o.Use))
	}
	s.log = s.bmcs[0].EventLog(o.Self == o.Host)
	return s
}

func (s *store) Close() { s.log.Close() }

func (s *store) key(e vote.Epoch) voteKey { return keyOf(s.opts.Cluster, e) }

func (s *store) Offered(ctx context.Context, e vote.Epoch) (bool, error) {
	v, err := s.readVote(ctx, s.key(e))
	return v.isOffered(), err
}

func (s *store) Claimed(ctx context.Context, e vote.Epoch) (vote.Claim, error) {
	v, err := s.readVote(ctx, s.key(e))
	if v.claim == nil {
		return vote.Claim{}, err
	}
	return vote.Claim{By: s.opts.Nodes[v.claim.kind()-kindClaim], Entry: v.claim.value()}, nil
}

func (s *store) Offer(ctx context.Context, e vote.Epoch) error {
	for range maxAttempts + 1 {
		v, err := s.readVote(ctx, s.key(e))
		switch {
		case err != nil || v.isOffered():
			return err
		case v.used:
			return fmt.Errorf("the event log of %s records vote %s as already used; the next vote will be offered instead", s.log, e)
		case s.last == ipmi.Record{}: // An offer needs a preceding entry.
			err = s.writeProbe(ctx)
		default:
			err = s.writeUnlessBackingOff(ctx, newBody(kindOffer, s.key(e), bodyOf(s.last).digest()))
		}
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("%s logs another event before each offer of the vote; find out what fills its event log with: ipmitool sel list", s.log)
}

func (s *store) Withdraw(ctx context.Context, e vote.Epoch) error {
	v, err := s.readVote(ctx, s.key(e))
	if err != nil || v.withdrawn {
		return err
	}
	if v.offer == nil && !s.overwrites {
		// In a full log, the reader may have skipped the offer because a new event changed the IDs.
		if free, err := s.log.FreeEntryCount(ctx); err != nil || free > 0 {
			return err
		}
	}
	return s.writeUnlessBackingOff(ctx, newBody(kindWithdrawal, s.key(e), 0))
}

func (s *store) Claim(ctx context.Context, e vote.Epoch, c vote.Claim) error {
	nodeIndex := slices.Index(s.opts.Nodes[:], c.By)
	if nodeIndex < 0 || c.Entry > maxValue {
		return fmt.Errorf("%s cannot store a claim by %s at Raft log entry %d; %s", s.log, c.By, c.Entry, remedyOtherWitness)
	}
	inBand, err := s.log.IsInBand(ctx)
	if err != nil {
		return err
	}
	if inBand {
		if err := s.awaitLAN(ctx); err != nil {
			return err
		}
	}
	if v, err := s.readVote(ctx, s.key(e)); err != nil || !v.isOffered() || v.claim != nil {
		return err
	}
	return s.write(ctx, newBody(kindClaim+recordKind(nodeIndex), s.key(e), c.Entry))
}

// awaitLAN waits until a BMC responds over the LAN or Options.Patience has elapsed. If this node has lost all
// network connectivity, the other node can therefore claim the vote first.
func (s *store) awaitLAN(ctx context.Context) error {
	if time.Since(s.lanWaitEnd) > maxAttemptGap {
		s.lanWaitStart = time.Now()
	}
	waitCtx, cancel := context.WithDeadline(ctx, s.lanWaitStart.Add(s.opts.Patience))
	defer cancel()
	reachable := make(chan bool, len(s.bmcs))
	for _, b := range s.bmcs {
		go func() { reachable <- b.IsReachable(waitCtx) }()
	}
	if <-reachable { // IsReachable returns false only after the deadline.
		s.lanWaitEnd = time.Time{}
		return nil
	}
	s.lanWaitEnd = time.Now()
	if ctx.Err() != nil {
		return fmt.Errorf("%s cannot reach any BMC over the network, so it waits %s to let the other node claim the vote first; "+
			"check its network cables", s.opts.Self, s.opts.Patience)
	}
	return nil
}

// Check verifies that the log is readable and has space. Each node also writes one probe to the log, because a
// BMC may accept entries from its own machine but reject them over the LAN. A full log gets another probe,
// because that is the only way to find out whether it overwrites old entries.
func (s *store) Check(ctx context.Context) error {
	if _, err := s.readVote(ctx, s.key(0)); err != nil {
		return err
	}
	free, err := s.log.FreeEntryCount(ctx)
	if err != nil {
		return err
	}
	s.overwrites = s.overwrites && free < minFreeEntries
	probed := slices.ContainsFunc(s.entries, func(m linkedEntry) bool {
		return bodyOf(m.entry).key() == s.key(0) && bodyOf(m.entry).kind() == s.ownProbeKind()
	})
	switch {
	case free == 0 && !s.overwrites:
		if err = s.writeProbe(ctx); err == nil {
			free, err = s.log.FreeEntryCount(ctx) // The log may have been cleared meanwhile.
			s.overwrites = err == nil && free < minFreeEntries
		}
		return err
	case free < minFreeEntries && !s.overwrites:
		return fmt.Errorf("%s has space for only %d more entries in its event log; on %s, %s", s.log, free, s.opts.Host, remedyFull)
	case !probed:
		return s.writeProbe(ctx)
	}
	return nil
}

func (s *store) ownProbeKind() recordKind {
	return kindProbe + recordKind(slices.Index(s.opts.Nodes[:], s.opts.Self))
}

func (s *store) writeProbe(ctx context.Context) error {
	return s.writeUnlessBackingOff(ctx, newBody(s.ownProbeKind(), s.key(0), rand.Uint64N(maxValue)))
}

// writeUnlessBackingOff is like write, but fails without writing for a while after entries could not be read back.
// The log of a BMC that corrupts entries would otherwise fill up with them.
func (s *store) writeUnlessBackingOff(ctx context.Context, b recordBody) error {
	if !s.confirmLastWrite() && time.Now().Before(s.backoffUntil) {
		return s.entryMissingError()
	}
	return s.write(ctx, b)
}

// write appends an entry and verifies it by reading it back.
func (s *store) write(ctx context.Context, b recordBody) error {
	switch err := s.log.Add(ctx, b.record()); {
	case errors.Is(err, ipmi.ErrFull):
		return fmt.Errorf("%s has a full event log; on %s, %s", s.log, s.opts.Host, remedyFull)
	case errors.Is(err, ipmi.ErrClosed):
		return fmt.Errorf("%s does not allow other software to add entries to its event log; %s", s.log, remedyOtherWitness)
	case err != nil:
		return err
	}
	s.lastWritten = b
	if s.unconfirmedWrites++; s.unconfirmedWrites > 1 { // A single entry may have been lost because the log was cleared.
		s.backoffUntil = time.Now().Add(call.LoginBackoff(s.unconfirmedWrites - 1))
	}
	for range s.readBackAttempts {
		if _, err := s.readVote(ctx, s.key(0)); err != nil {
			return err
		}
		if s.confirmLastWrite() {
			return nil
		}
		if !bounded.Sleep(ctx, readBackInterval) {
			break
		}
	}
	return s.entryMissingError()
}

// confirmLastWrite reports whether the most recently written entry has been read back. If so, it ends the
// backoff.
func (s *store) confirmLastWrite() bool {
	found := slices.ContainsFunc(s.entries, func(m linkedEntry) bool { return bodyOf(m.entry) == s.lastWritten })
	if found {
		s.unconfirmedWrites, s.backoffUntil = 0, time.Time{}
	}
	return found
}

func (s *store) entryMissingError() error {
	return fmt.Errorf("%s acknowledged an entry that is not in its event log; unless the log was just cleared, %s", s.log, remedyOtherWitness)
}

// maxAttempts bounds how often an operation restarts because the event log changed while it was running.
const maxAttempts = 4

// errEntryMoved means that an entry is no longer under its ID, because the log was cleared, wrapped around or
// was renumbered.
var errEntryMoved = errors.New("an event log entry has moved")

// logReader reads an event log incrementally. It keeps its position between calls, even if a call's context
// ended.
type logReader struct {
	log  *ipmi.EventLog
	last ipmi.Record // last entry read; zero if none
	// entries holds the entries of recordType that have been read, oldest first.
	entries []linkedEntry
}

// readVote reads to the end of the log and returns the state of a vote. It then verifies that the offer is
// still in place, which shows that no later entry was lost or skipped. If an entry has moved, it reads the
// whole log again.
func (r *logReader) readVote(ctx context.Context, k voteKey) (voteState, error) {
	for range maxAttempts {
		err := r.readNewEntries(ctx)
		v := evaluateVote(r.entries, k)
		if err == nil && v.offer != nil {
			_, err = r.verifyEntry(ctx, v.offer.prev)
			if err == nil {
				_, err = r.verifyEntry(ctx, v.offer.entry)
			}
		}
		if err == nil {
			return v, nil
		}
		if !errors.Is(err, errEntryMoved) && !errors.Is(err, ipmi.ErrNoEntry) {
			return voteState{}, err
		}
		r.last, r.entries = ipmi.Record{}, nil
	}
	return voteState{}, fmt.Errorf("the event log of %s changes faster than it can be read; find out what fills it with: ipmitool sel list",
		r.log)
}

// readNewEntries reads the entries that follow the last one read. IDs do not reflect the order, so it follows
// the next ID that comes with each entry.
func (r *logReader) readNewEntries(ctx context.Context) (err error) {
	id, fromStart := uint16(ipmi.FirstEntryID), r.last == ipmi.Record{}
	if !fromStart {
		if id, err = r.verifyEntry(ctx, r.last); err != nil {
			return err
		}
	}
	for n := 0; id != ipmi.LastEntryID; n++ {
		e, next, err := r.log.Entry(ctx, id)
		switch {
		case fromStart && n == 0 && errors.Is(err, ipmi.ErrNoEntry): // The log is empty.
			return nil
		case err != nil:
			return err
		case n == ipmi.LastEntryID: // The next IDs form a cycle.
			return errEntryMoved
		case bodyOf(e)[0] == recordType:
			r.entries = append(r.entries, linkedEntry{r.last, e})
		}
		r.last, id = e, next
	}
	return nil
}

// verifyEntry checks that an entry is still stored under the same ID, and returns the ID of the next entry.
func (r *logReader) verifyEntry(ctx context.Context, expected ipmi.Record) (uint16, error) {
	e, next, err := r.log.Entry(ctx, expected.ID())
	if err == nil && e != expected {
		err = errEntryMoved
	}
	return next, err
}
