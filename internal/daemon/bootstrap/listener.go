package bootstrap

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/decide"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
	"github.com/picket-ha/picket/internal/daemon/members"
)

const (
	// watchTime is how long a seed listens for heartbeats before a cluster may be founded. It covers three
	// heartbeats of the slowest timing profile.
	watchTime = 1500 * time.Millisecond
	// heartbeatMemory is how long a heartbeat prevents a founding.
	heartbeatMemory = 5 * time.Second
)

// listener answers the queries of the other seeds while this machine is blank. It also watches the heartbeat port,
// to which the surviving nodes of an earlier cluster keep sending.
type listener struct {
	link    config.Link
	paths   config.Paths
	started time.Time
	closers []func() error

	mu      sync.Mutex
	machine decide.Machine
	secret  secret.Secret
	heard   netip.Addr
	heardAt time.Time
}

// listen starts to answer on the given link that this machine is m. It uses the daemon's own transport, and
// therefore its limits on unauthenticated connections, with a certificate that nobody verifies.
func listen(link config.Link, port int, paths config.Paths, m decide.Machine, s secret.Secret) (*listener, error) {
	l := &listener{link: link, paths: paths, started: time.Now(), machine: m, secret: s}
	if err := l.open(netip.AddrPortFrom(link.Addr, uint16(port))); err != nil {
		l.close()
		return nil, fmt.Errorf("cannot listen for the other seeds: %w", err)
	}
	return l, nil
}

func (l *listener) open(at netip.AddrPort) error {
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
	if err != nil {
		return err
	}
	var watching sync.WaitGroup
	watching.Go(func() { l.watchHeartbeats(udp) })
	l.closers = append(l.closers, func() error { defer watching.Wait(); return udp.Close() })
	// The mesh would retry silently if another program had the port.
	probe, err := net.Listen("tcp", at.String())
	if err != nil {
		return err
	}
	_ = probe.Close()
	id, err := newThrowawayIdentity()
	if err != nil {
		return err
	}
	m, err := mesh.New(mesh.Options{Self: id.Node, Identity: id, Port: at.Port(), Links: []mesh.Link{{Interface: l.link.Interface, Addr: at.Addr()}}})
	if err != nil {
		return err
	}
	l.closers = append(l.closers, m.Close)
	server, err := mesh.ServeJoin(m, l.respond)
	if err != nil {
		return err
	}
	l.closers = append(l.closers, server.Close)
	return nil
}

func newThrowawayIdentity() (*pki.Identity, error) {
	const name = "bootstrap"
	now := time.Now()
	ca, err := pki.NewClusterCA(name, now)
	if err != nil {
		return nil, err
	}
	key, csr, err := pki.NewNodeKey(name)
	if err != nil {
		return nil, err
	}
	cert, err := ca.SignNode(csr, name, pki.RoleMember, now, pki.NodeLife)
	if err != nil {
		return nil, err
	}
	return pki.NewIdentity(cert, key, ca.Cert)
}

// close releases the ports. No answer is sent after it returns.
func (l *listener) close() {
	for _, c := range l.closers {
		_ = c() // Nothing is buffered, so nothing can be lost.
	}
}

func (l *listener) watchHeartbeats(conn *net.UDPConn) {
	packet := make([]byte, wire.MaxPacket)
	for {
		n, from, err := conn.ReadFromUDPAddrPort(packet)
		if err != nil {
			return
		}
		if wire.LooksLikePacket(packet[:n]) {
			l.mu.Lock()
			l.heard, l.heardAt = from.Addr().Unmap(), time.Now()
			l.mu.Unlock()
		}
	}
}

// update replaces the machine and the secret with which the listener answers.
func (l *listener) update(m decide.Machine, s secret.Secret) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.machine, l.secret = m, s
}

// describe returns the machine together with the result of the watch for heartbeats, and the secret.
func (l *listener) describe() (decide.Machine, secret.Secret) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.machine
	m.Watched = time.Since(l.started) >= watchTime
	if time.Since(l.heardAt) < heartbeatMemory {
		m.Heard = l.heard
	}
	return m, l.secret
}

func (l *listener) respond(ctx context.Context, _ netip.AddrPort, body []byte) ([]byte, error) {
	req, ok := decodeRequest(body)
	if !ok {
		return nil, &mesh.RemoteError{Code: mesh.CodeBusy, Msg: "this machine is not a cluster node yet"}
	}
	binding, err := req.verify(ctx)
	if err != nil {
		return nil, err
	}
	m, s := l.describe()
	switch {
	case req.Key != s.Key:
		return nil, &mesh.RemoteError{Code: codeOtherSecret, Msg: "this machine has a different secret"}
	case members.HasNodeFiles(l.paths): // Somebody has run picket init or picket join in the meantime.
		return nil, &mesh.RemoteError{Code: codeNotAccepted, Msg: "its daemon is not running yet"}
	}
	if body, err = json.Marshal(m); err != nil {
		return nil, err
	}
	return json.Marshal(reply{Body: body, Proof: s.Sign(secret.Reply, binding, body)})
}
