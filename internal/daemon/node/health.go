package node

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/api/health"
	"github.com/picket-ha/picket/resources/deadline"
)

// healthParts holds the health endpoint and what it needs from the operating system.
type healthParts struct {
	endpoint *health.Endpoint

	mu       sync.Mutex
	listener *net.TCPListener // nil unless the endpoint is listening
}

// createHealthEndpoint creates the health endpoint. Every node has one, even if it does not listen, because the replicas on
// other nodes depend on the leases that the core publishes to it.
func (n *Node) createHealthEndpoint() {
	n.health.endpoint = health.New(health.Options{
		Self:    n.self,
		Session: n.session,
		Shadow:  n.ca.Shadow,
		Clock:   BootClock,
		State:   n.replica.State,
		Replica: func(id ids.Resource) health.Replica { return n.resourceReplicas.Health(id) },
		Refused: func(e core.BalancerRefused) { n.driver.TryPost(e) },
		WriteBefore: func(at time.Duration, c net.Conn, b []byte) bool {
			err := deadline.WriteConn(at, c, b)
			return err == nil || errors.Is(err, io.ErrShortWrite)
		},
	})
}

// watchReplicaHealth starts the tasks that follow the lag of the local replicas, for the health endpoint and for read groups.
func (n *Node) watchReplicaHealth() {
	n.lifecycle.Go("replica lag polls", func(ctx context.Context) error { return n.resourceReplicas.RunLagPolls(ctx, n.conf.Health.IsValid()) })
	n.lifecycle.Go("read group reports", n.resourceReplicas.RunReadReports)
}

// serveHealth answers the health checks of load balancers if the node configuration enables that.
func (n *Node) serveHealth() {
	inherited := n.opt.HealthSocket
	if !n.conf.Health.IsValid() {
		if inherited != nil {
			inherited.Close()
		}
		return
	}
	listen := func() (net.Listener, error) {
		if f := inherited; f != nil {
			inherited = nil
			if ln, err := adoptListener(f, n.conf.Health); err == nil {
				return ln, nil
			}
		}
		return net.Listen("tcp", n.conf.Health.String())
	}
	n.listenAndServeWithRetry("health", listen, func(ctx context.Context, ln net.Listener) error {
		n.log.Info("serving the health endpoint", "url", "http://"+ln.Addr().String()+"/groups/GROUP")
		n.health.setListener(ln.(*net.TCPListener))
		defer n.health.setListener(nil)
		return n.health.endpoint.Serve(ctx, ln)
	})
}

// adoptListener turns an inherited socket into a listener, provided that it listens on addr. It closes f.
func adoptListener(f *os.File, addr netip.AddrPort) (net.Listener, error) {
	defer f.Close()
	ln, err := net.FileListener(f)
	if err != nil {
		return nil, err
	}
	if at, ok := ln.Addr().(*net.TCPAddr); ok && at.Port == int(addr.Port()) &&
		(at.AddrPort().Addr().Unmap() == addr.Addr().Unmap() || at.IP.IsUnspecified() && addr.Addr().IsUnspecified()) {
		return ln, nil
	}
	return nil, errors.Join(errors.New("the inherited socket has another address"), ln.Close())
}

func (h *healthParts) setListener(ln *net.TCPListener) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.listener = ln
}

// HealthSocketForReload returns a new descriptor for the listening socket of the health endpoint, which the next process
// takes as Options.HealthSocket. The kernel then queues the checks that arrive in between instead of refusing them. It
// returns -1 if there is no such socket, or if the reload changes its address. Call it after Reloader.Prepare.
func (n *Node) HealthSocketForReload() int {
	n.health.mu.Lock()
	defer n.health.mu.Unlock()
	dup := -1
	if n.health.listener == nil || n.Reload.next.Health != n.conf.Health {
		return dup
	}
	if raw, err := n.health.listener.SyscallConn(); err == nil {
		// Without the descriptor, the next process opens a new socket.
		_ = raw.Control(func(fd uintptr) { dup, _ = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 3) })
	}
	return dup
}

// localHealthEndpoint describes the health endpoint for picket doctor, or returns nil if it is disabled.
func (n *Node) localHealthEndpoint() *control.LocalHealthEndpoint {
	if !n.conf.Health.IsValid() {
		return nil
	}
	s := n.replica.State()
	root, _ := health.RootGroup(&s.Config)
	out := &control.LocalHealthEndpoint{Addr: n.conf.Health.String(), Problem: n.listenerFailures.cause("health"), RootGroup: string(root), Serving: []string{}}
	for _, g := range n.health.endpoint.Serving().Groups {
		if g.Serves(BootClock()) && !n.ca.Shadow {
			out.Serving = append(out.Serving, string(g.Name))
		}
	}
	return out
}
