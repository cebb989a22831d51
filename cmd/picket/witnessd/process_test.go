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

// process is `picket witness serve`.
type process struct {
	t                     *testing.T
	picket, dir, at, page string
	cmd                   *exec.Cmd
}

func build(t *testing.T) *process {
	p := &process{t: t, picket: filepath.Join(t.TempDir(), "picket"), dir: t.TempDir(),
		at: fmt.Sprint("127.0.0.1:", freeport.Find(t)), page: fmt.Sprint("127.0.0.1:", freeport.Find(t))}
	if out, err := exec.Command("go", "build", "-ldflags", "-s -w", "-o", p.picket, "..").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return p
}

func (p *process) start() {
	p.cmd = exec.Command(p.picket, "witness", "serve", "--state-dir", p.dir, "--listen", p.at, "--page", p.page)
	must(p.t, p.cmd.Start())
	p.t.Cleanup(p.kill)
	wait.Until(p.t, time.Minute, "witness server started", func() bool {
		_, err := Send(p.t.Context(), p.dir, Order{})
		return err == nil
	})
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// says runs picket witness, and wants an exit code and a pattern in what it prints. It returns the match.
func (p *process) says(code int, pattern string, args ...string) string {
	p.t.Helper()
	cmd := exec.Command(p.picket, slices.Concat([]string{"witness"}, args, []string{"--state-dir", p.dir})...)
	out, _ := cmd.CombinedOutput()
	found := regexp.MustCompile(pattern).Find(out)
	if cmd.ProcessState.ExitCode() != code || found == nil {
		p.t.Fatalf("picket witness %s: exit code %d, want %d and %q:\n%s", args, cmd.ProcessState.ExitCode(), code, pattern, out)
	}
	return string(found)
}

func (p *process) pair(args ...string) *pair {
	line := p.says(0, `picket witness use \S+`, append([]string{"add"}, args...)...)
	at, err := witness.Parse(strings.Fields(line)[3])
	must(p.t, err)
	return newPair(p.t, at)
}

func (p *process) get(path string) string {
	r, err := http.Get("http://" + p.page + path)
	must(p.t, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	must(p.t, err)
	return string(text)
}

// TestProcess goes from the first command to the last, with SIGKILL between any two calls and during claims.
func TestProcess(t *testing.T) {
	t.Parallel()
	p, ctx := build(t), t.Context()
	p.says(3, "no witness server is running")
	p.says(2, "Shop", "add", "Shop")
	shop := p.pair("shop", "--host", p.at)
	a, b := shop.open("node1"), shop.open("node2")
	fails(t, a.Check(ctx), "does not respond")
	p.start()
	p.says(0, `shop +unused`)
	for _, step := range []func(){
		func() { must(t, a.Offer(ctx, epoch)) },
		func() { looks(t, b, epoch, free) },
		func() { must(t, a.Claim(ctx, epoch, first)) },
		func() { must(t, b.Claim(ctx, epoch, second)) },
		func() { must(t, b.Offer(ctx, epoch)) },
		func() { looks(t, b, epoch, byFirst) },
	} {
		p.kill()
		p.start()
		step()
	}
	p.says(0, `shop +alone +node1, \S+ ago +node1 none since startup, node2 \d`, "list")
	p.says(0, `"still": true`, "list", "--json")
	if page, metrics := p.get("/"), p.get("/metrics"); !strings.Contains(page, "shop     alone") || !strings.Contains(metrics, "picket_witness_writable 1") {
		t.Errorf("page:\n%s\nmetrics:\n%s", page, metrics)
	}

	for i := range 20 {
		e := epoch + 1 + vote.Epoch(i)
		must(t, a.Offer(ctx, e))
		var before vote.StoredState
		var wg sync.WaitGroup
		wg.Go(func() { before, _ = vote.Take(ctx, a, e, first) })
		time.Sleep(time.Duration(i*i) * 20 * time.Microsecond)
		p.kill()
		wg.Wait()
		p.start()
		after, err := vote.Take(ctx, b, e, second)
		if err != nil || !after.Offered || after.IsFree() || before == byFirst && after != byFirst {
			t.Fatalf("vote %s was %+v, and is %+v (%v)", e, before, after, err)
		}
	}

	p.says(4, "to run without its peer", "remove", "shop")
	p.says(0, "was removed from this witness", "remove", "shop", "--force")
	p.says(0, "No cluster uses")
	must(t, errors.Join(p.cmd.Process.Signal(syscall.SIGTERM), p.cmd.Wait()))
	must(t, os.WriteFile(filepath.Join(p.dir, "mail"+suffix), nil, 0o600))
	p.start()
	p.says(1, `mail +damaged`)
}
