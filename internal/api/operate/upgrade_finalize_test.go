package operate

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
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

// TestRefuseUnlessFormatEnabled checks that a setting of the new format waits until the upgrade is finalized.
func TestRefuseUnlessFormatEnabled(t *testing.T) {
	newer, now := &state.Config{MayCommitAlone: []ids.Resource{"postgresql:17/main"}}, state.VersionWithFormat("9.0.0")
	refuse := func(s state.State, c *state.Config) error { return refuseUnlessFormatEnabled(&s, c) }
	if err := errors.Join(refuse(upgradingState(10, now), &state.Config{}), refuse(upgradingState(11, now), newer)); err != nil {
		t.Error(err)
	}
	wantRefused(t, refuse(upgradingState(10, "0.4.0+format10"), newer), "is not supported by the version of picket on these nodes: node2 (picket 0.4.0)")
	wantRefused(t, refuse(upgradingState(10, now), newer), "a downgrade to picket 0.4.0 is still possible")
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
