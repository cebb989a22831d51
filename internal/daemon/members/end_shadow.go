package members

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/internal/config"
)

// RemoveShadowNode removes a shadow cluster's node from this machine and returns notes for the operator. It stops the
// daemon if systemd runs it, and deletes the files that Init or Join created. It returns an error if the node
// belongs to a real cluster, and one that wraps config.ErrNotANode if there is nothing to remove.
func RemoveShadowNode(ctx context.Context, p config.Paths) ([]string, error) {
	id, err := pki.LoadNode(filepath.Join(p.StateDir, PKIDir))
	if errors.Is(err, fs.ErrNotExist) && checkNotAlreadyNode(p) == nil {
		return nil, fmt.Errorf("%w of a shadow cluster: there are no keys in %s", config.ErrNotANode, p.StateDir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("this machine is not a node of a shadow cluster: there are no keys in %s", p.StateDir)
	}
	if err != nil {
		return nil, err
	}
	if !pki.IsShadow(id.CA) {
		return nil, fmt.Errorf("this machine is a node of %s, which is not a shadow cluster, so nothing was removed", id.CA.Subject.CommonName)
	}
	if hasSystemd() && p.StateDir == config.DefaultStateDir {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
		defer cancel()
		if err := systemctl(ctx, "disable", "--now", "picket.service"); err != nil {
			return nil, err
		}
	}
	if isListening(p.Socket) {
		return nil, fmt.Errorf("nothing was removed, because the daemon is still listening on %s: stop it first", p.Socket)
	}
	// Remove the node configuration first, because the machine is not a node without it.
	if err := os.Remove(p.ConfigPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	list, err := os.ReadDir(p.StateDir)
	if err != nil {
		return nil, err
	}
	for _, e := range list {
		err = errors.Join(err, os.RemoveAll(filepath.Join(p.StateDir, e.Name())))
	}
	if err != nil {
		return nil, err
	}
	return []string{
		fmt.Sprintf("Removed shadow cluster %s from this machine: deleted %s and the contents of %s.", id.CA.Subject.CommonName, p.ConfigPath, p.StateDir),
	}, nil
}
