package shadow

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// FuzzLeaderMessagesAndBootFile checks that arbitrary messages from the leader are accepted or rejected without
// a panic, and that any content of the boot file yields a valid boot ID.
func FuzzLeaderMessagesAndBootFile(f *testing.F) {
	f.Add([]byte(`{"last":"2026-01-01T00:00:00Z","course":{"web":{"real":"node1","settled":"node1"},"db":null}}`))
	f.Add([]byte(`{"machines":{"node1":"a"}}`))
	f.Add([]byte(`{"group":"web","say":{"code":"SHADOW_ONCE"},"record":{"id":"web@1","kind":"move"}}`))
	f.Add([]byte(`{"machine":"m","boot":"b"}`))
	f.Add([]byte(`{"here":{"ip:10.0.0.200":true}}`))
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, b []byte) {
		calls := cluster.CallMux{}
		r := New(Options{
			Cluster: &clustertest.Cluster{Name: "node1"},
			Tell:    func(control.Event, reason.Reason) {},
			Keep:    func([]control.ShadowRecord) {},
			Log:     slog.New(slog.DiscardHandler),
		}, nil, calls)
		_, _ = calls.Dispatch(t.Context(), "node2", callAnnounce, b)
		if _, err := calls.Dispatch(t.Context(), "node2", callObserve, b); err == nil {
			j, now := r.leaderJudge, time.UnixMilli(1e12)
			j.CompareGroups(now, []GroupSnapshot{{Name: "web", Real: []ids.Node{"node2"}}, {Name: "db"}}, r.records)
			j.CompareFences(now, state.State{Fences: []state.Fence{{ID: 7, Confirmed: 9}}}, nil, r.records)
			j.Conditions()
		}
		if err := os.WriteFile(filepath.Join(dir, bootFile), b, 0o600); err != nil {
			t.Fatal(err)
		}
		if boot, err := LoadOrCreateBootID(dir, "m"); err != nil || ids.CheckBoot(boot) != nil {
			t.Fatalf("LoadBootID = %q, %v; want a valid boot ID", boot, err)
		}
	})
}
