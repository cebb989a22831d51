package witnessd

import (
	"context"
	"crypto/tls"
	"errors"
	"hash/maphash"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote/witness"
)

// What anybody may use who reaches the port.
const (
	maxConns      = maxClusters*clusterConns + 500
	firstBytes    = 16 << 10         // for the handshake and the first request
	firstTimeout  = 10 * time.Second // the same
	silentTimeout = 2 * time.Minute  // between requests
)

// handshakeRate is for one address. All clusters may be behind one router, and come at once.
var handshakeRate = rate{every: 10 * time.Millisecond, burst: 2 * maxClusters}

// Serve answers nodes at a listener, and orders at a socket in the state directory, until ctx ends. It calls ready
// when both are open.
func (w *Witness) Serve(ctx context.Context, nodes net.Listener, ready func()) error {
	defer nodes.Close()
	w.listens, _ = nodes.Addr().(*net.TCPAddr)
	_ = os.Remove(socket(w.disk.path)) // of one that was killed: this one has the lock
	orders, err := net.Listen("unix", socket(w.disk.path))
	if err != nil {
		return err
	}
	config := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{witness.Protocol},
		Certificates:           []tls.Certificate{w.disk.cert},
		ClientAuth:             tls.RequireAnyClientCert, // it proves the key; no signer and no date counts
		SessionTicketsDisabled: true,
	}
	var paces [1024]pace // addresses share them by chance, so that there is no table to fill
	seed := maphash.MakeSeed()
	var wg sync.WaitGroup
	wg.Go(func() { w.accept(ctx, orders, func(net.Conn) bool { return true }, w.serveOrder) })
	ready()
	w.accept(ctx, control.LimitClients(nodes, maxConns, maxConns, source),
		func(c net.Conn) bool {
			return paces[maphash.Comparable(seed, source(c))%uint64(len(paces))].allow(handshakeRate, w.now())
		},
		func(c net.Conn) { w.serveNode(c, config) })
	wg.Wait()
	return nil
}

func source(c net.Conn) netip.Addr {
	at, _ := c.RemoteAddr().(*net.TCPAddr)
	return at.AddrPort().Addr()
}

// accept serves the connections that are welcome, and returns when ctx and all of them have ended.
func (w *Witness) accept(ctx context.Context, ln net.Listener, welcome func(net.Conn) bool, serve func(net.Conn)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	defer ln.Close()
	defer context.AfterFunc(ctx, func() { _ = ln.Close() })()
	for {
		c, err := ln.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			w.log.Warn("failed to accept a connection", "code", reason.ConnectionFailed, "error", err)
			time.Sleep(100 * time.Millisecond)
		case !welcome(c):
			_ = c.Close()
		default:
			wg.Go(func() {
				defer c.Close()
				defer context.AfterFunc(ctx, func() { _ = c.Close() })()
				serve(c)
			})
		}
	}
}

// metered is a connection of which only so much is read.
type metered struct {
	net.Conn
	left io.LimitedReader
}

func (m *metered) Read(b []byte) (int, error) { return m.left.Read(b) }

// serveNode answers the requests of one cluster, up to the first that fails.
func (w *Witness) serveNode(tcp net.Conn, config *tls.Config) {
	_ = tcp.SetDeadline(time.Now().Add(firstTimeout))
	meter := &metered{tcp, io.LimitedReader{R: tcp, N: firstBytes}}
	secure := tls.Server(meter, config)
	if secure.Handshake() != nil {
		return
	}
	cert := secure.ConnectionState().PeerCertificates[0]
	who := caller{pki.KeyHash(cert), ids.Node(cert.Subject.CommonName)}
	conn := witness.NewConn(secure)
	var q witness.Request
	if conn.Receive(&q) != nil {
		return
	}
	name := q.Name
	defer w.leave(tcp, name)
	for q.Name == name {
		note, err := w.answer(tcp, who, q)
		if err != nil {
			_ = conn.Send(witness.Response{Error: err.Error()})
			return
		}
		_ = tcp.SetDeadline(time.Now().Add(silentTimeout))
		meter.left.N, q = 2*witness.MaxLine, witness.Request{}
		if conn.Send(witness.Response{Note: note}) != nil || conn.Receive(&q) != nil {
			return
		}
	}
}
