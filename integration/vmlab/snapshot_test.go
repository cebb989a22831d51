//go:build vm

package vmlab

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestSnapshotRollback checks that a machine that is restored from a snapshot with memory resets itself as soon
// as it hears from another node. It must then stop voting, because its disk has lost Raft log entries too.
func TestSnapshotRollback(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 9*time.Minute)
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) { o.Lean = true })
	formCluster(t, ctx, l)
	one, reverted := l.Machine("node1"), l.Machine("node3")
	online := func(s cluster.Status) bool { return s.NodeNamed("node3").State == "online" }
	awaitMachineStatus(t, ctx, one, formTimeout, "node3 is online", online)
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	if err := reverted.Snapshot(ctx, snapshot); err != nil {
		t.Fatal(err)
	}
	awaitMachineStatus(t, ctx, one, formTimeout, "it goes on", online)
	for _, verb := range []string{"standby", "online"} { // Create log entries that the rollback will lose.
		if a := runPicket(t, ctx, one, "node", verb, "node2"); a.Exit != 0 {
			t.Fatalf("node %s: %s%s", verb, a.Out, a.Err)
		}
	}
	time.Sleep(5 * time.Second)
	if err := reverted.Revert(ctx, snapshot); err != nil {
		t.Fatal(err)
	}
	began := check.Now()
	boot, err := reverted.AwaitBoot(ctx, "") // Only a new boot announces itself.
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(reverted.HardwareEvents(began), func(e Event) bool { return e.Name == "RESET" })
	if i < 0 {
		t.Fatalf("boot %s started without a RESET event: %v", boot, reverted.HardwareEvents(began))
	}
	t.Logf("the machine was reset %v after it was restored from a snapshot", time.Duration(reverted.HardwareEvents(began)[i].T-began).Round(time.Millisecond))
	for end := time.Now().Add(formTimeout); ; time.Sleep(pollInterval) {
		out := string(runPicket(t, ctx, reverted, "status").Out)
		if strings.Contains(out, "STORE_SET_BACK") {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the node does not report that its disk was restored from a snapshot:\n%s", out)
		}
	}
}
