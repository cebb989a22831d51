package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// Start promotes this node's copy, or takes it over where it is the primary.
func (d *Database) Start(ctx context.Context, epoch ids.Epoch, _ bool) error {
	if d.on.Shadow {
		return errors.New("picket does not promote replicas in shadow mode")
	}
	_ = d.Close()
	d.failing = false
	if err := d.load(ctx); err != nil {
		return err
	}
	v := d.cluster.View()
	if d.untouched(v) {
		if err := d.takeOver(ctx, v); err != nil {
			return err
		}
	}
	if why := d.lost(); why != "" {
		return errors.New(why)
	}
	if st := d.look(ctx); !st.primary {
		if err := d.promote(ctx, v, epoch, st); err != nil {
			return err
		}
		if err := d.readControl(ctx); err != nil {
			return err
		}
	}
	// The server has removed the file, and looks for it only when it starts.
	if err := d.markStandby(); err != nil {
		return err
	}
	if err := d.makeRoles(ctx); err != nil {
		return fmt.Errorf("cannot create picket's database roles: %w", err)
	}
	// The checkpoint of a promotion is spread over minutes, and until its end a crash would cost this node a new copy.
	if at := d.site; d.Version < 16 && d.control.endTimeline > d.control.timeline {
		d.settling = begin(d.cluster, func(ctx context.Context) (int64, error) { return at.checkpoint(ctx, "0") })
	}
	if err := d.remember(func(r *record) { r.Epoch, r.Promoted = epoch, true }); err != nil {
		return err
	}
	d.lead(ctx, d.cluster.View()) // what is wrong the next Tend tells
	return nil
}

// takeOver makes the database that is here picket's. One that was a primary is not promoted: it keeps its unlogged tables.
func (d *Database) takeOver(ctx context.Context, v resources.View) error {
	d.rec = record{}
	restart := !exists(filepath.Join(d.data, "standby.signal")) && (d.control.state == "shut down" || d.control.state == "in production")
	if d.inProduction() {
		why, err := d.restartFor(ctx)
		if err != nil {
			return err
		}
		restart = why != ""
		if restart {
			d.on.Log.Warn("restarting the database to apply its settings",
				"code", reason.DatabaseRestarted, "resource", d.id, "settings", why)
			_ = removeIn(d.data, "standby.signal")
		}
	}
	if err := d.configure(v, role{}); err != nil {
		return err
	}
	if restart {
		if err := d.start(ctx); err != nil {
			return err
		}
		if _, err := d.await(ctx, status.isResponsive); err != nil {
			return err
		}
	}
	return d.remember(func(r *record) {
		r.System, r.Accepted = d.control.system, v.Accepted
		if v.Version == uint64(v.Epoch) { // This grant made the first set, so no standby has followed picket yet.
			return
		}
		// The data may come from a backup. A standby can then be further on a timeline of the same number, and PostgreSQL
		// would let it follow. Claiming every timeline for this epoch gives all standbys a new base backup (offer.parts).
		newest, _ := d.timeline()
		r.Made = map[int64]ids.Epoch{}
		for timeline := range max(newest, d.control.timeline) {
			r.Made[timeline+1] = v.Epoch
		}
	})
}

// await waits until the server is as wanted.
func (d *Database) await(ctx context.Context, wanted func(status) bool) (st status, err error) {
	if !until(ctx, func() bool { st = d.look(ctx); return !st.isRunning() || wanted(st) }) {
		return st, errors.New("the server did not finish recovery in time: increase start_timeout")
	}
	if !st.isRunning() {
		return st, d.lastWords()
	}
	return st, nil
}

// promote makes the standby a primary whose first commit already waits for all other nodes of the set.
func (d *Database) promote(ctx context.Context, v resources.View, epoch ids.Epoch, st status) error {
	if !v.Node(v.Self).Complete {
		return fmt.Errorf("%s may lack acknowledged writes", v.Self)
	}
	for _, p := range others(v) {
		if why := absent(p); p.Complete && why != "" {
			d.exclude(ctx, p.Name, why, 0)
		}
	}
	var names []ids.Node
	for _, p := range others(d.cluster.View()) {
		if p.Complete && d.MaxLoss == 0 {
			names = append(names, p.Name)
		}
	}
	if err := d.configure(v, role{names: names}); err != nil {
		return err
	}
	var err error
	if st.isResponsive() {
		err = d.inForce(ctx, names)
		_, _ = d.keepSlots(ctx, others(v)) // they hold the WAL from before the promotion; lead makes those that lack
	} else if err = d.markStandby(); err == nil {
		err = d.start(ctx) // only by its start is one that cannot be asked known to have the names
	}
	if err != nil {
		return err
	}
	newest, _ := d.timeline()
	err = d.remember(func(r *record) {
		if r.Made == nil {
			r.Made = map[int64]ids.Epoch{}
		}
		r.Made[newest] = cmp.Or(r.Made[newest], r.Epoch)
		r.Made[newest+1], r.Epoch, r.Promoted = epoch, epoch, true
	})
	if err != nil {
		return err
	}
	asked := false
	_, err = d.await(ctx, func(st status) bool {
		var err error
		switch {
		case asked:
		case st.isResponsive():
			_, err = d.query(ctx, "select pg_promote(false)")
		default:
			_, err = d.run(ctx, d.id, d.program("pg_ctl"), "promote", "--no-wait", "--pgdata", d.data)
		}
		asked = err == nil
		return st.isResponsive() && st.primary
	})
	return err
}

// inForce waits until the server has read that commits are to wait for these.
func (d *Database) inForce(ctx context.Context, names []ids.Node) error {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if !until(ctx, func() bool {
		waited, _, err := d.waited(ctx)
		return err == nil && standbyNames(waited) == standbyNames(names)
	}) {
		return fmt.Errorf("the server has not applied %s/%s: run 'select * from pg_file_settings' and look for an error or for a "+
			"later file that overrides it", d.etc, confFile)
	}
	return nil
}

// Stop demotes: it ends a server that is a primary, or may become one. Tend starts it again as a standby. It does not
// consult the view, which names no owner while a restarted daemon has not read the log.
func (d *Database) Stop(ctx context.Context) error { return d.demote(ctx, true) }

// CleanUp is Stop, except that it leaves a database alone that picket has not taken over.
func (d *Database) CleanUp(ctx context.Context) error {
	v := d.cluster.View()
	return d.demote(ctx, v.Owner == v.Self)
}

func (d *Database) demote(ctx context.Context, owner bool) error {
	if d.on.Shadow {
		return nil
	}
	d.resign()
	end, _ := ctx.Deadline()
	loading, cancel := context.WithTimeout(ctx, max(time.Second, time.Until(end)/8))
	defer cancel()
	err := d.load(loading)
	if unread := err != nil; !d.rec.Promoted && !errors.Is(err, errRecord) {
		if !d.ours() && !owner && (!unread || d.rec.System == "") {
			return nil // not the group's database
		}
		// After a failed load, the state may be out of date.
		if !unread && d.ours() && d.control.state == "in archive recovery" && !exists(filepath.Join(d.data, "promote")) {
			return nil
		}
	}
	d.disconnect()
	byOthers := !d.rec.Promoted && d.inProduction()
	if d.ours() {
		_ = d.markStandby() // picket starts none without it
	}
	v := d.cluster.View()
	handover := d.needsHandover(v)
	if handover {
		_ = d.remember(func(r *record) { r.HandingOver = true }) // It matters only if the daemon ends during the stop.
	}
	if err := d.stop(ctx); err != nil {
		return err
	}
	if handover {
		d.handOver(ctx, v)
	}
	_ = d.remember(func(r *record) { // at worst a standby is stopped once more
		if byOthers {
			r.Epoch = 0 // nothing is known of its timeline
		}
		r.Promoted, r.HandingOver = false, false
	})
	return nil
}

// knockEvery is how often the monitor makes a connection: the one that is kept outlives a postmaster that hangs.
const knockEvery = 5 * time.Second

// Monitor checks that the primary answers.
func (d *Database) Monitor(ctx context.Context) error {
	err := d.monitor(ctx)
	if !errors.Is(err, resources.ErrNotAsked) {
		d.failing = err != nil
	}
	return err
}

func (d *Database) monitor(ctx context.Context) error {
	if d.data == "" || d.on.Shadow {
		if err := d.load(ctx); err != nil {
			return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
		}
	}
	if d.on.Shadow && d.inProduction() {
		return nil
	}
	if !exists(filepath.Join(d.data, "global/pg_control")) {
		return fmt.Errorf("%s contains no database", d.data)
	}
	r, err := d.query(ctx, "select pg_is_in_recovery()")
	if err == nil && time.Since(d.knocked) > knockEvery {
		c, e := d.connect(ctx)
		if err = e; err == nil {
			d.knocked, _ = time.Now(), c.Close(ctx)
		}
	}
	switch {
	case err == nil && r[0][0] == "t":
		return cmp.Or(d.ended, errors.New("the server crashed or was restarted and is now read-only"))
	case err == nil:
		return nil
	case code(err) == "53300": // too_many_connections
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	case d.ended != nil:
		return d.ended
	case postmaster(d.procs()) == 0:
		return d.lastWords()
	}
	return fmt.Errorf("%w: %w", resources.ErrUnsure, err)
}

// Checks gives a check the time that a busy server takes for a connection.
func (d *Database) Checks(context.Context) (every, timeout time.Duration) {
	return interval, 2 * answerTime
}
