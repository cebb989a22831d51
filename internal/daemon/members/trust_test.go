package members

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// trustFixture is the Trust of node1, the leader of a cluster with the peers node2 and node3.
type trustFixture struct {
	*Trust
	*TrustOptions
	Strangers    *ForeignHostTracker
	cluster      *clustertest.Cluster
	events       []reason.Code
	sealingKeyID atomic.Uint32 // ID of the key that encrypts heartbeats
	usedIdentity *pki.Identity
}

func newTrustFixture(t *testing.T) *trustFixture {
	t.Helper()
	dir := t.TempDir()
	paths := config.Paths{
		ConfigPath: filepath.Join(dir, "node.yaml"),
		StateDir:   filepath.Join(dir, "lib"),
		Socket:     filepath.Join(dir, "s"),
	}
	if _, err := Init(t.Context(), config.InitOptions{
		Paths:   paths,
		Name:    "node1",
		Cluster: "prod",
		Port:    6940,
		NoStart: true,
		Links:   []config.Link{{Interface: "lo", Addr: netip.MustParseAddr("127.0.0.1")}},
	}); err != nil {
		t.Fatal(err)
	}
	files, err := LoadFiles(paths)
	if err != nil {
		t.Fatal(err)
	}
	f := &trustFixture{cluster: &clustertest.Cluster{Name: "node1", Led: "node1"}}
	f.cluster.SetState(state.State{
		Index: 9,
		Nodes: []state.Node{
			{Name: "node1", Role: "member", Admitted: 1},
			{Name: "node2", Role: "member", Admitted: 2, Up: ids.Incarnation{Node: "node2", Boot: "b", Gen: 1}},
		},
	})
	f.TrustOptions = &TrustOptions{
		Cluster: f.cluster,
		Log:     slog.New(slog.DiscardHandler),
		Conf:    files.Conf,
		Paths:   paths,
		Dir:     filepath.Join(paths.StateDir, PKIDir),
		CA:      files.CA,
		Now:     time.Now,
		Peers:   NewPeers("node1", []Peer{{Name: "node2"}, {Name: "node3"}}, f.cluster.State),
		Tell:    func(r reason.Reason) { f.events = append(f.events, r.Code) },
		UseKeys: func(k ...wire.Key) error {
			f.sealingKeyID.Store(k[0].ID)
			return nil
		},
		UseIdentity: func(id *pki.Identity) error { f.usedIdentity = id; return nil },
		Known:       func(ids.Node, *state.Node, StoreClaim) StoreMemory { return StoreMemory{} },
		Patience:    func() time.Duration { return 3 * time.Second },
		Identity:    files.ID,
	}
	if f.Ring, err = pki.LoadRing(f.Dir); err != nil {
		t.Fatal(err)
	}
	f.Trust = NewTrust(f.TrustOptions, cluster.CallMux{})
	f.Strangers = NewForeignHostTracker("node1", f.Tell)
	return f
}

// TestKeyRotationWaitsForPeers checks that no node uses a new key before all nodes have it, and that the
// rotation waits a minute for an unreachable node that owns no groups.
func TestKeyRotationWaitsForPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTrustFixture(t)
		other := HeldKeys{Opens: []uint32{1}, Seals: 1}
		var silent atomic.Bool
		held := func(context.Context) map[ids.Node]HeldKeys {
			r := f.Keys.Ring()
			own := HeldKeys{Seals: r.SealingKeyID()}
			for _, k := range r.Keys {
				own.Opens = append(own.Opens, k.ID)
			}
			out := map[ids.Node]HeldKeys{"node1": own}
			if !silent.Load() {
				out["node2"] = other
			}
			return out
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = f.Keys.Run(ctx, held) }()
		a, err := f.Keys.Rotate(ctx, "root")
		if err != nil || !strings.Contains(a.Text, "waiting for node2") || f.sealingKeyID.Load() != 1 {
			t.Fatalf("Rotate = %q, %v with sealing key %d; want it to wait for node2 and keep key 1", a.Text, err, f.sealingKeyID.Load())
		}
		if c := f.Keys.Conditions(f.State()); len(c) != 1 || c[0].Reason.Code != reason.KeyRotating {
			t.Errorf("got conditions %v, want only KeyRotating", c)
		}
		silent.Store(true)
		time.Sleep(rotationPeerTimeout - 10*time.Second)
		if f.sealingKeyID.Load() != 1 {
			t.Error("the rotation stopped waiting for an unreachable node before the timeout")
		}
		time.Sleep(2 * rotationPeerTimeout)
		if r := f.Keys.Ring(); f.sealingKeyID.Load() != 2 || len(r.Keys) != 1 {
			t.Errorf("after the timeout: got sealing key %d and %d keys, want key 2 only", f.sealingKeyID.Load(), len(r.Keys))
		}
	})
}

// fakeVoteLog is a VoteLog with three voters.
type fakeVoteLog struct{ released bool }

func (s *fakeVoteLog) Servers() ([]raftnode.Server, uint64, error) {
	return []raftnode.Server{
		{Name: "node1", Voter: true},
		{Name: "node2", Voter: true},
		{Name: "node3", Voter: true},
	}, 1, nil
}
func (s *fakeVoteLog) ReleaseVotes()        { s.released = true }
func (s *fakeVoteLog) StartCounter() uint64 { return 4 }
func (s *fakeVoteLog) OpenedAt() uint64     { return 100 }

// TestVoteGuardVerifiesStore checks that a node votes once all voters, or after a delay a majority of them,
// remember no newer version of its store.
func TestVoteGuardVerifiesStore(t *testing.T) {
	for _, c := range []struct {
		what   string
		answer func(to ids.Node) (StoreMemory, error)
		after  time.Duration // deadline for the node to vote; 0 if it must not
		told   reason.Code
	}{
		{"all confirm", func(ids.Node) (StoreMemory, error) { return StoreMemory{}, nil }, time.Millisecond, ""},
		{"key has been removed", func(to ids.Node) (StoreMemory, error) {
			if to == "node3" {
				return StoreMemory{}, errors.New("gone")
			}
			return StoreMemory{}, nil
		}, 4 * time.Second, ""},
		{"one knows better", func(to ids.Node) (StoreMemory, error) { return StoreMemory{Behind: to == "node3", Last: 200}, nil }, 0, reason.StoreSetBack},
		{"nobody answers", func(ids.Node) (StoreMemory, error) { return StoreMemory{}, errors.New("gone") }, 0, ""},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, s := newTrustFixture(t), &fakeVoteLog{}
				f.Votes.Raft = s
				f.cluster.Answer = func(to ids.Node, _ string, _ []byte) ([]byte, error) {
					a, err := c.answer(to)
					if err != nil {
						return nil, err
					}
					return json.Marshal(a)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				began := time.Now()
				if err := f.Votes.VerifyStoreAndAllowVoting(ctx); err != nil || s.released != (c.after > 0) ||
					s.released && time.Since(began) > c.after {
					t.Errorf("got votes released = %t after %v, error %v", s.released, time.Since(began), err)
				}
				if cond := f.Votes.Conditions(); (len(cond) > 0) != (c.told != "") ||
					c.told != "" && (len(f.events) != 1 || f.events[0] != c.told) {
					t.Errorf("got events %v, conditions %v", f.events, cond)
				}
			})
		})
	}
}

// TestCertificateRenewal checks that a certificate is renewed, with the same key, when a third of its lifetime
// remains.
func TestCertificateRenewal(t *testing.T) {
	f := newTrustFixture(t)
	first := f.Certificate.Identity()
	var ahead time.Duration
	f.Now = func() time.Time { return time.Now().Add(ahead) }
	ahead = 240 * 24 * time.Hour
	if f.Certificate.renewIfDue(); f.usedIdentity != nil {
		t.Error("the certificate was renewed before it was due")
	}
	ahead = 250 * 24 * time.Hour
	f.Certificate.renewIfDue()
	id, err := pki.LoadNode(f.Dir)
	if f.usedIdentity == nil || f.usedIdentity != f.Certificate.Identity() || err != nil || !id.Expires.After(first.Expires) ||
		id.KeyHash != first.KeyHash || len(f.Certificate.Conditions()) > 0 {
		t.Errorf("the certificate was not renewed correctly: the one on disk expires %v, error %v; identity in use: %v", id.Expires, err, f.usedIdentity)
	}
}

// TestForeignHostTracker checks that a machine of another cluster is reported once, and that the number of
// tracked machines is bounded.
func TestForeignHostTracker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTrustFixture(t)
		at := netip.MustParseAddr("10.0.0.1")
		for range 100 {
			f.Strangers.RecordTraffic(at, "eth0")
			time.Sleep(time.Second)
		}
		if len(f.events) != 1 || len(f.Strangers.Conditions(nil)) != 1 {
			t.Errorf("got events %v, conditions %v", f.events, f.Strangers.Conditions(nil))
		}
		member := state.Node{UpAt: time.Now().UnixMilli(), Links: []state.LinkAddr{{Addr: at.String()}}}
		if len(f.Strangers.Conditions([]state.Node{member})) != 0 {
			t.Error("a machine that has since joined is still reported as a foreign host")
		}
		if member.UpAt -= 60_000; len(f.Strangers.Conditions([]state.Node{member})) != 1 {
			t.Error("a foreign host at the address of a node is not reported")
		}
		for range 1000 {
			at = at.Next()
			f.Strangers.RecordTraffic(at, "eth0")
		}
		if len(f.Strangers.Conditions(nil)) != maxForeignHosts {
			t.Errorf("%d foreign hosts are tracked, want maxForeignHosts", len(f.Strangers.Conditions(nil)))
		}
		if time.Sleep(2 * foreignHostShowFor); len(f.Strangers.Conditions(nil)) != 0 {
			t.Error("foreign hosts are still reported after they stopped sending")
		}
	})
}

// FuzzMemory fuzzes the request and the response of CallCheckStore. A claim with a lower start counter than the
// one in the state must always be reported as behind.
func FuzzMemory(f *testing.F) {
	f.Add([]byte(`{"start":3,"session":7,"last":9,"key":"k"}`))
	f.Add([]byte(`{"behind":true,"start":3,"last":9}`))
	c := &clustertest.Cluster{Name: "node1"}
	c.SetState(state.State{Nodes: []state.Node{{Name: "node2", Start: 5}}})
	v := &VoteGuard{TrustOptions: &TrustOptions{Cluster: c, Known: func(ids.Node, *state.Node, StoreClaim) StoreMemory { return StoreMemory{} }}}
	f.Fuzz(func(t *testing.T, body []byte) {
		_ = json.Unmarshal(body, new(StoreMemory))
		b, err := v.handleCheckStore(t.Context(), cluster.Call{From: "node2", Body: body})
		var q StoreClaim
		var a StoreMemory
		if err != nil || json.Unmarshal(body, &q) != nil || json.Unmarshal(b, &a) != nil {
			return
		}
		if q.Start < 5 && !a.Behind {
			t.Fatalf("claim %+v is not reported as behind although its start counter is below 5", q)
		}
	})
}

func (*fakeVoteLog) Holds() bool { return false }

// TestKeyRotationOutlastsLateReports checks that a node that has confirmed the new key does not restart the wait for
// the removal of the old key whenever one of its reports is late.
func TestKeyRotationOutlastsLateReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, polls := newTrustFixture(t), 0
		held := func(context.Context) map[ids.Node]HeldKeys {
			keys := HeldKeys{Opens: []uint32{1, 2}, Seals: f.Keys.Ring().SealingKeyID()}
			polls++
			if polls%3 == 0 {
				return map[ids.Node]HeldKeys{"node1": keys}
			}
			return map[ids.Node]HeldKeys{"node1": keys, "node2": keys}
		}
		go func() { _ = f.Keys.Run(t.Context(), held) }()
		a, err := f.Keys.Rotate(t.Context(), "root")
		s := f.State()
		if err != nil || s.Keys.Rotating() {
			t.Errorf("Rotate = %q, %v; want a finished rotation", a.Text, err)
		}
	})
}
