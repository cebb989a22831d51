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

// sharedSocket is the packet socket that all addresses of a family share on an interface, to send and, while any of
// them probes, to receive. With a socket for each, the kernel ran a thousand filters for every frame, and a killed
// process took more than ten seconds to end: each close waits for a grace period of RCU.
type sharedSocket struct {
	protocol protocol
	link     link
	isOwnMAC func(net.HardwareAddr) bool // an interface of this machine has it
	conn     *packet.Conn
	quit     chan struct{} // closed before the socket is
	done     chan struct{} // closed when nobody reads any more
	refs     int           // guarded by the namespace's socketsMu

	// readMu is held from the receipt of a frame until its listeners have it. It is locked before mu.
	readMu sync.Mutex
	buf    [512]byte

	mu        sync.Mutex
	listeners map[netip.Addr]map[*listener]bool
	nextSlot  time.Time // when the next repeated announcement may be sent
}

// socketKey tells sockets of a namespace apart. An interface that was recreated, or changed its hardware address, gets
// another one.
type socketKey struct {
	index    int
	hw       string
	protocol string
}

// listener collects replies for one probe.
type listener struct {
	replies     chan reply
	sawConflict atomic.Bool // somebody has replied since the last probe was judged
	formerMACs  []net.HardwareAddr
}

// reply is a frame of somebody who has the address.
type reply struct {
	mac        net.HardwareAddr
	mayBeStale bool // it may be older than the question
}

// readRetryDelay is the pause after an error of the socket.
const readRetryDelay = 20 * time.Millisecond

// receiveBuffer is the socket's buffer in bytes, as far as the kernel allows (socket(7)): many may reply at once when a
// thousand addresses are probed.
const receiveBuffer = 1 << 20

func socketKeyOf(l link, s protocol) socketKey {
	return socketKey{l.index, string(l.hw), s.description()}
}

// acquireSocket returns the socket on an interface for one more user; release gives it back.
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

// releaseSocket closes the socket with its last user, which takes some ten milliseconds.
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
		_ = w.conn.Close() // nothing depends on it
		<-w.done
	}
}

// open binds the socket to the interface, with a filter that drops everything. arp.Dial and ndp.Listen cannot be used:
// they refuse an interface that has no address of the family yet.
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

// reserveSlot returns how long to wait before a repeated announcement, and reserves that moment; 0 for now.
func (w *sharedSocket) reserveSlot() time.Duration {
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

// listen collects replies of whoever has an address, until the returned function is called. Those of the machine with
// the former hardware addresses are left out.
func (w *sharedSocket) listen(addr netip.Addr, former []net.HardwareAddr) (*listener, func(), error) {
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

// resetConflict notes that a probe has judged what was heard so far.
func (w *sharedSocket) resetConflict(e *listener) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e.sawConflict.Store(len(e.replies) > 0)
}

func (w *sharedSocket) removeListener(addr netip.Addr, e *listener, groups []net.HardwareAddr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range groups {
		_ = w.conn.LeaveGroup(g) // it was not joined, or the interface is gone
	}
	if delete(w.listeners[addr], e); len(w.listeners[addr]) == 0 {
		delete(w.listeners, addr)
	}
	if len(w.listeners) == 0 {
		// If this fails, frames are read for nothing.
		_ = w.setFilter([]bpf.Instruction{bpf.RetConstant{Val: 0}})
	}
}

// setFilter decides which frames the socket receives.
func (w *sharedSocket) setFilter(f []bpf.Instruction) error {
	raw, err := bpf.Assemble(f)
	if err != nil {
		return err
	}
	return w.conn.SetBPF(raw)
}

// readLoop gives each frame to those who wait for an address that it names, until the socket is closed.
func (w *sharedSocket) readLoop() {
	defer close(w.done)
	for {
		if w.awaitFrame() == nil {
			continue
		}
		select {
		case <-w.quit:
			return
		case <-time.After(readRetryDelay): // the interface is down, or gone: packet(7) says so once, and it may come back
		}
	}
}

// awaitFrame waits for a frame and handles it.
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

// maxDrained bounds drain, so that a flood of frames cannot hold up a start.
const maxDrained = 4096

// drain handles the frames that have arrived. On a busy machine read may not have run since.
func (w *sharedSocket) drain() {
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

// receive handles one frame without waiting. It returns EAGAIN if there is none.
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
		own := sync.OnceValue(func() bool { return w.isOwnMAC(mac) }) // of a thousand expected answers none asks the kernel
		for e := range w.listeners[addr] {
			if hasMAC(e.formerMACs, mac) || own() {
				continue
			}
			e.sawConflict.Store(true)
			select {
			case e.replies <- reply{mac, w.protocol.mayBeStale(b)}:
			default: // one reply is enough
			}
		}
	}
}

func hasMAC(list []net.HardwareAddr, mac net.HardwareAddr) bool {
	return slices.ContainsFunc(list, func(hw net.HardwareAddr) bool { return bytes.Equal(hw, mac) })
}
