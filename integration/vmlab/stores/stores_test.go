//go:build vm

// Package stores_test checks the share and disk witness stores against the kernel's NFS server and SCSI target,
// and against Samba. It reconfigures the machine that it runs on, so TestStores in package vmlab runs it in a
// virtual machine.
package stores_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/integration/wait"
)

var claim = vote.Claim{By: "node1", Entry: 7}

func requireVM(t *testing.T) {
	if os.Getenv("PICKET_OWN_FILER") == "" {
		t.Skip("needs a dedicated VM; make vm runs this test")
	}
}

// unconfinedShell returns the input and output of a shell that runs outside this process's systemd sandbox.
var unconfinedShell = sync.OnceValues(func() (io.Writer, io.Reader) {
	cmd := exec.Command("systemd-run", "--quiet", "--pipe", "--setenv=DM_DISABLE_UDEV=1", "/bin/sh")
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		panic(err)
	}
	return in, out
})

// runScript runs a script in the unconfined shell and returns its output. It fails the test if the script
// fails.
func runScript(t *testing.T, script string) string {
	t.Helper()
	in, out := unconfinedShell()
	var exit int
	fmt.Fprintf(in, "(set -e\n%s\n) >/run/said 2>&1 </dev/null; echo $?\n", script)
	_, err := fmt.Fscanln(out, &exit)
	output, _ := os.ReadFile("/run/said")
	if err != nil || exit != 0 {
		t.Fatalf("%s: exit %d, %v: %s", script, exit, err, output)
	}
	return string(output)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantError checks that err is a single line that contains substr, and returns its text.
func wantError(t *testing.T, err error, substr string) string {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), substr) || strings.Contains(err.Error(), "\n") {
		t.Errorf("got %v, want one line with %q", err, substr)
		return ""
	}
	t.Log(err)
	return err.Error()
}

// mustTake claims the vote of an epoch, checks that the store grants it, and returns how long that took.
func mustTake(t *testing.T, s vote.Store, e vote.Epoch) time.Duration {
	t.Helper()
	start := time.Now()
	if n, err := vote.ClaimIfFree(wait.Context(t, 20*time.Second), s, e, claim); err != nil || !n.IsHeldBy(claim.By, claim.Entry) {
		t.Fatalf("vote %s: %+v, %v", e, n, err)
	}
	return time.Since(start).Round(100 * time.Microsecond)
}

// logTakeLatency logs how long it takes to claim through b a vote that was offered through a.
func logTakeLatency(t *testing.T, a, b vote.Store) {
	var took []time.Duration
	for i := range uint64(11) {
		e := vote.NewEpoch(4, i+1)
		must(t, a.Offer(t.Context(), e))
		took = append(took, mustTake(t, b, e))
		must(t, a.Withdraw(t.Context(), e))
	}
	slices.Sort(took)
	t.Logf("Take: median %s, longest %s", took[len(took)/2], took[len(took)-1])
}

// checkUnresponsive checks that calls to a hung store return when their context ends, and that they leave only
// a few goroutines behind.
func checkUnresponsive(t *testing.T, s vote.Store, e vote.Epoch) {
	t.Helper()
	before := runtime.NumGoroutine()
	for range 20 {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		if n, err := vote.Read(ctx, s, e); err == nil {
			t.Fatalf("Read from a hung store = %+v, want an error", n)
		}
		cancel()
	}
	wantError(t, s.Check(wait.Context(t, 100*time.Millisecond)), ": check ")
	if leaked := runtime.NumGoroutine() - before; leaked > 4 {
		t.Errorf("%d goroutines leaked", leaked)
	}
}

// waitForClaim waits until a store responds again, and checks that the vote of the epoch is offered and has the
// claim c.
func waitForClaim(t *testing.T, s vote.Store, e vote.Epoch, c vote.Claim) {
	t.Helper()
	var n vote.StoredState
	took := wait.Until(t, 2*time.Minute, "the store answers", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var err error
		n, err = vote.Read(ctx, s, e)
		return err == nil
	})
	if t.Logf("the store responded again after %s", took.Round(time.Millisecond)); n != (vote.StoredState{Offered: true, Claim: c}) {
		t.Fatalf("vote %s: %+v, want the claim %+v", e, n, c)
	}
}

var nodes = votetest.Nodes
