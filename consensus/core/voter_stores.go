package core

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

const (
	// lookEvery is the time between two looks at a store, and lookAtBMC at a BMC, which logs each login. lookAgain
	// counts where a store has failed, or this node waits for it.
	lookEvery = 10 * time.Second
	lookAtBMC = 25 * time.Second
	lookAgain = 3 * time.Second
	// maxPlaces bounds the places that a node looks at: two BMCs, and the one of the vote in force.
	maxPlaces = 3
	// An offer that could not be withdrawn in quickWithdrawals attempts is tried again only every withdrawRarely, because
	// its store may be gone for good.
	quickWithdrawals = 20
	withdrawRarely   = 5 * time.Minute
)

// job is a Consult that is under way.
type job struct {
	Consult
	began time.Duration
}

// sight is what this node last saw of a place.
type sight struct {
	place   vote.Place
	at      time.Duration // when the newest look ended; 0: the next one is due
	epoch   vote.Epoch    // of the note; 0 for none
	note    vote.Note
	good    bool // it has answered, and has not failed twice since
	failed  int  // jobs in a row
	why     string
	refused int // offers in a row
}

// stores asks the stores of the third vote, and remembers what they said.
type stores struct {
	*shared
	jobs      []job
	sights    []sight
	retired   []vote.Vote // offers to withdraw
	tidied    time.Duration
	tidyings  int         // attempts since an offer was last added to retired
	withdrawn []vote.Vote // the newest offers that this process has withdrawn
}

// ask begins a job, unless the same one is under way.
func (s *stores) ask(what vote.Job, x vote.Vote, c vote.Claim) {
	if !slices.ContainsFunc(s.jobs, func(j job) bool { return j.Job == what && j.Vote == x }) {
		j := job{Consult{ID: s.id(), Job: what, Vote: x, Claim: c}, s.now}
		s.jobs = append(s.jobs, j)
		s.do(j.Consult)
	}
}

func (s *stores) busy(p vote.Place) bool {
	return slices.ContainsFunc(s.jobs, func(j job) bool { return j.Vote.Place == p })
}

// step looks at each place that is in use or may be.
func (s *stores) step() {
	places := vote.Places(s.st.Witness, s.pair())
	if p := s.vote.Place; p.Kept() && !slices.Contains(places, p) {
		places = append(places, p)
	}
	s.sights = slices.DeleteFunc(s.sights, func(x sight) bool { return !slices.Contains(places, x.place) })
	for _, p := range places {
		x := s.sight(p)
		if x == nil {
			s.sights = append(s.sights, sight{place: p})
			x = s.sight(p)
		}
		look := vote.Vote{Place: p}
		if p == s.vote.Place {
			look = s.vote
		}
		unread := look.Epoch != 0 && x.epoch != look.Epoch && x.failed == 0
		if !s.busy(p) && (x.at == 0 || unread || s.passed(x.at, s.pause(x))) {
			s.ask(vote.JobLook, look, vote.Claim{})
		}
	}
}

// withdraw takes back the offers of retired votes. It is urgent while an overruled node could start and find one.
func (s *stores) withdraw(urgent bool) {
	pause := lookAgain
	if !urgent && s.tidyings >= quickWithdrawals {
		pause = withdrawRarely
	}
	if len(s.retired) > 0 && (s.tidied == 0 || s.passed(s.tidied, pause)) {
		s.tidied = s.now
		s.tidyings++
		for _, x := range s.retired {
			if !s.busy(x.Place) {
				s.ask(vote.JobWithdraw, x, vote.Claim{})
			}
		}
	}
}

// doubt has a place looked at soon.
func (s *stores) doubt(p vote.Place) {
	if x := s.sight(p); x != nil && x.failed == 0 {
		x.at = 0
	}
}

func (s *stores) pause(x *sight) time.Duration {
	switch {
	case x.failed > 0:
		return lookAgain << min(x.refused, 6) // each try may leave an entry in an event log
	case x.place.Host() != "":
		return lookAtBMC
	}
	return lookEvery
}

func (s *stores) sight(p vote.Place) *sight {
	if i := slices.IndexFunc(s.sights, func(x sight) bool { return x.place == p }); i >= 0 {
		return &s.sights[i]
	}
	return nil
}

// done takes in the end of a job. One answer that is missing is no news.
func (s *stores) done(e Consulted) (job, bool) {
	i := slices.IndexFunc(s.jobs, func(j job) bool { return j.ID == e.ID })
	if i < 0 {
		return job{}, false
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
	x := s.sight(j.Vote.Place)
	if x == nil || e.Yielded {
		return j, true
	}
	// A look that has been under way for long must not hide a claim.
	if e.Read && j.Vote == s.vote && (x.epoch != j.Vote.Epoch || j.began >= x.at || !e.Note.Free()) {
		x.epoch, x.note = j.Vote.Epoch, e.Note
	}
	if j.Job == vote.JobOffer {
		if x.refused++; e.Err == "" {
			x.refused = 0
		}
	}
	switch x.at = s.now; {
	case e.Err != "":
		x.failed, x.why = x.failed+1, strings.ToValidUTF8(e.Err[:min(len(e.Err), state.MaxReason)], "")
		x.good = x.good && x.failed < 2 && !e.Read && j.Job == vote.JobLook
	case j.Job == vote.JobLook:
		x.failed, x.good = 0, true
	}
	return j, true
}

// note is what the store of a vote said of it last.
func (s *stores) note(of vote.Vote) (n vote.Note, read bool) {
	if x := s.sight(of.Place); x != nil && of.Epoch != 0 && x.epoch == of.Epoch {
		return x.note, true
	}
	return vote.Note{}, false
}

// reached are the places that this node can use.
func (s *stores) reached() (out []vote.Place) {
	for _, x := range s.sights {
		if x.good {
			out = append(out, x.place)
		}
	}
	return out
}

// obstacle says why it cannot use one; "" where it can, or has yet to look.
func (s *stores) obstacle(p vote.Place) string {
	if x := s.sight(p); x != nil && !x.good && x.failed > 0 {
		return x.why
	}
	return ""
}

func (s *stores) obstacles() (out []vote.Obstacle) {
	for _, x := range s.sights {
		if why := s.obstacle(x.place); why != "" {
			out = append(out, vote.Obstacle{Node: s.opt.Self, Place: x.place, Why: why, Offer: x.refused > 0})
		}
	}
	return out
}

// retire has the offer of a vote withdrawn: a node whose disk is set back to the time of that vote must not find it.
func (s *stores) retire(x vote.Vote) {
	if x.Place.Kept() && !slices.Contains(s.retired, x) {
		s.retired = append(s.retired[max(0, len(s.retired)+1-2*state.MaxRetiredVotes):], x)
		s.tidied, s.tidyings = 0, 0
	}
}

func (s *stores) wasWithdrawn(x vote.Vote) bool { return slices.Contains(s.withdrawn, x) }
