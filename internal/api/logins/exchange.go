package logins

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// exchangeMethod is the RPC that sends this node's records to another node. The response holds the merged
	// records of both.
	exchangeMethod  = "logins"
	exchangeTimeout = time.Second
	// pollInterval is the time between checks of the creators' group memberships, and between attempts to reach
	// a node that has not acknowledged the list.
	pollInterval = 5 * time.Second
)

// Run maintains the list until ctx is done. It periodically prunes obsolete records, checks the creators'
// permissions, exchanges the list with other nodes and saves any changes.
func (r *Registry) Run(ctx context.Context) error {
	r.syncWithPeers(ctx)
	close(r.ready)
	savedVersion := 1 // the version that New loaded from disk
	return cluster.RunLoop(ctx, r.wake, func(bool) time.Duration {
		r.pruneObsolete()
		r.endLoginsOfFormerOperators(ctx)
		r.syncWithPeers(ctx)
		if _, version := r.snapshot(); version != savedVersion && r.save() {
			savedVersion = version
		}
		return pollInterval
	})
}

// Ready returns a channel that is closed once Run has queried the other nodes for revocations that this node
// missed while it was down. The other nodes need not have responded.
func (r *Registry) Ready() <-chan struct{} { return r.ready }

// syncWithPeers sends the list to each node that has not acknowledged the current version, and merges the responses.
// It returns a warning for each node that did not receive the list, worded for a user who has just revoked a
// login.
func (r *Registry) syncWithPeers(ctx context.Context) (warnings []string) {
	list, version := r.snapshot()
	nodes := r.Others()
	r.mu.Lock()
	nodes = slices.DeleteFunc(nodes, func(n ids.Node) bool { return r.ackedVersions[n] >= version })
	r.mu.Unlock()
	if len(nodes) == 0 {
		return nil
	}
	body, _ := json.Marshal(list) // Encoding strings and numbers cannot fail.
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	for _, a := range cluster.CallAll(ctx, nodes, r.Call, exchangeMethod, body) {
		theirs, err := decodeRecords(a.Body)
		if a.Err != nil || err != nil {
			warnings = append(warnings, fmt.Sprintf("%s did not respond; if it serves the web UI, it accepts the login until another node notifies it", a.From))
			continue
		}
		r.mergeRecords(theirs...)
		r.mu.Lock()
		r.ackedVersions[a.From] = max(r.ackedVersions[a.From], version)
		r.mu.Unlock()
	}
	return warnings
}

// handleExchange serves exchangeMethod. It merges the caller's records, saves any changes and returns the
// merged list.
func (r *Registry) handleExchange(_ context.Context, c cluster.Call) ([]byte, error) {
	theirs, err := decodeRecords(c.Body)
	if err != nil {
		return nil, err
	}
	_, before := r.snapshot()
	r.mergeRecords(theirs...)
	list, version := r.snapshot()
	if version != before {
		r.save()
	}
	return json.Marshal(list)
}

// save writes the list to disk and reports whether it succeeded.
func (r *Registry) save() bool {
	r.saveMu.Lock()
	defer r.saveMu.Unlock()
	list, _ := r.snapshot()
	return r.Keep(list)
}

// load reads the saved list. A damaged file does not prevent the node from starting, because the other nodes
// also have the list.
func (r *Registry) load() {
	path := filepath.Join(r.Dir, File)
	b, err := os.ReadFile(path)
	var list []record
	if err == nil {
		list, err = decodeRecords(b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.Log.Warn("failed to read the list of web UI logins; it will be copied from the other nodes",
			"code", reason.StateFileUnreadable, "file", path, "err", err)
		r.version++ // Make Run overwrite the damaged file.
		return
	}
	for _, x := range list {
		r.records[x.ID] = x
	}
}
