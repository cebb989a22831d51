package witnessd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/internal/api/server"
)

// These limits apply to every client that can reach the port.
const (
	maxConns             = maxClusters*maxConnsPerCluster + 500
	firstRequestMaxBytes = 16 << 10         // for the handshake and the first request together
	firstRequestTimeout  = 10 * time.Second // for the handshake and the first request together
	idleTimeout          = 2 * time.Minute  // between requests
)

// handshakeRate limits the handshakes from one IP address. The burst is large because all clusters may be
// behind one router and connect at the same time.
var handshakeRate = rateLimit{interval: 10 * time.Millisecond, burst: 2 * maxClusters}

// Serve serves cluster nodes on the given listener, and administrative requests on a socket in the state
// directory, until ctx is done. It calls ready once both are listening.
func (w *Witness) Serve(ctx context.Context, nodes net.Listener, ready func()) error {
	defer nodes.Close()
	w.listenAddr, _ = nodes.Addr().(*net.TCPAddr)
	// This process holds the lock, so an existing socket is left over from a killed server.
	_ = os.Remove(adminSocketPath(w.dir.path))
	admin, err := net.Listen("unix", adminSocketPath(w.dir.path))
	if err != nil {
		return err
	}
	config := &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   []string{witness.Protocol},
		Certificates: []tls.Certificate{w.dir.cert},
		// The certificate only proves the key. Its issuer and validity period are ignored.
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
	}
	var limiters [1024]limiter // Addresses are hashed onto a fixed set of limiters, so that clients cannot fill a table.
	seed := maphash.MakeSeed()
	var wg sync.WaitGroup
	wg.Go(func() { w.acceptLoop(ctx, admin, func(net.Conn) bool { return true }, w.serveAdmin) })
	ready()
	w.acceptLoop(ctx, server.LimitClients(nodes, maxConns, maxConns, remoteIP),
		func(c net.Conn) bool {
			return limiters[maphash.Comparable(seed, remoteIP(c))%uint64(len(limiters))].allow(handshakeRate, w.now())
		},
		func(c net.Conn) { w.serveNode(c, config) })
	wg.Wait()
	return nil
}

func remoteIP(c net.Conn) netip.Addr {
	at, _ := c.RemoteAddr().(*net.TCPAddr)
	return at.AddrPort().Addr()
}

// acceptLoop calls serve in a new goroutine for each connection that allow accepts, and closes the others. It
// returns when ctx is done and all connections have ended.
func (w *Witness) acceptLoop(ctx context.Context, ln net.Listener, allow func(net.Conn) bool, serve func(net.Conn)) {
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
		case !allow(c):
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

// limitedConn is a connection from which only a limited number of bytes can be read.
type limitedConn struct {
	net.Conn
	limit io.LimitedReader
}

func (m *limitedConn) Read(b []byte) (int, error) { return m.limit.Read(b) }

// serveNode serves the requests on a node's connection. It returns after the first request that fails or that
// names a different cluster.
func (w *Witness) serveNode(tcp net.Conn, config *tls.Config) {
	_ = tcp.SetDeadline(time.Now().Add(firstRequestTimeout))
	meter := &limitedConn{tcp, io.LimitedReader{R: tcp, N: firstRequestMaxBytes}}
	secure := tls.Server(meter, config)
	if secure.Handshake() != nil {
		return
	}
	cert := secure.ConnectionState().PeerCertificates[0]
	peer := caller{pki.KeyHash(cert), ids.Node(cert.Subject.CommonName)}
	conn := witness.NewConn(secure)
	var req witness.Request
	if conn.Receive(&req) != nil {
		return
	}
	name := req.Name
	defer w.releaseConn(tcp, name)
	for req.Name == name {
		stored, err := w.handleRequest(tcp, peer, req)
		if err != nil {
			_ = conn.Send(witness.Response{Error: err.Error()})
			return
		}
		_ = tcp.SetDeadline(time.Now().Add(idleTimeout))
		meter.limit.N, req = 2*witness.MaxLine, witness.Request{}
		if conn.Send(witness.Response{Note: stored}) != nil || conn.Receive(&req) != nil {
			return
		}
	}
}

// ServeStatusPage serves a read-only status page over HTTP until ctx is done. It serves the text that render returns
// at /, and Prometheus metrics at /metrics.
func (w *Witness) ServeStatusPage(ctx context.Context, ln net.Listener, render func(List) string) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(out http.ResponseWriter, _ *http.Request) {
		out.Header().Set("Content-Type", "text/plain; charset=utf-8")
		out.Header().Set("Refresh", "10")
		_, _ = io.WriteString(out, render(w.List()))
	})
	mux.HandleFunc("GET /metrics", func(out http.ResponseWriter, _ *http.Request) {
		out.Header().Set("Content-Type", server.MetricsType)
		w.List().writeMetrics(out)
	})
	srv := &http.Server{Handler: mux, ReadTimeout: firstRequestTimeout, WriteTimeout: firstRequestTimeout, MaxHeaderBytes: firstRequestMaxBytes}
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	_ = srv.Serve(server.LimitConnections(ln, 8))
}

// writeMetrics writes the list in the Prometheus text format.
func (l List) writeMetrics(out io.Writer) {
	const head = "# HELP picket_witness_%s %s\n# TYPE picket_witness_%[1]s gauge\n"
	number := map[bool]int{true: 1}
	fmt.Fprintf(out, head, "writable", "Whether the witness server can write vote claims to disk.")
	fmt.Fprintln(out, "picket_witness_writable", number[l.Trouble == ""])
	fmt.Fprintf(out, head, "cluster_state", "Always 1; the state label is the state that picket witness list shows.")
	for _, c := range l.Clusters {
		fmt.Fprintf(out, "picket_witness_cluster_state{name=%q,state=%q} 1\n", c.Name, c.State)
	}
	fmt.Fprintf(out, head, "node_missed", "Whether the node has not contacted the witness server for a minute.")
	for _, c := range l.Clusters {
		for _, n := range c.Nodes {
			fmt.Fprintf(out, "picket_witness_node_missed{name=%q,node=%q,key=%q} %d\n", c.Name, n.Name, n.Key, number[n.Missed])
		}
	}
}

// rateLimit allows burst events at once, and then one event per interval.
type rateLimit struct {
	interval time.Duration
	burst    int
}

// limiter enforces a rateLimit. It stores the time until which the allowance has been used up.
type limiter struct{ usedUntil time.Time }

// allow reports whether an event at now is within the limit r, and counts the event if so.
func (p *limiter) allow(r rateLimit, now time.Time) bool {
	if p.usedUntil.Before(now) {
		p.usedUntil = now
	}
	if p.usedUntil.Sub(now) >= time.Duration(r.burst)*r.interval {
		return false
	}
	p.usedUntil = p.usedUntil.Add(r.interval)
	return true
}
