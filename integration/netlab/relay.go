package netlab

import (
	"container/heap"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// relay implements FaultJitter and Options.Delay. It sits between a switch port and its bridge and copies every frame in user
// space, delaying, reordering, duplicating or dropping it. The kernel's netem could do the same, but it is not
// available everywhere, nor without root, whereas packet(7) sockets are.
//
//	bridge - relayN ~ relayNx - (relay) - port ~ the node's interface
type relay struct {
	port, bridge, name string
	cut                Cut
	sockets            [2]*os.File // on the port, and on the far end of the veth pair that is in the bridge
	wg                 sync.WaitGroup
}

// vnetHeaderLen is the size of struct virtio_net_hdr, which precedes every frame. The header describes the
// checksums and the segmentation that the sender offloaded to hardware, which a veth does not have
// (PACKET_VNET_HDR in packet(7)).
const vnetHeaderLen = 10

// newRelay opens a packet socket for port p and one for the far end of the veth pair called name.
func newRelay(p, name string, c Cut) (*relay, error) {
	r := &relay{port: p, bridge: bridgeOf(c.Link), name: name, cut: c}
	for i, dev := range []string{p, name + "x"} {
		f, err := openPacketSocket(dev)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("relay the frames of %s: %w", p, err), r.close())
		}
		r.sockets[i] = f
	}
	return r, nil
}

// start begins to forward frames. Call it immediately after removing the port from its bridge, because the link
// is down in between.
func (r *relay) start() error {
	for i, dev := range []string{r.port, r.name + "x"} {
		if err := bindToDevice(r.sockets[i], dev); err != nil {
			return fmt.Errorf("relay the frames of %s: %w", r.port, err)
		}
	}
	for i, d := range []Direction{Out, In} {
		impaired := r.cut.Direction == Both || r.cut.Direction == d
		r.wg.Go(func() { r.forward(r.sockets[i], r.sockets[1-i], newFrameScheduler(r.cut, impaired, uint64(i))) })
	}
	return nil
}

// close stops the relay and drops the frames in transit.
func (r *relay) close() error {
	var err error
	for _, f := range r.sockets {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	r.wg.Wait()
	return err
}

// insertRelay inserts a relay between a node's port and its bridge, if the port exists. The caller must hold
// s.mu.
func (s *netswitch) insertRelay(node string, c Cut) error {
	p := portName(node, c.Link)
	if !s.ports[p] {
		return nil // connect inserts the relay when the node boots
	}
	s.relayCount++
	name := fmt.Sprintf("relay%d", s.relayCount)
	err := s.sh.ip(nil,
		fmt.Sprintf("link add %s type veth peer name %sx", name, name),
		fmt.Sprintf("link set %s group %d master %s", name, s.portGroups[p], bridgeOf(c.Link)),
		fmt.Sprintf("link set %s up", name),
		fmt.Sprintf("link set %sx up", name))
	if err != nil {
		return err
	}
	r, err := newRelay(p, name, c)
	if err != nil {
		return errors.Join(err, s.sh.ip(nil, "link del "+name))
	}
	s.relays[p] = r
	if err = s.sh.ip(nil, fmt.Sprintf("link set %s nomaster", p)); err == nil {
		err = r.start()
	}
	if err != nil {
		return errors.Join(err, s.removeRelay(p))
	}
	return nil
}

// removeRelay removes the relay of port p, if any, and returns the port to its bridge if the port still exists.
// The caller must hold s.mu.
func (s *netswitch) removeRelay(p string) error {
	r := s.relays[p]
	if r == nil {
		return nil
	}
	delete(s.relays, p)
	err := r.close()
	portExists := func() bool { _, err := os.Stat("/proc/sys/net/ipv4/conf/" + p); return err == nil }
	if portExists() {
		// The kernel destroys a veth asynchronously with its namespace, so the port may disappear between the
		// check and the command.
		if perr := s.sh.ip(nil, fmt.Sprintf("link set %s master %s", p, r.bridge)); perr != nil && portExists() {
			err = errors.Join(err, perr)
		}
	}
	return errors.Join(err, s.sh.ip(nil, "link del "+r.name))
}

// openPacketSocket opens a raw socket that receives nothing until it is bound, and that never receives the
// frames it sends.
func openPacketSocket(dev string) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	err = errors.Join(
		// The buffer must hold the frames that arrive while this process waits for a CPU, so that the link
		// drops only what the fault specifies. The kernel caps the size at net.core.rmem_max (socket(7)).
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 4<<20),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("set up a packet socket for %s: %w", dev, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), dev), nil
}

// bindToDevice binds a packet socket to an interface, for all protocols.
func bindToDevice(f *os.File, dev string) error {
	nic, err := net.InterfaceByName(dev)
	if err != nil {
		return err
	}
	c, err := f.SyscallConn()
	if err != nil {
		return err
	}
	all := uint16(unix.ETH_P_ALL<<8 | unix.ETH_P_ALL>>8) // network byte order
	cerr := c.Control(func(fd uintptr) {
		err = unix.Bind(int(fd), &unix.SockaddrLinklayer{Protocol: all, Ifindex: nic.Index})
	})
	if err = errors.Join(cerr, err); err != nil {
		return fmt.Errorf("listen on %s: %w", dev, err)
	}
	return nil
}

// forward copies frames from one socket to the other, as f schedules them, until the relay is closed.
func (r *relay) forward(from, to *os.File, f *frameScheduler) {
	in := make(chan []byte, 64)
	quit := make(chan struct{})
	defer close(quit)
	r.wg.Go(func() {
		defer close(in)
		buf := make([]byte, vnetHeaderLen+1<<16)
		for {
			n, err := from.Read(buf)
			switch {
			case errors.Is(err, unix.ENETDOWN): // the node's interface is temporarily down
				continue
			case err != nil:
				return
			case n <= vnetHeaderLen:
				continue
			}
			select {
			case in <- append([]byte(nil), buf[:n]...):
			case <-quit:
				return
			}
		}
	})
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		if at, ok := f.nextDue(); ok {
			timer.Reset(time.Until(at))
		}
		select {
		case b, ok := <-in:
			if !ok {
				return
			}
			f.enqueue(time.Now(), b)
		case <-timer.C:
		}
		for b := f.popDue(time.Now()); b != nil; b = f.popDue(time.Now()) {
			// If the interface is down or its queue is full, the frame is lost, as on a real link.
			if _, err := to.Write(b); errors.Is(err, os.ErrClosed) {
				return
			}
		}
	}
}

// maxQueuedFrames limits the frames in transit in one direction. Further frames are dropped, as in a real
// switch.
const maxQueuedFrames = 4096

// frameScheduler decides the delay, loss and duplication of the frames in one direction. Its decisions depend
// only on the seed and the sequence of frames, not on their arrival times.
type frameScheduler struct {
	rnd                           *rand.Rand
	impaired                      bool
	fixedDelay, maxDelay          time.Duration
	lossPercent, duplicatePercent int
	queue                         frameHeap
	lastSeq                       uint64
}

func newFrameScheduler(c Cut, impaired bool, stream uint64) *frameScheduler {
	return &frameScheduler{rnd: rand.New(rand.NewPCG(c.Seed, stream)), impaired: impaired, fixedDelay: c.fixedDelay, maxDelay: time.Duration(c.Amount) * time.Millisecond, lossPercent: c.Loss, duplicatePercent: c.Twice}
}

// enqueue schedules the delivery of a frame, unless it drops the frame. Each copy gets an independent delay,
// which is what reorders frames.
func (f *frameScheduler) enqueue(now time.Time, b []byte) {
	lost, duplicated := f.rnd.IntN(100) < f.lossPercent, f.rnd.IntN(100) < f.duplicatePercent
	delays := [2]time.Duration{time.Duration(f.rnd.Int64N(int64(f.maxDelay) + 1)), time.Duration(f.rnd.Int64N(int64(f.maxDelay) + 1))}
	switch {
	case !f.impaired:
		delays, duplicated = [2]time.Duration{}, false
	case lost:
		return
	default:
		now = now.Add(f.fixedDelay)
	}
	for i, d := range delays {
		if (i == 1 && !duplicated) || len(f.queue) >= maxQueuedFrames {
			return
		}
		f.lastSeq++
		heap.Push(&f.queue, queuedFrame{due: now.Add(d), seq: f.lastSeq, frame: b})
	}
}

// nextDue returns the time at which the next frame is due. It returns false if the queue is empty.
func (f *frameScheduler) nextDue() (time.Time, bool) {
	if len(f.queue) == 0 {
		return time.Time{}, false
	}
	return f.queue[0].due, true
}

// popDue removes and returns the next frame that is due at now, or returns nil if there is none.
func (f *frameScheduler) popDue(now time.Time) []byte {
	if len(f.queue) == 0 || f.queue[0].due.After(now) {
		return nil
	}
	return heap.Pop(&f.queue).(queuedFrame).frame
}

// queuedFrame is a frame in transit. seq orders frames that are due at the same time.
type queuedFrame struct {
	due   time.Time
	seq   uint64
	frame []byte
}

// frameHeap implements heap.Interface, with the frame that is due first at the top.
type frameHeap []queuedFrame

func (t frameHeap) Len() int { return len(t) }
func (t frameHeap) Less(i, j int) bool {
	return t[i].due.Before(t[j].due) || (t[i].due.Equal(t[j].due) && t[i].seq < t[j].seq)
}
func (t frameHeap) Swap(i, j int) { t[i], t[j] = t[j], t[i] }
func (t *frameHeap) Push(x any)   { *t = append(*t, x.(queuedFrame)) }
func (t *frameHeap) Pop() any {
	last := len(*t) - 1
	p := (*t)[last]
	*t = (*t)[:last]
	return p
}
