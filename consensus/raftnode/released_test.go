package raftnode

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/cpu"

	"github.com/picket-ha/picket/consensus/state"
)

// TestReleasedStateDirectories opens a state directory of each released format, and compares its contents with what the release
// reported about it. Each has a revision and a fence in its snapshot, and another of each in the log that follows. The keys in the
// archives protect nothing. docs/releasing.md explains how to record one.
func TestReleasedStateDirectories(t *testing.T) {
	if cpu.IsBigEndian {
		t.Skip("the directories come from little-endian machines, and bbolt stores its files in the byte order of the machine")
	}
	for format := 1; format <= state.ReleasedFormat; format = max(format+1, 7) { // Formats 2 to 6 were never released.
		t.Run(fmt.Sprint("format ", format), func(t *testing.T) {
			t.Parallel()
			archive, err := zip.OpenReader(fmt.Sprintf("testdata/released/format%d.zip", format))
			if err != nil {
				t.Fatal(err)
			}
			defer archive.Close()
			s, snapshotIndex := loadArchivedState(t, archive)
			if violations := state.Check(s); max(s.Format, 1) != format || len(violations) > 0 {
				t.Errorf("the state has format %d and the violations %v", s.Format, violations)
			}
			if diff := cmp.Diff(readReported(t, archive), describeStored(s)); diff != "" {
				t.Errorf("the release reported (-), and the directory holds (+):\n%s", diff)
			}
			if len(s.Fences) < 2 || max(s.History[0].Revision, s.Fences[0].ID) > snapshotIndex || min(s.Revision, s.Fences[1].ID) <= snapshotIndex {
				t.Errorf("the history is not divided between the snapshot at index %d and the log", snapshotIndex)
			}
		})
	}
}

// storedFacts are what a state directory must keep, with the field names of picket's JSON output.
type storedFacts struct {
	Config    string
	Nodes     []struct{ Name string }
	Groups    []storedGroup
	Revisions []storedRevision
	Fences    []storedFence
}

type storedGroup struct {
	Name, Owner string
	Epoch       uint64
}

type storedRevision struct {
	Revision uint64
	By       string
	Summary  []string
	Bytes    int
}

type storedFence struct {
	Intent               uint64
	Node, Code, Evidence string
}

// readReported returns the facts in the output of the release's commands.
func readReported(t *testing.T, archive fs.FS) (facts storedFacts) {
	for name, into := range map[string]any{"status": &facts, "config-history": &facts.Revisions, "fence-history": &facts.Fences} {
		text, err := fs.ReadFile(archive, "reported/"+name+".json")
		if err = errors.Join(err, json.Unmarshal(text, into)); err != nil {
			t.Fatal(err)
		}
	}
	config, err := fs.ReadFile(archive, "reported/config-show")
	if err != nil {
		t.Fatal(err)
	}
	facts.Config = string(config)
	return facts
}

func describeStored(s state.State) storedFacts {
	facts := storedFacts{Config: s.Config.Source}
	for _, n := range s.Nodes {
		facts.Nodes = append(facts.Nodes, struct{ Name string }{string(n.Name)})
	}
	for _, g := range s.Groups {
		facts.Groups = append(facts.Groups, storedGroup{string(g.Name), string(g.Owner.Node), uint64(g.Epoch)})
	}
	for _, r := range s.History {
		size := len(r.Source)
		if r.Revision == s.Revision {
			size = len(s.Config.Source)
		}
		facts.Revisions = append(facts.Revisions, storedRevision{r.Revision, r.Operator, append([]string{}, r.Summary...), size})
	}
	for _, f := range s.Fences {
		facts.Fences = append(facts.Fences, storedFence{f.ID, string(f.Target.Node), string(f.Reason.Code), string(f.Evidence.Kind)})
	}
	return facts
}

// loadArchivedState opens the Raft store in an archive, and applies its log to its latest snapshot.
func loadArchivedState(t *testing.T, archive fs.FS) (s state.State, snapshotIndex uint64) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root := t.TempDir()
	check(os.CopyFS(root, archive))

	// The store would otherwise be refused as a copy.
	dir := filepath.Join(root, "state", "raft")
	id, err := readIdentity(dir)
	check(err)
	id.Inode, id.Birth, err = statInodeAndBirth(filepath.Join(dir, dbName))
	check(err)
	check(id.write(dir))

	check(CheckDir(Options{Dir: dir, MachineID: id.Machine}))
	store, _, err := openStore(&Options{Dir: dir, MachineID: id.Machine, Logger: slog.New(slog.DiscardHandler), Fatal: func(err error) { t.Error(err) }})
	check(err)
	defer store.Close()
	snapshots, err := openSnapshots(dir, store, store, hclog.NewNullLogger())
	check(err)
	check(store.checkLog(snapshots.latestIndex()))
	list, err := snapshots.List()
	check(err)
	meta, contents, err := snapshots.Open(list[0].ID)
	check(err)
	defer contents.Close()
	encoded, err := io.ReadAll(contents)
	check(err)
	s, err = state.DecodeState(encoded[stateHeaderLen:])
	check(err)
	snapshotIndex = meta.Index
	last, err := store.LastIndex()
	check(err)
	for index := meta.Index + 1; index <= last; index++ {
		var entry raft.Log
		if check(store.GetLog(index, &entry)); entry.Type == raft.LogCommand {
			e, err := state.Decode(entry.Data)
			check(err)
			next, _ := state.Apply(s, index, e)
			if violations := append(state.CheckStep(s, next, e.Cmd), state.Check(next)...); len(violations) > 0 {
				t.Errorf("a daemon would skip entry %d: %v", index, violations)
			}
			s = next
		}
	}
	return s, snapshotIndex
}
