package ip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/netif"
)

// An announcement is repeated burstCount times, burstInterval apart. Otherwise a single lost frame, or a switch
// port that is still learning, would leave clients with the old hardware address until the next refresh.
const (
	burstCount    = 3
	burstInterval = 100 * time.Millisecond
	// minAnnounceSpacing is the minimum time between two repeated announcements on an interface. Every machine
	// on the network processes each of these broadcasts, so the repeats for a thousand addresses would
	// otherwise delay the addresses that start last.
	minAnnounceSpacing = time.Millisecond
	// spreadThreshold is the number of addresses on an interface from which their refreshes are spread over the interval.
	spreadThreshold = 100
	// probeRetransmitInterval is the time between probes. It equals RetransTimer (RFC 4861 10) and is between
	// PROBE_MIN and PROBE_MAX (RFC 5227 1.1).
	probeRetransmitInterval = time.Second
	// staleReplyWindow is how long frames from the previous active node may still be in transit.
	staleReplyWindow = 40 * time.Millisecond
)

// announcer probes for, announces and repairs one virtual IP. Until start is called, it is used only by the
// goroutine that created it. Afterward it belongs to its background goroutine.
type announcer struct {
	isPreparing bool // it only probes ahead of a start

	addr     *Address
	protocol protocol
	link     link
	socket   *sharedSocket // nil unless the address is announced to the neighbors on the interface
	// announceNow requests a burst of announcements.
	announceNow     chan struct{}
	checkNow        chan struct{}   // checkNow requests a check, because something may have changed the address.
	extendNow       chan struct{}   // extendNow signals that a new lease grant allows the address to be extended.
	monitorRequests chan chan error // monitorRequests carries health check requests, each with the channel for its result.
	ctx             context.Context // ctx ends when the announcer is stopped or closed.
	cancel          context.CancelFunc
	done            chan struct{} // done is closed once the background goroutine will neither send nor configure anything more.
	startedAt       time.Time     // startedAt is when announcing began. The address was configured by then.
	failing         bool          // failing is set if the last announcement failed, which has been logged.
	// extendedAt is when the lifetime of an expiring address was last reset, or slightly earlier.
	extendedAt time.Time
	// silenced is set if the address deadline has dropped an announcement, which the next extension then repeats.
	silenced bool
	// removed is set while the address is missing because another program has removed it.
	removed bool
	// extensionFailing is set if the last extension failed, which has been logged.
	extensionFailing bool
	// announcedMAC is the hardware address of link, for other goroutines.
	announcedMAC atomic.Pointer[net.HardwareAddr]
	// formerMACs holds the hardware addresses of the node that still has the address and is about to release
	// it. Its replies are not conflicts.
	formerMACs []net.HardwareAddr
	// preparedFormerMACs holds the hardware addresses of the node that had the address when Prepare probed for
	// it. Its reply to that probe may still be in transit.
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

// openSocket switches the announcer to l and acquires a reference to that interface's shared packet socket, if
// the address is announced to neighbors.
func (v *announcer) openSocket(l link) error {
	v.releaseSocket()
	v.link = l
	v.announcedMAC.Store(&l.hw)
	if !v.addr.usesNeighbors(l) {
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

// probeForConflict checks whether another machine has the address or is also probing for it (RFC 5227 1.1, RFC 4862
// 5.4.2), and returns an error if so. It waits up to wait for a reply, and repeats the request every second
// because a frame may be lost. A negative wait skips the probe.
func (v *announcer) probeForConflict(ctx context.Context, wait time.Duration) error {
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

// skipsProbe reports whether probing is disabled or the interface has no neighbors that could reply.
func (v *announcer) skipsProbe(wait time.Duration) bool { return v.socket == nil || wait < 0 }

// startListening collects conflicting replies for the address until the returned function is called.
func (v *announcer) startListening() (*listener, func(), error) {
	e, stop, err := v.socket.listenForConflicts(v.addr.opt.Prefix.Addr(), v.formerMACs)
	if err != nil {
		err = fmt.Errorf("cannot check whether %s is already in use on %s: %w", v.addr.opt.Prefix.Addr(), v.link.name, err)
	}
	return e, stop, err
}

// probeWith is like probe, but uses a listener that is already collecting replies.
func (v *announcer) probeWith(ctx context.Context, e *listener, wait time.Duration) error {
	addr := v.addr.opt.Prefix.Addr()
	request, err := v.protocol.probeFrame(v.link.hw, addr)
	if err != nil {
		return err
	}
	resp, err := v.waitConflict(ctx, e, request, wait)
	if err == nil && v.mayBeStale(resp) {
		// The previous active node's last frame may arrive late, for example through the queue of a macvlan. A
		// machine that really has the address replies again. The request is sent twice because one frame may be
		// lost.
		if resp, err = v.skipStaleReplies(ctx, e); err == nil && resp.mac == nil {
			if err = v.socket.write(request); err == nil {
				resp, err = v.waitConflict(ctx, e, request, wait)
			}
		}
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("the duplicate address check for %s on %s was interrupted: %w", addr, v.link.name, err)
	case err != nil:
		return fmt.Errorf("cannot check whether %s is already in use on %s: %w", addr, v.link.name, err)
	case resp.mac != nil:
		at := "" // An IP address is more helpful to the reader than the MAC address alone.
		if known := slices.DeleteFunc(netif.AddrsForMAC(resp.mac.String()), func(a string) bool { return a == addr.String() }); len(known) > 0 {
			at = " (the machine at " + known[0] + ")"
		}
		return fmt.Errorf("%s is already in use by %s on %s%s%s", addr, resp.mac, v.link.name, at, v.addr.expiredHint())
	}
	return nil
}

// maxPeerProbes is how many probes by other nodes a check ignores, so that it always ends.
const maxPeerProbes = 16

// waitConflict is like waitReply, but begins again after a probe by another node, which may have displaced a real reply.
func (v *announcer) waitConflict(ctx context.Context, e *listener, request frame, wait time.Duration) (reply, error) {
	for ignored := 0; ; ignored++ {
		if resp, err := v.waitReply(ctx, e, request, wait); err != nil || ignored == maxPeerProbes || !v.isPeerProbe(ctx, resp) {
			return resp, err
		}
	}
}

// isPeerProbe reports whether resp is a probe by another node of the cluster. Such a node is only preparing to take over, and does
// not add the address before it is granted the group. A preparation gives up instead, or two nodes would keep answering
// each other's probes with new ones.
func (v *announcer) isPeerProbe(ctx context.Context, resp reply) bool {
	return resp.isProbe && !v.isPreparing && v.addr.opt.IsPeerMAC != nil && v.addr.opt.IsPeerMAC(ctx, resp.mac)
}

// waitReply sends request every probeRetransmitInterval until a reply arrives or wait has elapsed. It returns
// the zero reply if none arrived.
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
			v.socket.handlePendingFrames()
			select {
			case resp := <-e.replies:
				return resp, nil
			default:
				return reply{}, nil
			}
		}
	}
}

// mayBeStale reports whether a reply may have been sent before the probe.
func (v *announcer) mayBeStale(resp reply) bool {
	return resp.mayBeStale || hasMAC(v.preparedFormerMACs, resp.mac)
}

// skipStaleReplies discards possibly stale replies for staleReplyWindow. It returns the first other reply, or
// the zero reply if there is none.
func (v *announcer) skipStaleReplies(ctx context.Context, e *listener) (reply, error) {
	timer := time.NewTimer(staleReplyWindow)
	defer timer.Stop()
	for {
		select {
		case resp := <-e.replies:
			if !v.mayBeStale(resp) && !v.isPeerProbe(ctx, resp) {
				return resp, nil
			}
		case <-ctx.Done():
			return reply{}, ctx.Err()
		case <-timer.C:
			return reply{}, nil
		}
	}
}

// announce sends one announcement in each of the forms that neighbors accept.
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
	err = errors.Join(errs...)
	v.silenced = v.addr.opt.Lifetime > 0 && errors.Is(err, unix.ENOBUFS)
	if err != nil && !v.silenced {
		return fmt.Errorf("cannot announce %s on %s: %w", addr, v.link.name, err)
	}
	return nil
}

// start starts the background goroutine, which sends the rest of the first burst and then the periodic
// refreshes. The goroutine releases the socket only after closing done, because closing a packet socket takes
// about 10 ms. Stop does not wait for the release, but Close does.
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

// notify wakes the background goroutine through c without blocking.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // A request is already pending.
	}
}

// stop ends the background goroutine. After stop returns, the announcer neither sends nor configures anything.
func (v *announcer) stop() {
	v.cancel()
	<-v.done
}

// loop is the body of the background goroutine. It sends bursts and periodic refreshes and serves requests to
// check or extend the address. Whenever it restores the address, it begins a new burst.
func (v *announcer) loop() {
	timer := time.NewTimer(burstInterval)
	defer timer.Stop()
	remaining, slotReserved, inBurst := burstCount-1, false, true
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
				if wait := v.socket.reserveAnnouncementSlot(); wait > 0 {
					slotReserved = true
					timer.Reset(wait)
					continue
				}
			}
			remaining = max(remaining, 1)
		}
		slotReserved = false
		v.sendRefreshAnnouncement()
		remaining--
		switch {
		case remaining > 0:
			timer.Reset(burstInterval)
		case v.addr.opt.Refresh > 0:
			timer.Reset(refreshDelay(v.addr.opt.Refresh, v.addr.ns.socketUsers(v.socket), inBurst, rand.Float64()))
		default:
			timer.Stop()
		}
		inBurst = remaining > 0
	}
}

// refreshDelay returns the time until the next refresh of one of the given number of addresses, which never exceeds interval.
// random is between 0 and 1.
//
// Switches and routers limit the rate of ARP and neighbor discovery. If many addresses that started together kept their order and
// pace, the same announcements would be dropped each time. The first refresh after a burst therefore has a random phase, and
// later ones vary slightly.
func refreshDelay(interval time.Duration, addresses int, afterBurst bool, random float64) time.Duration {
	if addresses < spreadThreshold {
		return interval
	}
	if !afterBurst {
		random /= 10
	}
	return interval - time.Duration(random*float64(interval))
}

// sendRefreshAnnouncement sends one announcement, through a new socket if the interface was recreated or its hardware address
// changed. It logs once when announcements begin to fail and once when they recover.
func (v *announcer) sendRefreshAnnouncement() {
	err := v.updateLink(sharedResultMaxAge)
	if err == nil {
		if v.isAbsent() {
			return
		}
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

// updateLink looks up the interface again, since it may have been recreated, and switches sockets if necessary.
// It accepts a cached result up to maxAge old.
func (v *announcer) updateLink(maxAge time.Duration) error {
	l, err := v.addr.ns.link(v.addr.opt.Interface, maxAge)
	if err != nil {
		return err
	}
	if l.index == v.link.index && bytes.Equal(l.hw, v.link.hw) && (v.socket != nil || !v.addr.usesNeighbors(l)) {
		if l.name != v.link.name {
			v.addr.markOwned(l)
		}
		v.link = l // The carrier state may have changed too.
		return nil
	}
	if err = v.openSocket(l); err == nil && l.up {
		notify(v.announceNow) // The neighbors still have the previous hardware address.
	}
	return err
}
