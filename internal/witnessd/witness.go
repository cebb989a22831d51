// Package witnessd implements picket witness serve, a server that stores write-once witness votes for many
// clusters. The server is not a node of any of those clusters, and has none of their private keys. The client
// and the protocol are in consensus/vote/witness.
package witnessd

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/internal/api/server"
)

// DefaultDir is the state directory that picket-witness.service uses.
const DefaultDir = "/var/lib/picket-witness"

// These constants limit the number of clusters and the resources of each. A cluster's two nodes need one
// connection each, and make three requests in ten seconds.
const (
	maxClusters        = 250
	maxConnsPerCluster = 8
	writeLockTimeout   = 5 * time.Second // limits the wait for the cluster's previous write
)

var (
	requestRate = rateLimit{interval: 10 * time.Millisecond, burst: 1000}
	writeRate   = rateLimit{interval: time.Second, burst: 100}

	errRateLimited = errors.New("this cluster sends far more requests than picket normally does: check whether something else is using its nodes' keys")
)

// Witness is a witness server. It holds the records of all clusters in one state directory.
type Witness struct {
	dir       *stateDir
	log       *slog.Logger
	now       func() time.Time
	startedAt time.Time
	// listenAddr is the address on which nodes are served, or nil if Serve has not been called.
	listenAddr *net.TCPAddr

	adminMu sync.Mutex // serializes the addition and removal of clusters

	mu       sync.Mutex // guards clusters and the fields of its entries; never held during I/O
	clusters map[string]*clusterEntry
}

// clusterEntry is the in-memory state of one cluster.
type clusterEntry struct {
	// writeLock is a semaphore that is held while the cluster's file is being written.
	writeLock chan struct{}
	// record is the cluster's durable state. Responses are never based on state that is not on disk.
	record record
	// readErr is the reason why the file could not be read, and writeErr is the error of the last write.
	readErr, writeErr            error
	lastContact                  map[string]time.Time // time of the last request, by key
	conns                        []net.Conn           // oldest first
	requestLimiter, writeLimiter limiter
}

func newClusterEntry() *clusterEntry {
	return &clusterEntry{writeLock: make(chan struct{}, 1), lastContact: map[string]time.Time{}}
}

// Open locks a state directory and loads its records. On first use, it creates the directory and the server's
// key. A damaged record affects only its own cluster.
func Open(dir string, log *slog.Logger) (*Witness, error) {
	d, err := openStateDir(dir)
	if err != nil {
		return nil, err
	}
	w := &Witness{dir: d, log: log, now: time.Now, startedAt: time.Now(), clusters: map[string]*clusterEntry{}}
	files, _ := fs.Glob(os.DirFS(dir), "*"+recordFileSuffix)
	for _, file := range files {
		if name := strings.TrimSuffix(file, recordFileSuffix); ids.CheckName("name", name) == nil {
			w.clusters[name] = w.loadCluster(name)
		}
	}
	return w, nil
}

// loadCluster reads a cluster's file. If the seal is invalid, the file may lack a claim, so its votes are
// discarded and cannot be offered again.
func (w *Witness) loadCluster(name string) *clusterEntry {
	c := newClusterEntry()
	r, sealValid, err := w.dir.readRecord(name)
	if err != nil {
		w.log.Error("failed to read the file of a cluster; the witness does not serve that cluster",
			"code", reason.WitnessFileFailed, "cluster", name, "error", err)
		c.readErr = err
		return c
	}
	if !sealValid && len(r.Votes) > 0 {
		w.log.Warn("the file of a cluster was restored, copied or modified and may be missing a claim; its offered votes are discarded, and the cluster will offer a new one",
			"code", reason.WitnessFileRestored,
			"cluster", name)
		r.Floor, r.Votes = max(r.Floor, r.newestEpoch()), nil
	}
	c.record = r
	return c
}

// Close releases the state directory.
func (w *Witness) Close() error { return w.dir.close() }

// handleRequest carries out a node's request, and returns the resulting state of the requested vote. Any change
// is durable before it returns.
func (w *Witness) handleRequest(conn net.Conn, peer caller, req witness.Request) (vote.StoredState, error) {
	c, r, err := w.admitRequest(conn, peer, req)
	if err != nil {
		return vote.StoredState{}, err
	}
	next, err := r.apply(peer, req, w.now())
	if err == nil && (req.Op == witness.OpCheck || !reflect.DeepEqual(r, next)) {
		next, err = w.updateRecord(req.Name, c, func(r record) (record, error) {
			next, err := r.apply(peer, req, w.now())
			// Claims are exempt from the write limit, because each offer allows only one.
			if err == nil && next.Last == r.Last && !reflect.DeepEqual(r, next) && !c.writeLimiter.allow(writeRate, w.now()) {
				err = errRateLimited
			}
			return next, err
		})
	}
	if err == nil && req.Op == witness.OpCheck {
		err = wrapWriteError(w.dir.checkWritable())
	}
	if err != nil {
		return vote.StoredState{}, err
	}
	return next.voteState(req.Epoch), nil
}

// admitRequest authorizes a request, returns the caller's cluster and its record, and counts the request and
// the connection against that cluster's limits. Unauthorized callers do not count against any cluster.
func (w *Witness) admitRequest(conn net.Conn, peer caller, req witness.Request) (*clusterEntry, record, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.clusters[req.Name]
	if c == nil || !c.record.isAuthorized(peer, req) {
		return nil, record{}, errUnknownCaller
	}
	if !c.requestLimiter.allow(requestRate, w.now()) {
		return nil, record{}, errRateLimited
	}
	if !slices.Contains(c.conns, conn) {
		server.MarkAuthenticated(conn)
		if c.conns = append(c.conns, conn); len(c.conns) > maxConnsPerCluster {
			go c.conns[0].Close()
			c.conns = slices.Delete(c.conns, 0, 1)
		}
	}
	for key := range c.lastContact {
		if _, known := c.record.Nodes[key]; !known {
			delete(c.lastContact, key)
		}
	}
	c.lastContact[peer.key] = w.now()
	return c, c.record, nil
}

// releaseConn removes a connection from its cluster's connection count.
func (w *Witness) releaseConn(conn net.Conn, name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := w.clusters[name]; c != nil {
		c.conns = slices.DeleteFunc(c.conns, func(x net.Conn) bool { return x == conn })
	}
}

// updateRecord replaces a cluster's record with the result of f, first on disk and then in memory. After a
// failed write, it writes even an unchanged record, in order to detect that the disk has recovered. f is called
// with w.mu held.
func (w *Witness) updateRecord(name string, c *clusterEntry, f func(record) (record, error)) (record, error) {
	if err := c.acquireWriteLock(); err != nil {
		return record{}, err
	}
	defer func() { <-c.writeLock }()
	w.mu.Lock()
	old, lastErr, removed := c.record, c.writeErr, w.clusters[name] != c
	next, err := f(old)
	w.mu.Unlock()
	switch {
	case removed:
		return record{}, errUnknownCaller
	case err != nil || lastErr == nil && reflect.DeepEqual(old, next):
		return next, err
	}
	err = w.dir.writeRecord(name, next)
	w.mu.Lock()
	if c.writeErr = err; err == nil {
		c.record = next
	}
	w.mu.Unlock()
	switch {
	case err != nil && lastErr == nil:
		w.log.Error("failed to write the votes of a cluster", "code", reason.WitnessFileFailed, "cluster", name, "error", err)
	case err == nil && next.Last != old.Last:
		w.log.Info("a node claimed the witness vote to continue without its peer", "cluster", name, "node", next.Last.By, "vote", next.Last.Epoch)
	}
	return next, wrapWriteError(err)
}

// acquireWriteLock waits at most writeLockTimeout for c.writeLock. The caller releases the lock by receiving
// from that channel.
func (c *clusterEntry) acquireWriteLock() error {
	select {
	case c.writeLock <- struct{}{}:
		return nil
	case <-time.After(writeLockTimeout):
		return wrapWriteError(errors.New("the disk is not responding"))
	}
}

// wrapWriteError adds advice for the administrator to a write error. It returns nil if err is nil.
func wrapWriteError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the witness server cannot write (%w): repair the file system of its state directory, or free up space on it", err)
}
