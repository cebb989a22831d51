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

// bound ends the wait for what must come.
const bound = 90 * time.Second

// timing is made for whatever computer there is, as that of the stories.
const timing = "{profile: default, lease: 7s, watchdog: 7s, raft_heartbeat: 800ms, raft_election: 800ms, raft_lease: 800ms}"

// enough is what a play must have seen to prove anything. On a slow computer it goes on until it has.
var enough = map[string]int{
	countDone: 60, countApplied: 8, countRefused: 5, countLost: 5, countRepeats: 10, countElsewhere: 3, countReads: 150,
}

var seedFlag = flag.Uint64("seed", 0, "run only this seed")

func TestMain(m *testing.M) {
	netlab.Reexec()
	os.Exit(m.Run())
}

// TestLinearizable: whatever happens to nodes and cables, one order of all operations explains every answer.
func TestLinearizable(t *testing.T) {
	seeds, decks := []uint64{1}, 1
	if tier.Slow {
		seeds, decks = []uint64{1, 2, 3, 4}, 3
	}
	if *seedFlag != 0 {
		seeds = []uint64{*seedFlag}
	}
	picket := build(t)
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			stall.Report(t)
			play(t, picket, seed, decks*len(faults))
		})
	}
}

// build returns today's picket, or PICKET_BINARY.
func build(t *testing.T) string {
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

// play forms a cluster, lets clients use it during that many faults, and judges what they were told.
func play(t *testing.T, picket string, seed uint64, strikes int) {
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute)
	defer cancel()
	c, err := cluster.Form(ctx, cluster.Options{
		Timing: timing,
		Lab:    netlab.Options{Dir: filepath.Join(t.TempDir(), "lab"), Picket: picket, Daemon: daemon, EchoEvery: time.Second},
	})
	if errors.Is(err, netlab.ErrUnsupported) {
		t.Skipf("needs namespaces, ip and nft: %v", err)
	}
	if err != nil {
		t.Fatalf("form a cluster: %v", err)
	}
	defer c.Lab.Close()
	s, err := openSockets(c.Lab)
	if err != nil {
		t.Fatal(err)
	}
	defer s.shared.Close()

	book := &notebook{counts: map[string]int{}, texts: map[uint64]string{}, open: map[string]int{}}
	newClient := func(i int) *client {
		return &client{sockets: s, notebook: book, number: i, nodes: c.Nodes,
			file: cluster.WithTiming(cluster.ConfigFile(c.Nodes, "", ""), timing), rand: rand.New(rand.NewPCG(seed, uint64(i)))}
	}
	n := &nemesis{sockets: s, lab: c.Lab, nodes: c.Nodes, rand: rand.New(rand.NewPCG(seed, 1000))}
	if err := readAll(ctx, newClient(0), n); err != nil {
		t.Fatalf("before the faults: %v\n%s", err, c.Logs(20))
	}
	file, began := value{revisions: [remembered]uint64{book.revision}}, time.Now()

	over := make(chan struct{})
	var clients sync.WaitGroup
	for i := range writers {
		clients.Go(func() { newClient(1+i).work(ctx, over) })
	}
	for i, node := range c.Nodes {
		clients.Go(func() { newClient(1+writers+i).watch(ctx, over, node) })
	}
	for err == nil && (len(n.made) < strikes || lacks(book) != "") {
		err = n.strike(ctx)
	}
	close(over)
	if err == nil {
		err = readAll(ctx, newClient(0), n)
	}
	if err != nil {
		cancel()
		t.Errorf("seed %d, after %d faults: %v; %s\n%s", seed, len(n.made), err, lacks(book), c.Logs(20))
	}
	clients.Wait()

	t.Logf("seed %d: %d faults in %v, up to term %d; %s", seed, len(n.made), time.Since(began).Round(time.Second), book.term, figures(book))
	for _, w := range book.wrong {
		t.Errorf("seed %d: %s", seed, w)
	}
	for _, v := range judge(file, book.history, bound) {
		t.Errorf("seed %d: the history of %q is %s, at %s: %s", seed, v.object, v.result, v.stuck(book.history), draw(v, seed, n.made))
	}
}

// readAll waits until each node has given a current answer to each read: a cluster that calls nothing current would pass else.
func readAll(ctx context.Context, c *client, n *nemesis) error {
	for _, node := range c.nodes {
		for _, path := range reads {
			err := cluster.PollUntil(ctx, bound, func() (string, error) {
				if c.read(ctx, node, path) {
					return "", nil
				}
				return "a current answer to " + path + " on " + node, n.revive(ctx, "")
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// lacks says of what there is not enough yet.
func lacks(n *notebook) (s string) {
	n.with(func() {
		for _, what := range slices.Sorted(maps.Keys(enough)) {
			if n.counts[what] < enough[what] {
				s += fmt.Sprintf("only %d of %d %s; ", n.counts[what], enough[what], what)
			}
		}
	})
	return s
}

func figures(n *notebook) string {
	var out []string
	for _, what := range slices.Sorted(maps.Keys(n.counts)) {
		out = append(out, fmt.Sprintf("%d %s", n.counts[what], what))
	}
	return strings.Join(out, ", ")
}

// draw writes porcupine's picture of a history to a file that outlasts the test, and says where.
func draw(v verdict, seed uint64, faults []porcupine.Annotation) string {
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
