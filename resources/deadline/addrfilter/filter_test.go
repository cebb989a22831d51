//go:build integration

package addrfilter

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/deadline"
)

// argBlockAndDie makes the test binary block the virtual IPs for an hour and kill itself.
const argBlockAndDie = "block-and-die"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == argBlockAndDie {
		f, err := Open(context.Background())
		if err == nil {
			err = f.Set(blocks(0, time.Hour))
		}
		fmt.Println("result:", err)
		_ = unix.Kill(os.Getpid(), unix.SIGKILL)
	}
	if len(os.Args) > 1 && os.Args[1] == argSendSockets {
		if err := sendSockets(); err != nil {
			panic(err)
		}
		return
	}
	os.Exit(m.Run())
}

// TestDeadline probes without a pause across both ends of a block. It brackets each probe with the filter's own clock,
// so the result does not depend on how fast the test runs.
func TestDeadline(t *testing.T) {
	n := newNetwork(t)
	f := open(t)
	b := blocks(100*time.Millisecond, 200*time.Millisecond)
	must(t, f.Set(b))
	from, until := b[0].From, b[0].Until
	var lastAnswer, firstSilence time.Duration
	for sent := deadline.Now(); sent < until; sent = deadline.Now() {
		silent, done := n.isSilent(n.eth0), deadline.Now()
		switch {
		case silent && done < from:
			t.Fatalf("silent %v before the deadline", from-done)
		case !silent && sent >= from && done < until:
			t.Fatalf("an answer %v after the deadline", sent-from)
		case !silent && sent < from:
			lastAnswer = sent - from
		case silent && firstSilence == 0:
			firstSilence = done - from
		}
	}
	t.Logf("relative to the deadline, the last answered probe began at %v, and the first silent one ended at %v", lastAnswer, firstSilence)
	n.assertSilent("after Until, because the kernel has not removed the addresses")
}

// TestOpenLiftsBlocksOfRemovedAddresses checks that a new process lets an administrator use an address that had been removed.
func TestOpenLiftsBlocksOfRemovedAddresses(t *testing.T) {
	n := newNetwork(t)
	must(t, open(t).Set(blocks(0, 0)))
	run(t, "ip", "addr", "del", vip4.String()+"/24", "dev", "eth0")
	f := open(t)
	n.addVIPs()
	f.table.tendRetired()
	if a := n.probe(n.eth0); !a[vip4].Any() || a[vip6].Any() {
		t.Errorf("got %+v, want an answer only for %v", a, vip4)
	}
}

func TestSetAndClear(t *testing.T) {
	n := newNetwork(t)
	f := open(t)
	must(t, f.Set(blocks(0, time.Hour)))
	n.assertSilent("after Set")
	must(t, f.Set(blocks(time.Minute, time.Hour)))
	n.awaitAnswers()
	must(t, f.Set(blocks(0, 0)))
	assertUntilKept(t, f)

	must(t, f.Clear([]netip.Addr{netip.MustParseAddr("10.9.9.9"), vip4, vip4, vip6}))
	n.awaitAnswers()
	if f.Set([]Block{{Until: math.MaxInt64}}) == nil {
		t.Error("Set accepted a block without an address")
	}

	f.mu.Lock() // an attach is waiting for the kernel
	must(t, errors.Join(f.Set(nil), f.Clear(vips), f.Set(append(manyBlocks(10000), blocks(0, time.Hour)...))))
	f.mu.Unlock()
	n.assertSilent("among many addresses")

	must(t, f.Remove(t.Context()))
	n.awaitAnswers()
	for _, err := range []error{f.Set(nil), f.Clear(nil), f.Cover(loopbackIndex), f.Remove(t.Context())} {
		if !errors.Is(err, errClosed) {
			t.Errorf("after Remove: %v", err)
		}
	}
}

func assertUntilKept(t *testing.T, f *Filter) {
	t.Helper()
	var w window
	if must(t, f.table.kernel.Lookup(vip4.As16(), &w)); w.Until <= w.From {
		t.Errorf("Until was lowered: %+v", w)
	}
}

func manyBlocks(n int) []Block {
	list := make([]Block, n)
	for i := range list {
		list[i] = Block{netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), deadline.Now() + time.Hour, math.MaxInt64}
	}
	return list
}

func TestEstablishedConnection(t *testing.T) {
	n := newNetwork(t)
	f := open(t)
	for _, vip := range vips {
		client, server := n.dial(vip)
		ends := []net.Conn{client, server}
		must(t, f.Set(blocks(0, time.Hour)))
		send(t, ends...)
		receiveNothing(t, ends...)
		// A late renewal must not cost the clients their connections.
		must(t, f.Set(blocks(time.Minute, time.Hour)))
		receive(t, ends...)
	}
}

// dial returns both ends of a TCP connection from the client to an address of the node.
func (n *network) dial(addr netip.Addr) (client, server net.Conn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: addr.AsSlice()})
	must(n.t, err)
	defer l.Close()
	must(n.t, n.client.Do(func() (err error) {
		client, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
		return err
	}))
	server, err = l.Accept()
	must(n.t, err)
	n.t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

func TestSecondInterface(t *testing.T) {
	n := newNetwork(t)
	eth1 := n.connect("eth1", "1")
	wait.Until(t, patience, "eth1 answers for the addresses of eth0", func() bool {
		a := n.probe(eth1)
		return a[vip4].Neighbour && a[vip4].Echo && a[vip6].Echo
	})
	must(t, open(t).Set(blocks(0, time.Hour)))
	if !n.isSilent(eth1) {
		t.Error("a blocked address answers on eth1")
	}
}

// blockAndDie runs a process that blocks the virtual IPs and is killed, and returns its error text.
func blockAndDie(t *testing.T, wrapper ...string) string {
	t.Helper()
	argv := append(wrapper, os.Args[0], argBlockAndDie)
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	_, result, ok := strings.Cut(string(out), "result: ")
	if !ok && len(wrapper) > 0 {
		t.Skipf("needs %v: %v: %s", wrapper, err, out)
	}
	result, _, _ = strings.Cut(result, "\n")
	return result
}

func TestBlockOutlivesProcess(t *testing.T) {
	n := newNetwork(t)
	n.assertSilent("killed with result " + blockAndDie(t))
	for _, command := range []string{
		"nft add table inet firewall",
		"nft flush ruleset",
		"tc qdisc add dev eth0 clsact",
		"tc filter del dev eth0 ingress",
		"tc qdisc del dev eth0 clsact",
		"tc qdisc add dev eth0 root pfifo",
		"tc qdisc del dev eth0 root",
	} {
		argv := strings.Fields(command)
		run(t, argv[0], argv[1:]...)
		n.assertSilent(command)
	}
	n.node.Down(t, "eth0")
	n.node.Up(t, "eth0")
	n.addVIPs()
	n.assertSilent("after the link was down")

	f := open(t)
	must(t, f.Set(blocks(0, 0)))
	assertUntilKept(t, f)
	must(t, f.Clear(vips))
	n.awaitAnswers()
}

func TestTimeNamespace(t *testing.T) {
	n := newNetwork(t)
	f := open(t)
	for _, offset := range []string{"-1", "864000"} {
		before := deadline.Now()
		n.assertSilent("result " + blockAndDie(t, "unshare", "--time", "--fork", "--boottime="+offset))
		var w window
		must(t, f.table.kernel.Lookup(vip4.As16(), &w))
		if from, after := w.From+f.table.clock.offset, deadline.Now(); from < before || from > after {
			t.Errorf("offset %s: the block begins at %v, which is not between %v and %v", offset, from, before, after)
		}
	}
}

func TestRefusals(t *testing.T) {
	enterNamespace(t)
	for want, wrapper := range map[string]string{
		"runs in a user namespace": "unshare --map-root-user --net",
		"lacks the privileges":     "setpriv --bounding-set=-sys_admin,-bpf",
	} {
		if got := blockAndDie(t, strings.Fields(wrapper)...); !strings.Contains(got, want) {
			t.Errorf("%s: %q lacks %q", wrapper, got, want)
		}
	}
}

// TestNoGap probes while the filter is reopened, updated and moved back to the first position.
func TestNoGap(t *testing.T) {
	n := newNetwork(t)
	must(t, open(t).Set(blocks(0, time.Hour)))
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		for ctx.Err() == nil {
			if a, _ := n.eth0.Probe(); a[vip4].Any() || a[vip6].Any() {
				t.Errorf("a blocked address answers: %+v", a)
				return
			}
		}
	})
	index := n.link("eth0").Index
	for round := 1; round <= 3; round++ {
		f := open(t)
		for range 1000 {
			must(t, f.Set(append(blocks(-time.Second, time.Hour), manyBlocks(2)...)))
		}
		must(t, attachOther(t, index, verdictNext, directions...))
		must(t, f.Cover(index))
		for _, h := range f.hooks {
			if ids, err := h.attached(index); err != nil || len(ids) != round+1 || ids[0] != h.ids[1] {
				t.Fatalf("round %d: the programs are %v, and ours are %v: %v", round, ids, h.ids, err)
			}
		}
		must(t, f.Close())
	}
}

// attachOther attaches another service's program in the first position.
func attachOther(t *testing.T, ifindex int, verdict int32, where ...direction) error {
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, verdict), asm.Return()}})
	must(t, err)
	defer p.Close()
	for _, d := range where {
		err = errors.Join(err, link.RawAttachProgram(link.RawAttachProgramOptions{Target: ifindex, Attach: d.point, Program: p, Anchor: link.Head()}))
	}
	return err
}

// watch runs Watch until the test ends, and returns its reports.
func (n *network) watch(f *Filter, interval time.Duration) <-chan error {
	reports := make(chan error, 100)
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = n.node.Do(func() error {
			f.watch(n.t.Context(), interval, func(err error) { reports <- err })
			return nil
		})
	})
	n.t.Cleanup(wg.Wait)
	return reports
}

func TestWatchCoversNewInterface(t *testing.T) {
	n := newNetwork(t)
	f := open(t)
	must(t, f.Set(blocks(0, time.Hour)))
	reports := n.watch(f, time.Hour)
	for range 2 {
		n.node.Del(t, "eth0")
		n.eth0 = n.connect("eth0", "0")
		n.addVIPs()
		wait.Until(t, patience, "the new interface is covered", func() bool { return n.isSilent(n.eth0) })
	}
	must(t, f.Clear(vips))
	n.awaitAnswers()
	if len(reports) > 0 {
		t.Errorf("reported: %v", <-reports)
	}
}

func TestWatchRepairs(t *testing.T) {
	const verdictPass = 0 // skips the remaining programs
	n := newNetwork(t)
	f := open(t)
	must(t, f.Set(blocks(0, time.Hour)))
	index := n.link("eth0").Index
	must(t, attachOther(t, index, verdictPass, directions...))
	n.awaitAnswers()
	n.watch(f, time.Millisecond)
	wait.Until(t, patience, "the displaced program is first again", func() bool { return n.isSilent(n.eth0) })
	must(t, detachAll(index))
	wait.Until(t, patience, "the detached program is back", func() bool { return n.isSilent(n.eth0) })
}

func TestWatchReports(t *testing.T) {
	n := newNetwork(t)
	f := open(t)
	for attachOther(t, n.link("eth0").Index, verdictNext, directions[0]) == nil { // until the kernel's limit
	}
	reports := n.watch(f, time.Millisecond)
	next := func() error {
		wait.Until(t, patience, "Watch reports", func() bool { return len(reports) > 0 })
		return <-reports
	}
	if err := next(); err == nil || !strings.Contains(err.Error(), "interface eth0") {
		t.Fatalf("reported: %v", err)
	}
	n.node.Del(t, "eth0")
	must(t, next())
}

// TestMovedInterface checks that a daemon in a container does not adopt the map that an interface brought from the host.
func TestMovedInterface(t *testing.T) {
	n := newNetwork(t)
	run(t, "ip", "link", "add", "outer", "type", "veth", "peer", "name", "inner")
	must(t, open(t).Set(blocks(0, time.Hour)))
	inner, err := n.node.Link.LinkByName("inner")
	must(t, err)
	must(t, n.node.Link.LinkSetNsFd(inner, int(n.client.Handle)))
	must(t, n.client.Do(func() error { return open(t).Clear(vips) }))
	n.assertSilent("after another namespace cleared the address")
}

// TestRemoveEndsBlocksOnMovedInterface checks that no block is left where nothing could lift it.
func TestRemoveEndsBlocksOnMovedInterface(t *testing.T) {
	n := newNetwork(t)
	f := open(t)
	must(t, f.Set(blocks(0, time.Hour)))
	container := testns.New(t)
	eth0, err := n.node.Link.LinkByName("eth0")
	must(t, err)
	must(t, n.node.Link.LinkSetNsFd(eth0, int(container.Handle)))
	container.AddrAdd(t, "eth0", "10.0.0.1/24")
	container.AddrAdd(t, "eth0", vip4.String()+"/24")
	container.Up(t, "eth0")
	n.assertSilent("after the move")
	must(t, f.Remove(t.Context()))
	if n.isSilent(n.eth0) {
		t.Error("the address is still blocked")
	}
}
