package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	// patience is how long commits wait for a standby before it is taken out of the set.
	patience = 3 * time.Second
	// probation is how long one stays out that was connected, and too slow.
	probation = 5 * time.Second
	// logTime bounds a wait for the cluster's log. It is tried again at the next look.
	logTime = 2 * time.Second

	ownSlots = `slot_name like 'picket\_%' and slot_type = 'physical'`
)

// sender is what the primary knows of a standby. Of one that is not connected, flushed is what its slot says.
type sender struct {
	connected, streams bool
	flushed            int64
}

// watch follows a standby from one look to the next.
type watch struct {
	// target is where the primary was at since. The standby has to get there within the patience.
	target    int64
	since     time.Time
	notBefore time.Time
	// barrier is a place in the WAL from which on commits wait for it.
	barrier *task[int64]
}

// absent says why a node will acknowledge nothing soon; "" if it may.
func absent(p resources.Peer) string {
	switch {
	case !p.Up:
		return "the node is not sending heartbeats"
	case p.Copy.Is == state.CopyStopped:
		return "the replica is stopped"
	case p.Copy.Is == state.CopyFailed, p.Copy.Is == state.CopyLost, p.Copy.Why == whyAhead, p.Copy.Why == whyAstray:
		return p.Copy.Why
	}
	return ""
}

// judge says why a standby cannot be in the set, or else whether it is close enough to come into it.
func (w *watch) judge(p resources.Peer, s sender, position, maxLoss int64, now time.Time) (why string, near bool) {
	lag := position - s.flushed
	if reached := s.connected && (s.flushed >= w.target || maxLoss > 0); reached || w.since.IsZero() {
		near = reached && (lag == 0 || !w.since.IsZero() && now.Sub(w.since) < patience/2)
		w.target, w.since = position, now
	}
	switch why = absent(p); {
	case why != "":
	case now.Sub(w.since) > patience && !s.connected:
		why = "the standby's replication connection is down"
	case now.Sub(w.since) > patience:
		why = "the standby is not keeping up with the primary"
	case maxLoss > 0 && s.flushed > 0 && lag > maxLoss:
		why = "the standby lags by more than max_loss"
	}
	if maxLoss > 0 {
		near = lag <= maxLoss/2
	}
	return why, why == "" && near && s.streams && p.Copy.Is == state.CopyReady && !now.Before(w.notBefore)
}

// lead keeps the set in the log, and has commits wait for all of it. A name is in force before its node comes into the
// set, and stays until an entry has taken the node out: also after an Include of which nothing was heard.
func (d *Database) lead(ctx context.Context, v resources.View) resources.ReplicaStatus {
	peers := others(v)
	senders, err := d.keepSlots(ctx, peers)
	if err != nil {
		return failed(fmt.Errorf("cannot maintain the replication slots: %w", err))
	}
	waited, position, err := d.waited(ctx)
	if err != nil {
		return failed(err)
	}
	d.serving.Store(&serving{d.site, v.Epoch, senders})
	c := ready()
	c.Lag = map[ids.Node]int64{}
	var names, due []ids.Node
	for _, p := range peers {
		w, s := cmp.Or(d.watches[p.Name], &watch{}), senders[p.Name]
		d.watches[p.Name] = w
		if s.flushed > 0 {
			c.Lag[p.Name] = max(position-s.flushed, 0)
		}
		why, near := w.judge(p, s, position, d.MaxLoss, time.Now())
		named := slices.Contains(waited, p.Name)
		if !named {
			w.barrier.end()
			w.barrier = nil
		}
		if p.Complete && !named && d.MaxLoss == 0 {
			why = cmp.Or(why, "commits were not configured to wait for this standby")
		}
		switch counts := p.Complete || named; {
		case counts && why != "":
			if !d.exclude(ctx, p.Name, why, c.Lag[p.Name]) {
				if named { // else the name would cover up that commits have not waited
					names = append(names, p.Name)
				}
			} else if s.connected && named && absent(p) == "" {
				w.notBefore = time.Now().Add(probation)
			}
		case counts || near:
			names = append(names, p.Name)
			if !p.Complete && (d.MaxLoss > 0 && near || named && d.passed(w, s)) {
				due = append(due, p.Name)
			}
		}
	}
	for _, n := range waited {
		if v.Node(n).Name == "" { // it has left the group, and is in no set
			d.exclude(ctx, n, "the node was removed from the group", 0)
		}
	}
	if d.MaxLoss > 0 {
		names = nil
	}
	if err = d.configure(v, role{names: names}); err == nil && standbyNames(names) != standbyNames(waited) {
		if err = d.inForce(ctx, names); err == nil {
			d.cluster.Wake()
		}
	}
	if err != nil {
		c.Is, c.Why = state.CopyFailed, err.Error()
	}
	if len(due) > 0 { // one at a time: each changes the view
		ctx, cancel := context.WithTimeout(ctx, logTime)
		defer cancel()
		_ = d.cluster.Include(ctx, due[0], v) // the next look tries again
	}
	return c
}

// passed reports whether a standby has all that was acknowledged without it. It is the checkpointer that tells backends
// to wait, so only after a checkpoint that was asked for since is the name known to hold for all of them.
func (d *Database) passed(w *watch, s sender) bool {
	if w.barrier == nil {
		at := d.site
		w.barrier = begin(d.cluster, func(ctx context.Context) (int64, error) {
			return at.checkpoint(ctx, "pg_current_wal_flush_lsn() - '0/0'")
		})
	}
	if !w.barrier.ended() {
		return false
	}
	if w.barrier.err != nil {
		w.barrier = nil
		return false
	}
	return s.streams && s.flushed >= w.barrier.value
}

// exclude reports whether the log has taken a node out of the set.
func (d *Database) exclude(ctx context.Context, n ids.Node, why string, lacks int64) bool {
	ctx, cancel := context.WithTimeout(ctx, logTime)
	defer cancel()
	return d.cluster.Exclude(ctx, n, why, lacks) == nil
}

// waited are the nodes for which commits wait, by the word of the server, and position is the end of a primary's WAL.
func (d *Database) waited(ctx context.Context) (nodes []ids.Node, position int64, err error) {
	r, err := d.query(ctx, `select current_setting('synchronous_standby_names'),
		current_setting('synchronous_commit') in ('on', 'remote_apply'),
		case when not pg_is_in_recovery() then pg_current_wal_flush_lsn() - '0/0' end`)
	if err != nil {
		return nil, 0, err
	}
	if r[0][1] == "t" {
		nodes = waitedFor(r[0][0])
	}
	return nodes, number(r[0][2]), nil
}

// keepSlots sees that these nodes and no others have a slot that holds WAL, and says how they use it.
func (d *Database) keepSlots(ctx context.Context, peers []resources.Peer) (map[ids.Node]sender, error) {
	rows, err := d.query(ctx, `select slot_name, active, wal_status = 'lost' or restart_lsn is null, application_name, state,
		coalesce(flush_lsn, restart_lsn) - '0/0', flush_lsn is not null
		from pg_replication_slots left join pg_stat_replication on pid = active_pid where `+ownSlots)
	if err != nil {
		return nil, err
	}
	senders := map[ids.Node]sender{}
	for _, r := range rows {
		i := slices.IndexFunc(peers, func(p resources.Peer) bool { return slot(p.Name) == r[0] })
		switch {
		case r[1] == "f" && (i < 0 || r[2] == "t"):
			_, err = d.query(ctx, "select pg_drop_replication_slot('"+r[0]+"')")
		case i >= 0:
			connected := r[3] == string(peers[i].Name) && r[6] == "t"
			senders[peers[i].Name] = sender{connected, connected && r[4] == "streaming", number(r[5])}
		}
	}
	for _, p := range peers {
		if _, has := senders[p.Name]; !has && err == nil {
			_, err = d.query(ctx, "select pg_create_physical_replication_slot('"+slot(p.Name)+"', true)")
		}
	}
	if err != nil { // the set is kept all the same: a standby without a slot does not connect
		d.on.Log.Warn("failed to create or drop a replication slot", "code", reason.ReplicaActionFailed, "resource", d.id, "err", err)
	}
	return senders, nil
}

// resign forgets what a primary knows.
func (d *Database) resign() {
	d.serving.Store(nil)
	d.settling.end()
	for _, w := range d.watches {
		w.barrier.end()
	}
	clear(d.watches)
}
