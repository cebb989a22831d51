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
	burstCount    = 3
	burstInterval = 100 * time.Millisecond
	// minAnnounceSpacing is the least time between two repeated announcements on an interface. Each frame is a broadcast,
	// which every machine of the network looks at: those of a thousand addresses would delay the last ones that start.
	minAnnounceSpacing = time.Millisecond
	// probeRetransmitInterval is RetransTimer of RFC 4861 10 and within PROBE_MIN and PROBE_MAX of RFC 5227 1.1.
	probeRetransmitInterval = time.Second
	// staleReplyWindow is how long announcements of a former owner may still be on their way.
	staleReplyWindow = 40 * time.Millisecond
)

// announcer announces one address and looks after it. Until run it is used by one goroutine, then by the one that run
// starts.
type announcer struct {
	addr            *Address
	protocol        protocol
	link            link
	socket          *sharedSocket // nil on an interface without neighbours
	announceNow     chan struct{}
	checkNow        chan struct{}   // somebody may have changed the address
	extendNow       chan struct{}   // a new grant allows the address to be extended
	monitorRequests chan chan error // a monitor asks how the address is
	ctx             context.Context // ends with the address's time on this node
	cancel          context.CancelFunc
	done            chan struct{} // closed when nothing will be sent or set any more
	startedAt       time.Time     // when the address was there, and announcing began
	failing         bool          // the last announcement failed and that was logged
	// extendedAt is when an expiring address was last given its whole lifetime, or earlier.
	extendedAt time.Time
	// formerMACs are the hardware addresses of the machine that still has the address and gives it up. Its answers are no
	// conflict.
	formerMACs []net.HardwareAddr
	// preparedFormerMACs are those of a machine that had the address when a preparation asked. Its answer to that question may
	// still be on its way.
	preparedFormerMACs []net.HardwareAddr
}

func newAnnouncer(a *Address, l link) (*announcer, error) {
	v := &announcer{
		addr:            a,
		protocol:        protocolOf(a.opt.Prefix.Addr()),
		announceNow:     make(chan struct{}, 1),
		checkNow:        make(chan struct{}, 1),
		monitorRequests: make(chan chan error),
		done:            make(chan struct{}),
		extendNow:       make(chan struct{}, 1),
	}
	if err := v.openSocket(l); err != nil {
		return nil, err
	}
	v.ctx, v.cancel = context.WithCancel(context.Background())
	return v, nil
}

// openSocket takes a share of the interface's packet socket.
func (v *announcer) openSocket(l link) error {
	v.releaseSocket()
	v.link = l
	if !l.hasNeighbors {
		return nil
	}
	w, err := v.addr.ns.acquireSocket(l, v.protocol)
	if err == nil {
		v.socket = w
	}
	return err
}

func (v *announcer) close() {
	if v.cancel != nil {
		defer v.cancel()
	}
	v.releaseSocket()
}

func (v *announcer) releaseSocket() {
	if v.socket != nil {
		v.addr.ns.releaseSocket(v.socket)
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
	e, stop, err := v.socket.listen(v.addr.opt.Prefix.Addr(), v.formerMACs)
	if err != nil {
		err = fmt.Errorf("cannot check whether %s is already in use on %s: %w", v.addr.opt.Prefix.Addr(), v.link.name, err)
	}
	return e, stop, err
}

// probeWith asks once who has the address, with a listener that is already collecting replies.
func (v *announcer) probeWith(ctx context.Context, e *listener, wait time.Duration) error {
	addr := v.addr.opt.Prefix.Addr()
	request, err := v.protocol.probeFrame(v.link.hw, addr)
	if err != nil {
		return err
	}
	resp, err := v.waitReply(ctx, e, request, wait)
	if err == nil && v.mayBeStale(resp) {
		// The last word of the former owner may come late, as through the queue of a macvlan. Whoever really
		// has the address answers again; two questions are sent, since one frame may be lost.
		if resp, err = v.skipStaleReplies(ctx, e); err == nil && resp.mac == nil {
			if err = v.socket.write(request); err == nil {
				resp, err = v.waitReply(ctx, e, request, wait)
			}
		}
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("the duplicate address check for %s on %s was interrupted: %w", addr, v.link.name, err)
	case err != nil:
		return fmt.Errorf("cannot check whether %s is already in use on %s: %w", addr, v.link.name, err)
	case resp.mac != nil:
		at := "" // which says more to people than the MAC
		if known := slices.DeleteFunc(netif.AddrsForMAC(resp.mac.String()), func(a string) bool { return a == addr.String() }); len(known) > 0 {
			at = " (the machine at " + known[0] + ")"
		}
		return fmt.Errorf("%s is already in use by %s on %s%s%s", addr, resp.mac, v.link.name, at, v.addr.expiredHint())
	}
	return nil
}

// waitReply repeats the question each second until somebody replies or the wait is over.
func (v *announcer) waitReply(ctx context.Context, e *listener, request frame, wait time.Duration) (reply, error) {
	for end := time.Now().Add(wait); ; {
		if err := v.socket.write(request); err != nil {
			return reply{}, err
		}
		left := time.Until(end)
		timer := time.NewTimer(min(left, probeRetransmitInterval))
		select {
		case resp := <-e.replies:
			timer.Stop()
			return resp, nil
		case <-ctx.Done():
			timer.Stop()
			return reply{}, ctx.Err()
		case <-timer.C:
			if left > probeRetransmitInterval {
				continue
			}
			// A reply that arrived in time counts, even if this process was not scheduled until now.
			v.socket.drain()
			select {
			case resp := <-e.replies:
				return resp, nil
			default:
				return reply{}, nil
			}
		}
	}
}

// mayBeStale reports whether a reply may be older than the question.
func (v *announcer) mayBeStale(resp reply) bool {
	return resp.mayBeStale || hasMAC(v.preparedFormerMACs, resp.mac)
}

// skipStaleReplies ignores for a moment replies that may be older than the question, and returns the first that is not.
func (v *announcer) skipStaleReplies(ctx context.Context, e *listener) (reply, error) {
	timer := time.NewTimer(staleReplyWindow)
	defer timer.Stop()
	for {
		select {
		case resp := <-e.replies:
			if !v.mayBeStale(resp) {
				return resp, nil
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
	addr := v.addr.opt.Prefix.Addr()
	frames, err := v.protocol.announcementFrames(v.link.hw, addr, addr.Is6() && v.addr.ns.isRouter(v.link.name))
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

// start starts the background goroutine: the rest of the first burst, then the refreshes. The socket is released after
// done is closed, since closing it takes some 10 ms. A stop does not wait for that; Close does.
func (v *announcer) start() {
	v.startedAt = time.Now()
	v.addr.background.Add(1)
	go func() {
		defer v.addr.background.Done()
		defer v.close()
		defer close(v.done)
		v.loop()
	}()
}

// notify wakes the background goroutine for one of its tasks.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // it is asked for already
	}
}

// stop returns when nothing will be sent or set any more.
func (v *announcer) stop() {
	v.cancel()
	<-v.done
}

func (v *announcer) loop() {
	timer := time.NewTimer(burstInterval)
	defer timer.Stop()
	remaining, slotReserved := burstCount-1, false
	for {
		select {
		case <-v.ctx.Done():
			return
		case <-v.checkNow:
			if restored, _ := v.checkAndRepair(); !restored {
				continue
			}
			remaining = burstCount
		case <-v.extendNow:
			if !v.extendLifetime() {
				continue
			}
			remaining = burstCount
		case result := <-v.monitorRequests:
			restored, err := v.checkAndRepair()
			if result <- err; !restored {
				continue
			}
			remaining = burstCount
		case <-v.announceNow:
			remaining = burstCount
		case <-timer.C:
			if !slotReserved {
				if wait := v.socket.reserveSlot(); wait > 0 {
					slotReserved = true
					timer.Reset(wait)
					continue
				}
			}
			remaining = max(remaining, 1)
		}
		slotReserved = false
		v.refresh()
		remaining--
		switch {
		case remaining > 0:
			timer.Reset(burstInterval)
		case v.addr.opt.Refresh > 0:
			timer.Reset(v.addr.opt.Refresh)
		default:
			timer.Stop()
		}
	}
}

// refresh sends one announcement, on a new socket if the interface was recreated or changed its hardware address. It
// logs once when that begins to fail, and once when it works again.
func (v *announcer) refresh() {
	err := v.updateLink(sharedResultMaxAge)
	if err == nil {
		err = v.announce()
	}
	switch {
	case err != nil && !v.failing:
		v.addr.log.Warn("failed to announce the virtual IP", "code", reason.VIPUpdateFailed, "error", err)
	case err == nil && v.failing:
		v.addr.log.Info("announcements of the virtual IP are succeeding again")
	}
	v.failing = err != nil
}

// updateLink looks the interface up again, since it may have been recreated. The answer is at most as old as age.
func (v *announcer) updateLink(maxAge time.Duration) error {
	l, err := v.addr.ns.link(v.addr.opt.Interface, maxAge)
	if err != nil {
		return err
	}
	if l.index == v.link.index && bytes.Equal(l.hw, v.link.hw) && (v.socket != nil || !l.hasNeighbors) {
		if l.name != v.link.name {
			v.addr.markOwned(l)
		}
		v.link = l // it may have lost or found its carrier, too
		return nil
	}
	return v.openSocket(l)
}
