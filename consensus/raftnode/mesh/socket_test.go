package mesh

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestSegmentSizeIsLimited checks that segments are limited in both directions if either end sets the limit,
// which also covers a peer that runs an older version without it.
func TestSegmentSizeIsLimited(t *testing.T) {
	l := newTCPLab(t)
	a, b := l.peers["node1"], l.peers["node2"]
	checkSegmentSize := func(what string, c net.Conn) {
		t.Helper()
		i, err := asSocket(c).TCPInfo()
		if err != nil {
			t.Fatal(err)
		}
		if i.Snd_mss > maxSegmentSize {
			t.Errorf("%s sends segments of %d bytes, too large for a path MTU of 1280", what, i.Snd_mss)
		}
	}
	ln, err := b.ListenerFor(ALPNRaft)
	if err != nil {
		t.Fatal(err)
	}
	c, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNRaft)
	if err != nil {
		t.Fatal(err)
	}
	in, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	checkSegmentSize("who dials", c.(*Conn).raw)
	checkSegmentSize("who listens", in.(*Conn).raw)

	older, err := net.Dial("tcp", l.addr("node2", 0).String())
	if err != nil {
		t.Fatal(err)
	}
	defer older.Close()
	checkSegmentSize("an older node that dials", older)

	link, addr := a.opts.Links[0], l.addr("node1", 0).Addr().String()
	plain, err := net.Listen("tcp", net.JoinHostPort(addr, "0"))
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	out, err := a.dialTCP(wait.Context(t, 5*time.Second), link, addrOf(plain.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	accepted, err := plain.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	checkSegmentSize("an older node that listens", accepted)
}

// TestKernelAcknowledgesForBusyPeer checks that TCP_INFO shows the peer's kernel acknowledging a handshake to
// which its daemon does not respond. The tests in virtual time assume this of their network.
func TestKernelAcknowledgesForBusyPeer(t *testing.T) {
	l := newTCPLab(t)
	a := l.peers["node1"]
	l.peers["node2"].Close()
	unresponsive, err := l.listen(l.addr("node2", 0))
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { _, _ = a.DialLink(ctx, "node2", "a", ALPNRaft) })
	in, err := unresponsive.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if _, err := in.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	target := path{peer: "node2", link: "a"}
	wait.Until(t, 30*time.Second, "the hello is acknowledged", func() bool {
		unacked, _ := a.socketsWithUnackedData(target)
		return len(unacked) == 0 && a.isHandshakeProgressing(target)
	})
}
