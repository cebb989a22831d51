package ocf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	// firstPause is the time between the failure of a copy and its next start. It doubles up to lastPause, and begins
	// anew after calm without a failure.
	firstPause, lastPause, calm = 500 * time.Millisecond, time.Minute, 10 * time.Minute
	// maxDoubts is how many monitors in a row that cannot tell make a failure, as for any resource.
	maxDoubts = 3
	// electionPace is the pause between monitors while agents choose a primary, which takes some of them several.
	electionPace = time.Second
)

// replica is this node's copy of an agent that promotes.
type replica struct {
	*Agent
	cluster resources.Cluster
	turn    chan struct{} // full while the agent is called

	// These belong to whoever has the turn.
	known []ids.Node // the active nodes of which the agent was told
	seen  bool       // known is no longer empty for want of a look
	found bool       // the service ran unpromoted before picket had to do with it
	// released is the promotion whose end the agent was notified of, until the Raft log has recorded that.
	released string
	// lastPrimary is set from a clean demotion until the replica restarts or any node is promoted. In that time no other
	// replica can have newer data.
	lastPrimary bool

	// These belong to the keeper's calls, which never overlap.
	leads   bool      // Start has promoted it, and no Stop has come since
	crashed ids.Epoch // under which the primary was found gone
	scored  map[ids.Node]bool
	looked  time.Time // of the last monitor
	probed  bool      // that one has left it without a score
	unwell  bool      // that one failed
	last    resources.ReplicaStatus
	doubts  int
	pause   time.Duration
	since   time.Time // of the last failure
}

var (
	_ resources.Replica  = (*replica)(nil)
	_ resources.Answerer = (*replica)(nil)
	_ resources.Cleaner  = (*replica)(nil)
)

func newReplica(a *Agent, c resources.Cluster) *replica {
	return &replica{Agent: a, cluster: c, turn: make(chan struct{}, 1), scored: map[ids.Node]bool{}}
}

// Tend starts the copy, checks it, or restarts it. What takes time is told to the log first, so that no takeover waits
// for it.
func (r *replica) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	c := r.tend(ctx, v)
	if ctx.Err() == nil {
		r.last = c
	}
	return c
}

var starting = resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is starting"}

func (r *replica) tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	primary := resources.ReplicaStatus{Is: state.CopyReady, Primary: true, Origin: string(v.Self)}
	switch {
	case r.opt.Cluster == nil || v.Passive && !v.Founded:
		return r.glance(ctx, primary)
	case r.leads && v.Owner == v.Self: // what is wrong with it Monitor says
		changes := func(p resources.Peer) bool {
			return p.Name != v.Self && p.Complete != (r.unfit(r.board(), p.Name) == "")
		}
		lags := func(p resources.Peer) bool { return p.Up && !p.Complete }
		if slices.ContainsFunc(v.Nodes, changes) || !r.unwell && (slices.ContainsFunc(v.Nodes, lags) || time.Since(r.looked) > r.opt.Interval) {
			_, _ = r.look(ctx)
		}
		return primary
	case r.last.Is == state.CopyFailed && time.Since(r.since) < r.pause:
		return r.last
	}
	r.leads = false
	code, err := r.look(ctx)
	if errors.Is(err, resources.ErrUnsure) {
		if !errors.Is(err, resources.ErrNotAsked) {
			r.doubts++
		}
		if r.doubts < maxDoubts {
			c := r.last
			c.Is = cmp.Or(c.Is, state.CopyBusy)
			return c
		}
	}
	r.doubts = 0
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return r.last
	case err == nil && promoted(code):
		return primary
	case err == nil:
		return r.unpromoted(ctx, v)
	case v.Passive, !v.Founded && code != codeNotRunning && !r.opt.Supervisor.Known(r.opt.ID): // it may be somebody's primary
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
	case v.Awaits != "" && code == codeNotRunning && !r.opt.Supervisor.Known(r.opt.ID):
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is waiting for " + string(v.Awaits)}
	case code == codeNotRunning && r.awaitsPrimary():
		_ = r.note(ctx, roleOf, "") // the start tries again
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is waiting for a primary so that it keeps its replication position"}
	case r.last.Is != state.CopyFailed && r.last.Why != starting.Why:
		if code != codeNotRunning || r.opt.Supervisor.Known(r.opt.ID) {
			return r.fail(ctx, err)
		}
		r.cluster.Wake()
		return starting
	case !v.Founded && slices.ContainsFunc(v.Nodes, func(p resources.Peer) bool { return p.Copy.Is == "" || p.Copy.Primary }):
		return starting // a start may replace its data by that of a primary, and nobody has said yet which counts
	}
	if err := r.restart(ctx, code, err); err != nil {
		return r.fail(ctx, err)
	}
	return r.unpromoted(ctx, v)
}

// glance asks the agent without the log: another cluster manager may be at work.
func (r *replica) glance(ctx context.Context, primary resources.ReplicaStatus) resources.ReplicaStatus {
	opt := r.opt
	opt.Cluster = nil
	a, err := New(opt)
	is := false
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, r.timeout(ctx, "monitor"))
		defer cancel()
		is, err = a.isPrimary(ctx)
	}
	switch {
	case err != nil:
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
	case is:
		return primary
	case opt.Cluster == r.opt.Cluster: // a shadow cluster knows no score, and shows what it would do with any
		return resources.ReplicaStatus{Is: state.CopyReady}
	}
	return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is not a primary, and picket may not start resources on that node"}
}

// unpromoted tells the agent of a copy that runs what it has missed, and says whether it could be promoted.
func (r *replica) unpromoted(ctx context.Context, v resources.View) resources.ReplicaStatus {
	err := r.inTurn(ctx, func() error {
		follows := r.board().follows(v.Self)
		if !v.Passive {
			if err := r.catchUp(ctx); err != nil {
				return err
			}
		}
		return r.checkReplication(ctx, follows) // catchUp has checked a newer promotion
	})
	b := r.board()
	c, faulty := b.faultReport()
	switch {
	case faulty:
		return c
	case errors.Is(err, errReceiving):
		c = resources.ReplicaStatus{Is: state.CopyBusy, Why: err.Error()}
	case err != nil:
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is not following the primary: " + err.Error()}
	case r.usesGTID():
		c = r.gtidReport(ctx, b)
	default:
		c = b.copy()
	}
	if !b.Founded && len(b.active()) == len(b.Nodes) || b.Owner == "" && b.Node(b.Self).Complete && c.Is != state.CopyReady {
		time.AfterFunc(electionPace, r.cluster.Wake)
	}
	return c
}

// fail notes a failure of the copy, and has it tended again after a pause.
func (r *replica) fail(ctx context.Context, err error) resources.ReplicaStatus {
	if time.Since(r.since) > calm {
		r.pause = 0
	}
	r.pause, r.since = min(max(2*r.pause, firstPause), lastPause), time.Now()
	time.AfterFunc(r.pause, r.cluster.Wake)
	_ = r.note(ctx, roleOf, "") // the stop tries again
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
}

// look runs a monitor, and notes the role that it finds. The owner keeps the set around it: the agent of a primary may
// give up on a node then, and corrects the scores that were left behind.
func (r *replica) look(ctx context.Context) (code int, err error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.cluster.View().Config.MonitorTimeout, r.timeout(ctx, "monitor")))
	defer cancel()
	code = codeError
	err = r.inTurn(ctx, func() (err error) {
		b := r.board()
		primary, _ := b.primary()
		owns := b.Owner == b.Self && primary == b.Self
		if owns {
			_ = r.exclude(ctx) // the agent's own word on a score waits for the log, too
		}
		// Some agents set a score only in a probe.
		_, has := b.score(b.Self)
		probe := b.role(b.Self) == "" || !has && !r.probed
		r.tools.monitors(primary != "")
		code, err = r.monitor(ctx, call{action: "monitor", probe: probe, promoted: owns})
		r.tools.monitors(false)
		_, has = r.board().score(b.Self)
		r.probed = !has
		switch {
		case owns && (code == codeNotRunning || code == codeFailedPromoted):
			r.crashed = b.Epoch
		case owns && err == nil && !promoted(code): // something has restarted it behind the agent's back
			r.crashed = b.Epoch
			r.take(ctx, b, code)
		case err != nil:
		case owns && promoted(code):
			if !b.Passive {
				_ = r.catchUp(ctx) // the next look tries again
			}
			_ = r.noteFault(ctx, fault{}) // the primary's data counts, whatever it missed as a replica
			r.include(ctx, b)
		default:
			r.take(ctx, b, code)
		}
		return err
	})
	r.looked, r.unwell = time.Now(), err != nil
	return code, err
}

// take notes the role of a service that runs, whoever has started it. It has the agent's turn.
func (r *replica) take(ctx context.Context, b board, code int) {
	if !r.opt.Supervisor.Known(r.opt.ID) {
		r.opt.Supervisor.Started(r.opt.ID)
	}
	switch role := b.role(b.Self); {
	case !promoted(code):
		r.found = r.found || role == ""
		_ = r.note(ctx, roleOf, unpromotedRole) // the next look tries again
	case role == "" || role == unpromotedRole:
		_ = errors.Join(r.note(ctx, followsOf, ""), r.note(ctx, roleOf, mark(b.Self, 0)))
	}
}

// note writes an attribute of this node's copy, or deletes it for "".
func (r *replica) note(ctx context.Context, of, value string) error {
	k := key{node: r.opt.Node, name: of + r.opt.Instance}
	if value == "" {
		return r.set(ctx, k, nil)
	}
	return r.set(ctx, k, &value)
}

func (r *replica) unfit(b board, n ids.Node) string {
	// The mariadb agent's score is the result of an election, and a replica that restarts never gets it back.
	if score, _ := b.score(n); score > 0 && b.follows(n) == b.role(b.Self) && !r.usesGTID() {
		r.scored[n] = true
	}
	return b.unfit(n, r.scored[n])
}

// exclude takes the nodes out of the set that may miss the next write. One that is not heard loses its score, too: that
// would say nothing of it when it is back.
func (r *replica) exclude(ctx context.Context) (err error) {
	b := r.board()
	for _, p := range b.Nodes {
		why := r.unfit(b, p.Name)
		if p.Name == b.Self || !p.Complete || why == "" {
			continue
		}
		if err := r.cluster.Exclude(ctx, p.Name, why, 0); err != nil {
			return fmt.Errorf("cannot remove %s from the in-sync replicas: %w", p.Name, err)
		}
		if name := scoreOf + b.instance; !p.Up {
			err = errors.Join(err, r.cluster.SetAttribute(ctx, p.Name, name, false, nil), r.cluster.SetAttribute(ctx, p.Name, name, true, nil))
		}
	}
	return err
}

// include puts the nodes into the set that were fit before a monitor of the primary, and are so after it.
func (r *replica) include(ctx context.Context, before board) {
	err := errors.Join(r.exclude(ctx), r.excludeDisconnected(ctx, before))
	for _, p := range before.Nodes {
		switch b := r.board(); {
		case p.Name == b.Self || b.Node(p.Name).Complete || r.unfit(b, p.Name) != "":
		case r.unfit(before, p.Name) != "":
			r.cluster.Wake()
		default:
			err = errors.Join(err, r.cluster.Include(ctx, p.Name, b.View))
		}
	}
	if err != nil {
		r.log.Debug("the in-sync replicas are not yet recorded in the Raft log", "error", err)
	}
}

// restart starts a copy whose monitor has ended with a code and a failure, after a stop of what may be left of it.
func (r *replica) restart(ctx context.Context, code int, failure error) error {
	if code != codeNotRunning || r.opt.Supervisor.Known(r.opt.ID) {
		if err := r.halt(ctx, "start"); err != nil {
			return fmt.Errorf("%w; stopping the replica also failed: %w", failure, err)
		}
	}
	return r.act(ctx, event{action: "start", node: r.opt.Node}, func(ctx context.Context) error {
		b := r.board()
		_, promotion := b.primary()
		if err := errors.Join(r.note(ctx, roleOf, ""), r.note(ctx, followsOf, "")); err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, cmp.Or(b.Config.StartTimeout, r.timeout(ctx, "start")))
		defer cancel()
		if err := r.Agent.Start(limited, b.Epoch, false); err != nil {
			return err
		}
		r.found, r.seen, r.lastPrimary = false, true, false
		r.known = slices.DeleteFunc(b.active(), func(n ids.Node) bool { return n == b.Self })
		if promotion == b.role(b.Self) { // its own, from before a crash
			promotion = ""
		}
		if err := r.checkReplication(ctx, promotion); err != nil {
			return err
		}
		return errors.Join(r.note(ctx, followsOf, promotion), r.note(ctx, roleOf, unpromotedRole))
	})
}

// Start promotes the copy. A primary that runs already is taken as it is.
func (r *replica) Start(ctx context.Context, epoch ids.Epoch, _ bool) error {
	r.epoch.Store(uint64(epoch))
	b := r.board()
	code, err := codeSuccess, error(nil)
	if b.role(b.Self) != unpromotedRole || r.unwell {
		code, err = r.look(ctx)
		// A primary that is slow to answer is not restarted for that.
		for i := 1; i < maxDoubts && errors.Is(err, resources.ErrUnsure) && ctx.Err() == nil; i++ {
			code, err = r.look(ctx)
		}
	}
	heir := func(p resources.Peer) bool {
		return p.Name != b.Self && p.Up && p.Complete && p.Copy.Is == state.CopyReady
	}
	switch i := slices.IndexFunc(b.Nodes, heir); {
	case promoted(code) && err == nil, errors.Is(err, resources.ErrUnsure) && b.role(b.Self) == mark(b.Self, epoch):
		r.leads = true
		return r.inTurn(ctx, func() error { return r.exclude(ctx) })
	case r.crashed == epoch && i >= 0: // it may come back with less than the others have, and would have them follow that
		return fmt.Errorf("the primary crashed on this node and may have lost writes that the replica on %s has", b.Nodes[i].Name)
	case err != nil:
		if err := r.restart(ctx, code, err); err != nil {
			return err
		}
	}
	clear(r.scored)
	r.crashed = 0
	err = r.act(ctx, event{action: "promote", node: b.Self}, func(ctx context.Context) error {
		if err := r.exclude(ctx); err != nil {
			return err
		}
		r.leads = true // from here on a stop has to demote it
		if err := r.run(ctx, "promote"); err != nil {
			return err
		}
		r.lastPrimary = false
		return r.note(ctx, roleOf, mark(b.Self, epoch))
	})
	if err == nil {
		err = r.Monitor(ctx)
	}
	if err != nil {
		return err
	}
	return r.inTurn(ctx, func() error { return r.exclude(ctx) })
}

// Monitor checks that the copy is the primary.
func (r *replica) Monitor(ctx context.Context) error {
	code, err := r.look(ctx)
	if err == nil && !promoted(code) {
		return fmt.Errorf("%s is running but is not promoted", r.name())
	}
	return err
}

// Stop demotes the copy, and stops it unless it runs unpromoted after that. It ignores the owner in the
// view, which names no owner while a restarted daemon has not read the log.
func (r *replica) Stop(ctx context.Context) error {
	defer r.ends()()
	if !r.leads && r.provesUnpromoted(r.ask(ctx)) {
		return nil
	}
	return r.demote(ctx)
}

// CleanUp demotes a copy that is a primary, or was one when Tend last looked. It leaves any other failed copy to Tend,
// because the agent pgsqlms cannot stop the remains of a crash, and that must not keep the node from joining.
func (r *replica) CleanUp(ctx context.Context) error {
	defer r.ends()()
	if !r.leads {
		if code, b := r.ask(ctx), r.board(); r.provesUnpromoted(code) || b.Owner != b.Self && !promoted(code) && !r.last.Primary {
			return nil
		}
	}
	return r.demote(ctx)
}

// provesUnpromoted reports whether the exit code of a monitor shows that no primary runs. An error or a timeout does not.
func (r *replica) provesUnpromoted(code int) bool {
	return code == codeSuccess || code == codeDegraded || code == codeNotRunning && !r.opt.Supervisor.Known(r.opt.ID)
}

func (r *replica) demote(ctx context.Context) error {
	b := r.board()
	r.leads, r.last = false, resources.ReplicaStatus{}
	e := event{action: "demote", node: b.Self}
	if r.crashed == b.Epoch && b.Owner == b.Self {
		e.again = "promote"
	}
	half, cancel := part(ctx, 2, time.Hour)
	defer cancel()
	down := false
	err := r.act(half, e, func(ctx context.Context) error {
		if err := r.run(ctx, "demote"); err != nil {
			return err
		}
		switch code := r.ask(ctx); code {
		case codeSuccess, codeDegraded:
			if e.again == "" { // after a crash, a disconnected replica must still be able to take over
				r.noteBinlogEnd(ctx, b.role(b.Self))
				if primary, _ := b.primary(); primary == b.Self {
					r.lastPrimary = true
				}
			}
			return r.note(ctx, roleOf, unpromotedRole)
		case codeNotRunning:
			down = true
			return r.note(ctx, roleOf, "")
		default:
			return fmt.Errorf("%s: demote succeeded, but monitor exited with code %d (%s)", r.name(), code, codeWords(code))
		}
	})
	if err != nil {
		r.log.Warn("failed to demote the replica; stopping it instead", "code", reason.ReplicaActionFailed, "error", err)
	} else if !down {
		return nil
	}
	return r.halt(ctx, "")
}

// ask returns the exit code of a monitor that has a part of the time. It writes nothing.
func (r *replica) ask(ctx context.Context) int {
	ctx, cancel := part(ctx, 3, r.timeout(ctx, "monitor"))
	defer cancel()
	out, err := r.call(ctx, call{action: "monitor"})
	if err != nil {
		return codeError
	}
	return out.Code
}

// Halt stops the copy.
func (r *replica) Halt(ctx context.Context) error {
	if r.opt.Cluster == nil {
		return nil
	}
	r.last = resources.ReplicaStatus{}
	return r.halt(ctx, "")
}

func (r *replica) halt(ctx context.Context, again string) error {
	defer r.ends()()
	return r.act(ctx, event{"stop", r.opt.Node, again}, func(ctx context.Context) error {
		if err := r.Agent.Stop(ctx); err != nil {
			return err
		}
		return errors.Join(r.note(ctx, roleOf, ""), r.note(ctx, followsOf, ""))
	})
}

// ends has the agent's writes not wait for a log that does not answer, until the result is called.
func (r *replica) ends() (done func()) {
	if r.tools.ending.Swap(true) {
		return func() {}
	}
	r.tools.cutOff.Store(false)
	return func() { r.tools.ending.Store(false) }
}
