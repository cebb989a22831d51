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
	maxClusters  = 250
	clusterConns = 8
	diskWait     = 5 * time.Second // for the write before
)

var (
	requestRate = rate{every: 10 * time.Millisecond, burst: 1000}
	writeRate   = rate{every: time.Second, burst: 100}

	errTooOften = errors.New("this cluster sends far more requests than picket normally does: check whether something else is using its nodes' keys")
)

// Witness has the records of a state directory.
type Witness struct {
	disk  *disk
	log   *slog.Logger
	now   func() time.Time
	began time.Time
	// listens is where nodes are served; nil where they are not.
	listens *net.TCPAddr

	orders sync.Mutex // one at a time

	mu       sync.Mutex // guards the map and the fields of each cluster; it is never held over I/O
	clusters map[string]*cluster
}

type cluster struct {
	// turn is held by who writes the cluster's file.
	turn chan struct{}
	// record is on the disk: nothing else is ever answered.
	record record
	// damage is why the file cannot be read, and failed why the last write has failed.
	damage, failed   error
	heard            map[string]time.Time // by key
	conns            []net.Conn           // the oldest first
	requests, writes pace
}

func newCluster() *cluster {
	return &cluster{turn: make(chan struct{}, 1), heard: map[string]time.Time{}}
}

// Open takes a state directory, and makes it and the key at the first use. A damaged file stops its own cluster alone.
func Open(dir string, log *slog.Logger) (*Witness, error) {
	d, err := openDisk(dir)
	if err != nil {
		return nil, err
	}
	w := &Witness{disk: d, log: log, now: time.Now, began: time.Now(), clusters: map[string]*cluster{}}
	files, _ := fs.Glob(os.DirFS(dir), "*"+suffix)
	for _, file := range files {
		if name := strings.TrimSuffix(file, suffix); ids.CheckName("name", name) == nil {
			w.clusters[name] = w.load(name)
		}
	}
	return w, nil
}

func (w *Witness) load(name string) *cluster {
	c := newCluster()
	r, original, err := w.disk.read(name)
	if err != nil {
		w.log.Error("failed to read the file of a cluster; the witness does not serve that cluster",
			"code", reason.WitnessFileFailed, "cluster", name, "error", err)
		c.damage = err
		return c
	}
	if !original && len(r.Votes) > 0 {
		w.log.Warn("the file of a cluster was restored, copied or modified and may be missing a claim; its offered votes are discarded, and the cluster will offer a new one",
			"code", reason.WitnessFileRestored,
			"cluster", name)
		r.Floor, r.Votes = max(r.Floor, r.newest()), nil
	}
	c.record = r
	return c
}

// Close gives the directory up.
func (w *Witness) Close() error { return w.disk.close() }

// answer carries out the request of a node.
func (w *Witness) answer(conn net.Conn, who caller, q witness.Request) (vote.StoredState, error) {
	c, r, err := w.admit(conn, who, q)
	if err != nil {
		return vote.StoredState{}, err
	}
	next, err := r.after(who, q, w.now())
	if err == nil && (q.Op == witness.OpCheck || !reflect.DeepEqual(r, next)) {
		next, err = w.change(q.Name, c, func(r record) (record, error) {
			next, err := r.after(who, q, w.now())
			// A claim is never held back: there is only one for each offer.
			if err == nil && next.Last == r.Last && !reflect.DeepEqual(r, next) && !c.writes.allow(writeRate, w.now()) {
				err = errTooOften
			}
			return next, err
		})
	}
	if err == nil && q.Op == witness.OpCheck {
		err = unwritable(w.disk.writable())
	}
	if err != nil {
		return vote.StoredState{}, err
	}
	return next.note(q.Epoch), nil
}

// admit finds the cluster of a caller, and counts request and connection against it. A stranger costs it nothing.
func (w *Witness) admit(conn net.Conn, who caller, q witness.Request) (*cluster, record, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.clusters[q.Name]
	if c == nil || !c.record.admits(who, q) {
		return nil, record{}, errStranger
	}
	if !c.requests.allow(requestRate, w.now()) {
		return nil, record{}, errTooOften
	}
	if !slices.Contains(c.conns, conn) {
		control.Favour(conn)
		if c.conns = append(c.conns, conn); len(c.conns) > clusterConns {
			go c.conns[0].Close()
			c.conns = slices.Delete(c.conns, 0, 1)
		}
	}
	for key := range c.heard {
		if _, known := c.record.Nodes[key]; !known {
			delete(c.heard, key)
		}
	}
	c.heard[who.key] = w.now()
	return c, c.record, nil
}

// leave gives the place of a connection back.
func (w *Witness) leave(conn net.Conn, name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := w.clusters[name]; c != nil {
		c.conns = slices.DeleteFunc(c.conns, func(x net.Conn) bool { return x == conn })
	}
}

// change replaces a record: on the disk first. After a write that has failed it writes even what has not changed, which
// tells when the disk is well again. f runs with the lock held.
func (w *Witness) change(name string, c *cluster, f func(record) (record, error)) (record, error) {
	if err := c.takeTurn(); err != nil {
		return record{}, err
	}
	defer func() { <-c.turn }()
	w.mu.Lock()
	old, failed, removed := c.record, c.failed, w.clusters[name] != c
	next, err := f(old)
	w.mu.Unlock()
	switch {
	case removed:
		return record{}, errStranger
	case err != nil || failed == nil && reflect.DeepEqual(old, next):
		return next, err
	}
	err = w.disk.write(name, next)
	w.mu.Lock()
	if c.failed = err; err == nil {
		c.record = next
	}
	w.mu.Unlock()
	switch {
	case err != nil && failed == nil:
		w.log.Error("failed to write the votes of a cluster", "code", reason.WitnessFileFailed, "cluster", name, "error", err)
	case err == nil && next.Last != old.Last:
		w.log.Info("a node claimed the witness vote to continue without its peer", "cluster", name, "node", next.Last.By, "vote", next.Last.Epoch)
	}
	return next, unwritable(err)
}

func (c *cluster) takeTurn() error {
	select {
	case c.turn <- struct{}{}:
		return nil
	case <-time.After(diskWait):
		return unwritable(errors.New("the disk is not responding"))
	}
}

func unwritable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the witness server cannot write (%w): repair the file system of its state directory, or free up space on it", err)
}

// rate allows burst at once, and then one at a time.
type rate struct {
	every time.Duration
	burst int
}

// pace is until when a rate is used up.
type pace struct{ until time.Time }

func (p *pace) allow(r rate, now time.Time) bool {
	if p.until.Before(now) {
		p.until = now
	}
	if p.until.Sub(now) >= time.Duration(r.burst)*r.every {
		return false
	}
	p.until = p.until.Add(r.every)
	return true
}
