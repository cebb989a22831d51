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

// TestSetBack: a machine that is set back to a snapshot with its memory resets itself as soon as another node is heard,
// and votes no more, since its disk has lost entries, too.
func TestSetBack(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 9*time.Minute)
	defer cancel()
	l := start(t, ctx)
	keepsPace(t, ctx, l)
	form(t, ctx, l)
	one, back := l.Machine("node1"), l.Machine("node3")
	online := func(s cluster.Status) bool { return s.NodeNamed("node3").State == "online" }
	await(t, ctx, one, formLimit, "node3 is online", online)
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	if err := back.Snapshot(ctx, snapshot); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, one, formLimit, "it goes on", online)
	for _, verb := range []string{"standby", "online"} { // entries that it forgets
		if a := picket(t, ctx, one, "node", verb, "node2"); a.Exit != 0 {
			t.Fatalf("node %s: %s%s", verb, a.Out, a.Err)
		}
	}
	time.Sleep(5 * time.Second)
	if err := back.Revert(ctx, snapshot); err != nil {
		t.Fatal(err)
	}
	began := check.Now()
	boot, err := back.AwaitBoot(ctx, "") // only a new one greets
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(back.Events(began), func(e Event) bool { return e.Name == "RESET" })
	if i < 0 {
		t.Fatalf("boot %s came without a reset: %v", boot, back.Events(began))
	}
	t.Logf("it was reset %v after it had been set back", time.Duration(back.Events(began)[i].T-began).Round(time.Millisecond))
	for end := time.Now().Add(formLimit); ; time.Sleep(pollEvery) {
		out := string(picket(t, ctx, back, "status").Out)
		if strings.Contains(out, "STORE_SET_BACK") {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("it does not say that its disk was set back:\n%s", out)
		}
	}
}
