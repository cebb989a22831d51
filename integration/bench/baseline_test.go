//go:build integration && slow

package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/internal/keepalived"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// baselineLab is a two-node lab without picket. It provides the same network, client and echo prober for
// measuring something else.
type baselineLab struct {
	lab  *netlab.Lab
	echo *echoReader
}

func newBaselineLab(b *testing.B, daemon []string, writeFiles func(dir string, node string, i int) error) *baselineLab {
	b.Helper()
	ctx := b.Context()
	lab, err := netlab.Start(ctx, netlab.Options{Dir: newLabDir(b), Nodes: []string{"node1", "node2"}, Daemon: daemon})
	if errors.Is(err, netlab.ErrUnsupported) {
		b.Skipf("needs namespaces, ip and nft: %v", err)
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := lab.Close(); err != nil {
			b.Errorf("close the lab: %v", err)
		}
		if !opt.keep {
			_ = os.RemoveAll(lab.Dir())
		}
	})
	o := &baselineLab{lab: lab}
	for i, n := range []string{"node1", "node2"} {
		if err := writeFiles(filepath.Join(lab.Dir(), "nodes", n, "etc"), n, i); err != nil {
			b.Fatal(err)
		}
	}
	if o.echo, err = startEchoProber(b, lab, cluster.VIP); err != nil {
		b.Fatal(err)
	}
	return o
}

// vipHolders returns the nodes that currently have the virtual IP.
func (o *baselineLab) vipHolders(ctx context.Context) []string {
	var has []string
	for _, n := range []string{"node1", "node2"} {
		out, err := o.lab.Run(ctx, n, "ip", "-o", "-4", "addr", "show", "to", cluster.VIP)
		if err == nil && out.Stdout != "" {
			has = append(has, n)
		}
	}
	return has
}

// awaitSteady waits until only the preferred node has had the virtual IP for eight consecutive polls, and the
// client receives replies.
func (o *baselineLab) awaitSteady(ctx context.Context) error {
	held := 0
	return pollUntil(ctx, 30*time.Second, func() (bool, error) {
		if err := harness.Sleep(ctx, 150*time.Millisecond); err != nil {
			return false, err
		}
		if h := o.vipHolders(ctx); len(h) != 1 || h[0] != "node1" {
			held = 0
			return false, nil
		}
		held++
		ok, err := o.echo.hasReplySince(check.Now() - int64(100*time.Millisecond))
		return ok && held >= 8, err
	})
}

// measureOutage waits for the steady state and calls fault. It returns the client's longest gap between
// replies, and how busy the machine was beforehand.
func (o *baselineLab) measureOutage(ctx context.Context, fault func() error) (check.Gap, float64, error) {
	if err := o.awaitSteady(ctx); err != nil {
		return check.Gap{}, 0, err
	}
	busy := awaitCalm()
	if err := harness.Sleep(ctx, time.Duration(rand.Int64N(int64(300*time.Millisecond)))); err != nil {
		return check.Gap{}, 0, err
	}
	from := check.Now()
	if err := fault(); err != nil {
		return check.Gap{}, 0, err
	}
	if err := harness.Sleep(ctx, 1200*time.Millisecond); err != nil {
		return check.Gap{}, 0, err
	}
	g, err := o.echo.longestGap(ctx, from, check.Now())
	if err == nil && g.Open {
		err = errors.New("the client gets no answer")
	}
	return g, busy, err
}

// newKeepalivedLab starts a lab with keepalived on both nodes.
func newKeepalivedLab(b *testing.B) *baselineLab {
	b.Helper()
	if _, err := exec.LookPath("keepalived"); err != nil {
		b.Skip("needs keepalived (apt-get install keepalived): not installed")
	}
	o := newBaselineLab(b, keepalived.Command, tunedKeepalived("0.1").Write)
	ctx := b.Context()
	for _, n := range []string{"node1", "node2"} {
		if err := o.lab.StartDaemon(ctx, n); err != nil {
			b.Fatal(err)
		}
	}
	return o
}

// runOutageSeries calls fault and repair n times and reports the outages as a series.
func (o *baselineLab) runOutageSeries(b *testing.B, name string, n int, fault, repair func() error) {
	b.Helper()
	s := newSeries(name, partOutage)
	for i := 0; i < n; i++ {
		g, busy, err := o.measureOutage(b.Context(), fault)
		if err == nil {
			s.add(b, map[string]float64{partOutage: nanosToMillis(int64(g.Length()))}, "", busy)
		} else {
			s.failed++
			printLine("%s: run %d does not count: %v", name, i+1, err)
		}
		if err := repair(); err != nil {
			b.Fatal(err)
		}
	}
	if len(s.runs) == 0 {
		b.Fatalf("%s: nothing was measured", name)
	}
	printLine("%s", s.report(b))
	b.ReportMetric(median(s.values(partOutage, nil)), name+"-ms-p50")
}

// handoverAddr is the address on the heartbeat network at which the receiving side of manualMoveMain listens.
const handoverAddr = "10.10.10.12:6949"

// manualMoveMain is the helper program "bench-hand give|take", which establishes the lower bound for a
// switchover. On SIGUSR1, the giving side removes the virtual IP and sends one datagram. The taking side then
// adds and announces the address. There is no decision, consensus, logging, ARP probe or lease.
func manualMoveMain(args []string) error {
	eth0, err := netlink.LinkByName("eth0")
	if err != nil {
		return err
	}
	addr, err := netlink.ParseAddr(cluster.VIP + "/24")
	if err != nil {
		return err
	}
	if args[1] == "give" {
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGUSR1)
		conn, err := net.Dial("udp4", handoverAddr)
		if err != nil {
			return err
		}
		for range c {
			if err := netlink.AddrDel(eth0, addr); err != nil {
				return err
			}
			if _, err := conn.Write([]byte("gone")); err != nil {
				return err
			}
		}
		return nil
	}
	conn, err := net.ListenPacket("udp4", handoverAddr)
	if err != nil {
		return err
	}
	ifi := &net.Interface{Index: eth0.Attrs().Index, Name: "eth0", HardwareAddr: eth0.Attrs().HardwareAddr}
	arp, err := packet.Listen(ifi, packet.Raw, unix.ETH_P_ARP, nil)
	if err != nil {
		return err
	}
	for buf := make([]byte, 16); ; {
		if _, _, err := conn.ReadFrom(buf); err != nil {
			return err
		}
		if err := netlink.AddrAdd(eth0, addr); err != nil {
			return err
		}
		if err := sendGratuitousARP(arp, ifi.HardwareAddr); err != nil {
			return err
		}
	}
}

// sendGratuitousARP broadcasts one ARP announcement of the virtual IP (RFC 5227 section 2.3).
func sendGratuitousARP(c *packet.Conn, mac net.HardwareAddr) error {
	vip := netip.MustParseAddr(cluster.VIP).AsSlice()
	b := slices.Concat(
		[]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
		mac,
		[]byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1},
		mac,
		vip,
		make([]byte, 6),
		vip,
	)
	_, err := c.WriteTo(b, &packet.Addr{HardwareAddr: net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}})
	return err
}

// BenchmarkFloor measures two lower bounds: moving the virtual IP without any coordination, and the fsync that
// each commit must wait for.
func BenchmarkFloor(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	o := newBaselineLab(b, []string{"sleep", "infinity"}, func(string, string, int) error { return nil })
	ctx := b.Context()
	if err := startHelper(b, o.lab, "node1", "bench-hand", "give"); err != nil {
		b.Fatal(err)
	}
	if err := startHelper(b, o.lab, "node2", "bench-hand", "take"); err != nil {
		b.Fatal(err)
	}
	changeVIP := func(op, node string) error {
		out, err := o.lab.Run(ctx, node, "ip", "addr", op, cluster.VIP+"/24", "dev", "eth0")
		if err == nil && out.Code != 0 {
			err = errors.New(out.Stderr)
		}
		return err
	}
	if err := changeVIP("add", "node1"); err != nil {
		b.Fatal(err)
	}
	pid := ""
	err := pollUntil(ctx, 5*time.Second, func() (bool, error) {
		list, err := o.lab.Processes(ctx, "node1")
		for _, p := range list {
			if p.Command == "0" { // This is the kernel's name for a program that was run as /proc/self/fd/0.
				pid = fmt.Sprint(p.PID)
			}
		}
		return pid != "", err
	})
	if err != nil {
		b.Fatalf("find the process that releases the VIP: %v", err)
	}
	triggerMove := func() error {
		out, err := o.lab.Run(ctx, "node1", "kill", "-USR1", pid)
		if err == nil && out.Code != 0 {
			err = errors.New(out.Stderr)
		}
		return err
	}
	o.runOutageSeries(b, "floor-move-by-hand", opt.peerRuns, triggerMove, func() error {
		return errors.Join(changeVIP("del", "node2"), changeVIP("add", "node1"), o.flushClientARP(ctx))
	})
	s := newSeries("floor-fsync-4k", "write and fsync of 4 KiB")
	busy := awaitCalm()
	for range 20 * opt.peerRuns {
		v, err := measureFsync(o.lab.Dir())
		if err != nil {
			b.Fatal(err)
		}
		s.add(b, map[string]float64{s.parts[0]: v}, "", busy)
	}
	printLine("%s", s.report(b))
	b.ReportMetric(median(s.values(s.parts[0], nil)), "fsync-ms-p50")
	b.ReportMetric(0, "ns/op")
}

// flushClientARP makes the client resolve the virtual IP again. It is used after the unmeasured move back,
// which is not announced.
func (o *baselineLab) flushClientARP(ctx context.Context) error {
	_, err := o.lab.Run(ctx, netlab.Client, "ip", "neigh", "flush", "to", cluster.VIP)
	return err
}

// measureFsync appends 4 KiB to a file in dir, syncs it, and returns the elapsed time in ms. The lab's
// directory is on the same disk as the Raft logs.
func measureFsync(dir string) (float64, error) {
	f, err := os.OpenFile(filepath.Join(dir, "fsync"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	from := check.Now()
	if _, err := f.Write(make([]byte, 4096)); err != nil {
		return 0, err
	}
	err = f.Sync()
	return nanosToMillis(check.Now() - from), err
}
