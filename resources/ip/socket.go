package ip

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// sharedSocket is the packet socket that all virtual IPs of one address family share on an interface. It
// receives frames only while one of them is probing. With one socket per address, the kernel would run a
// thousand filters for every frame, and a killed process would take more than ten seconds to exit, because each
// close waits for an RCU grace period.
type sharedSocket struct {
	protocol protocol
	link     link
	isOwnMAC func(net.HardwareAddr) bool // reports whether a local interface has the address
	conn     *packet.Conn
	quit     chan struct{} // closed just before the socket is closed
	done     chan struct{} // closed when readLoop has returned
	refs     int           // guarded by namespace.socketsMu

	// readMu guards buf, and is held from the receipt of a frame until it has been delivered to the listeners.
	// It must be acquired before mu.
	readMu sync.Mutex
	buf    [512]byte

	mu        sync.Mutex
	listeners map[netip.Addr]map[*listener]bool
	nextSlot  time.Time // earliest time for the next repeated announcement
}

// socketKey identifies a shared socket within a namespace. An interface gets a new key when it is recreated or
// its hardware address changes.
type socketKey struct {
	index    int
	hw       string
	protocol string
}

// listener collects the replies for one probe.
type listener struct {
	replies chan reply
	// sawConflict is set when a conflicting frame arrives, and reset after a probe has found the address free.
	sawConflict atomic.Bool
	// formerMACs holds the hardware addresses whose frames are ignored.
	formerMACs []net.HardwareAddr
}

// reply describes a frame from another machine that has the address or is probing for it.
type reply struct {
	mac        net.HardwareAddr
	mayBeStale bool // the frame may have been sent before the probe
	isProbe    bool // the machine does not have the address
}

// readRetryDelay is the delay before reading again after a socket error.
const readRetryDelay = 20 * time.Millisecond

// receiveBuffer is the requested size of the socket's receive buffer in bytes, which the kernel may limit
// (socket(7)). When a thousand addresses are probed, many replies can arrive at once.
const receiveBuffer = 1 << 20

func socketKeyOf(l link, s protocol) socketKey {
	return socketKey{l.index, string(l.hw), s.description()}
}

// acquireSocket returns a reference to the shared socket for a protocol on l, and opens the socket if
// necessary. The caller must release it with releaseSocket.
func (s *namespace) acquireSocket(l link, sp protocol) (*sharedSocket, error) {
	s.socketsMu.Lock()
	defer s.socketsMu.Unlock()
	if w := s.sockets[socketKeyOf(l, sp)]; w != nil {
		w.refs++
		return w, nil
	}
	w := &sharedSocket{
		protocol:  sp,
		link:      l,
		isOwnMAC:  s.isOwnMAC,
		refs:      1,
		listeners: map[netip.Addr]map[*listener]bool{},
		quit:      make(chan struct{}),
		done:      make(chan struct{}),
	}
	if err := s.runInside(w.open); err != nil {
		return nil, err
	}
	if s.sockets == nil {
		s.sockets = map[socketKey]*sharedSocket{}
	}
	s.sockets[socketKeyOf(l, sp)] = w
	go w.readLoop()
	return w, nil
}

// releaseSocket releases a reference to w. Releasing the last one closes the socket, which takes about 10 ms.
func (s *namespace) releaseSocket(w *sharedSocket) {
	s.socketsMu.Lock()
	w.refs--
	last := w.refs == 0
	if last {
		delete(s.sockets, socketKeyOf(w.link, w.protocol))
	}
	s.socketsMu.Unlock()
	if last {
		close(w.quit)
		_ = w.conn.Close() // Nothing depends on the result.
		<-w.done
	}
}

// open binds the socket to the interface, with a filter that drops everything. It cannot use arp.Dial or
// ndp.Listen, because they reject an interface that has no address of the family yet.
func (w *sharedSocket) open() error {
	dropAll, err := bpf.Assemble([]bpf.Instruction{bpf.RetConstant{Val: 0}})
	if err != nil {
		return fmt.Errorf("cannot build the filter for %s socket: %w", w.protocol.description(), err)
	}
	w.conn, err = packet.Listen(&net.Interface{Index: w.link.index, Name: w.link.name, HardwareAddr: w.link.hw}, packet.Raw, int(w.protocol.etherType()), &packet.Config{Filter: dropAll})
	if errors.Is(err, unix.EPERM) {
		return fmt.Errorf("cannot open %s socket on %s: %w: picket must run as root or with CAP_NET_RAW", w.protocol.description(), w.link.name, err)
	}
	if err != nil {
		return fmt.Errorf("cannot open %s socket on %s: %w", w.protocol.description(), w.link.name, err)
	}
	if c, err := w.conn.SyscallConn(); err == nil {
		_ = c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBuffer) })
	}
	return nil
}

func (w *sharedSocket) write(f frame) error {
	_, err := w.conn.WriteTo(f.data, &packet.Addr{HardwareAddr: f.to})
	return err
}

// socketUsers returns the number of references to w, or 0 if w is nil.
func (s *namespace) socketUsers(w *sharedSocket) int {
	if w == nil {
		return 0
	}
	s.socketsMu.Lock()
	defer s.socketsMu.Unlock()
	return w.refs
}

// reserveAnnouncementSlot reserves the next free time for a repeated announcement and returns how long to wait for it. It
// returns 0 if w is nil.
func (w *sharedSocket) reserveAnnouncementSlot() time.Duration {
	if w == nil {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	at := now
	if w.nextSlot.After(now) {
		at = w.nextSlot
	}
	w.nextSlot = at.Add(minAnnounceSpacing)
	return at.Sub(now)
}

// listenForConflicts collects conflicting frames for addr until the returned function is called. It ignores frames from the
// hardware addresses in former.
func (w *sharedSocket) listenForConflicts(addr netip.Addr, former []net.HardwareAddr) (*listener, func(), error) {
	groups, err := w.protocol.multicastGroups(addr)
	if err != nil {
		return nil, nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.listeners) == 0 {
		if err := w.setFilter(w.protocol.filter()); err != nil {
			return nil, nil, fmt.Errorf("cannot listen on %s: %w", w.link.name, err)
		}
	}
	e := &listener{replies: make(chan reply, 1), formerMACs: former}
	if w.listeners[addr] == nil {
		w.listeners[addr] = map[*listener]bool{}
	}
	w.listeners[addr][e] = true
	for _, g := range groups {
		err = errors.Join(err, w.conn.JoinGroup(g))
	}
	stop := func() { w.removeListener(addr, e, groups) }
	if err != nil {
		go stop()
		return nil, nil, fmt.Errorf("cannot join the multicast groups of %s: %w", addr, err)
	}
	return e, stop, nil
}

// resetConflict clears e.sawConflict after a probe has evaluated the replies so far, unless an unread reply is
// waiting.
func (w *sharedSocket) resetConflict(e *listener) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e.sawConflict.Store(len(e.replies) > 0)
}

func (w *sharedSocket) removeListener(addr netip.Addr, e *listener, groups []net.HardwareAddr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range groups {
		_ = w.conn.LeaveGroup(g) // An error means that the group was not joined or that the interface is gone.
	}
	if delete(w.listeners[addr], e); len(w.listeners[addr]) == 0 {
		delete(w.listeners, addr)
	}
	if len(w.listeners) == 0 {
		// If this fails, the only cost is that unwanted frames are read.
		_ = w.setFilter([]bpf.Instruction{bpf.RetConstant{Val: 0}})
	}
}

// setFilter installs the BPF program that selects the frames that the socket receives.
func (w *sharedSocket) setFilter(f []bpf.Instruction) error {
	raw, err := bpf.Assemble(f)
	if err != nil {
		return err
	}
	return w.conn.SetBPF(raw)
}

// readLoop delivers each frame to the listeners for the addresses that it mentions, until the socket is closed.
func (w *sharedSocket) readLoop() {
	defer close(w.done)
	for {
		if w.awaitFrame() == nil {
			continue
		}
		select {
		case <-w.quit:
			return
		case <-time.After(readRetryDelay):
			// The interface is down or gone. The socket reports that once (packet(7)), and the interface may
			// come back.
		}
	}
}

// awaitFrame waits for one frame and handles it.
func (w *sharedSocket) awaitFrame() error {
	c, err := w.conn.SyscallConn()
	if err != nil {
		return err
	}
	var received error
	err = c.Read(func(fd uintptr) bool {
		received = w.receive(fd)
		return !errors.Is(received, unix.EAGAIN)
	})
	return errors.Join(err, received)
}

// maxDrained bounds the number of frames that drain handles, so that a flood cannot delay a start.
const maxDrained = 4096

// handlePendingFrames handles the frames that have already arrived. On a busy machine, readLoop may not have run since their
// arrival.
func (w *sharedSocket) handlePendingFrames() {
	c, err := w.conn.SyscallConn()
	if err != nil {
		return // The socket is closed.
	}
	_ = c.Control(func(fd uintptr) {
		for range maxDrained {
			if w.receive(fd) != nil {
				return
			}
		}
	})
}

// receive handles one frame without blocking. It returns EAGAIN if there is none.
func (w *sharedSocket) receive(fd uintptr) error {
	w.readMu.Lock()
	defer w.readMu.Unlock()
	n, _, err := unix.Recvfrom(int(fd), w.buf[:], unix.MSG_DONTWAIT)
	if err == nil {
		w.handleFrame(w.buf[:n])
	}
	return err
}

func (w *sharedSocket) handleFrame(b []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, addr := range w.protocol.mentionedAddrs(b) {
		if len(w.listeners[addr]) == 0 {
			continue
		}
		mac := w.protocol.conflictingMAC(b, w.link.hw, addr)
		if mac == nil {
			continue
		}
		// Evaluate this lazily, so that a thousand expected replies from the previous active node cause no
		// kernel query.
		own := sync.OnceValue(func() bool { return w.isOwnMAC(mac) })
		for e := range w.listeners[addr] {
			if hasMAC(e.formerMACs, mac) || own() {
				continue
			}
			e.sawConflict.Store(true)
			select {
			case e.replies <- reply{mac, w.protocol.mayBeStale(b), w.protocol.isProbe(b)}:
			default: // One reply is enough.
			}
		}
	}
}

func hasMAC(list []net.HardwareAddr, mac net.HardwareAddr) bool {
	return slices.ContainsFunc(list, func(hw net.HardwareAddr) bool { return bytes.Equal(hw, mac) })
}
