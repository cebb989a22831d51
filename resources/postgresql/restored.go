package postgresql

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file recognizes data that someone else has put into the data directory. picket neither starts nor changes such data
// until an operator has chosen between a recovery (recovery.go) and a reinitialization (reinit.go).

const (
	recoverySignal = "recovery.signal"
	backupLabel    = "backup_label"
	// ownBackupLabel is the label of the base backups that picket takes.
	ownBackupLabel = "picket resynchronization"
	// stampFile, in the data directory, contains replicaRecord.Stamp. Backup programs omit files with this prefix, so a
	// restored directory lacks it, whereas a directory that was moved to another disk still has it.
	stampFile = "pgsql_tmp.picket-stamp"
	// recoveryStamp, followed by the target, replaces the stamp from the beginning of a recovery until the data is adopted.
	recoveryStamp = "recovery to "
)

var _ resources.StoppedObserver = (*Database)(nil)

func (s *diskState) hasFile(name string) bool { return exists(filepath.Join(s.dataDir, name)) }

// dataFile returns the content of a file in the data directory, or "" if it cannot be read.
func (s *diskState) dataFile(name string) string {
	text, _ := readFileIn(s.dataDir, name)
	return text
}

// restoreEvidence explains why the data directory seems to have been restored, or returns "" if it does not.
func (s *diskState) restoreEvidence() string {
	if s.dataDir == "" {
		return ""
	}
	label := parseFields(s.dataFile(backupLabel))
	// Up to version 14, an exclusive backup puts its label into the directory of the running server.
	foreignLabel := label["LABEL"] != "" && label["LABEL"] != ownBackupLabel && label["BACKUP METHOD"] != "pg_start_backup"
	stamp, stampErr := readFileIn(s.dataDir, stampFile)
	switch unfinished := s.hasUnfinishedResync(); {
	case s.ownServer != "" && s.ownServer == s.serverIdentity() && s.isManaged():
		return "" // A stray or deleted file must not take a running server out of service.
	case s.hasFile(recoverySignal):
		return "it contains " + recoverySignal
	case unfinished && s.rec.Stamp == "" && !exists(filepath.Join(s.picketDir, savedFilesName)) && label["LABEL"] == "pg_basebackup base backup":
		// picket 0.2.0 began this base backup, and gave it no label.
	case foreignLabel && (unfinished || !s.isManaged() || s.rec.Checkpoint != 0):
		return "it contains " + backupLabel
	case unfinished:
	case s.control.system == "" && !s.hasNoUserData():
		return "it has files but no valid global/pg_control, as during a restore"
	case strings.HasPrefix(stamp, recoveryStamp):
		return "it has been recovered, but is not in use yet"
	case !s.isManaged():
	case s.control.checkpoint < s.rec.Checkpoint:
		return "it contains older data than picket last recorded"
	case s.rec.Stamp != "" && stampErr == nil && stamp != s.rec.Stamp:
		return "it lacks this node's file " + stampFile
	}
	return ""
}

// serverIdentity returns the PID and start time of the postmaster that runs in the data directory, or "" if none does.
func (s *diskState) serverIdentity() string {
	lines := strings.Split(s.dataFile("postmaster.pid"), "\n")
	if len(lines) < 3 || !exists(fmt.Sprint("/proc/", parseInt(lines[0]))) {
		return ""
	}
	return lines[0] + " " + lines[2]
}

// writeNewStamp marks the data as picket's own. The caller must save the result in the record.
func (s *diskState) writeNewStamp() (string, error) {
	stamp := rand.Text()
	_, err := writeFileIn(s.dataDir, stampFile, stamp, 0o600)
	return stamp, err
}

// maintainStamp stamps data that has just been found to be picket's own, and remembers the server that runs on it.
func (s *diskState) maintainStamp() error {
	if s.rec.Stamp == "" {
		stamp, err := s.writeNewStamp()
		if err != nil {
			return err
		}
		return s.updateRecord(func(r *replicaRecord) { r.Stamp = stamp })
	}
	if s.ownServer = s.serverIdentity(); s.ownServer == "" {
		return nil
	}
	_, err := writeFileIn(s.dataDir, stampFile, s.rec.Stamp, 0o600)
	return err
}

// awaitsRecovery reports whether restored data has recovery settings that an ordinary start would ignore.
func (s *diskState) awaitsRecovery() bool {
	if s.restoreEvidence() == "" {
		return false
	}
	target, _ := s.configuredTarget()
	return s.hasFile(recoverySignal) || target != "" && s.hasFile("standby.signal") ||
		s.hasFile(backupLabel) && (target != "" || s.localSettings["restore_command"] != "")
}

// reinitAdvice returns the command that rebuilds this node's replica.
func reinitAdvice(v resources.View) string {
	return fmt.Sprintf("picket postgresql reinit %s --node %s", v.Group, v.Self)
}

// recoverAdvice returns the command that makes this node's data the group's.
func recoverAdvice(v resources.View) string {
	return fmt.Sprintf("picket postgresql recover %s --node %s", v.Group, v.Self)
}

// restoredStatus returns the status of a replica whose data has been restored.
func (s *diskState) restoredStatus(v resources.View, evidence string) resources.ReplicaStatus {
	c := resources.ReplicaStatus{
		Is: state.CopyLost, RefusesClients: true, Primary: s.isManaged() && s.isRunningPrimary(),
		Why: fmt.Sprintf("%s seems to have been restored (%s); to use it on all nodes, run: %s; to move it aside, run: %s",
			s.dataDir, evidence, recoverAdvice(v), reinitAdvice(v)),
		Conditions: []reason.Reason{s.newReason(v, reason.DatabaseRestored, "dir", s.dataDir, "why", evidence)},
	}
	switch {
	case !v.Founded && slices.ContainsFunc(otherNodes(v), func(p resources.Peer) bool { return p.Copy.Primary }):
		c.Is = state.CopyBusy
	case !v.Founded: // A failure delays the first grant, which could otherwise choose an empty database.
		c.Is = state.CopyFailed
	case s.control.system == "": // A volume may still be mounted over the files.
		c.Is = state.CopyFailed
	}
	return c
}

// ObserveStopped reports a restore while the group is stopped, and runs its recovery on request. The node stays in the
// in-sync set until the recovery has succeeded, so that the operator can still put the previous directory back.
func (d *Database) ObserveStopped(ctx context.Context, v resources.View) resources.ReplicaStatus {
	defer d.publishSnapshot()
	d.recovery.halted.Store(true)
	if c, working := d.recovery.poll(v); working {
		return c
	}
	c := resources.ReplicaStatus{Is: state.CopyStopped}
	if d.load(ctx) != nil { // Tend reports the error when the group is started.
		return c
	}
	if evidence := d.restoreEvidence(); evidence != "" {
		restored := d.restoredStatus(v, evidence)
		if c.Conditions = restored.Conditions; d.recoveredTo() != "" {
			c.Is, c.Why = state.CopyLost, restored.Why
		}
	}
	return c
}
