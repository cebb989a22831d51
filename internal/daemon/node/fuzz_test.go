package node

import (
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/report/events"
)

// FuzzRecords checks that the files that a daemon leaves for its successor are parsed, refused or treated as
// missing, whatever a crash or a manual edit has left in them.
func FuzzRecords(f *testing.F) {
	f.Add([]byte(`{"boot":"b","entries":[{"group":"web","epoch":7,"held":[{}]}]}`))
	f.Add([]byte(`{"node2":{"admitted":3,"start":1,"applied":9}}`))
	f.Add([]byte(`[{"name":"node2","links":[{"interface":"eth0","addr":"10.0.0.2"}]}]`))
	f.Add([]byte(`{"boot":"b","votes":[{"epoch":1,"place":"bmc:node1"}],"word":1,"term":9}`))
	f.Add([]byte(`{}x`))
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, b []byte) {
		path := filepath.Join(dir, "run.json")
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		_ = readHeldVotes(path, "b", "k").Has(vote.Vote{Epoch: 1})
		if entries, ok := readRunRecord(path, "b"); ok {
			if err := new(runRecordWriter).write(path+".again", "b", entries); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"seen.json", routedPathsFile, members.PeersFile, members.TimingFile, config.EventsFile, config.OldEventsFile} {
			if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if m, err := loadPeerStoreTracker(newStateFiles(dir, slog.New(slog.DiscardHandler))); err == nil {
			_ = m.IsRolledBack("node2")
		}
		var before []members.Peer
		if readStateFile(dir, members.PeersFile, &before) == nil {
			_ = members.HeartbeatPeers(before)
			_ = members.MeshPeers(before)
		}
		_ = readStateFile(dir, routedPathsFile, new([]udp.RoutedPath))
		timing, _ := state.Profile("default")
		if readStateFile(dir, members.TimingFile, &timing) == nil {
			_ = state.CheckTiming(timing)
		}
		kept := events.EventsFile{Dir: dir, Log: slog.New(slog.DiscardHandler)}
		kept.Load(func(e control.Event) {
			if e.Time.IsZero() || e.Seq != 0 {
				t.Fatalf("a loaded event has no time, or kept the sequence number of an earlier daemon: %+v", e)
			}
		})
	})
}

// FuzzPages checks that every address accepted from a peer's response to rpcWebAddrs forms the host of a URL
// and nothing more.
func FuzzPages(f *testing.F) {
	f.Add([]byte(`["192.168.60.12:6942","[fd00::2]:443"]`))
	f.Add([]byte(`["[fe80::1%a/b@c]:1",""]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		at, _ := parseWebAddrs(b)
		for _, a := range at {
			if u, err := url.Parse("https://" + a.String()); err != nil || u.Host != a.String() {
				t.Fatalf("%s: %v", a, err)
			}
		}
	})
}
