//go:build vm

package vmlab

import (
	"encoding/json"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

const (
	// softdogResetMessage is what softdog logs when it resets the machine (see drivers/watchdog/softdog.c).
	softdogResetMessage = "softdog: Initiating system reboot"
	// codeNotDrilled is the reason code for a watchdog whose reset has never been tested.
	codeNotDrilled = "WATCHDOG_NOT_DRILLED"
	// defaultWatchdogMargin is the default of watchdog_margin in seconds, which the cluster configuration does
	// not override.
	defaultWatchdogMargin = 1.0
)

// watchdogStatus is the status of a node's watchdog. Durations are in seconds.
type watchdogStatus struct {
	Timeout    float64   `json:"timeout_s"`
	Longest    float64   `json:"longest_s"`
	Measured   float64   `json:"measured_s"`
	Drilled    time.Time `json:"drilled"`
	Admissible bool      `json:"admissible"`
	Bound      float64   `json:"bound_s"`
}

// watchdogStatusOf returns the watchdog status and the mode of a node, as reported by the node via.
func (s *scenario) watchdogStatusOf(via, node string) (d watchdogStatus, mode string) {
	s.Helper()
	b, err := s.get(s.node(via), "/v1/status")
	s.must(err)
	var st struct {
		Nodes []struct {
			Name     string          `json:"name"`
			Mode     string          `json:"mode"`
			Watchdog *watchdogStatus `json:"watchdog"`
		} `json:"nodes"`
	}
	s.must(json.Unmarshal(b, &st))
	for _, n := range st.Nodes {
		if n.Name == node && n.Watchdog != nil {
			return *n.Watchdog, n.Mode
		}
	}
	return d, ""
}

// hasCondition reports whether a status has the condition with the given code for a node.
func hasCondition(st cluster.Status, code, node string) bool {
	return slices.ContainsFunc(st.Conditions, func(c cluster.Condition) bool { return c.Code == code && c.Subject == node })
}

// wantRefusal runs a command on node1, and checks that it fails with an error that contains substr.
func (s *scenario) wantRefusal(substr string, args ...string) {
	s.Helper()
	a := s.runCommand(args...)
	if a.Exit == 0 || !strings.Contains(string(a.Err), substr) {
		s.Errorf("picket %s: exit %d: %s%s; want a refusal that says %q", strings.Join(args, " "), a.Exit, a.Out, a.Err, substr)
	}
}

// mustCommand runs a command on node1 and returns its output. It fails the test if the command fails.
func (s *scenario) mustCommand(args ...string) string {
	s.Helper()
	a := s.runCommand(args...)
	if a.Exit != 0 {
		s.Fatalf("picket %s: exit %d: %s%s", strings.Join(args, " "), a.Exit, a.Out, a.Err)
	}
	return string(a.Out)
}

// runCommand runs a picket command on node1, and retries while no leader responds.
func (s *scenario) runCommand(args ...string) proto.Response {
	s.Helper()
	for end := time.Now().Add(formTimeout); ; time.Sleep(pollInterval) {
		a, err := s.tryPicket(s.node("node1"), args...)
		if err == nil && a.Exit != 3 {
			return a
		}
		if time.Now().After(end) {
			s.Fatalf("picket %s: %v, exit %d: %s%s", strings.Join(args, " "), err, a.Exit, a.Out, a.Err)
		}
	}
}

// testWatchdogDrill starts a drill of node2's watchdog from node1. It checks that the kernel resets node2, that
// the next boot reports how long the reset took, and that the rest of the cluster is unaffected.
func testWatchdogDrill(s *scenario) {
	two, drillArgs := s.node("node2"), func(node, confirm string) []string {
		return []string{"fence", "drill", "--watchdog", node, "--confirm", confirm}
	}
	boot, web := two.BootID(), s.status().Group("web")
	before, _ := s.watchdogStatusOf("node1", "node2")
	if before.Measured == 0 && !hasCondition(s.status(), codeNotDrilled, "node2") {
		s.Errorf("node2 was never drilled, and status does not say %s", codeNotDrilled)
	}
	s.wantRefusal("node1 must be in standby", drillArgs("node1", "node1")...) // node1 runs web.
	s.wantRefusal("node2 must be in standby", drillArgs("node2", "node2")...)
	s.wantRefusal("node9", drillArgs("node9", "node9")...)
	defer s.mustCommand("node", "online", "node2")
	s.mustCommand("node", "standby", "node2")
	s.wantRefusal("canceled:", drillArgs("node2", "node1")...)
	if r := (watchdogTester{s.T, s.ctx, two}).resetTimes(s.begin); len(r) > 0 || two.BootID() != boot {
		s.Fatal("a refused drill reset node2")
	}

	priorCount := strings.Count(two.ConsoleOutput(), softdogResetMessage)
	asked := check.Now()
	// If the response is lost, the retried command reports that the drill is in progress or that node2 is down,
	// so the exit code is not checked.
	a := s.runCommand(drillArgs("node2", "node2")...)
	answered := check.Now()
	s.Logf("exit %d: %s%s", a.Exit, a.Out, a.Err)
	if _, err := two.AwaitBoot(s.ctx, boot); err != nil {
		s.Fatal(err)
	}
	resets := watchdogTester{s.T, s.ctx, two}.resetTimes(asked)
	if len(resets) == 0 {
		s.Fatal("node2 has another boot, and its hardware was never reset")
	}
	// The kernel tries several ways to reboot, and QEMU reports each as a reset.
	if last := time.Duration(resets[len(resets)-1] - resets[0]); last > 2*time.Second {
		s.Errorf("node2 was reset again %v after the first reset", last)
	}
	if n := strings.Count(two.ConsoleOutput(), softdogResetMessage) - priorCount; n != 1 {
		s.Errorf("the kernel of node2 says %d times %q, want once", n, softdogResetMessage)
	}
	st := s.waitHealthy()
	if now := st.Group("web"); now.Owner != web.Owner || now.Epoch != web.Epoch {
		s.Errorf("web was owned by %s in epoch %d, and is by %s in epoch %d", web.Owner, web.Epoch, now.Owner, now.Epoch)
	}
	s.checkDrillResult(before, time.Duration(resets[0]-asked), time.Duration(resets[0]-answered))
	s.checkNoFence()
	s.checkNoOutage("the drill", s.begin)
}

// checkDrillResult compares the drill result that node2 reports with the hardware events, which show that the
// reset came between atLeast and atMost after the last feed.
func (s *scenario) checkDrillResult(before watchdogStatus, atMost, atLeast time.Duration) {
	s.Helper()
	s.awaitStatus("node2 declares its drill", formTimeout, func(st cluster.Status) bool {
		now, _ := s.watchdogStatusOf("node1", "node2")
		return now.Measured > 0 && now.Drilled.After(before.Drilled) && !hasCondition(st, codeNotDrilled, "node2")
	})
	now, mode := s.watchdogStatusOf("node1", "node2")
	if mode != "standby" {
		s.Errorf("node2 came back as %q, want standby", mode)
	}
	measured := time.Duration(now.Measured * float64(time.Second))
	s.recordMeasurement("reset took", measured)
	s.Logf("timeout %g s, longest %g s, bound %g s; by the power record %.2f to %.2f s", now.Timeout, now.Longest, now.Bound, atLeast.Seconds(), atMost.Seconds())
	found := s.checkEventOrder(s.events("node1"), "watchdog drill on node2, by root", "node2 is up")
	s.Logf("the log: %s; %s", found[0].Text, found[1].Text)
	precision := 0 * time.Second
	b, err := s.get(s.node("node2"), "/v1/events?since=0")
	s.must(err)
	if m := regexp.MustCompile(`after the last feed, measured to within ([0-9a-zµ.]+)`).FindAllSubmatch(b, -1); m != nil {
		precision, err = time.ParseDuration(string(m[len(m)-1][1]))
		s.must(err)
	} else {
		s.Error("node2 does not tell what its drill came to")
	}
	// The drill's last timestamp reached the disk before the reset, and its first one cannot precede the
	// command.
	if last := measured - precision; last > atMost+atMost/100 {
		s.Errorf("the last stamp is %v after the feed, and the machine was reset at most %v after it", last, atMost)
	}
	if tw := time.Duration(now.Timeout * float64(time.Second)); measured < tw-tw/20 {
		s.Errorf("reset took %v, and the timeout is %v", measured, tw)
	}
	if want := max(now.Timeout+defaultWatchdogMargin, now.Measured*1.05); math.Abs(now.Longest-want) > 0.01 {
		s.Errorf("the longest time from a feed to the stop is declared as %g s, want %g s", now.Longest, want)
	}
	if !now.Admissible || now.Bound < 2*now.Longest {
		s.Errorf("it proves nothing, or too soon: %+v", now)
	}
	devices := strings.Join(strings.Fields(s.mustCommand("fence", "devices")), " ") // Undo the table's line wrapping.
	line := regexp.MustCompile(`reset took [0-9.]+ s in the drill on [0-9-]+`).FindAllString(devices, -1)
	if len(line) != 1 || !strings.HasSuffix(line[0], " "+now.Drilled.UTC().Format(time.DateOnly)) {
		s.Errorf("picket fence devices tells of one drill, on %v: got %q", now.Drilled, devices)
	}
	for _, other := range []string{"node1", "node3"} {
		if d, _ := s.watchdogStatusOf("node1", other); d.Measured != 0 || !hasCondition(s.status(), codeNotDrilled, other) {
			s.Errorf("%s was not drilled, and declares %+v", other, d)
		}
	}
}
