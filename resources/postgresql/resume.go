package postgresql

import (
	"cmp"
	"context"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// A server empties its unlogged tables and sequences as soon as it begins a recovery (ResetUnloggedRelations in StartupXLOG), so
// a primary that has any is not started as a standby after a clean shutdown. It stays stopped until the next grant, and resumes
// on its old timeline if that goes to its node.

// refusalRules keep all clients out, except for those that picket's own rules admit.
var refusalRules = []string{"local all all reject", "host all all all reject"}

// canResume reports whether the server should be started as a primary instead of being promoted.
func (s *diskState) canResume(v resources.View, st serverStatus) bool {
	return !st.isRunning() && s.control.isShutDown() && s.isLatestPrimary(v) && v.Node(v.Self).Complete &&
		!s.reachedPosition(st).Precedes(v.Stop) && len(s.unloggedRelations()) > 0
}

// tendResumable is the part of Tend for a server that can resume.
func (d *Database) tendResumable(v resources.View) resources.ReplicaStatus {
	if v.Owner == v.Self { // It remains the latest primary even if the group fails to start.
		if err := d.updateRecord(func(r *replicaRecord) { r.Epoch, r.PrimaryEpoch = v.Epoch, v.Epoch }); err != nil {
			return failedStatus(err)
		}
	}
	if err := d.standby.configureStandby(v, nil); err != nil {
		return failedStatus(err)
	}
	c := readyStatus()
	// The shutdown checkpoint is shorter than a page, and no standby has WAL beyond it.
	c.Score, c.Position = d.control.checkpoint+d.control.walPageSize, d.positionAt(d.control.checkpoint)
	return c
}

// resume starts the server as the primary. Commits wait for the standbys only once the checkpointer has read their names
// (sync_standbys_defined in syncrep.c), which it may do after the server has begun to accept connections. Clients are therefore
// refused until it has completed a checkpoint.
func (d *Database) resume(ctx context.Context, v resources.View, epoch ids.Epoch, role roleConfig) error {
	limits := d.standbyLimits()
	if lowered := d.loweredLimits(ctx, v); lowered != nil {
		if _, err := d.recordLoweredLimits(lowered); err != nil {
			return err
		}
		limits = lowered
	}
	closed := role
	closed.refusesClients = true
	if err := d.configure(v, closed); err != nil {
		return err
	}
	if err := d.updateRecord(func(r *replicaRecord) { r.Epoch, r.PrimaryEpoch, r.Promoted = epoch, epoch, true }); err != nil {
		return err
	}
	if err := d.startAsPrimary(ctx, limits); err != nil {
		return err
	}
	d.guardServer()
	if _, err := d.checkpointAndSelect(ctx, "0"); err != nil {
		return err
	}
	if err := d.refreshControlData(ctx); err != nil {
		return err
	}
	// With the new checkpoint in the record, a copy of the stopped server is recognized as older data.
	if err := d.recordCheckpointPosition(ctx, v); err != nil {
		return err
	}
	return d.configure(v, role)
}

// startAsPrimary starts the server without standby.signal, and waits until it responds.
func (d *dbServer) startAsPrimary(ctx context.Context, l limits) error {
	d.disconnect()
	err := removeFileIn(d.dataDir, "standby.signal")
	if err == nil {
		err = d.startServerWith(ctx, d.limitOptions(l))
	}
	if err == nil {
		_, err = d.awaitStatus(ctx, serverStatus.isResponsive)
	}
	signalErr := d.createStandbySignal() // Without it, the server could start as a primary, so it is restored even after an error.
	return cmp.Or(err, signalErr)
}
