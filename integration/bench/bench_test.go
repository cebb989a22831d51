//go:build integration && slow

package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/harness/lbtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/wait"
)

// opt holds the command-line flags, which TestMain sets before any benchmark runs, and the medians measured so
// far.
var opt struct {
	runs, peerRuns int
	timing         string
	groups         int
	addressRuns    int
	addressTiming  string
	addressProfile bool
	shape          string // the only address layout to measure, or empty for all
	idle           time.Duration
	idleBaseline   string
	out            string
	keep           bool
	medians        map[string]float64 // by series name, in ms
}

// TestMain runs the benchmarks, or a helper program if the binary was started as one on a lab machine.
func TestMain(m *testing.M) {
	netlab.Reexec()
	lbtest.RunHelper()
	if f := helperProgram(); f != nil {
		if err := f(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	flag.IntVar(&opt.runs, "runs", 20, "how often each takeover is measured")
	flag.IntVar(&opt.peerRuns, "peer-runs", 10, "how often each case of a peer or limit is measured")
	flag.StringVar(&opt.timing, "timing", "fast", "the timing of takeovers: a profile")
	flag.IntVar(&opt.groups, "groups", 200, "groups of the cluster that Groups measures")
	flag.IntVar(&opt.addressRuns, "address-runs", 3, "how often each move and takeover of many addresses is measured")
	flag.StringVar(
		&opt.addressTiming,
		"address-timing",
		"default",
		"the timing of clusters with many addresses: fast, default or cautious",
	)
	flag.BoolVar(&opt.addressProfile, "address-profile", false, "profile the daemons while many addresses move")
	flag.StringVar(&opt.shape, "shape", "", "of many addresses, only this one, such as 50-addresses-in-1-groups")
	flag.DurationVar(&opt.idle, "idle", 65*time.Second, "how long an idle cluster is watched (at least 60 s)")
	flag.StringVar(&opt.idleBaseline, "idle-baseline", "", "another picket binary that Idle measures at the same time")
	flag.StringVar(&opt.out, "out", "../../out/bench", "directory for the JSON lines")
	flag.BoolVar(&opt.keep, "keep", false, "keep the labs' directories")
	flag.Parse()
	opt.medians = map[string]float64{}
	code := m.Run()
	printRatios()
	os.Exit(code)
}

// helperProgram returns the main function of the helper program that the command line selects, or nil if it
// selects none.
func helperProgram() func([]string) error {
	switch {
	case filepath.Base(os.Args[0]) == "picket":
		return profiledPicketMain
	case len(os.Args) > 1 && os.Args[1] == "bench-echo":
		return echoMain
	case len(os.Args) > 1 && os.Args[1] == "bench-echo-http":
		return httpProberMain
	case len(os.Args) > 1 && os.Args[1] == "bench-silent":
		return silentServerMain
	case len(os.Args) > 1 && os.Args[1] == "bench-sweep":
		return sweepMain
	case len(os.Args) > 1 && os.Args[1] == "bench-hand":
		return manualMoveMain
	}
	return nil
}

// isFirstCall reports whether this is the call of the benchmark function with b.N == 1. The benchmarks in this
// package choose their own number of runs (-runs), so they ignore the further calls with which the testing
// package searches for b.N.
func isFirstCall(b *testing.B) bool { return b.N == 1 }

// buildPicket builds picket as "make build" does and returns the binary's path, unless PICKET_BINARY names one.
func buildPicket(b *testing.B) string {
	b.Helper()
	if path := os.Getenv("PICKET_BINARY"); path != "" {
		return path
	}
	path := filepath.Join(b.TempDir(), "picket")
	c := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", path, "./cmd/picket")
	c.Dir, c.Env = "../..", append(os.Environ(), "CGO_ENABLED=0")
	if out, err := c.CombinedOutput(); err != nil {
		b.Fatalf("build picket: %v\n%s", err, out)
	}
	return path
}

// benchCluster is a cluster in a lab, with readers for the echo prober's results and the daemons' traces.
type benchCluster struct {
	*harness.Testbed
	echo  *echoReader
	trace *traceReader
}

// newCluster creates a three-node cluster with the timing profile in -timing. The text extra is appended to the
// group in the cluster configuration. If trace is true, the daemons log at debug level, which includes trace
// lines. Otherwise they run as shipped.
func newCluster(b *testing.B, picket, extra string, trace bool) *benchCluster {
	b.Helper()
	o := cluster.Options{Lab: netlab.Options{Picket: picket}}
	if trace {
		o.Lab.Daemon = []string{"picket", "daemon", "--log-level", "debug"}
	}
	o.File = cluster.ConfigText([]string{"node1", "node2", "node3"}, "", extra)
	bc := newProbedCluster(b, o)
	if err := bc.applyServiceTuning(b.Context(), cluster.WithTiming(o.File, opt.timing)); err != nil {
		b.Fatal(err)
	}
	return bc
}

// applyServiceTuning gives the daemons the real-time priority that they have as a systemd service. It then
// applies the configuration in file, whose timing may depend on that priority.
func (bc *benchCluster) applyServiceTuning(ctx context.Context, file string) error {
	if err := harness.MakeDaemonsRealtime(); err != nil {
		return err
	}
	if err := bc.Apply(ctx, file); err != nil {
		return err
	}
	_, err := bc.AwaitHealthy(ctx, 40*time.Second)
	return err
}

// newProbedCluster creates a cluster and starts the echo prober for its virtual IP.
func newProbedCluster(b *testing.B, o cluster.Options) *benchCluster {
	b.Helper()
	bc := newUnprobedCluster(b, o)
	var err error
	if bc.echo, err = startEchoProber(b, bc.Lab, cluster.VIP); err != nil {
		b.Fatal(err)
	}
	return bc
}

// newUnprobedCluster creates a cluster without starting the echo prober.
func newUnprobedCluster(b *testing.B, o cluster.Options) *benchCluster {
	b.Helper()
	c, err := harness.FormCluster(b.Context(), newLabDir(b), o)
	if errors.Is(err, netlab.ErrUnsupported) {
		b.Skipf("needs namespaces, ip and nft: %v", err)
	}
	if err != nil {
		b.Fatal(err)
	}
	bc := &benchCluster{Testbed: c}
	b.Cleanup(func() { bc.close(b) })
	bc.trace = newTraceReader(c.Lab, c.Nodes)
	return bc
}

// close shuts down the lab. If the benchmark failed, it saves the lab's files and the events in the output
// directory. With -keep, it leaves the lab's directory in place.
func (bc *benchCluster) close(b *testing.B) {
	switch {
	case b.Failed():
		b.Log(bc.Logs(30))
		dir := filepath.Join(opt.out, "failure-"+strings.ReplaceAll(b.Name(), "/", "-"))
		why := []string{"see the output of the benchmark"}
		b.Logf("the failure evidence is saved in %s", bc.StopAndSaveEvidence(wait.Context(b, 10*time.Second), dir, b.Name(), why, nil))
	case opt.keep:
		b.Logf("the lab's directory is kept: %s", bc.Dir)
		if err := bc.Lab.Close(); err != nil {
			b.Errorf("close the lab: %v", err)
		}
	default:
		if err := bc.Close(); err != nil {
			b.Error(err)
		}
	}
}

// newLabDir creates a directory for a lab. Unlike b.TempDir, it can outlive the benchmark.
func newLabDir(b *testing.B) string {
	d, err := os.MkdirTemp("", "picket-bench-")
	if err != nil {
		b.Fatal(err)
	}
	return d
}

// placeGroup moves the group web until accept approves of its owner and the leader, and returns the status of
// the healthy cluster.
func (bc *benchCluster) placeGroup(ctx context.Context, accept func(owner, leader string) bool) (cluster.Status, error) {
	for range 6 {
		s, err := bc.AwaitHealthy(ctx, 40*time.Second)
		if err != nil {
			return s, err
		}
		owner := s.Group(cluster.WebGroup).Owner
		if accept(owner, s.Leader) {
			return s, nil
		}
		for _, n := range bc.Nodes {
			if n == owner || !accept(n, s.Leader) {
				continue
			}
			if _, err := bc.PicketChecked(ctx, n, "group", "move", cluster.WebGroup, "--to", n); err != nil {
				return s, err
			}
			if _, err := bc.AwaitWebGroupRunning(ctx, 10*time.Second, func(o string) bool { return o == n }); err != nil {
				return s, err
			}
			break
		}
	}
	return cluster.Status{}, errors.New("the group does not stay where the bench needs it")
}

// pollUntil calls f every 15 ms until it returns true or an error, or until the timeout within expires. It is
// meant for checks that are cheaper than querying the cluster.
func pollUntil(ctx context.Context, within time.Duration, f func() (bool, error)) error {
	end := time.Now().Add(within)
	for {
		ok, err := f()
		if ok || err != nil {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("it did not happen within %s", within)
		}
		if err := harness.Sleep(ctx, 15*time.Millisecond); err != nil {
			return err
		}
	}
}
