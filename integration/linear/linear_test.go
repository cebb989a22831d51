//go:build integration

package linear

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/stall"
	"github.com/picket-ha/picket/integration/tier"
)

// waitTimeout limits each wait for something that must eventually happen.
const waitTimeout = 90 * time.Second

// timing is tolerant enough for a slow test machine, like the timing of the end-to-end tests.
const timing = "{profile: default, lease: 7s, watchdog: 7s, raft_heartbeat: 800ms, raft_election: 800ms, raft_lease: 800ms}"

// minCounts holds the minimum value of each counter for a run to be meaningful. On a slow machine, the run
// continues until they are reached.
var minCounts = map[string]int{
	countDone: 60, countApplied: 8, countRefused: 5, countLost: 5, countRepeats: 10, countLaterTermRepeats: 3, countReads: 150,
}

var seedFlag = flag.Uint64("seed", 0, "run only this seed")

func TestMain(m *testing.M) {
	netlab.Reexec()
	os.Exit(m.Run())
}

// TestLinearizable checks that one order of all operations explains every response, while nodes and links fail.
func TestLinearizable(t *testing.T) {
	seeds, rounds := []uint64{1}, 1
	if tier.Slow {
		seeds, rounds = []uint64{1, 2, 3, 4}, 3
	}
	if *seedFlag != 0 {
		seeds = []uint64{*seedFlag}
	}
	picket := buildPicket(t)
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			stall.LogStallsOnFailure(t)
			runSeed(t, picket, seed, rounds*len(faults))
		})
	}
}

// buildPicket builds picket from the working tree and returns its path, or returns PICKET_BINARY if that is
// set.
func buildPicket(t *testing.T) string {
	if picket := os.Getenv("PICKET_BINARY"); picket != "" {
		return picket
	}
	picket := filepath.Join(t.TempDir(), "picket")
	cmd := exec.Command("go", "build", "-ldflags", "-s -w", "-o", picket, "../../cmd/picket")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build picket: %v\n%s", err, out)
	}
	return picket
}

// runSeed forms a cluster, runs the clients while at least minFaults faults are injected, and checks the
// resulting history.
func runSeed(t *testing.T, picket string, seed uint64, minFaults int) {
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute)
	defer cancel()
	c, err := cluster.Form(ctx, cluster.Options{
		Timing: timing,
		Lab:    netlab.Options{Dir: filepath.Join(t.TempDir(), "lab"), Picket: picket, Daemon: daemonCommand, EchoEvery: time.Second},
	})
	if errors.Is(err, netlab.ErrUnsupported) {
		t.Skipf("needs namespaces, ip and nft: %v", err)
	}
	if err != nil {
		t.Fatalf("form a cluster: %v", err)
	}
	defer c.Lab.Close()
	s, err := newSocketClient(c.Lab)
	if err != nil {
		t.Fatal(err)
	}
	defer s.shared.Close()

	rec := &recorder{counts: map[string]int{}, texts: map[uint64]string{}, unknown: map[string]int{}}
	newClient := func(i int) *client {
		return &client{socketClient: s, recorder: rec, number: i, nodes: c.Nodes,
			file: cluster.WithTiming(cluster.ConfigText(c.Nodes, "", ""), timing), rand: rand.New(rand.NewPCG(seed, uint64(i)))}
	}
	n := &nemesis{socketClient: s, lab: c.Lab, nodes: c.Nodes, rand: rand.New(rand.NewPCG(seed, 1000))}
	if err := awaitConfirmedReads(ctx, newClient(0), n); err != nil {
		t.Fatalf("reads were not confirmed before fault injection: %v\n%s", err, c.Logs(20))
	}
	file, began := objectState{revisions: [retainedRevisions]uint64{rec.revision}}, time.Now()

	stop := make(chan struct{})
	var clients sync.WaitGroup
	for i := range writers {
		clients.Go(func() { newClient(1+i).runWriter(ctx, stop) })
	}
	for i, node := range c.Nodes {
		clients.Go(func() { newClient(1+writers+i).runReader(ctx, stop, node) })
	}
	for err == nil && (len(n.injected) < minFaults || describeShortfall(rec) != "") {
		err = n.injectNext(ctx)
	}
	close(stop)
	if err == nil {
		err = awaitConfirmedReads(ctx, newClient(0), n)
	}
	if err != nil {
		cancel()
		t.Errorf("seed %d, after %d faults: %v; %s\n%s", seed, len(n.injected), err, describeShortfall(rec), c.Logs(20))
	}
	clients.Wait()

	t.Logf("seed %d: %d faults in %v, up to term %d; %s", seed, len(n.injected), time.Since(began).Round(time.Second), rec.term, formatCounts(rec))
	for _, w := range rec.unexpected {
		t.Errorf("seed %d: %s", seed, w)
	}
	for _, v := range findNonLinearizable(file, rec.history, waitTimeout) {
		t.Errorf("seed %d: the history of %q is %s, at %s: %s", seed, v.object, v.result, v.firstUnplacedCall(rec.history), writeVisualization(v, seed, n.injected))
	}
}

// awaitConfirmedReads waits until each node has given a current response to each kind of read. Without this
// check, a cluster that never claims to be current would pass.
func awaitConfirmedReads(ctx context.Context, c *client, n *nemesis) error {
	for _, node := range c.nodes {
		for _, path := range readPaths {
			err := cluster.PollUntil(ctx, waitTimeout, func() (string, error) {
				if c.read(ctx, node, path) {
					return "", nil
				}
				return "a current answer to " + path + " on " + node, n.restartDaemons(ctx, "")
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// describeShortfall lists the counters that have not reached minCounts yet. It returns "" if all have.
func describeShortfall(n *recorder) (s string) {
	n.withLock(func() {
		for _, what := range slices.Sorted(maps.Keys(minCounts)) {
			if n.counts[what] < minCounts[what] {
				s += fmt.Sprintf("only %d of %d %s; ", n.counts[what], minCounts[what], what)
			}
		}
	})
	return s
}

func formatCounts(n *recorder) string {
	var out []string
	for _, what := range slices.Sorted(maps.Keys(n.counts)) {
		out = append(out, fmt.Sprintf("%d %s", n.counts[what], what))
	}
	return strings.Join(out, ", ")
}

// writeVisualization writes porcupine's HTML visualization of a history to a file that outlives the test. It
// returns a message with the path of the file, or the error.
func writeVisualization(v checkResult, seed uint64, faults []porcupine.Annotation) string {
	f, err := os.CreateTemp("", fmt.Sprintf("picket-linear-%d-*.html", seed))
	if err != nil {
		return err.Error()
	}
	v.info.AddAnnotations(faults)
	if err := errors.Join(porcupine.Visualize(v.model, v.info, f), f.Close()); err != nil {
		return err.Error()
	}
	return "see " + f.Name()
}
