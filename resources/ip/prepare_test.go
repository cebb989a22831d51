//go:build integration

package ip

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/mdlayher/arp"

	"github.com/picket-ha/picket/integration/wait"
)

func probes(l *lab, o *observer) int {
	n := 0
	for _, h := range o.from(l.n1.mac("eth0")) {
		if h.Operation == arp.OperationRequest && h.SenderIP == none && h.TargetIP == vip {
			n++
		}
	}
	return n
}

// taken starts an address in a way that fails if it has to ask by itself.
func taken(t *testing.T, a *Address) {
	t.Helper()
	a.opt.ProbeWait = time.Hour
	start(t, a)
	a.opt.ProbeWait = DefaultProbeWait
}

// inUse checks that a start names the machine that has the address. The probe waits for as long as the reply takes.
func inUse(t *testing.T, a *Address, by net.HardwareAddr) {
	t.Helper()
	if a.opt.ProbeWait != time.Hour { // A preparation may still be reading it.
		a.opt.ProbeWait = time.Hour
	}
	wantErr(t, a.Start(wait.Context(t, time.Minute), 1, false), a.opt.Prefix.Addr().String()+" is already in use by "+by.String()+" on eth0")
}

// TestProbeWithStarvedReader checks that a reply counts when the goroutine that reads the socket never gets to run.
func TestProbeWithStarvedReader(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.n2.addr("eth0", "192.168.60.200/24", "")
	a := l.n1.address(Options{})
	v, err := a.ready()
	l.n1.must(err)
	defer v.close()
	shared := v.socket
	defer func() { v.socket = shared }()
	v.socket = &sharedSocket{protocol: shared.protocol, link: shared.link, isOwnMAC: shared.isOwnMAC,
		listeners: map[netip.Addr]map[*listener]bool{}}
	l.n1.must(a.ns.inside(v.socket.open))
	defer v.socket.conn.Close()
	wantErr(t, v.probe(t.Context(), 2*probeGap), "192.168.60.200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
}

// TestPrepare sees a Start take the answer of a Prepare, and nothing configured by the Prepare alone.
func TestPrepare(t *testing.T) {
	l := newLab(t)
	o := l.client.observe("eth0")
	a := l.n1.address(Options{})
	a.Prepare(t.Context())
	<-a.preparation.answered
	wait.Until(t, 5*time.Second, "the probe of the preparation", func() bool { return probes(l, o) > 0 })
	if got := l.n1.addrs("eth0"); len(got) != 0 {
		t.Fatalf("a preparation configured %q, after %d questions", got, probes(l, o))
	}
	taken(t, a)
	stop(t, a)
	a.background.Wait()
	n := probes(l, o)
	start(t, a)
	wait.Until(t, 5*time.Second, "the probe of a start without a preparation", func() bool { return probes(l, o) == n+1 })
}

// TestPrepareStale sees that a start asks again when nobody has listened for a while.
func TestPrepareStale(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	o := l.client.observe("eth0")
	a := l.n1.address(Options{})
	ctx, end := context.WithCancel(t.Context())
	a.Prepare(ctx)
	<-a.preparation.answered
	pause(2 * fresh)
	if !a.preparation.good() {
		t.Error("a preparation that listens is old")
	}
	end()
	a.background.Wait()
	pause(fresh)
	start(t, a)
	wait.Until(t, 5*time.Second, "the second probe", func() bool { return probes(l, o) == 2 })
}

// TestPrepareLate prepares after the start, as a busy node may: the next start asks for itself, and finds who has taken
// the address in between without a word.
func TestPrepareLate(t *testing.T) {
	l := newLab(t)
	a := l.n1.address(Options{})
	start(t, a)
	a.Prepare(t.Context())
	<-a.preparation.answered
	stop(t, a)
	l.n2.addr("eth0", "192.168.60.200/24", "")
	inUse(t, a, l.n2.mac("eth0"))
}

// TestPrepareConflict sees that a start after a conflict asks by itself, and that it names the other.
func TestPrepareConflict(t *testing.T) {
	l := newLab(t)
	l.n2.addr("eth0", "192.168.60.200/24", "")
	a := l.n1.address(Options{ProbeWait: time.Hour})
	a.Prepare(t.Context())
	wantErr(t, a.Start(t.Context(), 1, false), "192.168.60.200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
	if got := l.n1.addrs("eth0"); len(got) != 0 {
		t.Fatalf("left behind: %q", got)
	}
}

// TestPreparePlanned prepares while the other node still has the address: its answers are expected, those of anybody
// else are a conflict, also of one who comes between the question and the start.
func TestPreparePlanned(t *testing.T) {
	t.Parallel()
	for _, p := range []string{"192.168.60.200/24", "fd00:60::200/64"} {
		for _, who := range []string{"nobody", "from the beginning", "at the last moment"} {
			t.Run(p+", a stranger: "+who, func(t *testing.T) { planned(t, netip.MustParsePrefix(p), who) })
		}
	}
}

func planned(t *testing.T, p netip.Prefix, who string) {
	l := newLab6(t)
	owner, stranger := l.n2.address(Options{Prefix: p}), l.client.address(Options{Prefix: p, DAD: DADOff})
	start(t, owner)
	a := l.n1.address(Options{Prefix: p, FormerMACs: func(context.Context) []net.HardwareAddr {
		return []net.HardwareAddr{l.n2.mac("eth0")}
	}})
	if who == "from the beginning" {
		start(t, stranger)
		a.opt.ProbeWait = time.Hour // The stranger's reply ends the wait.
	}
	a.Prepare(t.Context())
	asked := a.preparation
	<-asked.answered
	if got := asked.good(); got != (who != "from the beginning") {
		t.Fatalf("the preparation found nobody else: %v", got)
	}
	stop(t, owner)
	if who == "nobody" {
		taken(t, a)
		return
	}
	if who == "at the last moment" {
		start(t, stranger)
		wait.Until(t, 5*time.Second, "the stranger's word", func() bool { return !asked.good() })
	}
	inUse(t, a, l.client.mac("eth0"))
}

// TestPrepareAnsweredLate: the former owner's answer to the question of a preparation may come while the start asks
// again. It is a conflict only if the former owner answers once more.
func TestPrepareAnsweredLate(t *testing.T) {
	t.Parallel()
	for name, keeps := range map[string]bool{"it has given the address up": false, "it still has it": true} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			o, was := l.n2.observe("eth0"), l.n2.mac("eth0")
			owner, stranger := l.n2.address(Options{}), l.client.address(Options{DAD: DADOff})
			a := l.n1.address(Options{
				ProbeWait:  500 * time.Millisecond,
				FormerMACs: func(context.Context) []net.HardwareAddr { return []net.HardwareAddr{was} },
			})
			start(t, stranger) // so that the start has to ask again
			a.Prepare(t.Context())
			if <-a.preparation.answered; a.preparation.good() {
				t.Fatal("the preparation has not found the stranger")
			}
			a.background.Wait()
			stop(t, stranger)
			if keeps {
				start(t, owner)
				wantErr(t, a.Start(t.Context(), 1, false), "192.168.60.200 is already in use by "+was.String()+" on eth0")
				return
			}
			v, err := owner.ready()
			l.n2.must(err)
			defer v.close()
			answer, err := encode(arp.OperationReply, was, vip, l.n1.mac("eth0"), none)
			l.n2.must(err)
			wait.Until(t, 5*time.Second, "the first question", func() bool { return probes(l, o) > 0 })
			n, started := probes(l, o), make(chan error)
			go func() { started <- a.Start(t.Context(), 1, false) }()
			wait.Until(t, 5*time.Second, "the question of the start", func() bool { return probes(l, o) > n })
			l.n2.must(v.socket.write(answer))
			if err := <-started; err != nil {
				t.Error(err)
			}
		})
	}
}
