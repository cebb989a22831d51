package node

import (
	"fmt"
	"path/filepath"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/daemon/shadow"
)

// startFiles holds the contents of every file whose damage prevents a start, apart from the Raft store. Both a
// start and CheckFiles get them from loadStartFiles, so a reload's trial cannot miss one.
type startFiles struct {
	members.NodeFiles
	peers         []members.Peer
	peerProgress  map[ids.Node]peerProgress
	timing        state.Timing
	ring          pki.Ring
	shadowRecords []control.ShadowRecord
	// lateErr is an error in a file that the node does not need in order to reach its peers. Start returns it
	// once it can tell them why it fails.
	lateErr error
}

// loadStartFiles reads the node's files. It writes nothing.
func loadStartFiles(p config.Paths) (f startFiles, err error) {
	if f.NodeFiles, err = members.LoadFiles(p); err != nil {
		return f, err
	}
	if err := readStateFile(p.StateDir, members.PeersFile, &f.peers); err != nil {
		return f, err
	}
	if err := readStateFile(p.StateDir, peerProgressFile, &f.peerProgress); err != nil {
		return f, err
	}
	f.timing, _ = state.Profile("default")
	if err := readStateFile(p.StateDir, members.TimingFile, &f.timing); err != nil {
		return f, err
	}
	f.ring, f.lateErr = pki.LoadRing(filepath.Join(p.StateDir, members.PKIDir))
	if f.lateErr == nil {
		f.lateErr = members.CheckBootstrapRequest(p.StateDir)
	}
	if f.lateErr == nil && f.CA.Shadow {
		f.lateErr = readStateFile(p.StateDir, shadow.RecordsFile, &f.shadowRecords)
	}
	return f, nil
}

// CheckFiles verifies that a daemon could start from the files in p. It reads every file whose damage prevents
// a start, including the Raft store, and it checks that everything that a start writes is writable. It changes no
// file, and a daemon may be running.
func CheckFiles(p config.Paths) error {
	f, err := loadStartFiles(p)
	if err != nil {
		return err
	}
	if f.lateErr != nil {
		return f.lateErr
	}
	if err := state.CheckTiming(f.timing); err != nil {
		return fmt.Errorf("%s: %w", members.TimingFile, err)
	}
	if _, err := ReadHost(); err != nil {
		return err
	}
	raftDir := filepath.Join(p.StateDir, members.RaftDir)
	if err := raftnode.CheckDir(raftnode.Options{Dir: raftDir, Anew: p.RejoinInstructions(f.Conf.Name)}); err != nil {
		return err
	}
	for _, path := range append([]string{p.StateDir}, raftnode.WrittenPaths(raftDir)...) {
		if err := checkWritable(path); err != nil {
			return err
		}
	}
	return nil
}
