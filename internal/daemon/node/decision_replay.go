package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/report/status"
)

// SavedDecisions returns the decisions that this node saved while it was the leader, oldest first. It works
// without a running daemon.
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
			x.Time, x.Node, x.Version = status.TimeFromLogMillis(in.At), string(in.Node), in.Version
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

// NewDecisionReplayer returns a function that runs this program's planner on the inputs of a saved decision and
// compares the result with the saved one. version is the version of this program. A file name without a
// directory that does not exist in the working directory is looked up among this node's saved decisions.
func NewDecisionReplayer(version string) func(config.Paths, string) (control.Replay, error) {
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
	pl, same := in.ReplayAndCompare()
	out := control.Replay{
		File:    file,
		Time:    status.TimeFromLogMillis(in.At),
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

// readDecisionFile reads and decodes a saved decision. It refuses anything but a regular file of at most
// plan.MaxInput bytes.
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
