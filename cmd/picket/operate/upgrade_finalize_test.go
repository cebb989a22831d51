package operate

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// upgradingState returns a state with the given log format in which node1 runs this version and node2 runs the
// version other.
func upgradingState(format int, other string) state.State {
	return state.State{
		Format: format,
		Nodes:  []state.Node{{Name: "node1", Version: state.VersionWithFormat("9.0.0")}, {Name: "node2", Version: other}},
	}
}

func wantRefused(t *testing.T, err error, want string) {
	t.Helper()
	var e *control.Error
	if !errors.As(err, &e) || e.ExitCode() != control.ExitRefused || !strings.Contains(e.Error(), want) {
		t.Errorf("got error %v, want a refusal containing %q", err, want)
	}
}

// TestFinalize checks that only root may finalize an upgrade, that all nodes must run the new version, and that
// finalizing twice is harmless.
func TestFinalize(t *testing.T) {
	c := &clustertest.Cluster{Name: "node1", Led: "node1"}
	r, _ := newTestOperations(c)
	op := control.Operation{Kind: upgradeFinalize.Kind}
	if r.ForOperators(op.Kind) {
		t.Error("finalizing is allowed for operators, want root only because it cannot be undone")
	}
	for other, want := range map[string]string{"0.1.0+format7": "node2 (picket 0.1.0)", "": "node2 (picket not started yet)"} {
		c.SetState(upgradingState(1, other))
		_, err := r.Operate(t.Context(), op)
		wantRefused(t, err, want)
	}
	c.SetState(upgradingState(7, state.VersionWithFormat("9.0.0")))
	for _, want := range []string{"downgrade to picket 0.1.0", "nothing to do"} {
		if a, err := r.Operate(t.Context(), op); err != nil || !strings.Contains(a.Text, want) {
			t.Errorf("%q, %v; want %q", a.Text, err, want)
		}
	}
	if s := c.State(); !s.FormatEnabled(state.Format) || len(c.Proposed()) != 1 {
		t.Errorf("format %d is active after proposals %v, want the current format after one proposal", s.Format, c.Proposed())
	}
}

// TestFinalizeAtOlderLeader checks that a leader which does not know the command causes a refusal rather than a
// usage error.
func TestFinalizeAtOlderLeader(t *testing.T) {
	for _, text := range []string{`operation "upgrade-finalize" is not known`, `this version does not know the command "upgrade-finalize"`} {
		c := &clustertest.Cluster{Name: "node1", Led: "node2"}
		c.Answer = func(ids.Node, string, []byte) ([]byte, error) {
			return nil, cluster.EncodeRemoteError(control.Usage("%s", text))
		}
		r, _ := newTestOperations(c)
		_, err := r.Operate(t.Context(), control.Operation{Kind: upgradeFinalize.Kind})
		wantRefused(t, err, "node2, the leader, runs an older version")
	}
}

// TestWithRequiredFormat checks that applying a configuration can enable log format 7, but never a later one.
func TestWithRequiredFormat(t *testing.T) {
	plain := state.Config{}
	seven := state.Config{Groups: []state.GroupConfig{{OnStopFail: "block"}}}
	eight := state.Config{Groups: []state.GroupConfig{{OnStopFail: "block", Resources: []state.ResourceConfig{{MonitorTimeout: 1}}}}}
	now := state.VersionWithFormat("9.0.0")
	for _, x := range []struct {
		s    state.State
		c    state.Config
		want string
	}{
		{upgradingState(1, now), plain, `format 1, ""`},
		{upgradingState(1, now), seven, `format 7, "a downgrade to picket 0.1.0-dev, which does not support on_stop_fail; you can still downgrade to 0.1.0"`},
		{upgradingState(1, "0.1.0+format7"), seven, `format 7, "a downgrade`},
		{upgradingState(7, now), seven, `format 7, ""`},
		{upgradingState(1, "0.1.0-dev"), seven, "on_stop_fail is not supported by the version of picket on these nodes: node2 (picket 0.1.0-dev)"},
		{upgradingState(1, now), eight, "a downgrade to picket 0.1.0-dev is still possible; to give up the option to downgrade, run: picket upgrade finalize"},
		{upgradingState(7, now), eight, "a downgrade to picket 0.1.0 is still possible"},
		{upgradingState(8, now), eight, `format 8, ""`},
	} {
		then, lostDowngrade, err := withRequiredFormat(x.s, &x.c)
		if err != nil {
			wantRefused(t, err, x.want)
		} else if got := fmt.Sprintf("format %d, %q", then.Format, lostDowngrade); !strings.HasPrefix(got, x.want) {
			t.Errorf("%s, want %s", got, x.want)
		}
	}
}

func TestCheckFinalized(t *testing.T) {
	op := control.Operation{Kind: finalizeKind}
	for text, refused := range map[string]bool{
		nothingToFinalize: true,
		fmt.Sprintf(nothingToFinalize+formatNote, state.Format-1): true,
		fmt.Sprintf(nothingToFinalize+formatNote, state.Format):   false,
		"the upgrade is final": false,
	} {
		if err := RefuseOutdatedFinalizeAnswer(control.Answer{Text: text}, op, "node1"); (err != nil) != refused {
			t.Errorf("%q: %v", text, err)
		}
	}
}
