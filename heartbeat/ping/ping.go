// Package ping asks the ping nodes of a cluster whether they are there: ICMP echo (RFC 792, RFC 4443 4.1), IPv4 and
// IPv6, through one NIC or as the routing table says. What it finds is one node's view of its clients' network; what
// follows from it is decided by the leader, who compares the views of all nodes.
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

// Bounds of one configuration.
const (
	MaxTargets = 16 // ping nodes
	MaxAddrs   = 8  // addresses of one ping node
	// maxPending bounds the questions to one address that may still be answered.
	maxPending = 64
	// minTickInterval is the least pause between two looks.
	minTickInterval = 5 * time.Millisecond
)

// Target is one ping node. With several addresses it is reached while any of them answers.
type Target struct {
	Name  string
	Addrs []netip.Addr // 1 to MaxAddrs; a link-local IPv6 address needs Config.Interface
}

// Config is what is to be asked.
type Config struct {
	Targets []Target // at most MaxTargets
	// Interface is the NIC through which every question leaves and every answer has to come (SO_BINDTODEVICE,
	// socket(7)); "" leaves it to the routing table.
	Interface string
	// Interval is the time between two questions to one address. Timeout is how long an answer counts, from the
	// moment its question was sent: a ping node is lost that long after the last question that it answered.
	Interval, Timeout time.Duration
}

// Equal reports whether both ask the same.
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

// TargetView is what is known of one ping node.
type TargetView struct {
	Name string
	// Known is false until it has answered or had the time to.
	Known, Reached bool
	// Age is the time since the newest question that was answered had been sent; -1 for none.
	Age time.Duration
	RTT time.Duration // of that question; -1 for none
	// Addr is the address that answered last.
	Addr netip.Addr
	// Err is why the newest question could not be sent; "" where it could.
	Err string
}

// View is what this machine sees of all ping nodes, in the order of the configuration.
type View struct {
	Targets []TargetView
	// Err is why nothing can be asked at all, in one sentence with its way out; "" where it can. Then nothing is
	// Known: that this program may not ask says nothing of the network.
	Err string
}

// hasSameStatus reports whether two views differ in ages only.
func (v View) hasSameStatus(o View) bool {
	return v.Err == o.Err && slices.EqualFunc(v.Targets, o.Targets, func(a, b TargetView) bool {
		return a.Name == b.Name && a.Known == b.Known && a.Reached == b.Reached
	})
}

// Options is what a Service needs. All are required.
type Options struct {
	Logger *slog.Logger
	// Clock is a monotonic clock.
	Clock func() time.Duration
	// OnChange hears every view that differs from the one before in more than ages, one at a time. It must not block
	// and not call the Service.
	OnChange func(View)

	// For tests: runs what opens a socket in another network namespace.
	inNamespace func(func() error) error
}

// Service asks the ping nodes of one configuration at a time. Its methods are safe for concurrent use.
type Service struct {
	opts        Options
	mu          sync.Mutex
	tracker     *tracker
	reported    View
	hasReported bool // told holds a view of this configuration
	err         string
	socks       [2]*socket // by family
	wake        chan struct{}
}

// New returns a service that asks nobody yet.
func New(o Options) (*Service, error) {
	if o.Logger == nil || o.Clock == nil || o.OnChange == nil {
		return nil, errors.New("ping: Logger, Clock and OnChange must be set")
	}
	if o.inNamespace == nil {
		o.inNamespace = func(f func() error) error { return f() }
	}
	return &Service{opts: o, tracker: newTracker(Config{}, o.Clock()), wake: make(chan struct{}, 1)}, nil
}

// SetConfig replaces what is asked. The same configuration changes nothing; another one begins with nothing known.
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

// View returns what is known now.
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

// Run asks until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	defer func() {
		s.mu.Lock()
		s.closeSocketsLocked()
		s.mu.Unlock()
	}()
	for {
		s.poll()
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

// untilNextTick is how long to wait until the next look: without anybody to ask, until the configuration changes.
func (s *Service) untilNextTick() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tracker.targets) == 0 {
		return time.Minute
	}
	return max(s.tracker.nextTickAt-s.opts.Clock(), 0)
}

// poll sends what is due and tells what has changed.
func (s *Service) poll() {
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

// reportChangeLocked passes on a view that says something new. Called with the lock held.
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

// socketForLocked returns the open socket for an address, or opens it. Called with the lock held.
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
	if err := s.opts.inNamespace(func() error { k = openSocket(to.Is6(), s.tracker.cfg.Interface, now); return nil }); err != nil {
		return nil, err
	}
	s.socks[i] = k
	if k.err != nil {
		return nil, k.err
	}
	go k.readLoop(func(from netip.Addr, seq uint64) { s.handleReply(k, from, seq) })
	return k, nil
}

// handleReply takes in an answer that came on a socket, unless that is no longer in use.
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

// closeSocketsLocked closes both and waits for nobody: their readers end by themselves. Called with the lock held.
func (s *Service) closeSocketsLocked() {
	for i, k := range s.socks {
		if k != nil {
			k.close()
		}
		s.socks[i] = nil
	}
}
