// Package routing asks the node's routing daemon, BIRD or FRR, whether it advertises a route with BGP. It sends only
// "show" commands to the daemon's control socket, and never changes the daemon's configuration or routes.
package routing

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
)

// defaultSockets lists the paths at which the packages of BIRD and FRR create their control sockets.
var defaultSockets = []string{"/run/bird/bird.ctl", "/run/bird.ctl", "/run/frr/bgpd.vty"}

// maxOutput bounds the number of bytes that are read from one connection. A session takes about 3 kB.
const maxOutput = 8 << 20

// maxDialInterval is the longest pause between two attempts to connect to a busy daemon.
const maxDialInterval = 20 * time.Millisecond

// ErrNotRunning is wrapped by the error from Connect if no daemon listens on the socket.
var ErrNotRunning = errors.New("no routing daemon is running")

// Session describes a configured BGP session.
type Session struct {
	// Name identifies the session to the daemon. It is the name of the protocol in BIRD, and the neighbor in FRR.
	Name string
	// State is the state of the BGP state machine (RFC 4271 8.2.2), as the daemon words it.
	State string
	// IPv4 and IPv6 are set if the session can currently carry unicast routes of that family.
	IPv4, IPv6 bool
	// HoldTime is the negotiated time after which the peer considers a silent node down.
	HoldTime time.Duration
	// BFD is set if a BFD session with the peer is up.
	BFD bool
	// GracefulRestart is set if the node has asked the peer to keep its routes when the session is lost (RFC 4724).
	GracefulRestart bool
}

// Carries reports whether the session is established and can carry a route to addr.
func (s Session) Carries(addr netip.Addr) bool {
	return s.State == "Established" && (addr.Is4() && s.IPv4 || addr.Is6() && s.IPv6)
}

// Daemon queries a routing daemon over one connection.
type Daemon interface {
	// Name returns "BIRD" or "FRR".
	Name() string
	// Sessions returns the configured BGP sessions.
	Sessions() ([]Session, error)
	// Advertises reports whether the daemon originates a route to p and sends it on at least one session. sessions is
	// the result of Sessions.
	Advertises(p netip.Prefix, sessions []Session) (bool, error)
}

// Connect connects to the control socket at path, or to the first default socket on which a daemon listens if path
// is empty. A path that ends in ".vty" belongs to FRR, and any other to BIRD. The connection is closed when ctx ends,
// which also interrupts a query.
func Connect(ctx context.Context, path string) (Daemon, error) {
	paths := defaultSockets
	if path != "" {
		paths = []string{path}
	}
	for _, path := range paths {
		conn, err := dial(ctx, path)
		if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED) {
			continue
		}
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		c := connection{bufio.NewReader(io.LimitReader(conn, maxOutput)), conn}
		if strings.HasSuffix(path, ".vty") {
			return frr{c}, nil
		}
		return greetBIRD(c)
	}
	return nil, fmt.Errorf("%w (nothing listens on %s)", ErrNotRunning, strings.Join(paths, ", "))
}

// dial connects to a Unix socket, and waits for as long as its listen queue is full. Both daemons queue only a few
// connections, so that happens when many addresses start together, and after a few queries to a daemon that hangs.
func dial(ctx context.Context, path string) (net.Conn, error) {
	for delay := time.Millisecond; ; delay = min(2*delay, maxDialInterval) {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
		if !errors.Is(err, syscall.EAGAIN) {
			return conn, err
		}
		if !bounded.Sleep(ctx, delay) {
			return nil, ctx.Err()
		}
	}
}

// connection is an open control socket.
type connection struct {
	*bufio.Reader
	io.Writer
}

// isPlainName reports whether a name that came from a daemon can be put into a command or a message as it is.
func isPlainName(name string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.:-"
	return name != "" && len(name) <= 64 && strings.Trim(name, allowed) == ""
}
