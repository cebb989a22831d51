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

// runRecord is the content of the file that lists which resources may be running during this boot. The file is
// stored next to the control socket, in a directory that a reboot clears. It includes the boot ID in case the
// directory is not cleared.
type runRecord struct {
	Boot    ids.Boot        `json:"boot"`
	Entries []core.RunEntry `json:"entries"`
}

// runRecordPath returns the path of the run record.
func runRecordPath(p config.Paths) string { return filepath.Join(filepath.Dir(p.Socket), "run.json") }

// readRunRecord returns the entries of the given boot's run record and reports whether that record exists. An
// unreadable record counts as missing, in which case the node stops all configured resources before it
// announces itself.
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

// writeRunRecord atomically stores which resources may be running during the given boot.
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
