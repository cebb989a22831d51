package replica

import (
	"hash/maphash"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
)

// This file models one epoch of DRBD 8.4 with 'proof: replication'. Unlike a database, the primary can stop waiting for its peer
// without a log entry, and each kernel learns of a change in a step of its own. See resources/drbd/DESIGN.md.

// The rules for DRBD, in addition to StayDetached, ExcludeAlways and WaitBeforeInclude.
const (
	DisconnectByForce   Rule = "the secondary detaches by force"
	ReadDiskLast        Rule = "the secondary reads its disk state after the disconnection"
	RequireConfirmation Rule = "the secondary detaches only with a confirmation that the primary waits for it"
	AskThePrimary       Rule = "the confirmation comes from the primary's kernel"
	AskWhileConnected   Rule = "the secondary asks only while it is connected and up to date"
	ForgetBeforeAttach  Rule = "the secondary forgets the confirmation before it attaches its disk"
	ForgetBeforeLeaving Rule = "the secondary forgets the confirmation before a graceful disconnection"
	ExcludeBeforeAdjust Rule = "the owner commits an Exclude before a graceful disconnection"
	ResumeBeforeInclude Rule = "no Include is requested until a command that releases the writes has ended"
	SuspendWithoutData  Rule = "a primary without any disk keeps its writes suspended"
)

const drbdSecondary = 1 // its index in nodeNames

type drbdDisk uint8

const (
	diskUpToDate   drbdDisk = iota
	diskConsistent          // attached, and not connected since
	diskBehind              // Outdated or Inconsistent
	diskFailed
)

// drbdLink is the state of the connection on one side.
type drbdLink uint8

const (
	linkEstablished drbdLink = iota
	linkBitmap               // a resynchronization is being prepared, and writes are not sent yet
	linkResync
	linkWaiting
	linkStandAlone
)

type drbdWorld struct {
	log *logState

	// The primary's kernel.
	primaryLink drbdLink
	peerBehind  bool // it believes that the peer lacks data, so a disconnection suspends nothing
	suspended   bool
	diskless    bool
	newUUID     bool // the next connection begins a resynchronization
	pending     bool // a write is on the local disk and has not been acknowledged

	// What the primary's daemon has authorized or observed, and is yet to take effect.
	handlerDone, mayResume, mayDisconnect, includeSent bool

	// The secondary's kernel and daemon.
	link                      drbdLink
	disk                      drbdDisk
	asking, confirmed         bool
	knowsDeposed, sawGoodDisk bool

	// Known only to the checker.
	sameConnection bool // both kernels have completed the same handshake
	lacksWrite     bool // the secondary lacks an acknowledged write
	lateWrite      bool // the pending write was accepted after the ownership had ended
	violation      Violation
}

func (w *drbdWorld) hasLapsed() bool { return w.log.owner == noOwner }

func (w *drbdWorld) isConnected() bool {
	return w.sameConnection && w.primaryLink < linkWaiting && w.link < linkWaiting
}

func (w *drbdWorld) primarySeesPeerInSync() bool {
	return w.primaryLink == linkEstablished && !w.peerBehind
}

// acknowledge completes the pending write, if there is one. DRBD reports success if either disk has it.
func (w *drbdWorld) acknowledge(replicated bool) {
	if w.pending && w.lateWrite {
		w.violation = DeposedWrite
	}
	if w.pending && !replicated {
		w.lacksWrite, w.newUUID = true, true
	}
	w.pending, w.lateWrite = false, false
}

func (w *drbdWorld) continueAlone() {
	w.primaryLink, w.peerBehind, w.suspended, w.newUUID = linkWaiting, true, false, true
}

// drbdSteps yields the successors of one world.
type drbdSteps struct {
	drbdWorld
	without Rule
	logs    *logGraph
	yield   func(string, drbdWorld)
}

// step yields the result of a change, unless it is impossible or the log refuses it.
func (s drbdSteps) step(name string, possible bool, change func(*drbdWorld)) {
	if !possible {
		return
	}
	w := s.drbdWorld
	change(&w)
	if w.log == nil {
		return
	}
	if w.hasLapsed() && w.lacksWrite {
		w.violation = LostWrite
	}
	s.yield(name, w)
}

func (s drbdSteps) commit(w *drbdWorld, o op) { w.log = s.logs.transition(w.log, o, drbdSecondary, 0) }

func (s drbdSteps) kernelSteps() {
	s.step("a client writes", !s.pending && !s.suspended && !s.diskless, func(w *drbdWorld) { w.pending, w.lateWrite = true, w.hasLapsed() })
	s.step("the secondary answers the write", s.isConnected() && s.primaryLink != linkBitmap, func(w *drbdWorld) { w.acknowledge(w.disk != diskFailed) })
	s.step("the primary acknowledges alone", !s.suspended && (s.primaryLink == linkWaiting || s.primaryLink == linkBitmap),
		func(w *drbdWorld) { w.acknowledge(false) })
	s.step("the primary loses the connection", s.primaryLink < linkWaiting, func(w *drbdWorld) { w.primaryLink, w.suspended = linkWaiting, !w.peerBehind })
	s.step("the secondary loses the connection", s.link < linkWaiting, func(w *drbdWorld) { w.link = linkWaiting })
	s.step("the secondary's disk fails", true, func(w *drbdWorld) { w.disk = diskFailed })
	s.step("the suspended primary's disk fails", s.suspended, func(w *drbdWorld) { w.diskless, w.suspended = true, s.without != SuspendWithoutData })

	canConnect := s.primaryLink == linkWaiting && s.link == linkWaiting
	s.step("only the primary completes a handshake", canConnect, s.connectPrimary)
	s.step("only the secondary completes a handshake", canConnect, s.connectSecondary)
	s.step("both complete a handshake", canConnect, func(w *drbdWorld) {
		s.connectPrimary(w)
		s.connectSecondary(w)
		w.sameConnection = true
	})
	s.step("the resynchronization begins", s.isConnected() && s.primaryLink == linkBitmap, func(w *drbdWorld) { w.primaryLink, w.peerBehind = linkResync, true })
	resyncs := s.isConnected() && s.primaryLink == linkResync
	s.step("the secondary finishes the resynchronization", resyncs && s.disk == diskBehind,
		func(w *drbdWorld) { w.link, w.disk, w.lacksWrite = linkEstablished, diskUpToDate, false })
	s.step("the primary learns of that", resyncs && s.disk == diskUpToDate,
		func(w *drbdWorld) { w.primaryLink, w.peerBehind, w.newUUID = linkEstablished, false, false })
}

func (s drbdSteps) needsResync() bool { return s.newUUID || s.disk == diskBehind }

func (s drbdSteps) connectPrimary(w *drbdWorld) {
	w.handlerDone, w.sameConnection = false, false
	switch {
	case s.needsResync():
		w.primaryLink, w.suspended = linkBitmap, false
	case s.disk == diskConsistent && s.suspended: // The kernel refuses to resend the writes to a rebooted peer, and completes them.
		w.acknowledge(false)
		w.newUUID = true
	default:
		w.primaryLink, w.suspended, w.peerBehind = linkEstablished, false, false
	}
}

func (s drbdSteps) connectSecondary(w *drbdWorld) {
	w.link, w.sameConnection = linkEstablished, false
	switch {
	case s.disk == diskFailed:
	case s.needsResync():
		w.link, w.disk = linkResync, diskBehind
	default:
		w.disk = diskUpToDate
	}
}

// ownerSteps yields the steps of the primary's daemon. None of them is ever forced, so the daemon may be dead.
func (s drbdSteps) ownerSteps() {
	exclude := func(w *drbdWorld) {
		if w.log.inSync.has(drbdSecondary) || s.without != ExcludeAlways {
			s.commit(w, opExclude)
		}
	}
	owns := !s.hasLapsed()
	s.step("the handler excludes the secondary", owns && s.suspended, func(w *drbdWorld) { exclude(w); w.handlerDone = true })
	s.step("the handler exits", s.handlerDone, func(w *drbdWorld) { w.continueAlone(); w.handlerDone = false })
	s.step("the daemon prepares resume-io", owns && s.suspended, func(w *drbdWorld) { exclude(w); w.mayResume = true })
	s.step("resume-io runs", s.mayResume, func(w *drbdWorld) { w.newUUID, w.suspended, w.mayResume = w.newUUID || w.suspended, false, false })
	s.step("the daemon prepares an adjust", owns, func(w *drbdWorld) {
		if s.without != ExcludeBeforeAdjust {
			exclude(w)
		}
		w.mayDisconnect = true
	})
	s.step("the primary disconnects gracefully", s.mayDisconnect && s.isConnected(), func(w *drbdWorld) {
		w.continueAlone()
		w.link, w.disk, w.mayDisconnect = linkWaiting, max(w.disk, diskBehind), false
	})
	isIdle := !s.mayResume && !s.mayDisconnect || s.without == ResumeBeforeInclude
	s.step("the daemon sends an Include", owns && isIdle && (s.primarySeesPeerInSync() || s.without == WaitBeforeInclude),
		func(w *drbdWorld) { s.commit(w, opSendInclude); w.includeSent = true })
	s.step("the Include is committed", s.includeSent, func(w *drbdWorld) { s.commit(w, opDeliver); w.includeSent = false })
	s.step("the log deposes the primary", owns, func(w *drbdWorld) { s.commit(w, opLapse) })
	s.step("the ownership lapses", s.log.deposed, func(w *drbdWorld) { s.commit(w, opLapsed) })
}

// secondarySteps yields the steps of the secondary's daemon, which makes one call at a time.
func (s drbdSteps) secondarySteps() {
	if s.asking {
		s.step("the primary answers", true, func(w *drbdWorld) {
			w.asking, w.confirmed = false, w.primarySeesPeerInSync() || s.without == AskThePrimary
		})
		return
	}
	s.step("the secondary asks for a confirmation", s.link == linkEstablished && s.disk == diskUpToDate || s.without == AskWhileConnected,
		func(w *drbdWorld) { w.asking = true })
	s.step("the secondary reboots or attaches its disk, whose metadata records no failure", true, func(w *drbdWorld) {
		w.link, w.disk, w.confirmed, w.sawGoodDisk = linkStandAlone, diskConsistent, w.confirmed && s.without == ForgetBeforeAttach, false
	})
	s.step("the secondary disconnects gracefully, and the reply is lost", s.isConnected(), func(w *drbdWorld) {
		w.continueAlone()
		w.link, w.confirmed = linkStandAlone, w.confirmed && s.without == ForgetBeforeLeaving
	})
	s.step("the secondary listens", s.link == linkStandAlone && (!s.knowsDeposed || s.without == StayDetached),
		func(w *drbdWorld) { w.link, w.sawGoodDisk = linkWaiting, false })
	s.step("the secondary applies the Lapse", s.log.deposed, func(w *drbdWorld) { w.knowsDeposed = true })
	if !s.knowsDeposed || !s.confirmed && s.without != RequireConfirmation {
		return
	}
	s.step("the secondary detaches", true, func(w *drbdWorld) {
		if s.without == DisconnectByForce && w.isConnected() {
			w.continueAlone()
		}
		w.link = linkStandAlone
	})
	s.step("the secondary reads its disk state", s.link == linkStandAlone || s.without == ReadDiskLast,
		func(w *drbdWorld) { w.sawGoodDisk = w.disk == diskUpToDate })
	s.step("the secondary reports that it has detached", s.link == linkStandAlone && s.sawGoodDisk, func(w *drbdWorld) { s.commit(w, opReportDetached) })
}

// CheckDRBD explores every schedule of one epoch, with any number of writes and faults. without is a rule to remove, if any.
func CheckDRBD(without Rule) (Result, error) {
	logs := &logGraph{apply: state.Apply, nodes: 2, detach: true, config: &Config{}, known: map[logKey]*logState{}}
	first, err := logs.initial()
	if err != nil {
		return Result{}, err
	}
	seed := maphash.MakeSeed()
	graph := search.Graph[drbdWorld, string]{
		Next: func(w drbdWorld, _ bool, yield func(string, drbdWorld)) {
			s := drbdSteps{w, without, logs, yield}
			s.kernelSteps()
			s.ownerSteps()
			s.secondarySteps()
		},
		Hash: func(w drbdWorld) uint64 { return maphash.Comparable(seed, w) },
		Bad:  func(w drbdWorld) bool { return w.violation != None },
	}
	connected, promotedAlone := drbdWorld{log: first, sameConnection: true}, drbdWorld{log: first, link: linkWaiting}
	promotedAlone.continueAlone() // A primary that has recorded its peer as outdated calls no handler.
	stats, path := graph.Search([]drbdWorld{connected, promotedAlone}, search.Unlimited)
	if path == nil {
		return Result{Stats: stats}, nil
	}
	return Result{Stats: stats, Violation: path.End.violation, Schedule: path.Steps}, nil
}
