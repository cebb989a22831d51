package members

import (
	"encoding/json"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
)

// FuzzJoinRequest fuzzes the body of a join request. Anyone who can reach the port can send one, and it is
// decoded before the sender is authenticated. FuzzSignNode in package pki covers the certificate request inside
// it.
func FuzzJoinRequest(f *testing.F) {
	_, csr, err := pki.NewNodeKey("node2")
	if err != nil {
		f.Fatal(err)
	}
	good, err := json.Marshal(joinRequest{
		Name:   "node2",
		Role:   pki.RoleMember,
		Links:  []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.2"}},
		CSR:    csr,
		Secret: []byte("secret"),
	})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add([]byte(`{"name":"node2","links":null}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var q joinRequest
		if json.Unmarshal(body, &q) != nil {
			return
		}
		_, r := state.Apply(state.State{}, 1, state.Entry{
			Cmd: state.NodeAdmit{
				Name:      ids.Node(q.Name),
				Role:      state.Role(q.Role),
				Links:     q.Links,
				TokenHash: pki.HashSecret(q.Secret),
			},
		})
		if r.OK() && ids.CheckName("node name", q.Name) != nil {
			t.Fatalf("%q was admitted", q.Name)
		}
	})
}

// FuzzJoinReply fuzzes the response to a join request or membership query, and the file that an interrupted
// join leaves behind.
func FuzzJoinReply(f *testing.F) {
	key, _, err := pki.NewNodeKey("node2")
	if err != nil {
		f.Fatal(err)
	}
	f.Add([]byte(`{"cluster":"prod","cert":"LS0t","peers":[{"name":"node1","links":null}]}`))
	f.Add([]byte(`{"token_hash":"x","name":"node2"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		var rep joinReply
		if json.Unmarshal(b, &rep) == nil {
			if id, err := pki.NewIdentity(rep.Cert, key, rep.CACert); err == nil &&
				ids.CheckName("node name", string(id.Node)) != nil {
				t.Fatalf("an identity with the invalid node name %q was accepted", id.Node)
			}
			_, _ = pki.ParseCA(rep.CACert, rep.CAKey)
			_ = HeartbeatPeers(rep.Peers)
		}
		var p pendingJoin
		_ = json.Unmarshal(b, &p)
	})
}
