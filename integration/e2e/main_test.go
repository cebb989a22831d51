//go:build integration

package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/harness/lbtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// settleTimeout bounds the wait for a cluster to become healthy. actionTimeout bounds the wait for an expected
// reaction, such as a failover.
const (
	settleTimeout = 90 * time.Second
	actionTimeout = 40 * time.Second
)

// tolerantTiming is a timing configuration that works on any test machine. A node that is not scheduled for
// half a second keeps its leadership and its groups.
const tolerantTiming = "{profile: default, lease: 7s, watchdog: 7s, " +
	"raft_heartbeat: 800ms, raft_election: 800ms, raft_lease: 800ms}"

// clusterFile returns the lab's cluster configuration with tolerantTiming. The text extra is appended to the
// group web.
func clusterFile(nodes []string, witness, extra string) string {
	return cluster.WithTiming(cluster.ConfigText(nodes, witness, extra), tolerantTiming)
}

// echoInterval is the interval of the client's echo requests. It is coarser than in the benchmarks, because a
// scenario checks whether there was an outage (cluster.OutageThreshold), not how long it lasted.
const echoInterval = 50 * time.Millisecond

// suiteConfig holds the settings that all tests share.
type suiteConfig struct {
	dir    string // removed after the tests
	binary string // path of the picket binary under test
	repeat int    // number of rounds of repeatable tests
}

// suite is set once by TestMain, before any test runs.
var suite suiteConfig

func TestMain(m *testing.M) {
	netlab.Reexec()
	runHelperProcess()
	lbtest.RunHelper()
	repeat := flag.Int("repeat", repeatFromEnv(), "how often each scene is played (or PICKET_STORIES_REPEAT)")
	flag.Parse()
	os.Exit(buildAndRun(m, *repeat))
}

// repeatFromEnv returns the number in PICKET_STORIES_REPEAT, or 1 by default. Only the long-running make targets
// repeat scenarios.
func repeatFromEnv() int {
	if n, err := strconv.Atoi(os.Getenv("PICKET_STORIES_REPEAT")); err == nil && n > 0 {
		return n
	}
	return 1
}

// buildAndRun runs the tests and returns their exit code. Unless PICKET_BINARY names a binary, it first builds
// picket, so that the tests never run against stale code.
func buildAndRun(m *testing.M, repeat int) int {
	dir, err := os.MkdirTemp("", "picket-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	suite = suiteConfig{dir: dir, binary: os.Getenv("PICKET_BINARY"), repeat: repeat}
	if suite.binary == "" {
		suite.binary = filepath.Join(dir, "picket")
		build := exec.Command("go", "build", "-ldflags", "-s -w", "-o", suite.binary, "../../cmd/picket")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "build picket: %v\n%s", err, out)
			return 1
		}
	}
	go harness.KeepDaemonsRealtime(context.Background())
	return m.Run()
}

// runHelperProcess runs a helper program and exits if the first argument selects one. Otherwise it returns.
func runHelperProcess() {
	if len(os.Args) > 1 && os.Args[1] == argRowWriter {
		fmt.Fprintln(os.Stderr, rowWriterMain(os.Args[2:]))
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argAlertReceiver {
		if err := alertReceiverMain(); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argDirectWriters {
		fmt.Fprintln(os.Stderr, directWritersMain(os.Args[2:]))
		os.Exit(1)
	}
	if len(os.Args) > 4 && os.Args[1] == argInserter {
		fmt.Fprintln(os.Stderr, inserterMain(os.Args[2], os.Args[3], os.Args[4]))
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argSite {
		fmt.Fprintln(os.Stderr, siteMain())
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argNodeProber {
		fmt.Fprintln(os.Stderr, nodeProberMain(os.Args[2:]))
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argAddressPinger {
		fmt.Fprintln(os.Stderr, addressPingerMain(os.Args[2:]))
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argCapture {
		fmt.Fprintln(os.Stderr, captureMain())
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argAddressClaimer {
		fmt.Fprintln(os.Stderr, addressClaimerMain(os.Args[2:]))
		os.Exit(1)
	}
}

// requirePrograms skips the test unless all programs are installed.
func requirePrograms(t *testing.T, programs ...string) {
	t.Helper()
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("needs %s: make test-all provides it", p)
		}
	}
}
