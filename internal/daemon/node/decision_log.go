package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/bounded"
)

// The location and the limits of the decision log.
const (
	decisionsDir      = "decisions" // relative to the state directory
	maxDecisionFiles  = 64
	maxDecisionBytes  = 16 << 20 // total size of all files
	decisionQueueSize = 64
	// minWritePause is the shortest pause between two writes, so that a leader that makes many new decisions
	// per second does not keep its disk busy with them. The pause is also at least writePauseFactor times as
	// long as the last write took, because a decision about hundreds of groups is slow to write and would take
	// time away from managing them.
	minWritePause    = 50 * time.Millisecond
	writePauseFactor = 50
	// A decision about more than manyGroups groups is written only at the age of largeDecisionDelay, when the move that it
	// began no longer needs the processor.
	manyGroups         = 32
	largeDecisionDelay = 2 * time.Second
)

// queuedDecision is a decision that is waiting to be written, with the time at which it was queued.
type queuedDecision struct {
	core.Decision
	queuedAt time.Time
}

// decisionLog saves the decisions that this node makes as the leader, together with their inputs, so that they
// can be replayed. It writes one file per decision and deletes the oldest files.
//
// The decision log never delays the leader, and the cluster does not depend on it. A decision that cannot be
// written is dropped, and the next file records how many were dropped.
type decisionLog struct {
	dir             string
	node            ids.Node
	version         string
	log             *slog.Logger
	queue           chan queuedDecision
	missed          atomic.Int64
	lastWriteFailed bool // limits the warning to one per run of failures
}

// newDecisionLog returns a decision log in stateDir. Each saved decision records the given node name and
// program version.
func newDecisionLog(stateDir string, node ids.Node, version string, log *slog.Logger) *decisionLog {
	return &decisionLog{dir: filepath.Join(stateDir, decisionsDir), node: node, version: version, log: log,
		queue: make(chan queuedDecision, decisionQueueSize)}
}

// Offer queues a decision, or drops it if the queue is full. It never blocks.
func (dl *decisionLog) Offer(d core.Decision) {
	select {
	case dl.queue <- queuedDecision{d, time.Now()}:
	default:
		dl.missed.Add(1)
	}
}

// Run writes queued decisions until ctx is done.
func (dl *decisionLog) Run(ctx context.Context) error {
	for {
		var d queuedDecision
		select {
		case <-ctx.Done():
			return nil
		case d = <-dl.queue:
		}
		if len(d.State.Groups) > manyGroups {
			bounded.Sleep(ctx, time.Until(d.queuedAt.Add(largeDecisionDelay)))
		}
		missed, began := int(dl.missed.Swap(0)), time.Now()
		if err := dl.write(d, missed); err != nil {
			dl.missed.Add(int64(missed) + 1)
			if !dl.lastWriteFailed {
				dl.log.Warn("failed to save a decision for picket simulate --replay; the cluster is not affected",
					"code", reason.StateFileNotSaved, "err", err)
			}
			dl.lastWriteFailed = true
		} else {
			dl.lastWriteFailed = false
		}
		if !bounded.Sleep(ctx, max(minWritePause, writePauseFactor*time.Since(began))) {
			return nil
		}
	}
}

// write saves one decision and deletes the oldest files that exceed the limits. It does not sync the file. A
// file that a power failure has torn fails to decode and is reported as broken.
func (dl *decisionLog) write(d queuedDecision, missed int) error {
	in := plan.NewInput(d.State, d.Facts, d.Plan)
	in.Version, in.Node, in.Term, in.At, in.Missed = dl.version, dl.node, d.Term, d.queuedAt.UnixMilli(), missed
	if !d.Refused.IsZero() {
		in.Refused = d.Refused.Text()
	}
	b, err := plan.EncodeInput(in)
	if err != nil {
		return err
	}
	if len(b) > maxDecisionBytes {
		return fmt.Errorf("the decision is %d bytes long, but the limit is %d", len(b), maxDecisionBytes)
	}
	if err := os.MkdirAll(dl.dir, 0o700); err != nil {
		return err
	}
	files, err := listDecisionFiles(dl.dir)
	if err != nil {
		return err
	}
	seq, size := uint64(1), int64(len(b))
	if len(files) > 0 {
		seq = files[len(files)-1].seq + 1
	}
	for i := len(files) - 1; i >= 0; i-- { // Delete before writing, so that the limits hold at all times.
		if size += files[i].size; size > maxDecisionBytes || len(files)-i >= maxDecisionFiles {
			if err := os.Remove(filepath.Join(dl.dir, files[i].name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return atomicfile.WriteUnsynced(filepath.Join(dl.dir, fmt.Sprintf("%012d.json", seq)), b, 0o600)
}

// decisionFile describes one file of the decision log.
type decisionFile struct {
	name string
	seq  uint64
	size int64
}

// listDecisionFiles returns the decision files in dir, oldest first. A missing directory counts as empty.
func listDecisionFiles(dir string) ([]decisionFile, error) {
	list, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var out []decisionFile
	for _, e := range list {
		seq, err := strconv.ParseUint(strings.TrimSuffix(e.Name(), ".json"), 10, 64)
		fi, ierr := e.Info()
		if err != nil || ierr != nil || !fi.Mode().IsRegular() || !strings.HasSuffix(e.Name(), ".json") {
			continue
		}
		out = append(out, decisionFile{e.Name(), seq, fi.Size()})
	}
	slices.SortFunc(out, func(a, b decisionFile) int {
		if a.seq < b.seq {
			return -1
		}
		return 1
	})
	return out, nil
}
