package cli

import (
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// cannedDrills returns three drills of node2: one that succeeded, one that failed, and one that never ends.
func cannedDrills() []control.FenceRecord {
	drill := func(intent uint64, device, state, text, action string) control.FenceRecord {
		return control.FenceRecord{
			Intent:   intent,
			Node:     "node2",
			Code:     "OPERATOR_FENCE",
			State:    "confirmed",
			Opened:   testTime(0),
			Closed:   testTime(5),
			Text:     "an operator asked for it: drill of " + device,
			Operator: "root(uid 0)",
			Drill:    &control.Drill{Node: "node2", Devices: []string{device}, State: state, Text: text, Action: action},
		}
	}
	return []control.FenceRecord{
		drill(5001, "ipmi-1", control.DrillOK, "ipmi-1 cut the power of node2: login took 0.2 s, power was off 4.2 s after the command, power-on took 0.9 s, and the node rejoined 48.0 s later", ""),
		drill(5002, "ipmi-2", control.DrillFailed, "ipmi-2 did not cut the power of node2: it still reads on",
			"do not rely on ipmi-2"),
		drill(5003, "slow", control.DrillRunning, "slow cut the power of node2; it boots", ""),
	}
}

// TestInterruptedDrill checks that an interrupted command reports that its drill continues in the background.
func TestInterruptedDrill(t *testing.T) {
	_, sock := serveFakeDaemon(t, control.StateOK)
	ctx, signal, _ := newInterruptContext(t)
	stderr := &notifyingWriter{trigger: "it boots", seen: make(chan struct{})}
	r := newRunner(strings.NewReader(""), io.Discard, stderr, testHooks())
	go func() { <-stderr.seen; signal(syscall.SIGINT) }()
	code := r.run(ctx, strings.Fields("--socket "+sock+" fence drill node2 --device slow --confirm node2"))
	output := stderr.String()
	if code != 130 || !strings.Contains(output, "slow of node2 continues in the background") ||
		!strings.Contains(output, "run: picket fence history") {
		t.Errorf("exit %d: %s", code, output)
	}
}

// TestDrillWaitsOnlyForFormerVote checks that the next drill can begin on a node that has no vote, such as the fourth of four.
func TestDrillWaitsOnlyForFormerVote(t *testing.T) {
	status := func(state string, isVoter bool) control.Status {
		return control.Status{Nodes: []control.NodeStatus{{Name: "node1", State: "online", Voter: true}, {Name: "node4", State: state, Voter: isVoter}}}
	}
	for _, c := range []struct {
		state                   string
		wasVoter, isVoter, want bool
	}{
		{"online", false, false, true},
		{"online", true, true, true},
		{"online", true, false, false},
		{"fenced", false, false, false},
	} {
		if got := hasRejoined("node4", status("online", c.wasVoter), status(c.state, c.isVoter)); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
