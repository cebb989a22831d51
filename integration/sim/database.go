package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// The replicated resource of a world with Options.Replicas, and the group that contains it.
const (
	dataResource ids.Resource = "ocf:sim:database"
	dataGroup    ids.Group    = "db"
)

const (
	// writeInterval is the interval at which clients write and primaries ship their writes.
	writeInterval = 200 * time.Millisecond
	// writeSize is the size of one write in bytes.
	writeSize = 32 << 10
	// maxUnacknowledged is the number of clients, each of which waits for its write.
	maxUnacknowledged = 3
	// maxAsyncLag is the max_loss of asynchronous replication, in writes.
	maxAsyncLag = 12
)

// write is one transaction.
type write struct {
	id    int       // unique within a world
	pos   int       // index of the write in every history that contains it
	epoch ids.Epoch // epoch of the primary that accepted the write
}

// history is the sequence of writes in a database. Histories share their backing arrays, so use upTo before
// appending.
type history []write

func (h history) contains(w write) bool { return w.pos < len(h) && h[w.pos].id == w.id }

// extends reports whether h begins with all of prefix.
func (h history) extends(prefix history) bool {
	return len(prefix) == 0 || h.contains(prefix[len(prefix)-1])
}

// upTo returns the first n writes, as a history that can be extended without changing h.
func (h history) upTo(n int) history { return slices.Clip(h[:min(n, len(h))]) }

// commonPrefix returns the writes that h shares with other.
func (h history) commonPrefix(other history) history {
	n := min(len(h), len(other))
	for !other.extends(h[:n]) {
		n--
	}
	return h.upTo(n)
}

// end returns the position after the last write.
func (h history) end() state.Position {
	if len(h) == 0 {
		return state.Position{Offset: 1}
	}
	return state.Position{Epoch: h[len(h)-1].epoch, Offset: int64(len(h)) + 1}
}

// database is one machine's data disk and the server that runs on it. Like a real server, it outlives the daemon.
type database struct {
	data history
	// damage describes why the disk no longer holds the data that picket left there, and is empty if the disk
	// is intact. damagedAt is the log index at the time of the damage.
	damage    string
	damagedAt uint64
	unmounted bool
	hung      bool // Every access to the disk blocks.
	stalled   bool // The server receives no writes, although the network works.
	// unlabelled is set if the system disk was replaced, so that the node does not know which epochs wrote its
	// data.
	unlabelled bool
	// origin identifies the data that the disk had before the cluster was created, if it had any.
	origin string
	// hasSlot is set if the disk has data that is not replicated, and that is lost when the server follows another primary.
	hasSlot bool
	// lastInSyncAt is the last time at which the committed log had the node in the in-sync set.
	lastInSyncAt time.Duration
	// ignoresDetachUntil is the time until which the server keeps replicating although it was told to detach.
	ignoresDetachUntil time.Duration

	dbServer
}

// dbServer is the part of a database that does not survive a reboot.
type dbServer struct {
	running  bool
	upstream *primary // The primary that it follows, or nil.
	copying  bool     // The replica is being reinitialized, and is incomplete until that ends.
	primary  *primary // Set while it is the primary.
	// confirmed is the epoch whose primary has confirmed that it waits for this DRBD secondary.
	confirmed ids.Epoch
}

// primary represents one period during which a machine accepts writes.
type primary struct {
	m      *machine
	epoch  ids.Epoch
	byHand bool // An operator promoted it, so its writes do not count.
	// reportedAt is the log index of its node's first report that it is a primary, or zero.
	reportedAt uint64
	// data holds all accepted writes. The primary's own disk has the same writes, unless it has failed.
	data     history
	answered int // The writes before this position need no acknowledgement.
	peers    map[ids.Node]*standby
	// blocked is set while too few standbys are in sync.
	blocked bool
	// promised is the result of promisedStandbys when the daemon last looked. Only the checker uses it.
	promised int
	// confirmedAt is when confirmPosition last returned a position.
	confirmedAt time.Duration
	// isolated is when the checker first found it isolated and answering, and when it last did.
	isolated struct{ since, at time.Duration }
}

// standby is what a primary knows about another node.
type standby struct {
	awaited    bool          // Acknowledgements wait for this standby.
	stalled    bool          // It is awaited although it has failed.
	barrier    int           // The length of the history when awaited was set.
	received   int           // The number of writes that it has confirmed.
	caughtUpAt time.Duration // The last time at which it was connected and had every write from earlier rounds.
}

func (p *primary) standby(n ids.Node) *standby {
	if p.peers[n] == nil {
		p.peers[n] = &standby{caughtUpAt: p.m.w.now}
	}
	return p.peers[n]
}

// addDatabaseToConfig adds the database to the first group if Options.Replicas is set.
func (w *World) addDatabaseToConfig(c *state.Config) {
	if w.opt.Replicas {
		c.Groups[0].Resources = slices.Insert(c.Groups[0].Resources, 0, state.ResourceConfig{
			ID: dataResource, Copies: state.Promoted, Monitor: time.Second, OCF: &state.OCFResource{Provider: "sim", Agent: "database"},
		})
	}
	if w.opt.SecondSite {
		c.Groups[0].Async = []state.AsyncNode{{Node: w.machines[len(w.machines)-1].name}}
	}
}

// runDatabaseRound runs one round of replication and writes on every primary. Clients write wherever they find one.
func (w *World) runDatabaseRound() {
	for _, m := range w.machines {
		if p := m.db.primary; p != nil && m.isOn() && !m.frozen && !m.db.hung {
			p.shipWrites()
			if !p.isSilenced() {
				p.checkIsolation()
				p.acknowledgeReplicatedWrites()
				p.maybeAcceptWrite()
			}
			if !slices.ContainsFunc(w.machines, p.replicatesTo) {
				w.tracef("%s: the primary exits, because no disk has its data", m.name)
				m.stopDatabase()
			}
		}
	}
	w.after(writeInterval, w.runDatabaseRound)
}

// replicatesTo reports whether a machine has an intact disk that the primary writes to, or will when it is connected again.
func (p *primary) replicatesTo(m *machine) bool {
	s := p.peers[m.name]
	return m.db.damage == "" && (m == p.m || s != nil && s.awaited)
}

// isStreamingTo reports whether m is currently receiving the primary's writes.
func (p *primary) isStreamingTo(m *machine) bool {
	db := &m.db
	return db.upstream == p && !db.stalled && !db.hung && !m.frozen && m.w.canConnect(p.m, m)
}

// shipWrites sends some writes to every connected standby. It also lets a primary whose disk was replaced copy
// the data back from a standby.
func (p *primary) shipWrites() {
	w := p.m.w
	for _, m := range w.machines {
		if !p.isStreamingTo(m) {
			continue
		}
		db, s := &m.db, p.standby(m.name)
		db.data = p.data.upTo(len(db.data) + 1 + w.rng.IntN(8) + (len(p.data)-len(db.data))/8)
		if s.received = len(db.data); s.received < len(p.data) {
			continue
		}
		s.caughtUpAt = w.now
		if db.copying {
			db.copying, db.damage = false, ""
		}
		if own := &p.m.db; own.copying {
			w.tracef("%s: its new disk has all data", p.m.name)
			own.data, own.copying, own.damage = p.data, false, ""
		}
	}
}

// acknowledgeReplicatedWrites answers the clients whose writes have reached every awaited standby.
func (p *primary) acknowledgeReplicatedWrites() {
	w, safe, copies := p.m.w, len(p.data), 0
	for _, m := range w.machines {
		if s := p.peers[m.name]; s != nil && s.awaited && !w.opt.Async {
			safe, copies = min(safe, s.received), copies+1
		}
	}
	if p.m.db.damage != "" && copies == 0 {
		return // Without a disk or a standby, nothing is stored anywhere.
	}
	for ; p.answered < safe && !p.blocked; p.answered++ {
		if !p.byHand {
			p.checkCopies(p.data[p.answered])
			w.recordAcknowledgement(p.data[p.answered])
		}
	}
}

// maybeAcceptWrite accepts a new write with a probability of 80%, unless all clients are waiting for an
// acknowledgement.
func (p *primary) maybeAcceptWrite() {
	w := p.m.w
	if len(p.data)-p.answered >= maxUnacknowledged || !w.chance(80) {
		return
	}
	w.clients.written++
	p.data = append(p.data, write{id: w.clients.written, pos: len(p.data), epoch: p.epoch})
	if p.m.db.damage == "" {
		p.m.db.data = p.data
	}
	if w.opt.Async {
		p.acknowledgeReplicatedWrites()
	}
}

// becomePrimary makes a machine's server accept writes.
func (m *machine) becomePrimary(epoch ids.Epoch, byHand bool) *primary {
	data := m.db.data.upTo(len(m.db.data))
	m.db.dbServer = dbServer{running: true}
	m.db.primary = &primary{m: m, epoch: epoch, byHand: byHand, data: data, answered: len(data), peers: map[ids.Node]*standby{}}
	return m.db.primary
}

// stopBeingPrimary makes a machine's server stop accepting writes, and disconnects its standbys.
func (m *machine) stopBeingPrimary() {
	p := m.db.primary
	if p == nil {
		return
	}
	m.db.primary, m.db.copying = nil, false
	delete(m.running, dataResource)
	for _, o := range m.w.machines {
		if o.db.upstream == p {
			o.db.upstream, o.db.copying = nil, false
		}
	}
}

// stopDatabase stops the machine's database server.
func (m *machine) stopDatabase() {
	m.stopBeingPrimary()
	m.db.dbServer = dbServer{}
}

// This file makes the simulated database behave like DRBD with 'proof: replication' (Options.DRBD). The kernel's own
// states are left to the model.

// drbdMount is the file system on the replicated disk.
const drbdMount ids.Resource = "filesystem:/srv/drbd"

// isMountSuspended reports whether the machine's file system has writes that wait for a peer, so that it cannot be unmounted.
func (m *machine) isMountSuspended() bool {
	run, p := m.running[drbdMount], m.db.primary
	waitsFor := func(o *machine) bool { return p.peers[o.name] != nil && p.peers[o.name].awaited && !p.isStreamingTo(o) }
	return run != nil && (m.w.hasLapsed(run.epoch) || p != nil && slices.ContainsFunc(m.w.machines, waitsFor))
}

// tendDRBD tracks the primary's confirmation. It also checks that the view never permits a detached node to connect while
// the former primary has suspended writes, because a connection would complete them.
func (m *machine) tendDRBD(v resources.View) {
	db := &m.db
	switch p := db.upstream; {
	case v.Passive:
		db.confirmed = 0
	case p != nil && p.epoch == v.Epoch && !v.Deposed && p.isStreamingTo(m) && p.m.proc != nil && !p.m.proc.paused:
		db.confirmed = v.Epoch
	}
	if v.Passive || v.Deposed || v.FormerPrimary != "" {
		return
	}
	for _, o := range m.w.machines {
		if run := o.running[drbdMount]; o != m && o.isOn() && run != nil && m.w.hasLapsed(run.epoch) {
			m.w.violationf("rule 28: %s may connect to the former primary on %s", m.name, o.name)
		}
	}
}

// lacksConfirmation reports whether the machine has a DRBD secondary that cannot vouch for the primary of the given epoch.
func (m *machine) lacksConfirmation(e ids.Epoch) bool { return m.w.opt.DRBD && m.db.confirmed != e }

// notePeakStandbys keeps the checker's account of how many standbys the database has had in the committed state s.
func (w *World) notePeakStandbys(s *state.State) {
	if gc := s.Config.Group(s.GroupOf(dataResource)); gc != nil {
		w.clients.peakStandbys = min(max(w.clients.peakStandbys, len(s.Replica(dataResource).Complete)-1), len(gc.Nodes)-1)
	}
}

// promisedStandbys returns the number of standbys that the manual promises for each write under the configuration of s.
func (w *World) promisedStandbys(s *state.State) int {
	gc := s.Config.Group(s.GroupOf(dataResource))
	if gc == nil || gc.Resource(dataResource) == nil {
		return 0
	}
	r := *gc.Resource(dataResource)
	for _, g := range s.Groups { // An owner that is not managed or is stopping keeps its configuration.
		if i := slices.IndexFunc(g.Held, func(held state.ResourceConfig) bool { return held.ID == dataResource }); i >= 0 {
			r = g.Held[i]
		}
	}
	want := r.MinStandbys
	if !s.Has(state.RuleStandbyByDefault) {
		return want
	}
	if want == 0 && r.Kind() == "postgresql" && !w.opt.Async && len(gc.Nodes) > 2 && len(s.Config.MayCommitAlone) == 0 {
		want = 1
	}
	w.notePeakStandbys(&w.ledger.head)
	return min(want, w.clients.peakStandbys)
}

// isSilenced reports whether the daemon has cut the primary off from its clients.
func (p *primary) isSilenced() bool {
	return p.m.w.opt.Silences && p.m.proc != nil && slices.Contains(p.m.proc.silenced, core.Primary{Group: dataGroup, Resource: dataResource})
}

// checkIsolation checks a primary that answers its clients. If no packet reaches its machine from any other, and its daemon runs, it
// may do so only until the failure has been detected.
func (p *primary) checkIsolation() {
	w, m := p.m.w, p.m
	if !w.opt.Silences || p.byHand || m.proc == nil || m.proc.paused || m.mayHaveWitnessVote() {
		return
	}
	s, g := &m.proc.raft.st, m.proc.raft.st.Group(dataGroup)
	isReached := slices.ContainsFunc(w.machines, func(o *machine) bool { return o != m && (w.canSend(o, m, 0) || w.canSend(o, m, 1)) })
	if isReached || g == nil || s.IsUnmanaged(g) {
		return
	}
	if w.now-p.isolated.at > writeInterval {
		p.isolated.since = w.now
	}
	p.isolated.at = w.now
	t := w.timing()
	if lasted := w.now - max(p.isolated.since, m.proc.runningSince); lasted > max(t.Dead, t.Renew+t.Retry)+t.Interval {
		w.violationf("rule 34: the primary on %s answers its clients after %v of isolation", m.name, lasted)
	}
}

// mayHaveWitnessVote reports whether m is one of a pair, and can reach a witness store or has its claim in one.
func (m *machine) mayHaveWitnessVote() bool {
	for _, store := range m.w.stores {
		for _, claim := range store.claims {
			if claim.By == m.name {
				return true
			}
		}
	}
	return m.w.opt.Pair != "" && m.nics[0] == nic{loss: m.nics[0].loss}
}
