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

func TestContract(t *testing.T) {
	votetest.Contract(t, 25, serve(t).pair("shop").open)
}

func TestNeighboursAreApart(t *testing.T) {
	s, ctx := serve(t), t.Context()
	shop, mail := s.pair("shop"), s.pair("mail")
	must(t, shop.open("node1").Offer(ctx, epoch))
	_, err := vote.Take(ctx, mail.open("node1"), epoch, first)
	must(t, err)
	looks(t, mail.open("node2"), epoch, vote.StoredState{})

	late := *mail
	late.at = shop.at
	fails(t, late.open("node1").Claim(ctx, epoch, first), unknownToIt) // a token that is spent
	late.ca.ClusterID = shop.ca.ClusterID
	fails(t, late.open("node1").Withdraw(ctx, epoch), unknownToIt)
	fails(t, shop.knowing("node3", 9, "node1", "node3").Check(ctx), unknownToIt) // the CA's word makes no node
	looks(t, shop.open("node2"), epoch, free)

	s.pair("unused")
	for _, name := range []string{"unused", "missing", "../shop"} {
		late.at.Name = name
		fails(t, late.open("node1").Check(ctx), unknownToIt)
	}
	late.at = serve(t).pair("shop").at
	late.at.Port = shop.at.Port
	fails(t, late.open("node1").Check(ctx), "key does not match")
}

func TestNodesComeAndGo(t *testing.T) {
	s, ctx := serve(t), t.Context()
	old := s.pair("shop")
	p := s.pair("shop") // the first line was lost
	fails(t, old.open("node1").Check(ctx), unknownToIt)
	fails(t, p.knowing("node2", 0).Check(ctx), "has read the cluster's Raft log")
	must(t, p.knowing("node1", 3, "node1").Check(ctx))
	fails(t, p.knowing("node2", 5, "node1", "node2").Check(ctx), unknownToIt)
	must(t, p.knowing("node1", 5, "node1", "node2").Offer(ctx, epoch))
	must(t, p.knowing("node1", 3, "node1").Check(ctx)) // while it reads its log again
	rebooted := p.knowing("node2", 0)
	looks(t, rebooted, epoch, free)

	must(t, p.knowing("node1", 8, "node1", "node3").Check(ctx))
	fails(t, rebooted.Claim(ctx, epoch, second), unknownToIt) // over the connection that it had
	s.stop()
	s.start()
	fails(t, p.knowing("node2", 99, "node1", "node2").Check(ctx), unknownToIt)
	must(t, p.knowing("node1", 5, "node1", "node2").Check(ctx))
	looks(t, p.knowing("node3", 0), epoch, free)
}

func TestLooksWriteNothing(t *testing.T) {
	s := serve(t)
	p := s.pair("shop")
	must(t, p.open("node1").Offer(t.Context(), epoch))
	must(t, p.open("node2").Check(t.Context()))
	before, err := os.ReadFile(s.disk.file("shop"))
	must(t, err)
	for i, n := range votetest.Nodes {
		store := p.knowing(n, uint64(10+i), "node2", "node1")
		looks(t, store, epoch, free)
		must(t, store.Check(t.Context()))
	}
	if after, err := os.ReadFile(s.disk.file("shop")); err != nil || string(after) != string(before) { // each write has another seal
		t.Errorf("%s, before: %s (%v)", after, before, err)
	}
}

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
			s, ctx := serve(t), t.Context()
			p, file := s.pair("shop"), s.disk.file("shop")
			a := p.open("node1")
			must(t, a.Offer(ctx, epoch))
			backup, err := os.ReadFile(file)
			must(t, errors.Join(err, os.Link(file, file+".same"), a.Claim(ctx, epoch, first)))
			s.stop()
			must(t, restore(file, backup))
			s.start()
			if n, err := vote.Take(ctx, p.open("node2"), epoch, second); err != nil || n != (vote.StoredState{}) {
				t.Fatalf("%s: the other node finds %+v, %v", name, n, err)
			}
			fails(t, a.Offer(ctx, epoch), "is obsolete")
			must(t, a.Offer(ctx, epoch+1))
			s.stop()
			s.start()
			looks(t, a, epoch+1, free)
		})
	}
}

func TestDamageStopsOneCluster(t *testing.T) {
	s, ctx := serve(t), t.Context()
	shop, mail := s.pair("shop"), s.pair("mail")
	must(t, mail.open("node1").Offer(ctx, epoch))
	_, err := Open(s.dir, slog.New(slog.DiscardHandler))
	fails(t, err, "cannot lock")
	s.stop()
	must(t, os.Truncate(s.disk.file("shop"), 9))
	s.start()
	looks(t, mail.open("node2"), epoch, free)
	fails(t, shop.open("node1").Check(ctx), unknownToIt)
	if l := s.List(); l.Fine() || l.Clusters[1].State != Damaged {
		t.Errorf("%+v", l)
	}
	_, err = s.order(Order{Remove: "shop"})
	must(t, err)
	must(t, s.pair("shop").open("node1").Check(ctx))
}

func TestClaimThatIsNotWrittenIsNotRead(t *testing.T) {
	s, ctx := serve(t), t.Context()
	a, file := s.pair("shop").open("node1"), s.disk.file("shop")
	must(t, a.Offer(ctx, epoch))
	must(t, errors.Join(os.Remove(file), os.Mkdir(file, 0o700)))
	fails(t, a.Claim(ctx, epoch, first), "cannot write")
	looks(t, a, epoch, free)
	fails(t, a.Check(ctx), "cannot write")
	if s.List().Fine() {
		t.Error("the list is fine")
	}
	must(t, os.Remove(file))
	must(t, a.Check(ctx))
	if l := s.List(); !l.Fine() {
		t.Errorf("%+v", l)
	}
}

func TestWritesAreBounded(t *testing.T) {
	s, ctx := serve(t), t.Context()
	a, neighbour := s.pair("shop").open("node1"), s.pair("mail").open("node1")
	must(t, errors.Join(a.Offer(ctx, epoch), a.Claim(ctx, epoch, first)))
	last := epoch + vote.Epoch(writeRate.burst) - 1
	for e := epoch + 1; e <= last; e++ {
		must(t, a.Offer(ctx, e))
	}
	fails(t, a.Offer(ctx, last+1), "far more requests")
	must(t, neighbour.Offer(ctx, epoch))
	must(t, a.Claim(ctx, last, first))
	looks(t, a, last, byFirst)
	s.pass(writeRate.every)
	must(t, a.Offer(ctx, last+1))

	looks(t, a, epoch, vote.StoredState{})
	fails(t, a.Offer(ctx, epoch), "is obsolete")
	if r, _, err := s.disk.read("shop"); err != nil || len(r.Votes) != maxVotes {
		t.Errorf("%d votes are kept (%v)", len(r.Votes), err)
	}
}

func TestRequestsAreBounded(t *testing.T) {
	s, ctx := serve(t), t.Context()
	a, neighbour := s.pair("shop").open("node1"), s.pair("mail").open("node1")
	for range requestRate.burst {
		_, err := a.Offered(ctx, epoch)
		must(t, err)
	}
	fails(t, a.Check(ctx), "far more requests")
	must(t, neighbour.Check(ctx))
	s.pass(time.Second)
	must(t, a.Check(ctx))
}

// dial is a connection of node1, and a request for it.
func (p *pair) dial(at string) (*tls.Conn, witness.Request) {
	id := p.nodes["node1"]
	config := id.ClientConfig("node1", witness.Protocol)
	config.VerifyConnection = nil
	c, err := tls.Dial("tcp", at, config)
	must(p.t, err)
	p.t.Cleanup(func() { _ = c.Close() })
	return c, witness.Request{Name: p.at.Name, Token: p.at.Token[:], Cluster: p.ca.ClusterID, Keys: []string{id.KeyHash}, Op: witness.OpLook}
}

func ask(c net.Conn, q witness.Request) error {
	var a witness.Response
	if err := errors.Join(witness.NewConn(c).Send(q), witness.NewConn(c).Receive(&a)); err != nil {
		return fmt.Errorf("closed: %w", err)
	}
	if a.Error != "" {
		return errors.New(a.Error)
	}
	return nil
}

func TestConnectionsAreBounded(t *testing.T) {
	s := serve(t)
	shop := s.pair("shop")
	neighbour, its := s.pair("mail").dial(s.at)
	must(t, ask(neighbour, its))
	oldest, q := shop.dial(s.at)
	must(t, ask(oldest, q))
	for range clusterConns {
		c, _ := shop.dial(s.at)
		must(t, ask(c, q))
	}
	wait.Until(t, time.Minute, "the oldest connection is closed", func() bool { return ask(oldest, q) != nil })

	c, long := shop.dial(s.at)
	long.Op = witness.Op(strings.Repeat("x", witness.MaxLine))
	fails(t, ask(c, long), "closed")
	c, long = shop.dial(s.at)
	long.Keys = strings.Fields(strings.Repeat("ab ", 17))
	fails(t, ask(c, long), "does not identify a valid cluster")

	// The clock stands, so this address has used up its handshakes after so many; they are closed without a byte.
	var last net.Conn
	for range handshakeRate.burst {
		c, err := net.Dial("tcp", s.at)
		must(t, err)
		defer c.Close()
		last = c
	}
	must(t, last.SetReadDeadline(time.Now().Add(time.Minute)))
	if _, err := last.Read(make([]byte, 1)); err != io.EOF {
		t.Fatalf("one connection too many: %v", err)
	}
	fails(t, shop.open("node1").Check(t.Context()), "does not respond")
	must(t, ask(neighbour, its))
	s.pass(time.Second)
	must(t, shop.open("node1").Check(t.Context()))
}

// router passes connections on, up to the one that it is told to forget: that one's answers it drops.
func router(t *testing.T, to string, forgotten *atomic.Int32) uint16 {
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
					if n > forgotten.Load() {
						_, _ = in.Write(b[:size])
					}
				}
			}()
		}
	}()
	return uint16(ln.Addr().(*net.TCPAddr).Port)
}

func TestAnswersThatAreLost(t *testing.T) {
	t.Parallel()
	s, ctx := serve(t), wait.Context(t, time.Minute)
	var forgotten atomic.Int32
	p := s.pair("shop")
	p.at.Port = router(t, s.at, &forgotten)
	a := p.open("node1")
	must(t, a.Offer(ctx, epoch))

	forgotten.Store(1)
	short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	fails(t, a.Claim(short, epoch, first), "does not respond")
	must(t, a.Claim(ctx, epoch, first))

	forgotten.Store(2)
	time.Sleep(2100 * time.Millisecond) // the connection rests, as between two looks
	if n, err := vote.Take(ctx, a, epoch, first); err != nil || n != byFirst {
		t.Errorf("%+v, %v", n, err)
	}
}

func TestList(t *testing.T) {
	s, ctx := serve(t), t.Context()
	is := func(want State, removable bool) {
		t.Helper()
		l := s.List()
		if l.Clusters[0].State != want || l.Fine() == (want == Missed) {
			t.Fatalf("%+v, want %s", l, want)
		}
		if !removable {
			_, err := s.order(Order{Remove: "shop"})
			fails(t, err, "--force")
		}
	}
	p := s.pair("shop")
	a := p.open("node1")
	is(Unused, true)
	must(t, a.Check(ctx))
	is(NoOffer, false)
	_, err := s.order(Order{Add: "shop"})
	fails(t, err, "already exists on this witness")
	must(t, errors.Join(a.Offer(ctx, epoch), p.open("node2").Check(ctx)))
	is(Ready, false)
	s.stop()
	s.start()
	is(Awaited, false)
	s.pass(missedAfter + time.Second)
	is(Missed, true)
	must(t, a.Claim(ctx, epoch, first))
	is(Alone, false)
	var metrics strings.Builder
	s.List().metrics(&metrics)
	for _, want := range []string{`state{name="shop",state="alone"} 1`, `node="node1",key="` + p.nodes["node1"].KeyHash + `"} 0`, `node="node2",key="` + p.nodes["node2"].KeyHash + `"} 1`} {
		if !strings.Contains(metrics.String(), want) {
			t.Errorf("no %s in:\n%s", want, &metrics)
		}
	}
	s.pass(missedAfter + time.Second)
	is(Missed, false)
	must(t, a.Withdraw(ctx, epoch))
	s.pass(missedAfter + time.Second)
	_, err = s.order(Order{Remove: "shop"})
	must(t, err)
	fails(t, a.Check(ctx), unknownToIt)
	s.stop()
	s.start()
	if l := s.List(); len(l.Clusters) != 0 {
		t.Errorf("%+v", l)
	}
}

// A backup made of hard links (cp -al) keeps the inode and the birth time of each file.
func TestRestoredHardLinkDoesNotFreeAVote(t *testing.T) {
	s, ctx := serve(t), t.Context()
	p, file := s.pair("shop"), s.disk.file("shop")
	a := p.open("node1")
	must(t, a.Offer(ctx, epoch))
	must(t, os.Link(file, file+".backup"))
	must(t, os.Chmod(file+".backup", 0o400))
	must(t, a.Claim(ctx, epoch, first))
	s.stop()
	must(t, os.Rename(file+".backup", file))
	s.start()
	if n, err := vote.Take(ctx, p.open("node2"), epoch, second); err != nil || n.IsHeldBy(second.By, second.Entry) {
		t.Errorf("node1 has the vote, and node2 got %+v, %v", n, err)
	}
}
