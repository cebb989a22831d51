package node

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
)

// runRecord is the file that says what may run on this boot. It lies beside the control socket, on
// storage that a reboot clears, and names the boot in case that storage is not.
type runRecord struct {
	Boot    ids.Boot        `json:"boot"`
	Entries []core.RunEntry `json:"entries"`
}

// runRecordPath is where the record is.
func runRecordPath(p config.Paths) string { return filepath.Join(filepath.Dir(p.Socket), "run.json") }

// readRunRecord returns the record of this boot, and whether there is one. A record that cannot be read
// is none: everything configured is then stopped before the node announces itself.
func readRunRecord(path string, boot ids.Boot) ([]core.RunEntry, bool) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, false
	}
	var r runRecord
	if json.Unmarshal(b, &r) != nil || r.Boot != boot {
		return nil, false
	}
	return r.Entries, true
}

// writeRunRecord stores what may run on this boot.
func writeRunRecord(path string, boot ids.Boot, entries []core.RunEntry) error {
	b, err := json.Marshal(runRecord{Boot: boot, Entries: entries})
	if err != nil {
		return fmt.Errorf("encode the record of running resources: %w", err)
	}
	if err := atomicfile.Write(path, b, 0o600); err != nil {
		err = fmt.Errorf("write the record of running resources, which is required before starting any: %w", err)
		if advice := raftnode.DiskErrorAdvice(err, filepath.Dir(path)); advice != "" {
			err = fmt.Errorf("%w: %s", err, advice)
		}
		return err
	}
	return nil
}
