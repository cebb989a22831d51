package members

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/internal/config"
)

// NodeFiles holds the files that a node loads first at startup: its configuration, its certificate and the CA.
type NodeFiles struct {
	Conf config.Node
	ID   *pki.Identity
	CA   pki.CA
}

// LoadFiles reads a node's files and verifies that they belong to the same node and cluster.
func LoadFiles(p config.Paths) (f NodeFiles, err error) {
	if f.Conf, err = config.ReadNode(p.ConfigPath); err != nil {
		return f, err
	}
	dir := filepath.Join(p.StateDir, PKIDir)
	if f.ID, err = pki.LoadNode(dir); errors.Is(err, fs.ErrNotExist) {
		err = cmp.Or(checkKeyDirExists(p, f.Conf.Name), err)
	}
	if err != nil {
		return f, err
	}
	if f.ID.Node != ids.Node(f.Conf.Name) {
		return f, fmt.Errorf("%s names this node %s, but the certificate in %s is for %s: one of them belongs to another node", p.ConfigPath, f.Conf.Name, dir, f.ID.Node)
	}
	if f.ID.ClusterID() != f.Conf.ClusterID {
		return f, fmt.Errorf("%s names cluster %s, but the certificate in %s is for cluster %s: one of them belongs to another cluster",
			p.ConfigPath, f.Conf.ClusterID, dir, f.ID.ClusterID())
	}
	f.CA, err = pki.LoadCA(dir)
	return f, err
}

// checkKeyDirExists returns an error if the key directory of the named node is missing.
func checkKeyDirExists(p config.Paths, node string) error {
	dir := filepath.Join(p.StateDir, PKIDir)
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("%s, which holds the keys of %s, is missing: if its file system is not mounted, mount it; if the keys are lost, %s",
			dir, node, p.RejoinInstructions(node))
	}
	return nil
}

// RemovePendingJoin deletes the file that Join saves for a retry, if it exists. The daemon calls it at startup,
// when the join can no longer be needed.
func RemovePendingJoin(stateDir string) error {
	if err := os.Remove(filepath.Join(stateDir, pendingJoinFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the temporary files of the join: %w", err)
	}
	return nil
}

// BrowserCA returns the CA certificate that a browser must import to trust the web UI of this cluster's nodes.
func BrowserCA(p config.Paths) ([]byte, error) {
	ca, err := pki.LoadCA(filepath.Join(p.StateDir, PKIDir))
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster CA (run the command as root on a cluster node): %w", err)
	}
	return ca.BrowserCertPEM()
}
