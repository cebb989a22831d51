package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
)

// EarlierRounds reports how long ago a node last took part in a round of a term before Term, or received a Raft configuration.
// The node must have reached Term before Ago was measured. The caller may deliver it after a Leadership event, and the core
// passes it on to the leader.
type EarlierRounds struct {
	Term uint64        `json:"term"`
	Ago  time.Duration `json:"ago"`
}

func (EarlierRounds) event() {}

// earlierRounds lets a new leader establish when its predecessors last granted a lease (rule 30). Without it, the wait for the
// addresses of a failed leader would begin only after the election.
type earlierRounds struct {
	reports      map[ids.Node]termTime
	configuredAt lease.ClockReading // when the Raft configuration last changed
	end          termTime           // the result, once a quorum has reported
}

// termTime is a time that is valid only for the leader of one term.
type termTime struct {
	term uint64
	at   lease.ClockReading
}

func (d *leader) recordConfigurationChange() { d.earlier.configuredAt = d.clock() }

func (d *leader) sendEarlierRounds(e EarlierRounds) {
	if d.leader != "" && len(d.st.Nodes) > 0 {
		d.emit(Send{d.leader, Message{EarlierRounds: &e}})
	}
}

func (d *leader) handleEarlierRounds(from ids.Node, e EarlierRounds) {
	if d.earlier.reports == nil {
		d.earlier.reports = map[ids.Node]termTime{}
	}
	d.earlier.reports[from] = termTime{e.Term, d.clock().Before(e.Ago)}
	d.concludeEarlierRounds()
}

// concludeEarlierRounds sets earlier.end once a quorum that includes this leader has reported. Every round of an earlier term
// involved one of those nodes, or preceded the current configuration.
func (d *leader) concludeEarlierRounds() {
	own := d.earlier.reports[d.opt.Self]
	if !d.isReady() || d.earlier.end.term == d.term || own.term != d.term {
		return
	}
	at, votes, total := own.at.Latest(d.earlier.configuredAt), 0, 0
	for _, n := range d.voters() {
		total++
		if r := d.earlier.reports[n]; r.term == d.term {
			at, votes = at.Latest(r.at), votes+1
		}
	}
	if d.vote.Epoch != 0 {
		total++
		if d.witness.holds(d.vote) && !d.witness.isVoteContested() {
			votes++
		}
	}
	if 2*votes > total {
		d.earlier.end = termTime{d.term, at}
	}
}

// lapseAge returns a lower bound on the time since the owner of g, whose Lapse has been applied, sent a renewal that may have
// extended the group's resources.
func (d *leader) lapseAge(g *state.Group) time.Duration {
	age := d.leaseStamps.SinceEntry(d.clock(), g.LapseAt)
	if d.isReady() && d.earlier.end.term == d.term {
		age = max(age, d.leaseStamps.SinceRenewal(d.clock(), g.Owner.Node, d.earlier.end.at))
	}
	if g.LapseDeadline > 0 && age < g.LapseFor {
		d.wakeAt(d.now + max(g.LapseFor-age, time.Millisecond))
	}
	return age
}
