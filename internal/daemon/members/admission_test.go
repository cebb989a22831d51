package members

import (
	"encoding/base64"
	"log/slog"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestJoinChecksLogFormat checks that a machine whose version cannot read the Raft log is refused with
// instructions.
func TestJoinChecksLogFormat(t *testing.T) {
	c := &clustertest.Cluster{Name: "n1", Led: "n1"}
	d := &Admission{AdmissionOptions: AdmissionOptions{Cluster: c}}
	for _, x := range []struct {
		inForce, joins int
		why            string
	}{
		{10, 0, "install version 0.5.0 on this machine"},
		{10, 10, ""},
		{11, 10, "too old to read the cluster's Raft log"},
	} {
		c.SetState(state.State{Format: x.inForce, Nodes: []state.Node{{Name: "n1", Version: "0.5.0+format11"}}})
		if err := d.checkLogFormat(x.joins); x.why != "" {
			clustertest.RequireError(t, err, x.why)
		} else if err != nil {
			t.Errorf("a node with log format %d could not join a cluster with format %d: %v", x.joins, x.inForce, err)
		}
	}
}

// TestRefusedJoinRevokesToken checks that even a request which this version would never send revokes its token,
// and that the error says how reliable the revocation is. A request without a valid token must not add anything
// to the Raft log.
func TestRefusedJoinRevokesToken(t *testing.T) {
	secret := []byte("secret")
	for _, x := range []struct {
		name, fields string
		format       int
		deposed      bool
		want         string
	}{
		{"older program", `"name":"n2"`, 8, false, "on this machine; the token was revoked: create a new one"},
		{"bad name", `"name":"N 2","format":8`, 8, false, "; the token was revoked: create a new one"},
		{"bad request", `"links":7`, 8, false, "on both nodes; the token was revoked: create a new one"},
		{"deposed", `"name":"N 2"`, 8, true, "may still be valid: revoke it with picket token revoke " + state.TokenID(pki.HashSecret(secret))},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := &clustertest.Cluster{Name: "n1", Led: "n1"}
			if x.deposed {
				c.Led = "n3"
			}
			c.SetState(state.State{Format: x.format, Nodes: []state.Node{{Name: "n1", Version: "0.2.0+format8"}},
				Tokens: []state.Token{{Hash: pki.HashSecret(secret), Expires: 1 << 50}}})
			d := &Admission{AdmissionOptions{Cluster: c, Log: slog.New(slog.DiscardHandler), Now: time.Now}, make(chan struct{})}
			close(d.bootstrapped)
			join := func(secret []byte) error {
				_, err := d.handleJoinOnLeader(t.Context(), []byte(`{`+x.fields+`,"secret":"`+base64.StdEncoding.EncodeToString(secret)+`"}`))
				return err
			}
			if err := join([]byte("guessed")); err == nil || len(c.Proposed()) != 0 {
				t.Errorf("join without a valid token: got error %v, proposals %v; want an error and no proposals", err, c.Proposed())
			}
			clustertest.RequireError(t, join(secret), x.want)
			if s := c.State(); len(s.UsableTokens(0)) != 0 != x.deposed {
				t.Errorf("wrong usable tokens after the refused join: %v", s.UsableTokens(0))
			}
		})
	}
}
