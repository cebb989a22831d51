package bootstrap

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// TestWaitDoesNotFlood waits for eleven minutes, for one lasting reason and one that passes at once.
func TestWaitDoesNotFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines []string
		r := &run{reportedAt: map[string]time.Time{}}
		r.Report = func(text string) { lines = append(lines, text) }
		for i := range 11 * 60 {
			if err := r.wait(t.Context(), time.Second, []string{"lasting", "passing"}[:1+i%2]...); err != nil {
				t.Fatal(err)
			}
		}
		if want := slices.Repeat([]string{"waiting: lasting"}, 3); !slices.Equal(lines, want) {
			t.Errorf("got %q, want %q", lines, want)
		}
	})
}

// newOnlySeed returns the options of a blank machine that is the only seed of its cluster.
func newOnlySeed(t *testing.T) config.BootstrapOptions {
	dir := t.TempDir()
	o := config.BootstrapOptions{
		Paths: config.Paths{ConfigPath: filepath.Join(dir, "node.yaml"), StateDir: filepath.Join(dir, "lib"), Socket: filepath.Join(dir, "socket")},
		Bootstrap: config.Bootstrap{Cluster: "prod", Name: "node1", Role: config.RoleMember, Seeds: []netip.Addr{loopback.Addr}, Port: int(freeport.Find(t)),
			SecretFile: filepath.Join(dir, "secret")},
	}
	if err := os.WriteFile(o.SecretFile, []byte(secret.Generate()), 0o600); err != nil {
		t.Fatal(err)
	}
	return o
}

// TestUnsuitableNode checks that a node with the right names does not pass for the result of a bootstrap if it
// belongs to a shadow cluster, or if its files were copied from another machine.
func TestUnsuitableNode(t *testing.T) {
	elsewhere := config.Link{Interface: loopback.Interface, Addr: netip.MustParseAddr("192.0.2.1")}
	for setting, node := range map[string]config.InitOptions{
		"shadow": {Shadow: true, Links: []config.Link{loopback}},
		"links":  {Links: []config.Link{elsewhere}, Confirmed: []netip.Addr{elsewhere.Addr}},
	} {
		o := newOnlySeed(t)
		node.Paths, node.Cluster, node.Name, node.Port, node.NoStart = o.Paths, o.Cluster, o.Name, o.Port, true
		if _, err := members.Init(t.Context(), node); err != nil {
			t.Fatal(err)
		}
		o.DryRun = true
		_, err := Run(t.Context(), o)
		if e, ok := errors.AsType[*config.ConflictError](err); !ok || len(e.Differences) != 1 || e.Differences[0].Setting != setting {
			t.Errorf("got %v, want a conflict in %s", err, setting)
		}
	}
}

// TestFounderResumes interrupts the only seed after it has founded the cluster, while its daemon is not running. The
// next run must keep that cluster, and the promise from which it knows that it still has to install the secret.
func TestFounderResumes(t *testing.T) {
	o := newOnlySeed(t)
	o.Configuration, o.CheckConfiguration = "cluster.yaml", func() error { return nil }
	o.SavePasswords = func() error {
		if !members.HasNodeFiles(o.Paths) {
			t.Error("a blank machine has saved passwords, which the operator may still correct")
		}
		return nil
	}
	runUntilReport := func() (config.BootstrapResult, error) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		o.Report = func(string) {
			if _, err := os.Stat(o.ConfigPath); err == nil {
				cancel()
			}
		}
		return Run(ctx, o)
	}
	first, err := runUntilReport()
	if !errors.Is(err, context.Canceled) || !first.Founded || !first.Changed {
		t.Fatalf("the first run returned %+v, %v", first, err)
	}
	second, err := runUntilReport()
	if !errors.Is(err, context.Canceled) || second.Changed || second.ClusterID != first.ClusterID || len(second.Pending) != 1 {
		t.Errorf("the second run returned %+v, %v", second, err)
	}
	if p, err := (&run{BootstrapOptions: o}).loadPromise(); err != nil || p.Founder != loopback.Addr {
		t.Errorf("the stored promise is %+v, %v", p, err)
	}
	// A daemon that refuses to start, as on a clone of another node, needs more than the advice to start it.
	const cause = "the state directory was copied"
	if err := control.RecordStartError(o.Socket, errors.New(cause)); err != nil {
		t.Fatal(err)
	}
	if res, _ := runUntilReport(); len(res.Pending) != 1 || !strings.Contains(res.Pending[0], cause) {
		t.Errorf("with a daemon that cannot start, the run waits for %q", res.Pending)
	}
	o.Cluster = "other"
	if _, err := runUntilReport(); !errors.As(err, new(*config.ConflictError)) {
		t.Errorf("another cluster name returned %v", err)
	}
}

// overdueContext has passed its deadline, but has not noticed yet.
type overdueContext struct{ context.Context }

func (overdueContext) Deadline() (time.Time, bool) { return time.Now(), true }

func TestTimeoutKeepsTheLastCompleteReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		r := &run{result: config.BootstrapResult{Pending: []string{"refused"}}}
		err := r.wait(overdueContext{ctx}, time.Second, "the seed does not answer")
		if err == nil || r.result.Pending[0] != "refused" {
			t.Errorf("got %q, %v", r.result.Pending, err)
		}
	})
}
