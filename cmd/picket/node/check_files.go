package node

import (
	"fmt"
	"path/filepath"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
)

// CheckFiles verifies that a daemon could start from the files in p. It reads the node configuration, the
// certificates and keys, the peer addresses and the timing, and it checks that the state directory is writable.
func CheckFiles(p config.Paths) error {
	if _, err := members.LoadFiles(p); err != nil {
		return err
	}
	if err := readStateFile(p.StateDir, members.PeersFile, new([]members.Peer)); err != nil {
		return err
	}
	if _, err := pki.LoadRing(filepath.Join(p.StateDir, members.PKIDir)); err != nil {
		return err
	}
	timing, _ := state.Profile("default")
	if err := readStateFile(p.StateDir, members.TimingFile, &timing); err != nil {
		return err
	}
	if err := state.CheckTiming(timing); err != nil {
		return fmt.Errorf("%s: %w", members.TimingFile, err)
	}
	return checkWritable(p.StateDir)
}
