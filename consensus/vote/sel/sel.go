// Package sel keeps the third vote in the event log of a BMC. That log only appends, in one order, so the first claim
// in it wins. Nothing is ever deleted or cleared. DESIGN.md says what is asked of a BMC, and which do it.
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
)

const (
	// minFreeEntries is the room, in entries, below which Check fails: a machine that dies writes some of its own.
	minFreeEntries = 8
	// readBackInterval is the pause between two looks for an entry that was acknowledged.
	readBackInterval = 50 * time.Millisecond
	// maxAttemptGap is how far apart two claims may be whose waits add up to Patience.
	maxAttemptGap = 10 * time.Second

	remedyFull         = "save and clear the log with: ipmitool sel list >FILE && ipmitool sel clear"
	remedyOtherWitness = "switch to another witness with: picket witness use ADDRESS"
)

// Options say whose log it is, and who uses it.
type Options struct {
	Cluster string
	// Nodes are sorted: a claim names its node by its position.
	Nodes [2]ids.Node
	// Host is the node whose BMC has the vote, and UUID is its machine's.
	Self, Host ids.Node
	UUID       string
	BMC        state.IPMIOpts
	// Other is the other node's BMC, or nil. It is never logged in to.
	Other *state.IPMIOpts
	// Patience is how long Host holds back a claim through its kernel while neither BMC answers over LAN. The waits of
	// calls that follow each other add up.
	Patience time.Duration
	// Use gives Log and Dial.
	Use device.Params
}

type store struct {
	logReader
	opts             Options
	bmcs             []*ipmi.Device
	readBackAttempts int // for an entry that was acknowledged

	overwrites        bool       // the log took an entry while it was full
	unconfirmedWrites int        // entries in a row that were acknowledged and not found
	lastWritten       recordBody // the newest of them
	backoffUntil      time.Time  // nothing but a claim is written before then

	lanWaitStart, lanWaitEnd time.Time // for an answer over LAN
}

// New makes the store. It opens nothing. One that is kept knows how far it has read, and which logins were refused.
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
		case s.last == ipmi.Record{}: // an offer follows something
			err = s.writeProbe(ctx)
		default:
			err = s.writeWithBackoff(ctx, newBody(kindOffer, s.key(e), bodyOf(s.last).digest()))
		}
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("%s logs another event before each offer of the vote; find out what fills its event log with: ipmitool sel list", s.log)
}

func (s *store) Withdraw(ctx context.Context, e vote.Epoch) error {
	if v, err := s.readVote(ctx, s.key(e)); err != nil || !v.isOffered() {
		return err
	}
	return s.writeWithBackoff(ctx, newBody(kindWithdrawal, s.key(e), 0))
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

// awaitLAN lets the other node be first where this one has lost all its cables.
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
	if <-reachable { // none says no before the time is up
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

// Check has each node write one entry of its own in a log: what a BMC takes from its machine it may refuse over LAN.
// Whether a log overwrites shows only when it is full.
func (s *store) Check(ctx context.Context) error {
	if _, err := s.readVote(ctx, s.key(0)); err != nil {
		return err
	}
	free, err := s.log.FreeEntries(ctx)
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
			free, err = s.log.FreeEntries(ctx) // it may have been cleared meanwhile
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
	return s.writeWithBackoff(ctx, newBody(s.ownProbeKind(), s.key(0), rand.Uint64N(maxValue)))
}

// writeWithBackoff pauses after entries that were not found: a BMC that stores them garbled would be filled with them.
func (s *store) writeWithBackoff(ctx context.Context, b recordBody) error {
	if !s.confirmLastWrite() && time.Now().Before(s.backoffUntil) {
		return s.entryMissingError()
	}
	return s.write(ctx, b)
}

// write appends an entry and reads it back.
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
	if s.unconfirmedWrites++; s.unconfirmedWrites > 1 { // one may have met a clearing
		s.backoffUntil = time.Now().Add(call.LoginBackoff(s.unconfirmedWrites - 1))
	}
	for range s.readBackAttempts {
		if _, err := s.readVote(ctx, s.key(0)); err != nil {
			return err
		}
		if s.confirmLastWrite() {
			return nil
		}
		if !call.Pause(ctx, readBackInterval) {
			break
		}
	}
	return s.entryMissingError()
}

// confirmLastWrite reports whether the newest entry that was written has been read, and ends the pause then.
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
