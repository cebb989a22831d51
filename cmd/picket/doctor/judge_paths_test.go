package doctor

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

func findingsOf(f Facts, check string) []Finding {
	return slices.DeleteFunc(EvaluateFacts(f), func(x Finding) bool { return x.Check != check })
}

// TestRoundTrip checks the verdict and the recommended profile for several round-trip times.
func TestRoundTrip(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		profile     string // "" if there is no cluster configuration
		roundTrip   time.Duration
		level       Level
		recommended string // "" if no profile is suitable
	}{
		{"", ms, OK, "default"},
		{"", 80 * ms, OK, "cautious"},
		{"fastest", ms, OK, "default"},
		{"fast", 40 * ms, Warn, "default"},
		{"default", 50 * ms, OK, "default"},
		{"default", 51 * ms, Warn, "cautious"},
		{"cautious", 125 * ms, OK, "cautious"},
		{"cautious", 126 * ms, Warn, ""},
	} {
		f := healthyFacts()
		f.TCP[1].RoundTrip = c.roundTrip
		if c.profile != "" {
			timing, err := state.Profile(c.profile)
			if err != nil {
				t.Fatal(err)
			}
			f.Timing = &timing
		}
		got := findingsOf(f, "round-trip")
		if len(got) != 1 || got[0].Level != c.level || !strings.Contains(got[0].Text+got[0].Mend, c.recommended) ||
			(c.recommended == "" && strings.Contains(got[0].Mend, "timing:")) {
			t.Errorf("%s with profile %q: got %+v, want one finding of level %s that recommends %q", c.roundTrip, c.profile, got, c.level, c.recommended)
		}
	}
}

// TestUnmeasuredPaths checks that a path that could not be measured is reported as skipped, and is not listed with
// the measured ones.
func TestUnmeasuredPaths(t *testing.T) {
	f := healthyFacts()
	f.TCP[1].NoMTU, f.TCP[2].Err = "it does not answer ICMP echo requests", "no response"
	for check, want := range map[string][]Level{"round-trip": {Skipped, OK}, "path-mtu": {Skipped, Skipped, OK}} {
		var got []Level
		for _, x := range findingsOf(f, check) {
			got = append(got, x.Level)
			if x.Level == OK && strings.Contains(x.Text, "node3") {
				t.Errorf("%s lists a path without a connection: %s", check, x.Text)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got the levels %v, want %v", check, got, want)
		}
	}
}

// TestMTUBehindRouter checks that nodes in different subnets may have different MTUs.
func TestMTUBehindRouter(t *testing.T) {
	f := healthyFacts()
	f.Daemon.Paths[0].PeerAddr, f.Daemon.Paths[0].MTU = "192.168.62.12", 9000
	if got := findingsOf(f, "mtu"); len(got) != 1 || got[0].Level != OK {
		t.Errorf("got %+v, want one OK finding", got)
	}
}

// TestBlackHoleConsequence checks that a path which drops long packets is said to affect Raft only if it drops packets of
// the size that picket sends, and that the remedy never sets an MTU below that size.
func TestBlackHoleConsequence(t *testing.T) {
	for bytes, tooSmall := range map[int]bool{1279: true, 1280: false} {
		f := healthyFacts()
		f.TCP[0].MTU.Bytes, f.TCP[0].MTU.BlackHole = bytes, true
		if got := findingsOf(f, "path-mtu")[0]; strings.Contains(got.Text, "Raft") != tooSmall || strings.Contains(got.Mend, "ip link set") == tooSmall {
			t.Errorf("%d bytes: %+v", bytes, got)
		}
	}
}

// TestPathsWithoutDaemon checks that doctor examines the paths that the daemon used, and no address that merely has a route.
func TestPathsWithoutDaemon(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"peers.json": `[{"name": "node2", "links": [{"addr": "127.0.1.2"}, {"addr": "10.2.2.1"}, {"addr": "127.0.9.2"}]}]`,
		"paths.json": `[{"peer": "node2", "addr": "10.2.1.1", "peer_addr": "10.2.2.1"}, {"peer": "gone", "addr": "10.2.1.1", "peer_addr": "10.2.3.1"}]`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f := Facts{Links: []LinkFacts{
		{Interface: "lo", Prefix: netip.MustParsePrefix("127.0.1.1/24")}, {Interface: "wg7", Prefix: netip.MustParsePrefix("10.2.1.1/32")},
	}}
	if got, want := f.peerAddrs(dir), []peerAddr{{"node2", "lo", "127.0.1.2"}, {"node2", "wg7", "10.2.2.1"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestReplicaNodeDoesNotLimitTheProfile(t *testing.T) {
	f := healthyFacts()
	f.TCP[2].RoundTrip = 200 * time.Millisecond
	f.Status.Nodes = append(f.Status.Nodes, control.NodeStatus{Name: f.TCP[2].Peer, Role: "replica"})
	if got := findingsOf(f, "round-trip"); len(got) != 1 || got[0].Level != OK {
		t.Errorf("got %+v", got)
	}
}
