package postgresql

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// This file detects a primary that passes its health check, but has no connection slot or no disk space for its clients, blocks
// their commits, or has been made read-only. That is not a failure: a restart would end the sessions that still work, and the cause would
// usually follow a failover.

const (
	capacitySampleInterval = time.Second
	// A shortage is reported once it has been present for shortageDelay longer than it has been absent. It ends when no sample has
	// shown it for shortageEndDelay.
	shortageDelay, shortageEndDelay = 15 * time.Second, 5 * time.Second
	// fullDiskBytes is not 0, because some file systems refuse to allocate their last blocks.
	fullDiskBytes = 1 << 20
	// recoveredDiskBytes is more than a WAL segment, so that the removal of one does not change the warning about a full disk.
	recoveredDiskBytes = 20 << 20

	// connectionsFullQuery asks whether an ordinary role would be refused. picket's own role can use the reserved slots.
	connectionsFullQuery = `select count(*) >= current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
		- coalesce(current_setting('reserved_connections', true)::int, 0) from pg_stat_activity where backend_type = 'client backend'`
)

// shortage distinguishes a lasting lack of something from a spike.
type shortage struct {
	since, lastSeen, sampledAt time.Time
	balance                    time.Duration // the time present minus the time absent
	isLasting                  bool
}

// update returns the shortage after a sample.
func (s shortage) update(isPresent bool, now time.Time) shortage {
	step := min(now.Sub(s.sampledAt), shortageEndDelay) // A late sample says little about the time before it.
	switch {
	case isPresent && s.since.IsZero():
		s.since, s.lastSeen = now, now
	case isPresent:
		s.balance, s.lastSeen = s.balance+step, now
	case now.Sub(s.lastSeen) >= shortageEndDelay, !s.isLasting && s.balance <= step:
		return shortage{}
	default:
		s.balance -= step
	}
	s.sampledAt, s.isLasting = now, s.isLasting || s.balance >= shortageDelay
	return s
}

// capacityCheck holds the shortages of a primary.
type capacityCheck struct {
	sampledAt         time.Time
	connections, disk shortage
	commits, writes   shortage
	fullDir           string
	readOnlyIn        string
}

func (d *Database) capacityConditions(ctx context.Context, v resources.View, st serverStatus, now time.Time) (out []reason.Reason) {
	c := &d.monitors.capacity
	if !st.primary || v.Owner != v.Self || d.node.Shadow {
		*c = capacityCheck{}
		return nil
	}
	if now.Sub(c.sampledAt) >= capacitySampleInterval {
		volumes := d.volumes()
		full := slices.IndexFunc(volumes, volume.failsWrites)
		if full >= 0 {
			c.fullDir = volumes[full].dir
		}
		c.sampledAt, c.disk, c.connections = now, c.disk.update(full >= 0, now), c.connections.update(d.areConnectionsFull(ctx, st), now)
		c.commits = c.commits.update(d.inSync.awaitsInVain, now)
		c.writes, c.readOnlyIn = c.writes.update(d.monitors.readOnlyIn != "", now), cmp.Or(d.monitors.readOnlyIn, c.readOnlyIn)
	}
	// The history of incidents quotes the argument "why", so it is in the past tense.
	add := func(s shortage, code reason.Code, args ...string) {
		if s.isLasting {
			r := d.newReason(v, code, args...).With("end_delay", shortageEndDelay.String())
			out = append(out, r.With("age", now.Sub(s.since).Round(time.Second).String()))
		}
	}
	add(c.disk, reason.DatabaseDiskFull, "dir", c.fullDir, "why", "the disk of the primary was full")
	add(c.connections, reason.DatabaseConnectionsFull, "why", "all connection slots were in use")
	add(c.commits, reason.DatabaseCommitsBlocked, "why", "commits were waiting for a standby that had failed")
	add(c.writes, reason.DatabaseReadOnly, "file", c.readOnlyIn, "why", "the primary had been made read-only")
	return out
}

// failsWrites reports whether the volume is too full for a table to grow. A full volume for WAL is no outage while the server can
// recycle segments, and after that it is a crash.
func (v volume) failsWrites() bool {
	return v.role != separateWALVolume && v.size > 0 && v.free < fullDiskBytes
}

func (d *dbServer) areConnectionsFull(ctx context.Context, st serverStatus) bool {
	if !st.isResponsive() {
		return st.connectionsFull
	}
	rows, err := d.query(ctx, connectionsFullQuery)
	return err == nil && rows[0][0] == "t"
}
