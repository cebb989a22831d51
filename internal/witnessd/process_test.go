//go:build integration

package witnessd

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
)

// serverProcess is a picket witness serve process.
type serverProcess struct {
	t                           *testing.T
	picket, dir, addr, pageAddr string
	cmd                         *exec.Cmd
}

func buildServer(t *testing.T) *serverProcess {
	p := &serverProcess{t: t, picket: filepath.Join(t.TempDir(), "picket"), dir: t.TempDir(),
		addr: fmt.Sprint("127.0.0.1:", freeport.Find(t)), pageAddr: fmt.Sprint("127.0.0.1:", freeport.Find(t))}
	if out, err := exec.Command("go", "build", "-ldflags", "-s -w", "-o", p.picket, "../../cmd/picket").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return p
}

func (p *serverProcess) start() {
	p.cmd = exec.Command(p.picket, "witness", "serve", "--state-dir", p.dir, "--listen", p.addr, "--page", p.pageAddr)
	must(p.t, p.cmd.Start())
	p.t.Cleanup(p.kill)
	wait.Until(p.t, time.Minute, "witness server started", func() bool {
		_, err := SendAdminRequest(p.t.Context(), p.dir, AdminRequest{})
		return err == nil
	})
}

func (p *serverProcess) kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// expectOutput runs picket witness with args, checks the exit code, and returns the match of pattern in the
// output. It fails the test if there is no match.
func (p *serverProcess) expectOutput(code int, pattern string, args ...string) string {
	p.t.Helper()
	cmd := exec.Command(p.picket, slices.Concat([]string{"witness"}, args, []string{"--state-dir", p.dir})...)
	out, _ := cmd.CombinedOutput()
	found := regexp.MustCompile(pattern).Find(out)
	if cmd.ProcessState.ExitCode() != code || found == nil {
		p.t.Fatalf("picket witness %s: exit code %d, want %d and %q:\n%s", args, cmd.ProcessState.ExitCode(), code, pattern, out)
	}
	return string(found)
}

func (p *serverProcess) addTestCluster(args ...string) *testCluster {
	line := p.expectOutput(0, `picket witness use \S+`, append([]string{"add"}, args...)...)
	at, err := witness.Parse(strings.Fields(line)[3])
	must(p.t, err)
	return newTestCluster(p.t, at)
}

func (p *serverProcess) fetchPage(path string) string {
	r, err := http.Get("http://" + p.pageAddr + path)
	must(p.t, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	must(p.t, err)
	return string(text)
}

// TestProcess checks the real server from the first command to the last. It kills the server with SIGKILL
// between calls and during claims, and checks that no acknowledged claim is lost.
func TestProcess(t *testing.T) {
	t.Parallel()
	p, ctx := buildServer(t), t.Context()
	p.expectOutput(3, "no witness server is running")
	p.expectOutput(2, "Shop", "add", "Shop")
	shop := p.addTestCluster("shop", "--host", p.addr)
	a, b := shop.openStore("node1"), shop.openStore("node2")
	expectError(t, a.Check(ctx), "does not respond")
	p.start()
	p.expectOutput(0, `shop +unused`)
	for _, step := range []func(){
		func() { must(t, a.Offer(ctx, epoch)) },
		func() { expectVote(t, b, epoch, unclaimed) },
		func() { must(t, a.Claim(ctx, epoch, node1Claim)) },
		func() { must(t, b.Claim(ctx, epoch, node2Claim)) },
		func() { must(t, b.Offer(ctx, epoch)) },
		func() { expectVote(t, b, epoch, claimedByNode1) },
	} {
		p.kill()
		p.start()
		step()
	}
	p.expectOutput(0, `shop +alone +node1, \S+ ago +node1 none since startup, node2 \d`, "list")
	p.expectOutput(0, `"still": true`, "list", "--json")
	if page, metrics := p.fetchPage("/"), p.fetchPage("/metrics"); !strings.Contains(page, "shop     alone") || !strings.Contains(metrics, "picket_witness_writable 1") {
		t.Errorf("the page does not show shop as alone, or the metrics do not show a writable witness; page:\n%s\nmetrics:\n%s", page, metrics)
	}

	for i := range 20 {
		e := epoch + 1 + vote.Epoch(i)
		must(t, a.Offer(ctx, e))
		var before vote.StoredState
		var wg sync.WaitGroup
		wg.Go(func() { before, _ = vote.ClaimIfFree(ctx, a, e, node1Claim) })
		time.Sleep(time.Duration(i*i) * 20 * time.Microsecond)
		p.kill()
		wg.Wait()
		p.start()
		after, err := vote.ClaimIfFree(ctx, b, e, node2Claim)
		if err != nil || !after.Offered || after.IsFree() || before == claimedByNode1 && after != claimedByNode1 {
			t.Fatalf("vote %s changed from %+v to %+v (%v), want it claimed and any earlier claim preserved", e, before, after, err)
		}
	}

	p.expectOutput(4, "to run without its peer", "remove", "shop")
	p.expectOutput(0, "was removed from this witness", "remove", "shop", "--force")
	p.expectOutput(0, "No cluster uses")
	must(t, errors.Join(p.cmd.Process.Signal(syscall.SIGTERM), p.cmd.Wait()))
	must(t, os.WriteFile(filepath.Join(p.dir, "mail"+recordFileSuffix), nil, 0o600))
	p.start()
	p.expectOutput(1, `mail +damaged`)
}
