package watchdogs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// newDrillTest returns a guardTest whose watchdog has the shortest possible timeout.
func newDrillTest(t *testing.T) *guardTest {
	gt := newGuardTest(t)
	gt.state.Config.Nodes[0].Watchdog.Timeout = time.Second
	gt.guard.refreshDeviceFacts(context.Background())
	return gt
}

// TestDrillMeasures checks that if the machine is reset while timestamps are being written, the daemon of the
// next boot declares the measured time.
func TestDrillMeasures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gt := newDrillTest(t)
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		begun, ended := make(chan string, 1), make(chan error, 1)
		go func() { ended <- gt.guard.runDrill(ctx, begun) }()
		if what := <-begun; !strings.Contains(what, "/dev/watchdog0") {
			t.Error(what)
		}
		start := time.Now()
		for !gt.fake.HasReset() {
			if time.Sleep(time.Millisecond); time.Since(start) > 30*time.Second {
				t.Fatal("the watchdog did not reset the machine within 30 s of the start of the drill")
			}
		}
		path := filepath.Join(gt.guard.dir, drillStampsFile)
		disk, err := os.ReadFile(path) // the disk's content at the time of the reset
		if err != nil {
			t.Fatal(err)
		}
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		if _, err := os.Stat(path); err == nil {
			t.Error("a drill that was interrupted by a stop left its timestamp file behind")
		}

		if err := os.WriteFile(path, append(disk, "12345"...), 0o600); err != nil { // Add a torn final line.
			t.Fatal(err)
		}
		b := newDrillTest(t)
		b.guard.dir, b.guard.boot = gt.guard.dir, "c"
		b.guard.recoverDrillResult()
		b.guard.refreshDeviceFacts(context.Background())
		d := readDrillResult(b.guard.dir)
		if d.Measured < 950*time.Millisecond || d.Measured > 1500*time.Millisecond || d.Error < drillStampInterval || d.Failed ||
			d.At == 0 ||
			d.Timeout != time.Second {
			t.Errorf("%+v", d)
		}
		if !slices.Equal(b.reported, []reason.Code{reason.WatchdogDrilled}) {
			t.Errorf("told %v", b.reported)
		}
		b.expectDeclared(t, "drilled", fmt.Sprintf("1s/2s measured=%v", d.Measured))
		b.reported = nil
		if b.guard.recoverDrillResult(); len(b.reported) != 0 {
			t.Errorf("the drill result was reported again: %v", b.reported)
		}
		b.state.Config.Nodes[0].Watchdog.Timeout = 2 * time.Second
		b.expectDeclared(t, "another timeout", fmt.Sprintf("measured=%v", lease.Drill{Timeout: time.Second, Measured: d.Measured}.ScaledTo(2*time.Second)))
	})
}

// TestDrillFails checks that a watchdog that does not reset the machine is reported and can be disarmed, and
// that it is no longer accepted as proof.
func TestDrillFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gt := newDrillTest(t)
		// The fake watchdog fires, but the test process survives, so the drill sees no reset.
		if err := gt.guard.runDrill(context.Background(), make(chan string, 1)); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(gt.reported, []reason.Code{reason.WatchdogArmed, reason.WatchdogDrill, reason.WatchdogDrillFailed}) {
			t.Errorf("told %v", gt.reported)
		}
		gt.expectDeclared(t, "failed", "measured=0s held=false [WATCHDOG_UNVERIFIED]")
		if _, err := os.Stat(filepath.Join(gt.guard.dir, drillStampsFile)); err == nil {
			t.Error("the failed drill left its timestamp file behind")
		}
		if open, err := gt.guard.Relax(); open || err != nil || gt.fake.Running() {
			t.Error("the watchdog could not be disarmed after the failed drill: ", open, err)
		}
		gt.guard.refreshDeviceFacts(context.Background()) // This reloads the result from its file.
		gt.expectDeclared(t, "still failed", "[WATCHDOG_UNVERIFIED]")
	})
}

// TestReadStamps checks the results that are derived from the timestamps of an earlier boot, and the cases in
// which the timestamps prove nothing.
func TestReadStamps(t *testing.T) {
	head := stampHeader{
		Boot:     "a",
		Device:   "/dev/watchdog0",
		Identity: "x",
		Timeout:  5 * time.Second,
		Fed:      100 * time.Second,
		At:       7,
	}
	stamps := func(h stampHeader, until, every time.Duration) string {
		b, _ := json.Marshal(h)
		s := string(b) + "\n"
		for at := h.Fed; at <= h.Fed+until; at += every {
			s += fmt.Sprintln(int64(at))
		}
		return s
	}
	early := head
	early.Pretimeout = 2 * time.Second
	for _, c := range []struct {
		name, disk string
		boot       ids.Boot
		measured   time.Duration
		why        string
	}{
		{"none", "", "b", 0, "before it recorded any timestamps"},
		{"on time", stamps(head, 5*time.Second, 50*time.Millisecond), "b", 5050 * time.Millisecond, ""},
		{"late", stamps(head, 8*time.Second, 100*time.Millisecond), "b", 8100 * time.Millisecond, ""},
		{"a slow disk", stamps(head, 4900*time.Millisecond, 700*time.Millisecond), "b", 5600 * time.Millisecond, ""},
		{
			"pulled out",
			stamps(head, 2*time.Second, 50*time.Millisecond),
			"b",
			0,
			"2.05s after the last feed, before the timeout of 5s",
		},
		{"a pretimeout's panic", stamps(early, 3*time.Second, 50*time.Millisecond), "b", 3050 * time.Millisecond, ""},
		{"this boot", stamps(head, 5*time.Second, 50*time.Millisecond), "a", 0, "during the drill"},
		{"garbage", "{}\n1\n2\n", "b", 0, "before it recorded any timestamps"},
		{"backwards", stamps(head, 5*time.Second, 50*time.Millisecond) + "1\n", "b", 5050 * time.Millisecond, ""},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, drillStampsFile), []byte(c.disk), 0o600); err != nil {
			t.Fatal(err)
		}
		d, found, why := drillResultFromStamps(dir, c.boot)
		if d.Measured != c.measured || found != (c.measured > 0) || (why == "") != (c.why == "") ||
			!strings.Contains(why, c.why) {
			t.Errorf("%s: %v %v %q", c.name, d, found, why)
		}
	}
	if _, found, why := drillResultFromStamps(t.TempDir(), "b"); found || why != "" {
		t.Error("drillResultFromStamps found a drill or a problem in an empty directory: ", why)
	}
}

// TestCheckDrillAllowed checks each reason for refusing a drill in isolation.
func TestCheckDrillAllowed(t *testing.T) {
	w := &state.Watchdog{Device: "/dev/watchdog0", Timeout: 5 * time.Second, Longest: 6 * time.Second}
	for _, c := range []struct {
		name  string
		spoil func(*state.State)
		node  ids.Node
		want  string
	}{
		{"well", func(*state.State) {}, "n1", ""},
		{"not on standby", func(s *state.State) { s.Nodes[0].Standby = false }, "n1", "must be in standby"},
		{"owns", func(s *state.State) {
			s.Groups = []state.Group{{Name: "web", Owner: s.Nodes[0].Up, Epoch: 5, Phase: state.PhaseRevoked}}
		}, "n1", "still the active node for web"},
		{"the last copy", func(s *state.State) { s.Replicas = []state.Replica{{Resource: "r0", Complete: []ids.Node{"n1"}}} },
			"n1", "n1 has the only in-sync replica of r0"},
		{"one of two copies", func(s *state.State) { s.Replicas = []state.Replica{{Resource: "r0", Complete: []ids.Node{"n1", "n2"}}} }, "n1", ""},
		{"no watchdog", func(s *state.State) { s.Nodes[0].Watchdog = nil }, "n1", "has no watchdog to test"},
		{
			"a fence",
			func(s *state.State) { s.Fences = []state.Fence{{ID: 3, Target: s.Nodes[1].Up}} },
			"n1",
			"n2 is being fenced",
		},
		{"left", func(s *state.State) { s.Nodes[0].Left = true }, "n1", "not online"},
		{"witness", func(*state.State) {}, "n3", "a witness"},
		{"stranger", func(*state.State) {}, "n9", "n9 is not known"},
	} {
		s := statustest.StateWithWatchdogs(w, w)
		s.Nodes[0].Standby = true
		c.spoil(&s)
		if err := checkDrillAllowed(s, c.node); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// FuzzDrillStamps checks that drillResultFromStamps returns either a well-formed result or a reason for any file content,
// because a machine that is reset during a write may leave anything on its disk. A result must never be
// shorter than the timeout allows, because the watchdog bound of a failover depends on it.
func FuzzDrillStamps(f *testing.F) {
	f.Add([]byte(`{"boot":"a","device":"/dev/watchdog0","timeout":5000000000,"fed":1000}` + "\n2000\n300"))
	// The shortest acceptable result is 4 s, or 2 s with the pretimeout. A single timestamp yields twice its
	// value, so each pair of seeds lies on both sides of the limit.
	f.Add([]byte(`{"boot":"a","timeout":5000000000}` + "\n1999999999\n"))
	f.Add([]byte(`{"boot":"a","timeout":5000000000}` + "\n2000000000\n"))
	f.Add([]byte(`{"boot":"a","timeout":5000000000,"pretimeout":2000000000}` + "\n999999999\n"))
	f.Add([]byte(`{"boot":"a","timeout":5000000000,"pretimeout":2000000000}` + "\n1000000000\n"))
	f.Add([]byte("{}\n"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) > maxStampsBytes {
			return
		}
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, drillStampsFile), b, 0o600); err != nil {
			t.Fatal(err)
		}
		d, found, why := drillResultFromStamps(dir, "this-boot")
		switch {
		case found == (why != ""):
			t.Errorf("drillResultFromStamps returned found = %v, why = %q; want exactly one of them set", found, why)
		case found && (d.Timeout <= 0 || !bytes.Contains(b, []byte{'\n'}) || d.Error < time.Duration(0)):
			t.Errorf("%+v", d)
		case found:
			line, _, _ := bytes.Cut(b, []byte{'\n'})
			var h stampHeader
			if err := json.Unmarshal(line, &h); err != nil {
				t.Fatalf("drillResultFromStamps returned %+v although the header is invalid: %v", d, err)
			}
			if shortest := h.Timeout - h.Pretimeout - drillEarlyTolerance; d.Measured < shortest {
				t.Errorf("drillResultFromStamps measured %v; want at least %v for %+v", d.Measured, shortest, h)
			}
		}
	})
}

// TestDrillKeepsQuorum checks that a drill of n2 counts neither on unreachable voters nor on those that may be powered off.
func TestDrillKeepsQuorum(t *testing.T) {
	for _, x := range []struct {
		voters, reachable int
		pending           ids.Node
		want              string
	}{
		{3, 3, "", ""},
		{3, 2, "", "would lose quorum"},
		{3, 3, "n3", "may still take effect on n3"},
		{3, 3, "n1", "may still take effect on n1"},
		{5, 5, "n3", ""},
		{5, 4, "n3", "may still take effect on n3"},
		{5, 4, "n5", ""},
	} {
		v := core.View{State: state.State{Fences: []state.Fence{{Target: ids.Incarnation{Node: x.pending}, Attempts: []state.Attempt{{Op: fencing.OpOff}}}}}}
		for i := range x.voters {
			v.Servers = append(v.Servers, core.Server{Name: ids.Node(fmt.Sprint("n", i+1)), Voter: true})
		}
		d := WatchdogDrills{Cluster: &clustertest.Cluster{Name: "n1"},
			Quorum: func(core.View) control.Quorum { return control.Quorum{Voters: x.voters, Reachable: x.reachable} },
			Stores: func(_ core.View, n ids.Node) bool { return n <= v.Servers[x.reachable-1].Name }}
		if err := d.checkQuorumWithout(v, "n2"); (err == nil) != (x.want == "") || err != nil && !strings.Contains(err.Error(), x.want) {
			t.Errorf("%+v: got %v", x, err)
		}
	}
}
