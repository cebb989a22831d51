package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	// askEvery is how often a standby that streams asks for the primary's settings.
	askEvery = 5 * time.Second
	// startAgain is the pause after a server did not start, and muteAfter how long one may sleep without taking connections
	// before it is held to have replayed all.
	startAgain = 5 * time.Second
	muteAfter  = 5 * time.Second
	// stuckAfter is how long a standby may get nothing from a primary that it reaches before it is copied anew.
	stuckAfter = 15 * time.Second
	// soon is the pause between two looks at a standby that commits may be waiting for.
	soon = 50 * time.Millisecond
)

// follower is what a standby keeps from one look to the next.
type follower struct {
	asking     *task[*offer]
	asked      time.Time
	offer      *offer // the newest answer
	unanswered error  // why there is none, if the primary was asked
	history    *historyCheck

	started  time.Time // of a server that has not answered since
	startErr error
	active   time.Time // when that was last seen at work
	moved    time.Time // when there was last a reason to hope for WAL
	position int64

	repair      *task[struct{}]
	repairEpoch ids.Epoch
	repairWhy   string
	progress    *atomic.Pointer[string]
	repairErr   error
	repairEnded time.Time
	rewound     bool // and has not streamed since
	recopied    bool // since it did not start, and it has not answered since

	// ended is why the primary was found gone, for the monitor: by then it may run again, as a standby.
	ended error
}

// ask returns the newest offer of the owner, or nil, and whether it is new. It never waits: the owner may be dead.
func (d *Database) ask(v resources.View, streams bool) (o *offer, fresh bool) {
	if d.asking != nil && d.asking.ended() {
		if err := d.asking.err; err != nil && d.unanswered == nil {
			d.on.Log.Warn("the standby failed to query the primary", "code", reason.ReplicaActionFailed, "resource", d.id, "err", err)
		}
		d.offer, d.unanswered, d.asking, fresh = d.asking.value, d.asking.err, nil, true
	}
	if d.offer != nil && d.offer.Epoch != v.Epoch {
		d.offer = nil
	}
	owner, every := v.Node(v.Owner), interval
	if !owner.Up || !owner.Copy.Primary {
		d.unanswered = nil
	}
	if streams && d.offer != nil {
		every = askEvery
	}
	if d.asking == nil && v.Owner != v.Self && owner.Up && owner.Copy.Primary && time.Since(d.asked) >= every*4/5 {
		d.asked = time.Now()
		d.asking = begin(d.cluster, func(ctx context.Context) (*offer, error) { return fetch(ctx, d.cluster, v, !streams) })
	}
	return d.offer, fresh && d.offer != nil
}

// follow keeps a standby running. It gets WAL only from a promoted owner whose history it was found to share.
func (d *Database) follow(ctx context.Context, v resources.View, st status) resources.ReplicaStatus {
	if v.Passive {
		if !st.isResponsive() {
			return waits("the server is not running, and picket may not start it")
		}
		return resources.ReplicaStatus{Is: state.CopyReady, Score: st.received}
	}
	o, fresh := d.ask(v, st.streams)
	if o != nil {
		if err := d.accept(v, o); err != nil {
			return failed(err)
		}
		if o.System != d.rec.System {
			return d.replace(ctx, v, d.data+" contains a different database")
		}
	}
	if err := d.configureStandby(v, o); err != nil {
		return failed(err)
	}
	if !st.isRunning() || (st.isResponsive() && fresh && d.needsRestart(ctx)) {
		if d.rec.Promoted && v.Owner == v.Self {
			d.ended = cmp.Or(d.ended, d.lastWords())
		}
		if st = d.restart(ctx); !st.isRunning() && d.rewound {
			return d.mend(v, o, "the server does not start after pg_rewind", 0)
		}
	}
	if st.isResponsive() {
		d.started, d.startErr, d.recopied = time.Time{}, nil, false
	} else if d.active.IsZero() || busy(d.procs()) {
		d.active = time.Now()
	}
	// A standby takes no connections while it lacks WAL that only a primary can give.
	mute := st.server == serverUnresponsive && time.Since(d.active) > muteAfter
	switch {
	case !st.isResponsive() && !mute && d.startErr != nil:
		return d.unstarted(v, o)
	case !st.isResponsive() && !mute:
		return waits("the standby is replaying WAL")
	case st.slots && v.Owner != v.Self:
		_, _ = d.keepSlots(ctx, nil) // nobody uses them, and they would hold WAL
	}
	c := d.attach(v, o, st, mute)
	c.Score = cmp.Or(st.received, d.control.end)
	if c.Score != 0 {
		newest, ends := d.timeline()
		// The first timeline of a database has no epoch.
		c.Position = state.Position{Epoch: d.rec.Made[timelineAt(c.Score, newest, ends)], Offset: c.Score}
	}
	return c
}

// unstarted is a standby that does not start. One that lacks the WAL of its own checkpoint never will, and is copied
// anew, once. For any other cause, such as a wrong setting, a copy would cost hours and mend nothing.
func (d *Database) unstarted(v resources.View, o *offer) resources.ReplicaStatus {
	switch {
	case o == nil || o.host == "" || v.Node(v.Self).Complete:
		return failed(d.startErr)
	case strings.Contains(d.startErr.Error(), "checkpoint record") && !d.recopied:
		c := d.mend(v, o, "the server does not start because the WAL of its last checkpoint is missing or damaged", 0)
		d.recopied = d.repair != nil
		return c
	}
	return failed(fmt.Errorf("%w; if the data files are damaged, picket reinitializes the replica after you run: mv %s %[2]s.old",
		d.startErr, d.data))
}

// accept takes over what a standby needs of its primary.
func (d *Database) accept(v resources.View, o *offer) error {
	if o.Port != d.port() && !v.Node(v.Self).Complete {
		return fmt.Errorf("the standby uses port %s, but the primary uses port %s: run 'pg_conftool %d %s set port %[2]s'",
			d.port(), o.Port, d.Version, d.Name)
	}
	return errors.Join(d.keepPassword(o.Password), d.remember(func(r *record) {
		if r.Settings = o.Settings; r.Epoch == o.Epoch {
			r.Made = o.Made
		}
	}))
}

// configureStandby writes the files of a standby. Its commits are set to wait for everybody, so that none is let through
// right after a promotion.
func (d *Database) configureStandby(v resources.View, o *offer) error {
	var r role
	for _, p := range others(v) {
		r.names = append(r.names, p.Name)
	}
	if o != nil {
		r.primary = o.Rules
	}
	switch {
	case v.Owner == "" || v.Owner == v.Self || d.rec.Epoch != v.Epoch:
	case o != nil && o.host != "":
		r.upstream = o.source(d.etc, standbyOptions, "application_name="+string(v.Self))
	default:
		text, _ := readIn(d.etc, confFile)
		r.upstream = settings{}.read(text)["primary_conninfo"]
	}
	return cmp.Or(d.markStandby(), d.configure(v, r))
}

// needsRestart reports whether a setting that a standby needs waits for one.
func (d *Database) needsRestart(ctx context.Context) bool {
	rows, _ := d.query(ctx, "select name from pg_settings where pending_restart")
	for _, r := range rows {
		if _, is := limits[r[0]]; is || r[0] == "listen_addresses" || r[0] == "port" {
			return true
		}
	}
	return false
}

// restart starts the standby, and waits a moment for it.
func (d *Database) restart(ctx context.Context) status {
	if !d.started.IsZero() {
		if d.startErr = cmp.Or(d.startErr, d.lastWords()); time.Since(d.started) < startAgain {
			return status{}
		}
	}
	d.disconnect()
	d.started = time.Now()
	if err := d.start(ctx); err != nil {
		d.startErr = err
		return status{}
	}
	_ = d.remember(func(r *record) { r.Promoted = false }) // at worst a standby is stopped once more
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	st, err := d.await(ctx, status.isResponsive)
	if d.active = time.Now(); !st.isRunning() {
		d.startErr = err
	}
	return st
}

// attach lets a standby stream from the owner, or has it mended.
func (d *Database) attach(v resources.View, o *offer, st status, mute bool) resources.ReplicaStatus {
	attached, complete := d.rec.Epoch == v.Epoch, v.Node(v.Self).Complete
	if !attached || o == nil || o.host == "" || o.Connected || st.replayed != d.position || d.moved.IsZero() {
		d.moved, d.position = time.Now(), st.replayed
	}
	switch {
	case v.Owner == "" || v.Owner == v.Self:
		return ready()
	case attached && st.streams:
		d.rewound = d.rewound && (o == nil || !o.Connected)
		return ready()
	case attached && time.Since(d.moved) > stuckAfter:
		return d.mend(v, o, "the primary no longer has the WAL that the standby needs", 0)
	case attached || o == nil:
	case mute:
		return d.mend(v, o, whyAhead, 0)
	case st.paused && !complete: // it is attached only once it has replayed all
		return waits(whyPaused)
	case !st.drained:
		time.AfterFunc(soon, d.cluster.Wake)
	default:
		timeline, _ := d.timeline()
		if why, ahead := o.parts(d.rec, timeline, st.replayed); why != "" {
			return d.mend(v, o, why, ahead)
		}
		differs, done := d.compareHistory(v, st.replayed)
		if !done {
			break
		}
		if differs {
			return d.mend(v, o, whyAstray, 0)
		}
		if err := d.remember(func(r *record) { r.Epoch, r.Made = o.Epoch, o.Made }); err != nil {
			return failed(err)
		}
		if err := d.configureStandby(v, o); err != nil {
			return failed(err)
		}
	}
	if complete { // it has every write, and its primary may be dead
		return ready()
	}
	return d.unfed(o)
}

// unfed is a copy outside of the set that gets no WAL.
func (d *Database) unfed(o *offer) resources.ReplicaStatus {
	if o == nil && d.unanswered != nil {
		return waits("the primary does not respond to the standby: " + d.unanswered.Error())
	}
	if o == nil {
		return waits("the standby is waiting for a primary")
	}
	return waits(cmp.Or(o.why, "the standby is connecting to the primary"))
}
