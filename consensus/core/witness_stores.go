package core

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

const (
	// storePollInterval is the time between two polls of a witness store. bmcPollInterval applies to a BMC,
	// which logs every login. storeRetryInterval applies after a failure, and to withdrawals.
	storePollInterval  = 10 * time.Second
	bmcPollInterval    = 25 * time.Second
	storeRetryInterval = 3 * time.Second
	// maxPlaces limits the number of places that a node polls: two BMCs and the place of the current vote.
	maxPlaces = 3
	// An offer that could not be withdrawn in quickWithdrawals attempts is retried only every
	// slowWithdrawInterval, because its store may be gone permanently.
	quickWithdrawals     = 20
	slowWithdrawInterval = 5 * time.Minute
)

// storeJob is a Consult that is in progress.
type storeJob struct {
	Consult
	startedAt time.Duration
}

// storeStatus is what this node last learned about one witness store.
type storeStatus struct {
	place        vote.Place
	checkedAt    time.Duration // when the newest job ended, or 0 if a poll is due
	epoch        vote.Epoch    // epoch of the vote that note describes, or 0
	stored       vote.StoredState
	usable       bool // the store has answered a poll, and at most one poll has gone unanswered since
	failures     int  // number of failed jobs since the last successful poll
	lastErr      string
	failedOffers int // number of consecutive failed offers
}

// witnessStores runs jobs at the witness stores and remembers their results.
type witnessStores struct {
	*shared
	jobs             []storeJob
	statuses         []storeStatus
	retired          []vote.Vote // votes whose offers have yet to be withdrawn
	lastWithdrawAt   time.Duration
	withdrawAttempts int         // attempts since a vote was last added to retired
	withdrawn        []vote.Vote // the votes whose offers this process has withdrawn most recently
}

// startJob starts a job, unless one of the same kind is in progress for the same vote.
func (s *witnessStores) startJob(kind vote.Job, x vote.Vote, c vote.Claim) {
	if !slices.ContainsFunc(s.jobs, func(j storeJob) bool { return j.Job == kind && j.Vote == x }) {
		j := storeJob{Consult{ID: s.nextID(), Job: kind, Vote: x, Claim: c}, s.now}
		s.jobs = append(s.jobs, j)
		s.emit(j.Consult)
	}
}

func (s *witnessStores) hasJobAt(p vote.Place) bool {
	return slices.ContainsFunc(s.jobs, func(j storeJob) bool { return j.Vote.Place == p })
}

// step polls every place that holds the current vote or could hold the next one.
func (s *witnessStores) step() {
	places := vote.Places(s.st.Witness, s.votingPair())
	if p := s.vote.Place; p.IsStore() && !slices.Contains(places, p) {
		places = append(places, p)
	}
	s.statuses = slices.DeleteFunc(s.statuses, func(x storeStatus) bool { return !slices.Contains(places, x.place) })
	for _, p := range places {
		x := s.status(p)
		if x == nil {
			s.statuses = append(s.statuses, storeStatus{place: p})
			x = s.status(p)
		}
		target := vote.Vote{Place: p}
		if p == s.vote.Place {
			target = s.vote
		}
		unread := target.Epoch != 0 && x.epoch != target.Epoch && x.failures == 0
		if !s.hasJobAt(p) && (x.checkedAt == 0 || unread || s.elapsedOrWake(x.checkedAt, s.pollInterval(x))) {
			s.startJob(vote.JobLook, target, vote.Claim{})
		}
	}
}

// withdrawRetiredOffers withdraws the offers of retired votes. urgent is true while an overruled node could start and find
// one of them, and disables the slow retry interval.
func (s *witnessStores) withdrawRetiredOffers(urgent bool) {
	pause := storeRetryInterval
	if !urgent && s.withdrawAttempts >= quickWithdrawals {
		pause = slowWithdrawInterval
	}
	if len(s.retired) > 0 && (s.lastWithdrawAt == 0 || s.elapsedOrWake(s.lastWithdrawAt, pause)) {
		s.lastWithdrawAt = s.now
		s.withdrawAttempts++
		for _, x := range s.retired {
			if !s.hasJobAt(x.Place) {
				s.startJob(vote.JobWithdraw, x, vote.Claim{})
			}
		}
	}
}

// pollSoon makes a poll of the place due immediately, unless the place is already failing.
func (s *witnessStores) pollSoon(p vote.Place) {
	if x := s.status(p); x != nil && x.failures == 0 {
		x.checkedAt = 0
	}
}

func (s *witnessStores) pollInterval(x *storeStatus) time.Duration {
	switch {
	case x.failures > 0:
		// Back off, because each attempt may add an entry to a BMC's event log.
		return storeRetryInterval << min(x.failedOffers, 6)
	case x.place.BMCNode() != "":
		return bmcPollInterval
	}
	return storePollInterval
}

func (s *witnessStores) status(p vote.Place) *storeStatus {
	if i := slices.IndexFunc(s.statuses, func(x storeStatus) bool { return x.place == p }); i >= 0 {
		return &s.statuses[i]
	}
	return nil
}

// finishJob records the result of a job. It returns the job, and false if the job is unknown. A single
// unanswered poll does not make a store unusable.
func (s *witnessStores) finishJob(e Consulted) (storeJob, bool) {
	i := slices.IndexFunc(s.jobs, func(j storeJob) bool { return j.ID == e.ID })
	if i < 0 {
		return storeJob{}, false
	}
	j := s.jobs[i]
	s.jobs = slices.Delete(s.jobs, i, i+1)
	if j.Job == vote.JobWithdraw {
		if e.Err == "" {
			s.retired = slices.DeleteFunc(s.retired, func(x vote.Vote) bool { return x == j.Vote })
			s.withdrawn = append(s.withdrawn[max(0, len(s.withdrawn)+1-2*state.MaxRetiredVotes):], j.Vote)
		}
		return j, true
	}
	x := s.status(j.Vote.Place)
	if x == nil || e.Yielded {
		return j, true
	}
	// The result of a slow poll must not overwrite a claim that was read in the meantime.
	if e.Read && j.Vote == s.vote && (x.epoch != j.Vote.Epoch || j.startedAt >= x.checkedAt || !e.Note.IsFree()) {
		x.epoch, x.stored = j.Vote.Epoch, e.Note
	}
	if j.Job == vote.JobOffer {
		if x.failedOffers++; e.Err == "" {
			x.failedOffers = 0
		}
	}
	switch x.checkedAt = s.now; {
	case e.Err != "":
		x.failures, x.lastErr = x.failures+1, strings.ToValidUTF8(e.Err[:min(len(e.Err), state.MaxReason)], "")
		x.usable = x.usable && x.failures < 2 && !e.Read && j.Job == vote.JobLook
	case j.Job == vote.JobLook:
		x.failures, x.usable = 0, true
	}
	return j, true
}

// lastStoredState returns what the store last reported about the vote v. read is false if nothing has been read about
// that vote.
func (s *witnessStores) lastStoredState(v vote.Vote) (n vote.StoredState, read bool) {
	if x := s.status(v.Place); x != nil && v.Epoch != 0 && x.epoch == v.Epoch {
		return x.stored, true
	}
	return vote.StoredState{}, false
}

// usablePlaces returns the places that this node can use.
func (s *witnessStores) usablePlaces() (out []vote.Place) {
	for _, x := range s.statuses {
		if x.usable {
			out = append(out, x.place)
		}
	}
	return out
}

// obstacle returns why this node cannot use a place, or "" if it can use the place or has not polled it yet.
func (s *witnessStores) obstacle(p vote.Place) string {
	if x := s.status(p); x != nil && !x.usable && x.failures > 0 {
		return x.lastErr
	}
	return ""
}

func (s *witnessStores) obstacles() (out []vote.Obstacle) {
	for _, x := range s.statuses {
		if why := s.obstacle(x.place); why != "" {
			out = append(out, vote.Obstacle{Node: s.opt.Self, Place: x.place, Why: why, Offer: x.failedOffers > 0})
		}
	}
	return out
}

// scheduleWithdrawal schedules the withdrawal of a vote's offer. A node whose disk is restored to the time of that vote
// must not find the offer.
func (s *witnessStores) scheduleWithdrawal(x vote.Vote) {
	if x.Place.IsStore() && !slices.Contains(s.retired, x) {
		s.retired = append(s.retired[max(0, len(s.retired)+1-2*state.MaxRetiredVotes):], x)
		s.lastWithdrawAt, s.withdrawAttempts = 0, 0
	}
}

func (s *witnessStores) wasWithdrawn(x vote.Vote) bool { return slices.Contains(s.withdrawn, x) }
