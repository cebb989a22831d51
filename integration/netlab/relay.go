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

// relay is a bad piece of cable: it stands between a port and its bridge and carries every frame
// from one to the other by hand, late, out of order, twice or not at all. This kernel's own means
// for that (netem) are not there everywhere, and not without root; packet(7) sockets are.
//
//	bridge - relayN ~ relayNx - (relay) - port ~ the node's card
type relay struct {
	port, bridge, name string
	cut                Cut
	sockets            [2]*os.File // the port, and the far end of the pair that is in the bridge
	wg                 sync.WaitGroup
}

// maxQueuedFrames bounds the frames on their way in one direction; what comes on top is lost, as in a switch.
const maxQueuedFrames = 4096

// vnetHeaderLen is the length of struct virtio_net_hdr, which stands before every frame: it says which
// checksums and segments the sender left to hardware that does not exist (PACKET_VNET_HDR, packet(7)).
const vnetHeaderLen = 10

// newRelay opens the sockets on a port and on the far end of the pair called name.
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

// start begins to carry. The port has just been taken out of its bridge: the less passes between the two, the
// less the fault is also a cut.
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

// close ends the relay. What is under way is lost.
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

// insertRelay puts a relay between a node's port and its bridge, where the port exists. The caller holds the lock.
func (s *netswitch) insertRelay(node string, c Cut) error {
	p := portName(node, c.Link)
	if !s.ports[p] {
		return nil // remembered until the node boots
	}
	s.relayCount++
	name := fmt.Sprintf("relay%d", s.relayCount)
	err := s.sh.ip(nil,
		fmt.Sprintf("link add %s type veth peer name %sx", name, name),
		fmt.Sprintf("link set %s master %s", name, bridgeOf(c.Link)),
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

// removeRelay takes a port's relay away, where it has one, and plugs the port into its bridge again, where it
// still is. The caller holds the lock.
func (s *netswitch) removeRelay(p string) error {
	r := s.relays[p]
	if r == nil {
		return nil
	}
	delete(s.relays, p)
	err := r.close()
	portExists := func() bool { _, err := os.Stat("/proc/sys/net/ipv4/conf/" + p); return err == nil }
	if portExists() {
		// A veth dies with its namespace when the kernel likes, so also between these two lines.
		if perr := s.sh.ip(nil, fmt.Sprintf("link set %s master %s", p, r.bridge)); perr != nil && portExists() {
			err = errors.Join(err, perr)
		}
	}
	return errors.Join(err, s.sh.ip(nil, "link del "+r.name))
}

// openPacketSocket opens a raw socket that hears nothing yet, and never what it sends.
func openPacketSocket(dev string) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	err = errors.Join(
		// What comes while this process waits for a processor must fit: the cable loses what it was told to, nothing
		// else. The kernel gives what net.core.rmem_max allows (socket(7)).
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 4<<20),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("set up a packet socket for %s: %w", dev, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), dev), nil
}

// bindToDevice binds a socket to its device.
func bindToDevice(f *os.File, dev string) error {
	nic, err := net.InterfaceByName(dev)
	if err != nil {
		return err
	}
	c, err := f.SyscallConn()
	if err != nil {
		return err
	}
	all := uint16(unix.ETH_P_ALL<<8 | unix.ETH_P_ALL>>8) // in network order
	cerr := c.Control(func(fd uintptr) {
		err = unix.Bind(int(fd), &unix.SockaddrLinklayer{Protocol: all, Ifindex: nic.Index})
	})
	if err = errors.Join(cerr, err); err != nil {
		return fmt.Errorf("listen on %s: %w", dev, err)
	}
	return nil
}

// forward moves frames from one end to the other until the relay is closed.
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
			case errors.Is(err, unix.ENETDOWN): // the node's card is down for a moment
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
			// A card that is down, or a full queue, loses the frame, as a cable would.
			if _, err := to.Write(b); errors.Is(err, os.ErrClosed) {
				return
			}
		}
	}
}

// frameScheduler decides what becomes of the frames of one direction. The same seed and the same frames give the
// same decisions, whenever they come.
type frameScheduler struct {
	rnd                           *rand.Rand
	impaired                      bool
	maxDelay                      time.Duration
	lossPercent, duplicatePercent int
	queue                         frameHeap
	lastSeq                       uint64
}

func newFrameScheduler(c Cut, impaired bool, stream uint64) *frameScheduler {
	return &frameScheduler{rnd: rand.New(rand.NewPCG(c.Seed, stream)), impaired: impaired, maxDelay: time.Duration(c.Amount) * time.Millisecond, lossPercent: c.Loss, duplicatePercent: c.Twice}
}

// enqueue puts a frame on its way. Each copy is delayed for itself, which is what puts them out of order.
func (f *frameScheduler) enqueue(now time.Time, b []byte) {
	lost, duplicated := f.rnd.IntN(100) < f.lossPercent, f.rnd.IntN(100) < f.duplicatePercent
	delays := [2]time.Duration{time.Duration(f.rnd.Int64N(int64(f.maxDelay) + 1)), time.Duration(f.rnd.Int64N(int64(f.maxDelay) + 1))}
	switch {
	case !f.impaired:
		delays, duplicated = [2]time.Duration{}, false
	case lost:
		return
	}
	for i, d := range delays {
		if (i == 1 && !duplicated) || len(f.queue) >= maxQueuedFrames {
			return
		}
		f.lastSeq++
		heap.Push(&f.queue, queuedFrame{due: now.Add(d), seq: f.lastSeq, frame: b})
	}
}

// nextDue is when the next frame is due; false while there is none.
func (f *frameScheduler) nextDue() (time.Time, bool) {
	if len(f.queue) == 0 {
		return time.Time{}, false
	}
	return f.queue[0].due, true
}

// popDue returns a frame that is due, nil where none is.
func (f *frameScheduler) popDue(now time.Time) []byte {
	if len(f.queue) == 0 || f.queue[0].due.After(now) {
		return nil
	}
	return heap.Pop(&f.queue).(queuedFrame).frame
}

// queuedFrame is a frame that is on its way; n orders those of one instant.
type queuedFrame struct {
	due   time.Time
	seq   uint64
	frame []byte
}

// frameHeap is a heap of passages, the next one first (container/heap).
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
