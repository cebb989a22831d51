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
	ends               [2]*os.File // the port, and the far end of the pair that is in the bridge
	wg                 sync.WaitGroup
}

// relayQueue bounds the frames on their way in one direction; what comes on top is lost, as in a switch.
const relayQueue = 4096

// vnetHeader is the length of struct virtio_net_hdr, which stands before every frame: it says which
// checksums and segments the sender left to hardware that does not exist (PACKET_VNET_HDR, packet(7)).
const vnetHeader = 10

// newRelay opens the sockets on a port and on the far end of the pair called name.
func newRelay(p, name string, c Cut) (*relay, error) {
	r := &relay{port: p, bridge: bridgeOf(c.Link), name: name, cut: c}
	for i, dev := range []string{p, name + "x"} {
		f, err := packetSocket(dev)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("relay the frames of %s: %w", p, err), r.close())
		}
		r.ends[i] = f
	}
	return r, nil
}

// start begins to carry. The port has just been taken out of its bridge: the less passes between the two, the
// less the fault is also a cut.
func (r *relay) start() error {
	for i, dev := range []string{r.port, r.name + "x"} {
		if err := hear(r.ends[i], dev); err != nil {
			return fmt.Errorf("relay the frames of %s: %w", r.port, err)
		}
	}
	for i, d := range []Direction{Out, In} {
		bad := r.cut.Direction == Both || r.cut.Direction == d
		r.wg.Go(func() { r.carry(r.ends[i], r.ends[1-i], newFrameFaults(r.cut, bad, uint64(i))) })
	}
	return nil
}

// close ends the relay. What is under way is lost.
func (r *relay) close() error {
	var err error
	for _, f := range r.ends {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	r.wg.Wait()
	return err
}

// insertRelay puts a relay between a node's port and its bridge, where the port exists. The caller holds the lock.
func (s *netswitch) insertRelay(node string, c Cut) error {
	p := port(node, c.Link)
	if !s.ports[p] {
		return nil // remembered until the node boots
	}
	s.relayed++
	name := fmt.Sprintf("relay%d", s.relayed)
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
	there := func() bool { _, err := os.Stat("/proc/sys/net/ipv4/conf/" + p); return err == nil }
	if there() {
		// A veth dies with its namespace when the kernel likes, so also between these two lines.
		if perr := s.sh.ip(nil, fmt.Sprintf("link set %s master %s", p, r.bridge)); perr != nil && there() {
			err = errors.Join(err, perr)
		}
	}
	return errors.Join(err, s.sh.ip(nil, "link del "+r.name))
}

// packetSocket opens a raw socket that hears nothing yet, and never what it sends.
func packetSocket(dev string) (*os.File, error) {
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

// hear binds a socket to its device.
func hear(f *os.File, dev string) error {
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

// carry moves frames from one end to the other until the relay is closed.
func (r *relay) carry(from, to *os.File, f *frameFaults) {
	in := make(chan []byte, 64)
	quit := make(chan struct{})
	defer close(quit)
	r.wg.Go(func() {
		defer close(in)
		buf := make([]byte, vnetHeader+1<<16)
		for {
			n, err := from.Read(buf)
			switch {
			case errors.Is(err, unix.ENETDOWN): // the node's card is down for a moment
				continue
			case err != nil:
				return
			case n <= vnetHeader:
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
		if at, ok := f.next(); ok {
			timer.Reset(time.Until(at))
		}
		select {
		case b, ok := <-in:
			if !ok {
				return
			}
			f.take(time.Now(), b)
		case <-timer.C:
		}
		for b := f.due(time.Now()); b != nil; b = f.due(time.Now()) {
			// A card that is down, or a full queue, loses the frame, as a cable would.
			if _, err := to.Write(b); errors.Is(err, os.ErrClosed) {
				return
			}
		}
	}
}

// frameFaults decides what becomes of the frames of one direction. The same seed and the same frames give the
// same decisions, whenever they come.
type frameFaults struct {
	rnd         *rand.Rand
	bad         bool
	most        time.Duration
	loss, twice int
	wait        transit
	count       uint64
}

func newFrameFaults(c Cut, bad bool, stream uint64) *frameFaults {
	return &frameFaults{rnd: rand.New(rand.NewPCG(c.Seed, stream)), bad: bad, most: time.Duration(c.Amount) * time.Millisecond, loss: c.Loss, twice: c.Twice}
}

// take puts a frame on its way. Each copy is delayed for itself, which is what puts them out of order.
func (f *frameFaults) take(now time.Time, b []byte) {
	lost, twice := f.rnd.IntN(100) < f.loss, f.rnd.IntN(100) < f.twice
	delays := [2]time.Duration{time.Duration(f.rnd.Int64N(int64(f.most) + 1)), time.Duration(f.rnd.Int64N(int64(f.most) + 1))}
	switch {
	case !f.bad:
		delays, twice = [2]time.Duration{}, false
	case lost:
		return
	}
	for i, d := range delays {
		if (i == 1 && !twice) || len(f.wait) >= relayQueue {
			return
		}
		f.count++
		heap.Push(&f.wait, passage{at: now.Add(d), n: f.count, frame: b})
	}
}

// next is when the next frame is due; false while there is none.
func (f *frameFaults) next() (time.Time, bool) {
	if len(f.wait) == 0 {
		return time.Time{}, false
	}
	return f.wait[0].at, true
}

// due returns a frame that is due, nil where none is.
func (f *frameFaults) due(now time.Time) []byte {
	if len(f.wait) == 0 || f.wait[0].at.After(now) {
		return nil
	}
	return heap.Pop(&f.wait).(passage).frame
}

// passage is a frame that is on its way; n orders those of one instant.
type passage struct {
	at    time.Time
	n     uint64
	frame []byte
}

// transit is a heap of passages, the next one first (container/heap).
type transit []passage

func (t transit) Len() int { return len(t) }
func (t transit) Less(i, j int) bool {
	return t[i].at.Before(t[j].at) || (t[i].at.Equal(t[j].at) && t[i].n < t[j].n)
}
func (t transit) Swap(i, j int) { t[i], t[j] = t[j], t[i] }
func (t *transit) Push(x any)   { *t = append(*t, x.(passage)) }
func (t *transit) Pop() any {
	last := len(*t) - 1
	p := (*t)[last]
	*t = (*t)[:last]
	return p
}
