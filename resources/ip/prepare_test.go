//go:build integration

package ip

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/mdlayher/arp"

	"github.com/picket-ha/picket/integration/wait"
)

func countProbes(l *lab, o *arpObserver) int {
	n := 0
	for _, h := range o.packetsFrom(l.n1.mac("eth0")) {
		if h.Operation == arp.OperationRequest && h.SenderIP == unspecifiedIP && h.TargetIP == vip {
			n++
		}
	}
	return n
}

// startWithoutProbe starts a with a probe wait of an hour, so that the test hangs unless the start uses the
// result of Prepare.
func startWithoutProbe(t *testing.T, a *Address) {
	t.Helper()
	a.opt.ProbeWait = time.Hour
	mustStart(t, a)
	a.opt.ProbeWait = DefaultProbeWait
}

// checkStartConflicts checks that Start fails and names the hardware address by. The probe waits as long as the
// reply takes.
func checkStartConflicts(t *testing.T, a *Address, by net.HardwareAddr) {
	t.Helper()
	if a.opt.ProbeWait != time.Hour { // Avoid the write if possible, because a preparation may still be reading the field.
		a.opt.ProbeWait = time.Hour
	}
	wantErr(t, a.Start(wait.Context(t, time.Minute), 1, false), a.opt.Prefix.Addr().String()+" is already in use by "+by.String()+" on eth0")
}

// TestProbeWithStarvedReader checks that a reply counts when the goroutine that reads the socket never gets to run.
func TestProbeWithStarvedReader(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.n2.addAddr("eth0", "192.168.60.200/24", "")
	a := l.n1.newAddress(Options{})
	v, err := a.newProber()
	l.n1.must(err)
	defer v.close()
	shared := v.socket
	defer func() { v.socket = shared }()
	v.socket = &sharedSocket{protocol: shared.protocol, link: shared.link, isOwnMAC: shared.isOwnMAC,
		listeners: map[netip.Addr]map[*listener]bool{}}
	l.n1.must(a.ns.runInside(v.socket.open))
	defer v.socket.conn.Close()
	wantErr(t, v.probeForConflict(t.Context(), 2*probeRetransmitInterval), "192.168.60.200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
}

// TestPrepare checks that Prepare configures nothing and that Start uses its result.
func TestPrepare(t *testing.T) {
	l := newLab(t)
	o := l.client.observeARP("eth0")
	a := l.n1.newAddress(Options{})
	a.Prepare(t.Context())
	<-a.preparation.done
	wait.Until(t, 5*time.Second, "the probe of the preparation", func() bool { return countProbes(l, o) > 0 })
	if got := l.n1.addrs("eth0"); len(got) != 0 {
		t.Fatalf("Prepare configured %q after %d probes, want no addresses", got, countProbes(l, o))
	}
	startWithoutProbe(t, a)
	mustStop(t, a)
	a.background.Wait()
	n := countProbes(l, o)
	mustStart(t, a)
	wait.Until(t, 5*time.Second, "the probe of a start without a preparation", func() bool { return countProbes(l, o) == n+1 })
}

// TestPrepareStale checks that Start probes again if the preparation stopped listening more than
// preparationMaxAge ago.
func TestPrepareStale(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	o := l.client.observeARP("eth0")
	a := l.n1.newAddress(Options{})
	ctx, end := context.WithCancel(t.Context())
	a.Prepare(ctx)
	<-a.preparation.done
	pause(2 * preparationMaxAge)
	if !a.preparation.isAddressFree() {
		t.Error("a preparation that is still listening was treated as stale")
	}
	end()
	a.background.Wait()
	pause(preparationMaxAge)
	mustStart(t, a)
	wait.Until(t, 5*time.Second, "the second probe", func() bool { return countProbes(l, o) == 2 })
}

// TestPrepareLate checks that a Prepare that runs after its Start, as can happen on a busy node, is discarded.
// The next Start must probe again and detect a machine that has silently taken the address.
func TestPrepareLate(t *testing.T) {
	l := newLab(t)
	a := l.n1.newAddress(Options{})
	mustStart(t, a)
	a.Prepare(t.Context())
	<-a.preparation.done
	mustStop(t, a)
	l.n2.addAddr("eth0", "192.168.60.200/24", "")
	checkStartConflicts(t, a, l.n2.mac("eth0"))
}

// TestPrepareConflict checks that after Prepare finds a conflict, Start probes again and names the other
// machine.
func TestPrepareConflict(t *testing.T) {
	l := newLab(t)
	l.n2.addAddr("eth0", "192.168.60.200/24", "")
	a := l.n1.newAddress(Options{ProbeWait: time.Hour})
	a.Prepare(t.Context())
	wantErr(t, a.Start(t.Context(), 1, false), "192.168.60.200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
	if got := l.n1.addrs("eth0"); len(got) != 0 {
		t.Fatalf("addresses after the failed Start = %q, want none", got)
	}
}

// TestStartWhilePeerPrepares covers a switchover that is requested while the active node is starting the address again.
func TestStartWhilePeerPrepares(t *testing.T) {
	t.Parallel()
	for _, p := range []string{"192.168.60.200/24", "fd00:60::200/64"} {
		for _, isPeer := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, peer: %t", p, isPeer), func(t *testing.T) {
				l, prefix := newLab6(t), netip.MustParsePrefix(p)
				asked := false
				a := l.n1.newAddress(Options{Prefix: prefix, IsPeerMAC: func(_ context.Context, mac net.HardwareAddr) bool {
					asked = true
					return isPeer && bytes.Equal(mac, l.n2.mac("eth0"))
				}})
				v, err := a.newProber()
				l.n1.must(err)
				defer v.close()
				e, stop, err := v.startListening()
				l.n1.must(err)
				defer stop()
				next := l.n2.newAddress(Options{Prefix: prefix})
				next.Prepare(t.Context())
				<-next.preparation.done
				wait.Until(t, 5*time.Second, "the other node's probe", e.sawConflict.Load)
				if err := v.probeWith(t.Context(), e, DefaultProbeWait); !asked || (err == nil) != isPeer {
					t.Fatalf("the probe ended with %v, and IsPeerMAC was called: %t", err, asked)
				}
				mustStart(t, l.n2.newAddress(Options{Prefix: prefix, DAD: DADOff}))
				checkStartConflicts(t, a, l.n2.mac("eth0")) // A node that has the address is a conflict like any other machine.
			})
		}
	}
}

// TestPreparationYieldsToPeer checks that a preparation ends when another node starts the address, and does not disturb that start.
func TestPreparationYieldsToPeer(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	o := l.client.observeARP("eth0")
	isPeer := func(context.Context, net.HardwareAddr) bool { return true }
	next := l.n1.newAddress(Options{ProbeWait: time.Hour, IsPeerMAC: isPeer})
	next.Prepare(t.Context())
	wait.Until(t, 5*time.Second, "the probe of the preparation", func() bool { return countProbes(l, o) > 0 })
	mustStart(t, l.n2.newAddress(Options{IsPeerMAC: isPeer}))
	<-next.preparation.done
	if n := countProbes(l, o); next.preparation.isAddressFree() || n > maxPeerProbes {
		t.Errorf("after %d probes, the preparation ended with %v", n, next.preparation.err)
	}
}

// TestPrepareDuringSwitchover checks a Prepare that runs while the other node still has the address. That
// node's replies are expected. Any other machine is a conflict, even one that appears between the probe and the
// start.
func TestPrepareDuringSwitchover(t *testing.T) {
	t.Parallel()
	for _, p := range []string{"192.168.60.200/24", "fd00:60::200/64"} {
		for _, mac := range []string{"nobody", "from the beginning", "at the last moment"} {
			t.Run(p+", a stranger: "+mac, func(t *testing.T) { testPreparedSwitchover(t, netip.MustParsePrefix(p), mac) })
		}
	}
}

func testPreparedSwitchover(t *testing.T, p netip.Prefix, mac string) {
	l := newLab6(t)
	owner, stranger := l.n2.newAddress(Options{Prefix: p}), l.client.newAddress(Options{Prefix: p, DAD: DADOff})
	mustStart(t, owner)
	a := l.n1.newAddress(Options{Prefix: p, FormerMACs: func(context.Context) []net.HardwareAddr {
		return []net.HardwareAddr{l.n2.mac("eth0")}
	}})
	if mac == "from the beginning" {
		mustStart(t, stranger)
		a.opt.ProbeWait = time.Hour // The third machine's reply ends the wait.
	}
	a.Prepare(t.Context())
	asked := a.preparation
	<-asked.done
	if got := asked.isAddressFree(); got != (mac != "from the beginning") {
		t.Fatalf("isAddressFree() after Prepare = %v, want the opposite", got)
	}
	mustStop(t, owner)
	if mac == "nobody" {
		startWithoutProbe(t, a)
		return
	}
	if mac == "at the last moment" {
		mustStart(t, stranger)
		wait.Until(t, 5*time.Second, "the stranger's word", func() bool { return !asked.isAddressFree() })
	}
	checkStartConflicts(t, a, l.client.mac("eth0"))
}

// TestPrepareAnsweredLate checks that the previous active node's late reply to the probe of Prepare, which
// arrives during the probe of Start, is a conflict only if that node replies again.
func TestPrepareAnsweredLate(t *testing.T) {
	t.Parallel()
	for name, keeps := range map[string]bool{"it has given the address up": false, "it still has it": true} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			o, formerMAC := l.n2.observeARP("eth0"), l.n2.mac("eth0")
			owner, stranger := l.n2.newAddress(Options{}), l.client.newAddress(Options{DAD: DADOff})
			a := l.n1.newAddress(Options{
				ProbeWait:  500 * time.Millisecond,
				FormerMACs: func(context.Context) []net.HardwareAddr { return []net.HardwareAddr{formerMAC} },
			})
			mustStart(t, stranger) // This forces Start to probe again.
			a.Prepare(t.Context())
			if <-a.preparation.done; a.preparation.isAddressFree() {
				t.Fatal("Prepare did not detect the other host that uses the address")
			}
			a.background.Wait()
			mustStop(t, stranger)
			if keeps {
				mustStart(t, owner)
				wantErr(t, a.Start(t.Context(), 1, false), "192.168.60.200 is already in use by "+formerMAC.String()+" on eth0")
				return
			}
			v, err := owner.newProber()
			l.n2.must(err)
			defer v.close()
			answer, err := encodeARP(arp.OperationReply, formerMAC, vip, l.n1.mac("eth0"), unspecifiedIP)
			l.n2.must(err)
			wait.Until(t, 5*time.Second, "the first question", func() bool { return countProbes(l, o) > 0 })
			n, started := countProbes(l, o), make(chan error)
			go func() { started <- a.Start(t.Context(), 1, false) }()
			wait.Until(t, 5*time.Second, "the question of the start", func() bool { return countProbes(l, o) > n })
			l.n2.must(v.socket.write(answer))
			if err := <-started; err != nil {
				t.Error(err)
			}
		})
	}
}
