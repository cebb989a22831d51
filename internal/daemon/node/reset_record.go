package node

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/backlog"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/report/status"
)

const (
	resetsFile = "resets.json"
	maxResets  = 8
)

// resetRecord keeps the reasons for which picket has reset this machine or ended its daemon. It serves only for
// diagnosis, so errors are ignored.
type resetRecord struct {
	boot  ids.Boot
	write func([]byte)

	mu   sync.Mutex // held while writing, which can take forever
	list []status.Reset
}

func loadResetRecord(dir string, boot ids.Boot) *resetRecord {
	// Overwriting the file in place needs no free space, and only one flush.
	r := &resetRecord{boot: boot, write: func(b []byte) { _ = overwritePadded(filepath.Join(dir, resetsFile), b) }}
	if readStateFile(dir, resetsFile, &r.list) != nil {
		r.list = nil
	}
	return r
}

// completed returns the entries other than a reset of the current boot, which has evidently not happened.
func (r *resetRecord) completed() []status.Reset {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.list), r.isPending)
}

func (r *resetRecord) isPending(x status.Reset) bool { return x.Boot == r.boot && !x.DaemonOnly }

// add stores an entry about the current boot. It blocks for as long as the disk does.
func (r *resetRecord) add(x status.Reset) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x.Boot = r.boot
	r.list = slices.DeleteFunc(r.list, func(o status.Reset) bool { return o.Boot == x.Boot && o.DaemonOnly == x.DaemonOnly })
	r.list = append(r.list[max(0, len(r.list)+1-maxResets):], x)
	r.save()
}

// withdraw removes a pending reset that has the given cause.
func (r *resetRecord) withdraw(cause reason.Code) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := len(r.list)
	r.list = slices.DeleteFunc(r.list, func(x status.Reset) bool { return r.isPending(x) && x.Cause == cause })
	if len(r.list) != before {
		r.save()
	}
}

// save writes the file. The caller must hold r.mu.
func (r *resetRecord) save() {
	data, _ := json.Marshal(r.list) // The type always encodes.
	r.write(data)
}

// recordAndFlushLog stores an entry while the log is flushed. Both share logFlushTimeout, so the entry does not extend the
// bound of a reset, even if the disk hangs.
func (n *Node) recordAndFlushLog(x status.Reset) {
	timeout, done := time.After(logFlushTimeout), make(chan struct{})
	go func() {
		defer close(done)
		n.resets.add(x)
	}()
	backlog.Flush(n.log, logFlushTimeout)
	select {
	case <-done:
	case <-timeout:
	}
}

// reportResets reserves the space for the next entry, and publishes the earlier ones.
func (n *Node) reportResets(ctx context.Context) error {
	if n.wasKilled {
		n.resets.add(status.Reset{At: n.opt.Now(), DaemonOnly: true, Cause: reason.EventLoopStalled,
			Why: "the daemon stalled during an operation that its lease limits, so the kernel killed it"})
	}
	if _, err := os.Stat(filepath.Join(n.opt.StateDir, resetsFile)); err != nil {
		n.resets.mu.Lock()
		n.resets.save()
		n.resets.mu.Unlock()
		_ = atomicfile.SyncDir(n.opt.StateDir)
	}
	return n.resetEvents.Publish(ctx, n.cluster, n.resets.completed())
}

func (n *Node) watchdogReset(left time.Duration) status.Reset {
	why := reason.New(reason.WatchdogExpired)
	return status.Reset{At: n.opt.Now().Add(left), Cause: why.Code, Why: why.Text()}
}

// recordWatchdogExpiry records a reset shortly before the watchdog expires, and withdraws it if the watchdog is fed or
// disarmed after all. The watchdog's own goroutine must not wait for the disk.
func (n *Node) recordWatchdogExpiry(ctx context.Context, expiry func() (at time.Time, known bool)) error {
	const notice = 500 * time.Millisecond
	var recorded time.Time
	for {
		pause := time.Second
		at, known := expiry()
		switch left := time.Until(at); {
		case !known:
		case at.IsZero():
			n.resets.withdraw(reason.WatchdogExpired)
		case left > notice:
			n.resets.withdraw(reason.WatchdogExpired)
			pause = left - notice
		case !at.Equal(recorded):
			n.resets.add(n.watchdogReset(left))
			recorded = at
		}
		if !bounded.Sleep(ctx, pause) {
			return nil
		}
	}
}

// recordAbandonedWatchdog records the reset that follows if the daemon exits while its watchdog is armed.
func (n *Node) recordAbandonedWatchdog() {
	if at, _ := n.watchdogGuard.Expiry(); !at.IsZero() {
		n.recordAndFlushLog(n.watchdogReset(time.Until(at)))
	}
}
