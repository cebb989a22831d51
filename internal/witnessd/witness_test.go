package witnessd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/integration/wait"
)

// TestContract checks that the server satisfies the contract of a witness store.
func TestContract(t *testing.T) {
	votetest.Contract(t, 25, newTestServer(t).addTestCluster("shop").openStore)
}

// TestClustersAreIsolated checks that a cluster cannot access another cluster's votes, that unused and unknown
// names get the same refusal, and that clients verify the server's key.
func TestClustersAreIsolated(t *testing.T) {
	s, ctx := newTestServer(t), t.Context()
	shop, mail := s.addTestCluster("shop"), s.addTestCluster("mail")
	must(t, shop.openStore("node1").Offer(ctx, epoch))
	_, err := vote.ClaimIfFree(ctx, mail.openStore("node1"), epoch, node1Claim)
	must(t, err)
	expectVote(t, mail.openStore("node2"), epoch, vote.StoredState{})

	impostor := *mail
	impostor.address = shop.address
	// The token has already been used.
	expectError(t, impostor.openStore("node1").Claim(ctx, epoch, node1Claim), unknownCallerText)
	impostor.ca.ClusterID = shop.ca.ClusterID
	expectError(t, impostor.openStore("node1").Withdraw(ctx, epoch), unknownCallerText)
	// A certificate from the cluster's CA is not sufficient.
	expectError(t, shop.openStoreAt("node3", 9, "node1", "node3").Check(ctx), unknownCallerText)
	expectVote(t, shop.openStore("node2"), epoch, unclaimed)

	s.addTestCluster("unused")
	for _, name := range []string{"unused", "missing", "../shop"} {
		impostor.address.Name = name
		expectError(t, impostor.openStore("node1").Check(ctx), unknownCallerText)
	}
	impostor.address = newTestServer(t).addTestCluster("shop").address
	impostor.address.Port = shop.address.Port
	expectError(t, impostor.openStore("node1").Check(ctx), "key does not match")
}

// TestMembershipChanges checks that the server follows the cluster's list of nodes, ignores outdated lists, and
// rejects a removed node.
func TestMembershipChanges(t *testing.T) {
	s, ctx := newTestServer(t), t.Context()
	old := s.addTestCluster("shop")
	p := s.addTestCluster("shop") // Adding the name again replaces the unused token.
	expectError(t, old.openStore("node1").Check(ctx), unknownCallerText)
	expectError(t, p.openStoreAt("node2", 0).Check(ctx), "has read the cluster's Raft log")
	must(t, p.openStoreAt("node1", 3, "node1").Check(ctx))
	expectError(t, p.openStoreAt("node2", 5, "node1", "node2").Check(ctx), unknownCallerText)
	must(t, p.openStoreAt("node1", 5, "node1", "node2").Offer(ctx, epoch))
	must(t, p.openStoreAt("node1", 3, "node1").Check(ctx)) // node1 is replaying its Raft log.
	rebooted := p.openStoreAt("node2", 0)
	expectVote(t, rebooted, epoch, unclaimed)

	must(t, p.openStoreAt("node1", 8, "node1", "node3").Check(ctx))
	expectError(t, rebooted.Claim(ctx, epoch, node2Claim), unknownCallerText) // The existing connection is refused, too.
	s.stop()
	s.start()
	expectError(t, p.openStoreAt("node2", 99, "node1", "node2").Check(ctx), unknownCallerText)
	must(t, p.openStoreAt("node1", 5, "node1", "node2").Check(ctx))
	expectVote(t, p.openStoreAt("node3", 0), epoch, unclaimed)
}

// TestReadsWriteNothing checks that reads and checks do not rewrite a cluster's file, even if the log index
// rises.
func TestReadsWriteNothing(t *testing.T) {
	s := newTestServer(t)
	p := s.addTestCluster("shop")
	must(t, p.openStore("node1").Offer(t.Context(), epoch))
	must(t, p.openStore("node2").Check(t.Context()))
	before, err := os.ReadFile(s.dir.recordPath("shop"))
	must(t, err)
	for i, n := range votetest.Nodes {
		store := p.openStoreAt(n, uint64(10+i), "node2", "node1")
		expectVote(t, store, epoch, unclaimed)
		must(t, store.Check(t.Context()))
	}
	// Any write would change the seal.
	if after, err := os.ReadFile(s.dir.recordPath("shop")); err != nil || string(after) != string(before) {
		t.Errorf("%s, before: %s (%v)", after, before, err)
	}
}

// TestRestoredFileFreesNoVote checks that restoring a file from before a claim does not let the other node
// claim the same vote.
func TestRestoredFileFreesNoVote(t *testing.T) {
	for name, restore := range map[string]func(file string, backup []byte) error{
		"written over": func(file string, backup []byte) error { return os.WriteFile(file, backup, 0o600) },
		"made anew": func(file string, backup []byte) error {
			return errors.Join(os.Remove(file), os.WriteFile(file, backup, 0o600))
		},
		"a snapshot, and the seal removed": func(file string, _ []byte) error {
			return errors.Join(os.Rename(file+".same", file), os.Remove(filepath.Join(filepath.Dir(file), "seal")))
		},
	} {
		t.Run(strings.Fields(name)[0], func(t *testing.T) {
			s, ctx := newTestServer(t), t.Context()
			p, file := s.addTestCluster("shop"), s.dir.recordPath("shop")
			a := p.openStore("node1")
			must(t, a.Offer(ctx, epoch))
			backup, err := os.ReadFile(file)
			must(t, errors.Join(err, os.Link(file, file+".same"), a.Claim(ctx, epoch, node1Claim)))
			s.stop()
			must(t, restore(file, backup))
			s.start()
			if n, err := vote.ClaimIfFree(ctx, p.openStore("node2"), epoch, node2Claim); err != nil || n != (vote.StoredState{}) {
				t.Fatalf("%s: Take by the other node = %+v, %v; want an empty state", name, n, err)
			}
			expectError(t, a.Offer(ctx, epoch), "is obsolete")
			must(t, a.Offer(ctx, epoch+1))
			s.stop()
			s.start()
			expectVote(t, a, epoch+1, unclaimed)
		})
	}
}

// TestDamagedFileAffectsOneCluster checks that a damaged file disables only its own cluster, which can then be
// removed and added again.
func TestDamagedFileAffectsOneCluster(t *testing.T) {
	s, ctx := newTestServer(t), t.Context()
	shop, mail := s.addTestCluster("shop"), s.addTestCluster("mail")
	must(t, mail.openStore("node1").Offer(ctx, epoch))
	_, err := Open(s.path, slog.New(slog.DiscardHandler))
	expectError(t, err, "cannot lock")
	s.stop()
	must(t, os.Truncate(s.dir.recordPath("shop"), 9))
	s.start()
	expectVote(t, mail.openStore("node2"), epoch, unclaimed)
	expectError(t, shop.openStore("node1").Check(ctx), unknownCallerText)
	if l := s.List(); l.IsHealthy() || l.Clusters[1].State != Damaged {
		t.Errorf("%+v", l)
	}
	_, err = s.sendAdmin(AdminRequest{Remove: "shop"})
	must(t, err)
	must(t, s.addTestCluster("shop").openStore("node1").Check(ctx))
}

// TestUnwrittenClaimIsNotVisible checks that a claim that could not be written is never returned, and that the
// server recovers with its disk.
func TestUnwrittenClaimIsNotVisible(t *testing.T) {
	s, ctx := newTestServer(t), t.Context()
	a, file := s.addTestCluster("shop").openStore("node1"), s.dir.recordPath("shop")
	must(t, a.Offer(ctx, epoch))
	must(t, errors.Join(os.Remove(file), os.Mkdir(file, 0o700)))
	expectError(t, a.Claim(ctx, epoch, node1Claim), "cannot write")
	expectVote(t, a, epoch, unclaimed)
	expectError(t, a.Check(ctx), "cannot write")
	if s.List().IsHealthy() {
		t.Error("List reports a healthy witness after a failed write")
	}
	must(t, os.Remove(file))
	must(t, a.Check(ctx))
	if l := s.List(); !l.IsHealthy() {
		t.Errorf("%+v", l)
	}
}

// TestWritesAreBounded checks that the write limit applies to each cluster separately and exempts claims, and
// that at most maxVotes votes are kept.
func TestWritesAreBounded(t *testing.T) {
	s, ctx := newTestServer(t), t.Context()
	a, neighbour := s.addTestCluster("shop").openStore("node1"), s.addTestCluster("mail").openStore("node1")
	must(t, errors.Join(a.Offer(ctx, epoch), a.Claim(ctx, epoch, node1Claim)))
	last := epoch + vote.Epoch(writeRate.burst) - 1
	for e := epoch + 1; e <= last; e++ {
		must(t, a.Offer(ctx, e))
	}
	expectError(t, a.Offer(ctx, last+1), "far more requests")
	must(t, neighbour.Offer(ctx, epoch))
	must(t, a.Claim(ctx, last, node1Claim))
	expectVote(t, a, last, claimedByNode1)
	s.advanceClock(writeRate.interval)
	must(t, a.Offer(ctx, last+1))

	expectVote(t, a, epoch, vote.StoredState{})
	expectError(t, a.Offer(ctx, epoch), "is obsolete")
	if r, _, err := s.dir.readRecord("shop"); err != nil || len(r.Votes) != maxVotes {
		t.Errorf("the record holds %d votes (%v), want maxVotes", len(r.Votes), err)
	}
}

// TestRequestsAreBounded checks that the request limit applies to each cluster separately.
func TestRequestsAreBounded(t *testing.T) {
	s, ctx := newTestServer(t), t.Context()
	a, neighbour := s.addTestCluster("shop").openStore("node1"), s.addTestCluster("mail").openStore("node1")
	for range requestRate.burst {
		_, err := a.Offered(ctx, epoch)
		must(t, err)
	}
	expectError(t, a.Check(ctx), "far more requests")
	must(t, neighbour.Check(ctx))
	s.advanceClock(time.Second)
	must(t, a.Check(ctx))
}

// dial opens a connection as node1, and returns it with a valid request.
func (p *testCluster) dial(at string) (*tls.Conn, witness.Request) {
	id := p.nodes["node1"]
	config := id.ClientConfig("node1", witness.Protocol)
	config.VerifyConnection = nil
	c, err := tls.Dial("tcp", at, config)
	must(p.t, err)
	p.t.Cleanup(func() { _ = c.Close() })
	return c, witness.Request{Name: p.address.Name, Token: p.address.Token[:], Cluster: p.ca.ClusterID, Keys: []string{id.KeyHash}, Op: witness.OpLook}
}

func roundTrip(c net.Conn, req witness.Request) error {
	var a witness.Response
	if err := errors.Join(witness.NewConn(c).Send(req), witness.NewConn(c).Receive(&a)); err != nil {
		return fmt.Errorf("closed: %w", err)
	}
	if a.Error != "" {
		return errors.New(a.Error)
	}
	return nil
}

// TestConnectionsAreBounded checks the limits on connections, request size and handshakes, and that they do not
// affect another cluster's established connection.
func TestConnectionsAreBounded(t *testing.T) {
	s := newTestServer(t)
	shop := s.addTestCluster("shop")
	neighbour, neighbourReq := s.addTestCluster("mail").dial(s.addr)
	must(t, roundTrip(neighbour, neighbourReq))
	oldest, req := shop.dial(s.addr)
	must(t, roundTrip(oldest, req))
	for range maxConnsPerCluster {
		c, _ := shop.dial(s.addr)
		must(t, roundTrip(c, req))
	}
	wait.Until(t, time.Minute, "the oldest connection is closed", func() bool { return roundTrip(oldest, req) != nil })

	c, long := shop.dial(s.addr)
	long.Op = witness.Op(strings.Repeat("x", witness.MaxLine))
	expectError(t, roundTrip(c, long), "closed")
	c, long = shop.dial(s.addr)
	long.Keys = strings.Fields(strings.Repeat("ab ", 17))
	expectError(t, roundTrip(c, long), "does not identify a valid cluster")

	// The clock is frozen, so these connections exhaust the handshake limit of this address. The server closes
	// the excess connections without sending anything.
	var last net.Conn
	for range handshakeRate.burst {
		c, err := net.Dial("tcp", s.addr)
		must(t, err)
		defer c.Close()
		last = c
	}
	must(t, last.SetReadDeadline(time.Now().Add(time.Minute)))
	if _, err := last.Read(make([]byte, 1)); err != io.EOF {
		t.Fatalf("read on a connection over the limit returned %v, want EOF", err)
	}
	expectError(t, shop.openStore("node1").Check(t.Context()), "does not respond")
	must(t, roundTrip(neighbour, neighbourReq))
	s.advanceClock(time.Second)
	must(t, shop.openStore("node1").Check(t.Context()))
}

// startLossyProxy starts a TCP proxy to the given address and returns its port. The proxy numbers its
// connections from 1, and drops the responses on those whose number is at most dropThrough.
func startLossyProxy(t *testing.T, to string, dropThrough *atomic.Int32) uint16 {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for n := int32(1); ; n++ {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				return
			}
			go func() {
				defer out.Close()
				_, _ = io.Copy(out, in)
			}()
			go func() {
				defer in.Close()
				for b := make([]byte, 4096); ; {
					size, err := out.Read(b)
					if err != nil {
						return
					}
					if n > dropThrough.Load() {
						_, _ = in.Write(b[:size])
					}
				}
			}()
		}
	}()
	return uint16(ln.Addr().(*net.TCPAddr).Port)
}

// TestLostResponses checks that a client recovers when the responses on its connection are dropped, both during
// a request and while the connection is idle.
func TestLostResponses(t *testing.T) {
	t.Parallel()
	s, ctx := newTestServer(t), wait.Context(t, time.Minute)
	var dropThrough atomic.Int32
	p := s.addTestCluster("shop")
	p.address.Port = startLossyProxy(t, s.addr, &dropThrough)
	a := p.openStore("node1")
	must(t, a.Offer(ctx, epoch))

	dropThrough.Store(1)
	short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	expectError(t, a.Claim(short, epoch, node1Claim), "does not respond")
	must(t, a.Claim(ctx, epoch, node1Claim))

	dropThrough.Store(2)
	time.Sleep(2100 * time.Millisecond) // Let the connection go idle, as it does between two polls.
	if n, err := vote.ClaimIfFree(ctx, a, epoch, node1Claim); err != nil || n != claimedByNode1 {
		t.Errorf("%+v, %v", n, err)
	}
}

// TestList checks the states that List reports for a cluster, the metrics, and the states in which removal
// requires force.
func TestList(t *testing.T) {
	s, ctx := newTestServer(t), t.Context()
	expectState := func(want State, removable bool) {
		t.Helper()
		l := s.List()
		if l.Clusters[0].State != want || l.IsHealthy() == (want == Missed) {
			t.Fatalf("%+v, want %s", l, want)
		}
		if !removable {
			_, err := s.sendAdmin(AdminRequest{Remove: "shop"})
			expectError(t, err, "--force")
		}
	}
	p := s.addTestCluster("shop")
	a := p.openStore("node1")
	expectState(Unused, true)
	must(t, a.Check(ctx))
	expectState(NoOffer, false)
	reply, err := s.sendAdmin(AdminRequest{Add: "shop"})
	expectError(t, err, "already exists on this witness")
	if !reply.Unchanged {
		t.Error("adding a name that is in use is not reported as unchanged")
	}
	must(t, errors.Join(a.Offer(ctx, epoch), p.openStore("node2").Check(ctx)))
	expectState(Ready, false)
	s.stop()
	s.start()
	expectState(Awaited, false)
	s.advanceClock(missedAfter + time.Second)
	expectState(Missed, true)
	must(t, a.Claim(ctx, epoch, node1Claim))
	expectState(Alone, false)
	var metrics strings.Builder
	s.List().writeMetrics(&metrics)
	for _, want := range []string{`state{name="shop",state="alone"} 1`, `node="node1",key="` + p.nodes["node1"].KeyHash + `"} 0`, `node="node2",key="` + p.nodes["node2"].KeyHash + `"} 1`} {
		if !strings.Contains(metrics.String(), want) {
			t.Errorf("the metrics do not contain %s:\n%s", want, &metrics)
		}
	}
	s.advanceClock(missedAfter + time.Second)
	expectState(Missed, false)
	must(t, a.Withdraw(ctx, epoch))
	s.advanceClock(missedAfter + time.Second)
	_, err = s.sendAdmin(AdminRequest{Remove: "shop"})
	must(t, err)
	expectError(t, a.Check(ctx), unknownCallerText)
	s.stop()
	s.start()
	if l := s.List(); len(l.Clusters) != 0 {
		t.Errorf("%+v", l)
	}
	for name, removed := range map[string]bool{"shop": true, "shpo": false} {
		if reply, err := s.sendAdmin(AdminRequest{Remove: name}); err == nil || reply.Unchanged != removed {
			t.Errorf("removing %s returned %+v, %v; want Unchanged %t", name, reply, err, removed)
		}
	}
}

// TestRestoredHardLinkDoesNotFreeAVote checks that restoring a backup made of hard links (cp -al) does not free
// a claimed vote, although such a backup keeps the inode and birth time of each file.
func TestRestoredHardLinkDoesNotFreeAVote(t *testing.T) {
	s, ctx := newTestServer(t), t.Context()
	p, file := s.addTestCluster("shop"), s.dir.recordPath("shop")
	a := p.openStore("node1")
	must(t, a.Offer(ctx, epoch))
	must(t, os.Link(file, file+".backup"))
	must(t, os.Chmod(file+".backup", 0o400))
	must(t, a.Claim(ctx, epoch, node1Claim))
	s.stop()
	must(t, os.Rename(file+".backup", file))
	s.start()
	if n, err := vote.ClaimIfFree(ctx, p.openStore("node2"), epoch, node2Claim); err != nil || n.IsHeldBy(node2Claim.By, node2Claim.Entry) {
		t.Errorf("Take by node2 = %+v, %v; want node2 not to get the vote that node1 holds", n, err)
	}
}

// TestOverruledInTurn checks the offers of a node whose term is below that of the node that it has overruled. They
// are refused only once a vote of the higher term has been discarded, and registering the cluster again ends that.
func TestOverruledInTurn(t *testing.T) {
	s, ctx := newTestServer(t), t.Context()
	p := s.addTestCluster("shop")
	a, b := p.openStore("node1"), p.openStore("node2")
	high, low := vote.NewEpoch(vote.MinOverruleTerm(2, true), 1), vote.NewEpoch(vote.MinOverruleTerm(2, false), 1)
	must(t, errors.Join(a.Offer(ctx, epoch), a.Withdraw(ctx, epoch), a.Offer(ctx, high), a.Claim(ctx, high, node1Claim)))
	for range 2 * maxVotes {
		must(t, b.Offer(ctx, low))
		low++
	}
	if got := s.List().Clusters[0].State; got != Ready {
		t.Errorf("the cluster is listed as %s although its current vote is free", got)
	}
	must(t, a.Withdraw(ctx, high))
	expectError(t, b.Offer(ctx, low), "overruled")

	_, err := s.sendAdmin(AdminRequest{Remove: "shop", Force: true})
	must(t, err)
	p.address = s.addTestCluster("shop").address
	must(t, p.openStore("node2").Offer(ctx, low))
}
