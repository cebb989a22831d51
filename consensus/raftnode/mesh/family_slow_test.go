//go:build integration && slow

package mesh

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
)

// TestFamilies reruns this package's tests in a separate network namespace, on real sockets and in real time:
// with IPv4 on both links, with IPv6 on both links, and with one link of each family.
func TestFamilies(t *testing.T) {
	for _, f := range []string{"44", "66", "46"} {
		// In real time, a slow machine does not reach the rate limit for joins.
		skip := "^TestFamilies$|^Fuzz|^TestJoinRateIsLimited$"
		if f != "44" {
			skip += "|Strangers" // These tests use addresses in 127.0.0.0/8.
		}
		cmd := exec.Command(os.Args[0], "-test.v", "-test.timeout=5m", "-test.skip="+skip)
		cmd.Env = append(os.Environ(), familyEnv+"="+f)
		var out strings.Builder
		cmd.Stdout, cmd.Stderr = &out, &out
		err := testns.Run(cmd, unix.CLONE_NEWNET)
		if errors.Is(err, testns.ErrUnsupported) {
			t.Skip(err)
		}
		for _, want := range []string{"TestRefusedMeansDaemonDead", "TestJoin", "TestDialPrefersLiveLinksAndDropLinkCloses"} {
			if !strings.Contains(out.String(), "--- PASS: "+want) {
				t.Errorf("links %s: %s did not pass", f, want)
			}
		}
		if err != nil {
			t.Errorf("links %s: %v\n%s", f, err, &out)
		}
	}
}
