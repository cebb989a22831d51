// Package ping probes the cluster's ping nodes with ICMP echo requests (RFC 792, RFC 4443 section 4.1). It
// supports IPv4 and IPv6, and sends either through a given NIC or according to the routing table.
//
// The result is one node's view of the clients' network. The package draws no conclusions from it. The leader
// does that by comparing the views of all nodes.
package ping

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// Limits of a configuration.
const (
	MaxTargets = 16 // maximum number of ping nodes
	MaxAddrs   = 8  // maximum number of addresses per ping node
	// maxPending is the maximum number of unanswered requests that are remembered per address.
	maxPending = 64
	// minTickInterval is the minimum time between two ticks of the tracker.
	minTickInterval = 5 * time.Millisecond
)

// Target is a ping node. It is reachable as long as any of its addresses replies.
type Target struct {
	Name  string
	Addrs []netip.Addr // 1 to MaxAddrs; link-local IPv6 requires Config.Interface
}

// Config specifies the ping nodes and how to probe them.
type Config struct {
	Targets []Target // at most MaxTargets
	// Interface is the NIC through which all requests are sent and all replies must arrive (SO_BINDTODEVICE in
	// socket(7)). If it is empty, the routing table chooses the NIC.
	Interface string
	// Interval is the time between two requests to an address. Timeout is how long a reply remains valid,
	// measured from the moment at which its request was sent. A ping node becomes unreachable that long after
	// the last request that it answered, but never sooner than 2.5 intervals after it.
	Interval, Timeout time.Duration
}

// Equal reports whether c and o are the same configuration.
func (c Config) Equal(o Config) bool {
	return c.Interface == o.Interface && c.Interval == o.Interval && c.Timeout == o.Timeout &&
		slices.EqualFunc(c.Targets, o.Targets, func(a, b Target) bool { return a.Name == b.Name && slices.Equal(a.Addrs, b.Addrs) })
}

func (c Config) validate() error {
	if len(c.Targets) > MaxTargets {
		return fmt.Errorf("ping: %d ping nodes given, but the limit is %d", len(c.Targets), MaxTargets)
	}
	for _, t := range c.Targets {
		if len(t.Addrs) == 0 || len(t.Addrs) > MaxAddrs {
			return fmt.Errorf("ping: ping node %s has %d addresses, but must have 1 to %d", t.Name, len(t.Addrs), MaxAddrs)
		}
	}
	if len(c.Targets) > 0 && (c.Interval <= 0 || c.Timeout < c.Interval) {
		return fmt.Errorf("ping: invalid interval %s or timeout %s: both must be positive, "+
			"and the timeout must not be shorter than the interval", c.Interval, c.Timeout)
	}
	return nil
}

// TargetView is the state of one ping node.
type TargetView struct {
	Name string
	// Known is false until the ping node has replied or has had enough time to do so. Reached is set if it is
	// currently reachable.
	Known, Reached bool
	// Age is the time since the newest answered request was sent, or -1 if none has been answered.
	Age time.Duration
	RTT time.Duration // round-trip time of that request, or -1
	// Addr is the address that answered that request.
	Addr netip.Addr
	// Err is the latest error from sending a request to an address that has not replied since. It is empty if
	// there is none, and while the ping node is reached.
	Err string
}

// View is this machine's view of all ping nodes, in the order of the configuration.
type View struct {
	Targets []TargetView
	// Err, if not empty, explains why the process cannot send any requests and how to fix that. No target is
	// Known in that case, because a lack of permission is not evidence of a network failure.
	Err string
}

// hasSameStatus reports whether v and o have the same Err and agree on which targets are known and reached.
func (v View) hasSameStatus(o View) bool {
	return v.Err == o.Err && slices.EqualFunc(v.Targets, o.Targets, func(a, b TargetView) bool {
		return a.Name == b.Name && a.Known == b.Known && a.Reached == b.Reached
	})
}

// Options configures a Service. All exported fields are required.
type Options struct {
	Logger *slog.Logger
	// Clock returns the reading of a monotonic clock.
	Clock func() time.Duration
	// OnChange is called with the first view of each configuration, and again whenever View.Err or the Known or
	// Reached field of a target changes. Calls are serialized. OnChange must not block or call the Service.
	OnChange func(View)

	// inNamespace lets tests open the sockets in another network namespace.
	inNamespace func(func() error) error
}

// Service probes the ping nodes of its current configuration. It is safe for concurrent use.
type Service struct {
	opts        Options
	mu          sync.Mutex
	tracker     *tracker
	reported    View
	hasReported bool // reported is a view of the current configuration
	err         string
	socks       [2]*socket // IPv4 and IPv6
	wake        chan struct{}
}

// New returns a Service without any ping nodes. Call SetConfig to add them.
func New(o Options) (*Service, error) {
	if o.Logger == nil || o.Clock == nil || o.OnChange == nil {
		return nil, errors.New("ping: Logger, Clock and OnChange must be set")
	}
	if o.inNamespace == nil {
		o.inNamespace = func(f func() error) error { return f() }
	}
	return &Service{opts: o, tracker: newTracker(Config{}, o.Clock()), wake: make(chan struct{}, 1)}, nil
}

// SetConfig replaces the configuration and resets all targets to unknown. It does nothing if c equals the
// current configuration.
func (s *Service) SetConfig(c Config) error {
	if err := c.validate(); err != nil {
		return err
	}
	s.mu.Lock()
	if s.tracker.cfg.Equal(c) {
		s.mu.Unlock()
		return nil
	}
	s.tracker, s.hasReported, s.err = newTracker(c, s.opts.Clock()), false, ""
	s.closeSocketsLocked()
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return nil
}

// View returns the current state of all ping nodes.
func (s *Service) View() View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.viewLocked()
}

func (s *Service) viewLocked() View {
	v := View{Targets: s.tracker.view(s.opts.Clock()), Err: s.err}
	if v.Err != "" {
		for i := range v.Targets {
			v.Targets[i].Known, v.Targets[i].Reached = false, false
		}
	}
	return v
}

// Run probes the ping nodes until ctx is done.
func (s *Service) Run(ctx context.Context) error {
	defer func() {
		s.mu.Lock()
		s.closeSocketsLocked()
		s.mu.Unlock()
	}()
	for {
		s.sendDueRequests()
		wait := time.NewTimer(s.untilNextTick())
		select {
		case <-ctx.Done():
			wait.Stop()
			return nil
		case <-s.wake:
			wait.Stop()
		case <-wait.C:
		}
	}
}

// untilNextTick returns how long Run should sleep. Without targets, the delay is arbitrary, because SetConfig
// wakes Run.
func (s *Service) untilNextTick() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tracker.targets) == 0 {
		return time.Minute
	}
	return max(s.tracker.nextTickAt-s.opts.Clock(), 0)
}

// sendDueRequests sends the requests that are due and reports any change of the view.
func (s *Service) sendDueRequests() {
	s.mu.Lock()
	defer s.mu.Unlock()
	requests := s.tracker.tick(s.opts.Clock())
	if len(requests) > 0 {
		s.err = ""
	}
	for _, req := range requests {
		k, err := s.socketForLocked(req.to)
		if err == nil {
			err = k.send(req, s.tracker.cfg.Interface)
		}
		if errors.Is(err, errForbidden) {
			s.err = err.Error()
		}
		if err != nil {
			s.tracker.recordSendError(req, err.Error())
		}
	}
	s.reportChangeLocked()
}

// reportChangeLocked calls OnChange if the status has changed since the last call. The caller must hold s.mu.
func (s *Service) reportChangeLocked() {
	v := s.viewLocked()
	if s.hasReported && v.hasSameStatus(s.reported) {
		return
	}
	if v.Err != "" && v.Err != s.reported.Err {
		s.opts.Logger.Warn("cannot send echo requests to the ping nodes", "code", reason.PingRefused, "err", v.Err)
	}
	s.reported, s.hasReported = v, true
	s.opts.OnChange(v)
}

// socketForLocked returns the socket for the address family of to, and opens or reopens it if necessary. The
// caller must hold s.mu.
func (s *Service) socketForLocked(to netip.Addr) (*socket, error) {
	i := 0
	if to.Is6() {
		i = 1
	}
	now := s.opts.Clock()
	if k := s.socks[i]; k != nil {
		if (k.conn != nil || now < k.retryAt) && !k.needsReopen(now) {
			return k, k.err
		}
		k.close()
	}
	var k *socket
	if err := s.opts.inNamespace(func() error { k = openSocket(to.Is6(), s.tracker.cfg.Interface, netip.Addr{}, now); return nil }); err != nil {
		return nil, err
	}
	s.socks[i] = k
	if k.err != nil {
		return nil, k.err
	}
	go k.readLoop(func(from netip.Addr, seq uint64) { s.handleReply(k, from, seq) })
	return k, nil
}

// handleReply records a reply that arrived on k. It ignores the reply if k has since been replaced.
func (s *Service) handleReply(k *socket, from netip.Addr, seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.socks[0] != k && s.socks[1] != k {
		return
	}
	k.failingSince = 0
	s.tracker.recordReply(s.opts.Clock(), from, seq)
	s.reportChangeLocked()
}

// closeSocketsLocked closes both sockets. It does not wait for their read loops, which exit on their own. The
// caller must hold s.mu.
func (s *Service) closeSocketsLocked() {
	for i, k := range s.socks {
		if k != nil {
			k.close()
		}
		s.socks[i] = nil
	}
}
