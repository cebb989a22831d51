package postgresql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/resources"
)

// replicaRecord is what a node persists about its replica. It is stored outside the data directory, which
// someone may empty or replace.
type replicaRecord struct {
	// System is the database system identifier. It is "" until picket has taken over this node's database or
	// initialized a replica.
	System string `json:"system"`
	// Checkpoint is the latest checkpoint position seen in pg_control.
	Checkpoint int64 `json:"checkpoint"`
	// Accepted is the last value of resources.View.Accepted that this node has processed.
	Accepted uint64 `json:"accepted"`
	// Epoch is the epoch of the primary that this replica last followed, or in which it was the primary itself.
	Epoch ids.Epoch `json:"epoch"`
	// PrimaryEpoch is the last epoch in which this replica was the primary.
	PrimaryEpoch ids.Epoch `json:"primary_epoch,omitempty"`
	// DataDir is the directory in which the server was last started, so that it is still found after the
	// configuration has named another one.
	DataDir string `json:"data_dir,omitempty"`
	// Made maps each timeline to the epoch that created it.
	Made map[int64]ids.Epoch `json:"made"`
	// Promoted is set if the server may be a primary, or may be about to become one.
	Promoted bool `json:"promoted"`
	// HandingOver is set once a demotion has begun that must end with excludeStandbysLackingWAL.
	HandingOver bool `json:"handing_over,omitempty"`
	// AbandonedSlots lists the user's slots that were unused on the standby, until a promotion has reported them.
	AbandonedSlots []string `json:"abandoned_slots,omitempty"`
	// Unawaited lists the nodes for which commits did not wait although they were in the in-sync set. They must leave the
	// set, even if commits wait for them again by now.
	Unawaited []ids.Node `json:"unawaited,omitempty"`
	// Settings holds the primary's values of assumedLimits and inheritedSettings.
	Settings settings `json:"settings"`
	// WAL is the target of pg_wal if that is a symbolic link. It is saved because emptying the data directory
	// deletes the link.
	WAL string `json:"wal,omitempty"`
	// Stamp is the content of stampFile, or "" if that has not been written yet.
	Stamp string `json:"stamp,omitempty"`
	// Archived is how far this replica had archived its own timeline when it last ceased to be the primary.
	Archived archiveProgress `json:"archived,omitzero"`
}

func (p instanceConfig) recordFile() string {
	return filepath.Join(p.node.StateDir, fmt.Sprintf("postgresql-%d-%s.json", p.Version, p.Name))
}

func decodeJSON[T any](b []byte) (v T, err error) {
	err = json.Unmarshal(b, &v)
	return v, err
}

// updateRecord applies change to the record, and returns once the result is on disk. On an error, the record in
// memory is unchanged.
func (s *diskState) updateRecord(change func(*replicaRecord)) error {
	r := s.rec
	r.Made = maps.Clone(r.Made)
	if change(&r); reflect.DeepEqual(r, s.rec) {
		return nil
	}
	b, err := json.Marshal(r)
	if err == nil {
		err = atomicfile.Write(s.recordFile(), b, 0o600)
	}
	if err == nil {
		s.rec = r
	}
	return err
}

// errRecordUnreadable means that the record exists but cannot be read, so it is unknown whether picket manages
// the server.
var errRecordUnreadable = errors.New("cannot be read")

// recordCheckpointPosition saves the position of the latest checkpoint in the record, so that an older copy of the same
// database can be recognized if it replaces this one.
func (s *diskState) recordCheckpointPosition(ctx context.Context, v resources.View) error {
	if exists(filepath.Join(s.dataDir, "backup_label")) { // The first start from a backup returns to an earlier checkpoint.
		return nil
	}
	if s.control.checkpoint != s.rec.Checkpoint {
		if err := s.refreshControlData(ctx); err != nil {
			return err
		}
		f, err := os.OpenInRoot(s.dataDir, "global/pg_control")
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil { // The record must never be ahead of pg_control on disk.
			return err
		}
	}
	return s.updateRecord(func(r *replicaRecord) { r.Checkpoint, r.Accepted = max(r.Checkpoint, s.control.checkpoint), v.Accepted })
}
