package raftnode

import (
	"archive/zip"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/state"
)

// TestReleasedStateDirectory opens the state directory of a node that commit aec86c6e ran in the test lab. The first revision is
// in its snapshot, and the second revision and a switchover are in the log that follows. The keys in it protect nothing.
func TestReleasedStateDirectory(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	archive, err := zip.OpenReader("testdata/released/format10.zip")
	check(err)
	defer archive.Close()
	root := t.TempDir()
	check(os.CopyFS(root, archive))

	// The store would otherwise be refused as a copy.
	dir := filepath.Join(root, "raft")
	id, err := readIdentity(dir)
	check(err)
	id.Inode, id.Birth, err = statInodeAndBirth(filepath.Join(dir, dbName))
	check(err)
	check(id.write(dir))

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
	s, err := state.DecodeState(encoded[stateHeaderLen:])
	check(err)
	last, err := store.LastIndex()
	check(err)
	for index := meta.Index + 1; index <= last; index++ {
		var entry raft.Log
		if check(store.GetLog(index, &entry)); entry.Type == raft.LogCommand {
			e, err := state.Decode(entry.Data)
			check(err)
			s, _ = state.Apply(s, index, e)
		}
	}

	got := []string{fmt.Sprintf("format %d, %d nodes, %d alert targets", s.Format, len(s.Config.Nodes), len(s.Config.Alerts))}
	for _, g := range s.Groups {
		got = append(got, fmt.Sprintf("%s is %s on %s with %s", g.Name, g.Phase, g.Owner.Node, s.Config.Group(g.Name).Resources[0].ID))
	}
	for _, r := range s.History {
		got = append(got, fmt.Sprintf("revision %d: %s", r.Revision, r.Summary[0]))
	}
	want := []string{
		"format 10, 3 nodes, 1 alert targets",
		"app is started on node3 with ip:192.168.60.201",
		"mail is started on node3 with ip:192.168.60.202",
		"web is started on node1 with ip:192.168.60.200",
		"revision 22: group app is new",
		"revision 2153: group mail is new",
	}
	if violations := state.Check(s); !slices.Equal(got, want) || len(violations) > 0 {
		t.Errorf("got %q and the violations %v, want %q", got, violations, want)
	}
}
