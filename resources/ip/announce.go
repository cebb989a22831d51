package ip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/netif"
	"github.com/picket-ha/picket/consensus/reason"
)

// A burst repeats the announcement, so that one lost frame, or a switch port that is still learning, does not leave
// clients with the old hardware address until the next refresh.
const (
	burstPairs = 3
	burstGap   = 100 * time.Millisecond
	// announceGap is the least time between two repeated announcements on an interface. Each frame is a broadcast,
	// which every machine of the network looks at: those of a thousand addresses would delay the last ones that start.
	announceGap = time.Millisecond
	// probeGap is RetransTimer of RFC 4861 10 and within PROBE_MIN and PROBE_MAX of RFC 5227 1.1.
	probeGap = time.Second
	// lateFor is how long announcements of a former owner may still be on their way.
	lateFor = 40 * time.Millisecond
)

// announcer announces one address and looks after it. Until run it is used by one goroutine, then by the one that run
// starts.
type announcer struct {
	a           *Address
	protocol    protocol
	link        link
	socket      *sharedSocket // nil on an interface without neighbours
	announceNow chan struct{}
	checkNow    chan struct{}   // somebody may have changed the address
	extendNow   chan struct{}   // a new grant allows the address to be extended
	monitor     chan chan error // a monitor asks how the address is
	ctx         context.Context // ends with the address's time on this node
	quit        context.CancelFunc
	done        chan struct{} // closed when nothing will be sent or set any more
	began       time.Time     // when the address was there, and announcing began
	failing     bool          // the last announcement failed and that was logged
	// extended is when an expiring address was last given its whole lifetime, or earlier.
	extended time.Time
	// former are the hardware addresses of the machine that still has the address and gives it up. Its answers are no
	// conflict.
	former []net.HardwareAddr
	// askedBefore are those of a machine that had the address when a preparation asked. Its answer to that question may
	// still be on its way.
	askedBefore []net.HardwareAddr
}

func newAnnouncer(a *Address, l link) (*announcer, error) {
	v := &announcer{
		a:           a,
		protocol:    protocolOf(a.opt.Prefix.Addr()),
		announceNow: make(chan struct{}, 1),
		checkNow:    make(chan struct{}, 1),
		monitor:     make(chan chan error),
		done:        make(chan struct{}),
		extendNow:   make(chan struct{}, 1),
	}
	if err := v.open(l); err != nil {
		return nil, err
	}
	v.ctx, v.quit = context.WithCancel(context.Background())
	return v, nil
}

// open takes a share of the interface's packet socket.
func (v *announcer) open(l link) error {
	v.releaseSocket()
	v.link = l
	if !l.neighbours {
		return nil
	}
	w, err := v.a.ns.socket(l, v.protocol)
	if err == nil {
		v.socket = w
	}
	return err
}

func (v *announcer) close() {
	if v.quit != nil {
		defer v.quit()
	}
	v.releaseSocket()
}

func (v *announcer) releaseSocket() {
	if v.socket != nil {
		v.a.ns.release(v.socket)
		v.socket = nil
	}
}

// probe asks who has the address (RFC 5227 1.1, RFC 4862 5.4.2) and waits for an answer, or for another machine that
// probes for it too. During a wait of seconds it asks again each second, since a frame may be lost. A wait below zero
// skips the probe.
func (v *announcer) probe(ctx context.Context, wait time.Duration) error {
	if v.skipsProbe(wait) {
		return nil
	}
	e, stop, err := v.startListening()
	if err != nil {
		return err
	}
	defer stop()
	return v.probeWith(ctx, e, wait)
}

// skipsProbe reports whether nobody is to be asked, or no neighbour could answer.
func (v *announcer) skipsProbe(wait time.Duration) bool { return v.socket == nil || wait < 0 }

// startListening collects replies of whoever has the address, until the returned function is called.
func (v *announcer) startListening() (*listener, func(), error) {
	e, stop, err := v.socket.listen(v.a.opt.Prefix.Addr(), v.former)
	if err != nil {
		err = fmt.Errorf("cannot check whether %s is already in use on %s: %w", v.a.opt.Prefix.Addr(), v.link.name, err)
	}
	return e, stop, err
}

// probeWith asks once who has the address, with a listener that is already collecting replies.
func (v *announcer) probeWith(ctx context.Context, e *listener, wait time.Duration) error {
	addr := v.a.opt.Prefix.Addr()
	question, err := v.protocol.probe(v.link.hw, addr)
	if err != nil {
		return err
	}
	said, err := v.waitReply(ctx, e, question, wait)
	if err == nil && v.mayBeLate(said) {
		// The last word of the former owner may come late, as through the queue of a macvlan. Whoever really
		// has the address answers again; two questions are sent, since one frame may be lost.
		if said, err = v.skipLate(ctx, e); err == nil && said.who == nil {
			if err = v.socket.write(question); err == nil {
				said, err = v.waitReply(ctx, e, question, wait)
			}
		}
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("the duplicate address check for %s on %s was interrupted: %w", addr, v.link.name, err)
	case err != nil:
		return fmt.Errorf("cannot check whether %s is already in use on %s: %w", addr, v.link.name, err)
	case said.who != nil:
		at := "" // which says more to people than the MAC
		if known := slices.DeleteFunc(netif.AddrsForMAC(said.who.String()), func(a string) bool { return a == addr.String() }); len(known) > 0 {
			at = " (the machine at " + known[0] + ")"
		}
		return fmt.Errorf("%s is already in use by %s on %s%s%s", addr, said.who, v.link.name, at, v.a.expiredHint())
	}
	return nil
}

// waitReply repeats the question each second until somebody replies or the wait is over.
func (v *announcer) waitReply(ctx context.Context, e *listener, question frame, wait time.Duration) (reply, error) {
	for end := time.Now().Add(wait); ; {
		if err := v.socket.write(question); err != nil {
			return reply{}, err
		}
		left := time.Until(end)
		timer := time.NewTimer(min(left, probeGap))
		select {
		case said := <-e.replies:
			timer.Stop()
			return said, nil
		case <-ctx.Done():
			timer.Stop()
			return reply{}, ctx.Err()
		case <-timer.C:
			if left > probeGap {
				continue
			}
			// A reply that arrived in time counts, even if this process was not scheduled until now.
			v.socket.drain()
			select {
			case said := <-e.replies:
				return said, nil
			default:
				return reply{}, nil
			}
		}
	}
}

// mayBeLate reports whether a reply may be older than the question.
func (v *announcer) mayBeLate(said reply) bool { return said.late || hasMAC(v.askedBefore, said.who) }

// skipLate ignores for a moment replies that may be older than the question, and returns the first that is not.
func (v *announcer) skipLate(ctx context.Context, e *listener) (reply, error) {
	timer := time.NewTimer(lateFor)
	defer timer.Stop()
	for {
		select {
		case said := <-e.replies:
			if !v.mayBeLate(said) {
				return said, nil
			}
		case <-ctx.Done():
			return reply{}, ctx.Err()
		case <-timer.C:
			return reply{}, nil
		}
	}
}

// announce sends the announcement once, in all the forms that neighbours accept.
func (v *announcer) announce() error {
	if v.socket == nil {
		return nil
	}
	addr := v.a.opt.Prefix.Addr()
	frames, err := v.protocol.announcement(v.link.hw, addr, addr.Is6() && v.a.ns.router(v.link.name))
	if err != nil {
		return err
	}
	var errs []error
	for _, f := range frames {
		errs = append(errs, v.socket.write(f))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("cannot announce %s on %s: %w", addr, v.link.name, err)
	}
	return nil
}

// run starts the background goroutine: the rest of the first burst, then the refreshes. The socket is released after
// done is closed, since closing it takes some 10 ms. A stop does not wait for that; Close does.
func (v *announcer) run() {
	v.began = time.Now()
	v.a.background.Add(1)
	go func() {
		defer v.a.background.Done()
		defer v.close()
		defer close(v.done)
		v.loop()
	}()
}

// signal wakes the background goroutine for one of its tasks.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // it is asked for already
	}
}

// stop returns when nothing will be sent or set any more.
func (v *announcer) stop() {
	v.quit()
	<-v.done
}

func (v *announcer) loop() {
	timer := time.NewTimer(burstGap)
	defer timer.Stop()
	left, turn := burstPairs-1, false
	for {
		select {
		case <-v.ctx.Done():
			return
		case <-v.checkNow:
			if back, _ := v.ensure(); !back {
				continue
			}
			left = burstPairs
		case <-v.extendNow:
			if !v.extend() {
				continue
			}
			left = burstPairs
		case answer := <-v.monitor:
			back, err := v.ensure()
			if answer <- err; !back {
				continue
			}
			left = burstPairs
		case <-v.announceNow:
			left = burstPairs
		case <-timer.C:
			if !turn {
				if wait := v.socket.reserveTurn(); wait > 0 {
					turn = true
					timer.Reset(wait)
					continue
				}
			}
			left = max(left, 1)
		}
		turn = false
		v.refresh()
		left--
		switch {
		case left > 0:
			timer.Reset(burstGap)
		case v.a.opt.Refresh > 0:
			timer.Reset(v.a.opt.Refresh)
		default:
			timer.Stop()
		}
	}
}

// refresh sends one announcement, on a new socket if the interface was recreated or changed its hardware address. It
// logs once when that begins to fail, and once when it works again.
func (v *announcer) refresh() {
	err := v.updateLink(shareFor)
	if err == nil {
		err = v.announce()
	}
	switch {
	case err != nil && !v.failing:
		v.a.log.Warn("failed to announce the virtual IP", "code", reason.VIPUpdateFailed, "error", err)
	case err == nil && v.failing:
		v.a.log.Info("announcements of the virtual IP are succeeding again")
	}
	v.failing = err != nil
}

// updateLink looks the interface up again, since it may have been recreated. The answer is at most as old as age.
func (v *announcer) updateLink(age time.Duration) error {
	l, err := v.a.ns.link(v.a.opt.Interface, age)
	if err != nil {
		return err
	}
	if l.index == v.link.index && bytes.Equal(l.hw, v.link.hw) && (v.socket != nil || !l.neighbours) {
		if l.name != v.link.name {
			v.a.claim(l)
		}
		v.link = l // it may have lost or found its carrier, too
		return nil
	}
	return v.open(l)
}
