// Package witnessd is `picket witness serve`: it keeps votes that are written once, for many clusters. It is no node of
// any of them, and has none of their keys.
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

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/witness"
)

// DefaultDir is the state directory of picket-witness.service.
const DefaultDir = "/var/lib/picket-witness"

// What one cluster may use. Its two nodes need a connection each, and make three requests in ten seconds.
const (
	maxClusters        = 250
	maxConnsPerCluster = 8
	writeLockTimeout   = 5 * time.Second // for the write before
)

var (
	requestRate = rateLimit{interval: 10 * time.Millisecond, burst: 1000}
	writeRate   = rateLimit{interval: time.Second, burst: 100}

	errRateLimited = errors.New("this cluster sends far more requests than picket normally does: check whether something else is using its nodes' keys")
)

// Witness has the records of a state directory.
type Witness struct {
	dir       *stateDir
	log       *slog.Logger
	now       func() time.Time
	startedAt time.Time
	// listenAddr is where nodes are served; nil where they are not.
	listenAddr *net.TCPAddr

	adminMu sync.Mutex // one at a time

	mu       sync.Mutex // guards the map and the fields of each cluster; it is never held over I/O
	clusters map[string]*clusterEntry
}

type clusterEntry struct {
	// writeLock is held by who writes the cluster's file.
	writeLock chan struct{}
	// record is on the disk: nothing else is ever answered.
	record record
	// readErr is why the file cannot be read, and failed why the last write has failed.
	readErr, writeErr            error
	lastContact                  map[string]time.Time // by key
	conns                        []net.Conn           // the oldest first
	requestLimiter, writeLimiter limiter
}

func newClusterEntry() *clusterEntry {
	return &clusterEntry{writeLock: make(chan struct{}, 1), lastContact: map[string]time.Time{}}
}

// Open takes a state directory, and makes it and the key at the first use. A damaged file stops its own cluster alone.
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

// Close gives the directory up.
func (w *Witness) Close() error { return w.dir.close() }

// handleRequest carries out the request of a node.
func (w *Witness) handleRequest(conn net.Conn, peer caller, req witness.Request) (vote.StoredState, error) {
	c, r, err := w.admitRequest(conn, peer, req)
	if err != nil {
		return vote.StoredState{}, err
	}
	next, err := r.apply(peer, req, w.now())
	if err == nil && (req.Op == witness.OpCheck || !reflect.DeepEqual(r, next)) {
		next, err = w.updateRecord(req.Name, c, func(r record) (record, error) {
			next, err := r.apply(peer, req, w.now())
			// A claim is never held back: there is only one for each offer.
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

// admitRequest finds the cluster of a caller, and counts request and connection against it. A stranger costs it nothing.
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
		control.Favour(conn)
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

// releaseConn gives the place of a connection back.
func (w *Witness) releaseConn(conn net.Conn, name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := w.clusters[name]; c != nil {
		c.conns = slices.DeleteFunc(c.conns, func(x net.Conn) bool { return x == conn })
	}
}

// updateRecord replaces a record: on the disk first. After a write that has failed it writes even what has not changed, which
// tells when the disk is well again. f runs with the lock held.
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

func (c *clusterEntry) acquireWriteLock() error {
	select {
	case c.writeLock <- struct{}{}:
		return nil
	case <-time.After(writeLockTimeout):
		return wrapWriteError(errors.New("the disk is not responding"))
	}
}

func wrapWriteError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the witness server cannot write (%w): repair the file system of its state directory, or free up space on it", err)
}

// rateLimit allows burst at once, and then one at a time.
type rateLimit struct {
	interval time.Duration
	burst    int
}

// limiter is until when a rate is used up.
type limiter struct{ usedUntil time.Time }

func (p *limiter) allow(r rateLimit, now time.Time) bool {
	if p.usedUntil.Before(now) {
		p.usedUntil = now
	}
	if p.usedUntil.Sub(now) >= time.Duration(r.burst)*r.interval {
		return false
	}
	p.usedUntil = p.usedUntil.Add(r.interval)
	return true
}
