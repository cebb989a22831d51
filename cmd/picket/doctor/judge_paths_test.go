package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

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
