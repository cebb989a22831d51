package bootstrap

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/decide"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

var loopback = config.Link{Interface: "lo", Addr: netip.MustParseAddr("127.0.0.1")}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newSecret() secret.Secret { return must(secret.Parse(secret.Generate())) }

func codeOf(err error) string {
	if re, ok := errors.AsType[*mesh.RemoteError](err); ok {
		return re.Code
	}
	return ""
}

// serve serves the join stream with the given identity on a loopback port, until the test ends.
func serve(t *testing.T, id *pki.Identity, h mesh.JoinHandler) netip.AddrPort {
	at := netip.AddrPortFrom(loopback.Addr, freeport.Find(t))
	m := must(mesh.New(mesh.Options{Self: id.Node, Identity: id, Port: at.Port(), Links: []mesh.Link{{Interface: loopback.Interface, Addr: at.Addr()}}}))
	server := must(mesh.ServeJoin(m, h))
	t.Cleanup(func() { server.Close(); m.Close() })
	return at
}

// soleNode is a cluster of one node that applies each proposal at once.
type soleNode struct {
	cluster.Cluster
	mu sync.Mutex
	s  state.State
}

func (*soleNode) Self() ids.Node                { return "node1" }
func (*soleNode) Leader() ids.Node              { return "node1" }
func (*soleNode) CatchUp(context.Context) error { return nil }

func (n *soleNode) State() state.State {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.s
}

func (n *soleNode) Propose(_ context.Context, cmd state.Command) (uint64, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var res state.Result
	if n.s, res = state.Apply(n.s, n.s.Index+1, state.Entry{At: time.Now().UnixMilli(), Cmd: cmd}); !res.OK() {
		return 0, cluster.RefusalError(res.Refused)
	}
	return n.s.Index, nil
}

// newMember returns a node of a cluster in which s is valid for the CA of id, and its Responder.
func newMember(id *pki.Identity, s secret.Secret) (*soleNode, *Responder) {
	n, ctx := &soleNode{}, context.Background()
	key, endorsement, _ := secret.VerifyRecord(s.Record(id.Fingerprint()), id.Fingerprint())
	must(n.Propose(ctx, state.Raise{To: state.Format}))
	must(n.Propose(ctx, state.NodeAdmit{Name: "node1", Role: state.Member, Links: []state.LinkAddr{{Interface: "eth0", Addr: "192.0.2.1"}}}))
	must(n.Propose(ctx, state.BootstrapInstall{Secret: state.BootstrapSecret{Key: key, Endorsement: endorsement}}))
	return n, NewResponder(n, config.Node{Cluster: "prod", ClusterID: id.ClusterID()}, time.Now, cluster.CallMux{})
}

func encodeEnrollment(name, addr string, role state.Role, token string) []byte {
	return must(json.Marshal(enrollment{Name: name, Role: role, Links: []state.LinkAddr{{Interface: "eth0", Addr: addr}}, TokenHash: pki.HashSecret([]byte(token))}))
}

func TestMemberEnrolls(t *testing.T) {
	s, id := newSecret(), must(newThrowawayIdentity())
	node, responder := newMember(id, s)
	at := serve(t, id, responder.Intercept(nil))
	if rep, err := call(t.Context(), at, s, nil); err != nil || rep.member == nil || rep.member.ClusterID != id.ClusterID() || rep.ca != id.Fingerprint() {
		t.Fatalf("got %+v, %v", rep, err)
	}
	expect := func(what string, s secret.Secret, body []byte, code string, tokens int) {
		t.Helper()
		_, err := call(t.Context(), at, s, body)
		if st := node.State(); codeOf(err) != code || (err == nil) != (code == "") || len(st.UsableTokens(0)) != tokens {
			t.Errorf("%s: got %v and %d tokens, want code %q and %d", what, err, len(st.UsableTokens(0)), code, tokens)
		}
	}
	valid := encodeEnrollment("node2", "192.0.2.2", state.Member, "a")
	expect("another secret", newSecret(), valid, codeNotAccepted, 0)
	expect("the name of a node", s, encodeEnrollment("node1", "192.0.2.2", state.Member, "a"), codeNotEnrolled, 0)
	expect("the address of a node", s, encodeEnrollment("node2", "192.0.2.1", state.Member, "a"), codeNotEnrolled, 0)
	expect("another role", s, encodeEnrollment("node1", "192.0.2.1", state.Witness, "a"), codeNotEnrolled, 0)
	expect("a new node", s, valid, "", 1)
	expect("a repeat", s, valid, "", 1)
	must(node.Propose(t.Context(), state.TokenEnd{Hash: pki.HashSecret([]byte("a"))}))
	expect("a revoked token", s, valid, codeTokenSpent, 0)
	must(node.Propose(t.Context(), state.BootstrapRevoke{}))
	expect("a revoked secret", s, encodeEnrollment("node2", "192.0.2.2", state.Member, "b"), codeNotAccepted, 0)
}

func TestExpiredSecretIsNotAccepted(t *testing.T) {
	s, id := newSecret(), must(newThrowawayIdentity())
	node, responder := newMember(id, s)
	responder.now = func() time.Time { return time.Now().Add(state.DefaultSecretLifetime) }
	at, body := serve(t, id, responder.Intercept(nil)), encodeEnrollment("node2", "192.0.2.2", state.Member, "a")
	if _, err := call(t.Context(), at, s, body); codeOf(err) != codeNotAccepted || len(node.State().Tokens) > 0 {
		t.Errorf("got %v and the tokens %v", err, node.State().Tokens)
	}
	must(node.Propose(t.Context(), state.BootstrapInstall{Secret: node.State().Bootstrap.Secret, For: 24 * time.Hour}))
	if _, err := call(t.Context(), at, s, body); err != nil {
		t.Errorf("the renewed secret is refused: %v", err)
	}
}

// TestProofsAreBoundToTheConnection checks that a server without the secret can use neither the request that it
// receives nor a genuine reply.
func TestProofsAreBoundToTheConnection(t *testing.T) {
	s, id := newSecret(), must(newThrowawayIdentity())
	_, responder := newMember(id, s)
	member := serve(t, id, responder.Intercept(nil))
	blank, _ := startListener(t, s)
	for name, genuine := range map[string]netip.AddrPort{"member": member, "blank": blank} {
		send := func(body func(binding []byte) []byte) ([]byte, error) {
			return mesh.UnverifiedJoinCall(t.Context(), genuine, func(_ tls.ConnectionState, binding []byte) []byte { return body(binding) })
		}
		proxy := serve(t, must(newThrowawayIdentity()), func(_ context.Context, _ netip.AddrPort, body []byte) ([]byte, error) {
			return send(func([]byte) []byte { return body })
		})
		if _, err := call(t.Context(), proxy, s, nil); codeOf(err) != codeBadProof {
			t.Errorf("%s: a forwarded request got %v", name, err)
		}
		recorded := must(send(func(binding []byte) []byte {
			return must(json.Marshal(request{Ask: askBootstrap, Key: s.Key, Proof: s.Sign(secret.Request, binding, nil)}))
		}))
		replayer := serve(t, must(newThrowawayIdentity()), func(context.Context, netip.AddrPort, []byte) ([]byte, error) { return recorded, nil })
		if rep, err := call(t.Context(), replayer, s, nil); !errors.Is(err, errUnproven) {
			t.Errorf("%s: a replayed reply got %+v, %v", name, rep, err)
		}
	}
}

// TestEndorsementNeedsACertificate checks that showing the endorsed CA's certificate, which is public, is not enough.
func TestEndorsementNeedsACertificate(t *testing.T) {
	s, id, other := newSecret(), must(newThrowawayIdentity()), must(newThrowawayIdentity())
	ca := id.Fingerprint()
	response := must(json.Marshal(reply{Body: []byte("{}"), Endorsement: s.Sign(secret.Cluster, ca[:], nil)}))
	for leaf, want := range map[*pki.Identity]error{id: nil, other: errUnproven} {
		block, _ := pem.Decode(leaf.PEM())
		conn := tls.ConnectionState{Version: tls.VersionTLS13, NegotiatedProtocol: mesh.ALPNJoin, PeerCertificates: []*x509.Certificate{must(x509.ParseCertificate(block.Bytes)), id.CA}}
		if _, err := verifyReply(response, s.Key, conn, make([]byte, 32)); err != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func startListener(t *testing.T, s secret.Secret) (netip.AddrPort, *listener) {
	dir, port := t.TempDir(), int(freeport.Find(t))
	paths := config.Paths{ConfigPath: filepath.Join(dir, "node.yaml"), StateDir: dir}
	l := must(listen(loopback, port, paths, decide.Machine{Name: "node2", Seed: loopback.Addr}, s))
	t.Cleanup(l.close)
	return netip.AddrPortFrom(loopback.Addr, uint16(port)), l
}

func TestListener(t *testing.T) {
	s := newSecret()
	at, l := startListener(t, s)
	if rep, err := call(t.Context(), at, s, nil); err != nil || rep.blank == nil || rep.blank.Name != "node2" || rep.blank.Heard.IsValid() {
		t.Errorf("got %+v, %v", rep, err)
	}
	if _, err := call(t.Context(), at, newSecret(), nil); codeOf(err) != codeOtherSecret {
		t.Errorf("another secret got %v", err)
	}
	if second, err := listen(loopback, int(at.Port()), l.paths, decide.Machine{}, s); err == nil {
		second.close()
		t.Error("a second listener does not report that the port is in use")
	}
	conn := must(net.Dial("udp", at.String()))
	defer conn.Close()
	wait.Until(t, time.Minute, "the heartbeat is noticed", func() bool {
		must(conn.Write([]byte("PKHB" + strings.Repeat("x", 100))))
		m, _ := l.describe()
		return m.Heard == loopback.Addr
	})
	if err := os.WriteFile(l.paths.ConfigPath, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if rep, err := call(t.Context(), at, s, nil); codeOf(err) != codeNotAccepted {
		t.Errorf("a machine that has become a node answers %+v, %v", rep, err)
	}
}

// FuzzMessages passes the same bytes to every decoder of the package. Without the secret, none may be accepted.
func FuzzMessages(f *testing.F) {
	s, id := newSecret(), must(newThrowawayIdentity())
	f.Add(must(json.Marshal(request{Ask: askBootstrap, Key: s.Key, Proof: "00", Body: encodeEnrollment("node2", "192.0.2.2", state.Member, "a")})))
	f.Add(must(json.Marshal(reply{Body: must(json.Marshal(decide.Machine{Name: "node2"})), Proof: "00", Endorsement: "00"})))
	f.Add(encodeEnrollment("node1", "192.0.2.2", state.Member, "a"))
	f.Add(must(json.Marshal(decide.Machine{Seed: loopback.Addr, Promise: decide.Promise{ID: "x", Founder: loopback.Addr}})))
	f.Add([]byte(`{"id":"x","founder":"192.0.2.1"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		node, responder := newMember(id, s)
		if _, err := responder.Intercept(func(context.Context, netip.AddrPort, []byte) ([]byte, error) { return nil, errUnproven })(t.Context(), netip.AddrPort{}, data); err == nil {
			t.Error("a request was accepted")
		}
		conn, binding := tls.ConnectionState{PeerCertificates: []*x509.Certificate{id.CA}}, make([]byte, 32)
		if _, err := verifyReply(data, s.Key, conn, binding); err == nil || len(node.State().Tokens) > 0 {
			t.Error("a reply was accepted, or a token was created")
		}
		// A holder of the secret is trusted, but must not crash a node either.
		_ = responder.enroll(t.Context(), request{Key: s.Key, Body: data})
		if rep, err := verifyReply(must(json.Marshal(reply{Body: data, Proof: s.Sign(secret.Reply, binding, data)})), s.Key, conn, binding); err == nil {
			decide.Next(decide.Machine{Terms: rep.blank.Terms, Seed: netip.MustParseAddr("192.0.2.1")}, []decide.Answer{{From: loopback.Addr, Blank: rep.blank}}, "x")
		}
		if p, err := decodePromise(data); err == nil && p.ID == "" {
			t.Error("an empty promise was accepted")
		}
	})
}
