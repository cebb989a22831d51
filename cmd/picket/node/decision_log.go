// What a leader decided, and on what facts, is saved, and can be decided again.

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

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status"
	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// Bounds on the saved decision inputs.
const (
	decisionsDir      = "decisions" // in the state directory
	maxDecisionFiles  = 64
	maxDecisionBytes  = 16 << 20 // of all files together
	decisionQueueSize = 64
	// minWritePause is the least time between two files: a node that decides something new many times a second has better
	// things to do with its disk. writePauseFactor is the pause for each time that a file takes: one of hundreds of groups takes
	// long, and would take its time from them.
	minWritePause    = 50 * time.Millisecond
	writePauseFactor = 50
)

// queuedDecision is a decision on its way to a file.
type queuedDecision struct {
	core.Decision
	unixMilli int64
}

// decisionLog is what a leader decided on, in files of which the oldest go. It never holds up the deciding, and
// nothing of it is needed: what cannot be written is missing, and the next file says how many are.
type decisionLog struct {
	dir             string
	node            ids.Node
	version         string
	log             *slog.Logger
	queue           chan queuedDecision
	missed          atomic.Int64
	lastWriteFailed bool // the last write failed: said once
}

// newDecisionLog makes the series of a node whose program is of that version.
func newDecisionLog(stateDir string, node ids.Node, version string, log *slog.Logger) *decisionLog {
	return &decisionLog{dir: filepath.Join(stateDir, decisionsDir), node: node, version: version, log: log,
		queue: make(chan queuedDecision, decisionQueueSize)}
}

// Offer takes a decision in, or drops it. It never blocks.
func (dl *decisionLog) Offer(d core.Decision) {
	select {
	case dl.queue <- queuedDecision{d, time.Now().UnixMilli()}:
	default:
		dl.missed.Add(1)
	}
}

// Run writes until ctx ends.
func (dl *decisionLog) Run(ctx context.Context) error {
	for {
		var d queuedDecision
		select {
		case <-ctx.Done():
			return nil
		case d = <-dl.queue:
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
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(max(minWritePause, writePauseFactor*time.Since(began))):
		}
	}
}

// write saves one decision and removes the oldest ones beyond the bounds. It does not wait for the disk: a
// file that a power failure tore is not a decision, and is said to be none.
func (dl *decisionLog) write(d queuedDecision, missed int) error {
	in := plan.NewInput(d.State, d.Facts, d.Plan)
	in.Version, in.Node, in.Term, in.At, in.Missed = dl.version, dl.node, d.Term, d.unixMilli, missed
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
	for i := len(files) - 1; i >= 0; i-- { // room is made first: the bounds hold at every moment
		if size += files[i].size; size > maxDecisionBytes || len(files)-i >= maxDecisionFiles {
			if err := os.Remove(filepath.Join(dl.dir, files[i].name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return atomicfile.WriteUnsynced(filepath.Join(dl.dir, fmt.Sprintf("%012d.json", seq)), b, 0o600)
}

// decisionFile is one file of the series.
type decisionFile struct {
	name string
	seq  uint64
	size int64
}

// listDecisionFiles lists the series, oldest first. A directory that is not there holds none.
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

// SavedDecisions lists the decisions that this node saved when it led, oldest first. It needs no daemon.
func SavedDecisions(p config.Paths) ([]control.SavedDecision, error) {
	dir := filepath.Join(p.StateDir, decisionsDir)
	files, err := listDecisionFiles(dir)
	if err != nil {
		return nil, control.Refused("", fmt.Sprintf("cannot list the saved decisions: %v", err), "run the command as root")
	}
	out := []control.SavedDecision{}
	for _, f := range files {
		x := control.SavedDecision{File: filepath.Join(dir, f.name), Bytes: f.size, Do: []string{}}
		in, err := readDecisionFile(x.File)
		if err != nil {
			x.Broken = err.Error()
		} else {
			x.Time, x.Node, x.Version = status.LogTime(in.At), string(in.Node), in.Version
			x.Term, x.Index, x.Missed = in.Term, in.State.Index, in.Missed
			for _, l := range in.Decided {
				if do, ok := strings.CutPrefix(l, "do "); ok {
					x.Do = append(x.Do, do)
				}
			}
		}
		out = append(out, x)
	}
	return out, nil
}

// ReplayDecision makes saved decisions again, in this version of the program. A name without a directory is looked up among
// those of this node.
func ReplayDecision(version string) func(config.Paths, string) (control.Replay, error) {
	return func(p config.Paths, file string) (control.Replay, error) { return replayDecisionFile(version, p, file) }
}

func replayDecisionFile(version string, p config.Paths, file string) (control.Replay, error) {
	if filepath.Base(file) == file {
		if _, err := os.Stat(file); err != nil {
			file = filepath.Join(p.StateDir, decisionsDir, file)
		}
	}
	in, err := readDecisionFile(file)
	if err != nil {
		return control.Replay{}, control.Usage("cannot replay %s: %v", file, err)
	}
	pl, same := in.Replay()
	out := control.Replay{
		File:    file,
		Time:    status.LogTime(in.At),
		Node:    string(in.Node),
		Term:    in.Term,
		Index:   in.State.Index,
		Version: in.Version,
		Here:    version,
		Same:    same,
		Then:    in.Decided,
		Now:     strings.Split(strings.TrimSuffix(plan.Render(pl), "\n"), "\n"),
		Nodes:   []control.ReplayLine{},
		Groups:  []control.ReplayLine{},
		Do:      []string{},
	}
	for _, l := range out.Now {
		if do, ok := strings.CutPrefix(l, "do "); ok {
			out.Do = append(out.Do, do)
		}
	}
	for _, n := range pl.Nodes {
		out.Nodes = append(
			out.Nodes,
			control.ReplayLine{Name: string(n.Name), State: n.State, Reason: status.ReasonText(n.Reason)},
		)
	}
	for _, g := range pl.Groups {
		out.Groups = append(
			out.Groups,
			control.ReplayLine{Name: string(g.Name), State: g.State, Reason: status.ReasonText(g.Reason)},
		)
		for _, v := range g.Nodes {
			out.Groups = append(
				out.Groups,
				control.ReplayLine{Name: string(g.Name), Node: string(v.Node), State: v.Is, Reason: status.ReasonText(v.Reason)},
			)
		}
	}
	return out, nil
}

func readDecisionFile(file string) (plan.Input, error) {
	fi, err := os.Stat(file)
	if err != nil {
		return plan.Input{}, err
	}
	if !fi.Mode().IsRegular() || fi.Size() > plan.MaxInput {
		return plan.Input{}, fmt.Errorf("not a regular file of at most %d bytes", plan.MaxInput)
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return plan.Input{}, err
	}
	return plan.DecodeInput(b)
}
