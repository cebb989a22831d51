package sim

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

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
