//go:build integration

package ip

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
)

var hostRoute4, hostRoute6 = netip.MustParsePrefix("192.0.2.80/32"), netip.MustParsePrefix("2001:db8::80/128")

// bgpTimeout bounds the wait for a session or a route.
const bgpTimeout = 20 * time.Second

// birdProcess is a running BIRD.
type birdProcess struct {
	*exec.Cmd
	socket string
}

// startBIRD runs BIRD with a file from examples/bgp, in which it makes the given pairs of replacements.
func (r *testNode) startBIRD(example string, replacements ...string) birdProcess {
	r.t.Helper()
	program, err := exec.LookPath("bird")
	if err != nil {
		r.t.Skip("needs bird")
	}
	text, err := os.ReadFile("../../examples/bgp/" + example)
	r.must(err)
	dir, err := os.MkdirTemp("/tmp", "bird") // The path of a socket must be short.
	r.must(err)
	conf := filepath.Join(dir, "bird.conf")
	r.must(os.WriteFile(conf, []byte(strings.NewReplacer(replacements...).Replace(string(text))), 0o644))
	b := birdProcess{socket: filepath.Join(dir, "bird.ctl")}
	b.Cmd = exec.Command(program, "-f", "-c", conf, "-s", b.socket)
	r.runInside(b.Start)
	r.t.Cleanup(func() { b.kill(); r.must(os.RemoveAll(dir)) })
	return b
}

func (b birdProcess) kill() {
	_ = b.Process.Kill() // The test may have killed it already.
	_ = b.Wait()
}

// bgpLab is a node and its router, with an established BGP session for each address family.
type bgpLab struct {
	node, router         *testNode
	nodeBIRD, routerBIRD birdProcess
}

// newBGPLab makes the given replacements in the configuration of the node's BIRD.
func newBGPLab(t *testing.T, replacements ...string) *bgpLab {
	t.Parallel()
	l := newLab(t)
	l.n1.addAddr("eth0", "192.168.61.11/24", "")
	l.n1.addAddr6("eth0", "fd00:61::11/64", unix.IFA_F_NODAD)
	l.n2.addAddr("eth0", "192.168.61.1/24", "")
	l.n2.addAddr6("eth0", "fd00:61::1/64", unix.IFA_F_NODAD)
	// A BFD timeout of 300 ms would end the sessions on a busy machine.
	patient := []string{"multiplier 3", "multiplier 100"}
	b := &bgpLab{node: l.n1, router: l.n2}
	b.routerBIRD = b.router.startBIRD("bird-router.conf", patient...)
	b.nodeBIRD = b.node.startBIRD("bird-node.conf", slices.Concat(patient, replacements)...)
	for _, p := range []netip.Prefix{hostRoute4, hostRoute6} {
		a := b.newAddress(Options{Prefix: p})
		wait.Until(t, bgpTimeout, "a BGP session", func() bool { o := a.Examine(t.Context()); return o == nil || o.Works })
	}
	return b
}

func (b *bgpLab) newAddress(o Options) *Address {
	o.Interface, o.Announce, o.BGPSocket = "lo", state.AnnounceBGP, b.nodeBIRD.socket
	return b.node.newAddress(o)
}

// awaitRoute waits until the router's kernel has a route to p, or has none.
func (b *bgpLab) awaitRoute(p netip.Prefix, want bool) {
	b.node.t.Helper()
	wait.Until(b.node.t, bgpTimeout, fmt.Sprintf("route to %s present = %v", p, want), func() bool {
		routes, err := b.router.nl.RouteList(nil, netlink.FAMILY_ALL)
		return err == nil && want == slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Dst.String() == p.String() })
	})
}

func wantRoutingFault(t *testing.T, what string, err error) {
	t.Helper()
	if _, ok := errors.AsType[routingFault](err); !ok {
		t.Errorf("%s = %v, want a definite failure", what, err)
	}
}

// TestBGPFollowsAddress checks that the router has the route from the start until the stop.
func TestBGPFollowsAddress(t *testing.T) {
	b := newBGPLab(t)
	for _, p := range []netip.Prefix{hostRoute4, hostRoute6} {
		a := b.newAddress(Options{Prefix: p})
		if o := a.Examine(t.Context()); o != nil {
			t.Errorf("Examine = %+v, want nothing for the published configuration", o)
		}
		mustStart(t, a)
		b.awaitRoute(p, true)
		b.node.must(a.Monitor(t.Context()))
		mustStop(t, a)
		b.awaitRoute(p, false)
	}
}

// TestBGPExpiry checks that the route is withdrawn when the kernel removes the address, that this is no failure of the
// resource, and that a new lease grant restores the route.
func TestBGPExpiry(t *testing.T) {
	b := newBGPLab(t)
	grants := &fakeLease{}
	for _, p := range []netip.Prefix{hostRoute4, hostRoute6} {
		a := b.newAddress(grants.options(Options{Prefix: p}))
		grants.grant()
		mustStart(t, a)
		b.awaitRoute(p, true)
		b.awaitRoute(p, false)
		b.node.must(a.Monitor(t.Context()))
		a.Extend()
		b.awaitRoute(p, true)
		mustStop(t, a)
	}
}

func TestBGPExportFilter(t *testing.T) {
	b := newBGPLab(t, `export where proto = "vips"`, "export none")
	a := b.newAddress(Options{Prefix: hostRoute4})
	wantRoutingFault(t, "Start", a.Start(t.Context(), 1, false))
	mustStop(t, a)
}

// TestBGPFaults checks how a hung daemon, a lost session and a dead daemon are reported, and that none of them keeps
// the address from being adopted or stopped.
func TestBGPFaults(t *testing.T) {
	b := newBGPLab(t)
	a := b.newAddress(Options{Prefix: hostRoute4})
	mustStart(t, a)

	b.node.must(b.nodeBIRD.Process.Signal(syscall.SIGSTOP))
	var status syscall.WaitStatus
	_, err := syscall.Wait4(b.nodeBIRD.Process.Pid, &status, syscall.WUNTRACED, nil)
	b.node.must(err)
	var checks sync.WaitGroup
	for range 30 { // This is more than BIRD's listen queue holds.
		checks.Go(func() {
			if err := a.Monitor(t.Context()); !errors.Is(err, resources.ErrUnsure) || errors.Is(err, resources.ErrNotAsked) {
				t.Errorf("Monitor with a hung daemon = %v, want an inconclusive result that counts", err)
			}
		})
	}
	checks.Wait()
	b.node.must(b.nodeBIRD.Process.Signal(syscall.SIGCONT))

	for _, process := range []birdProcess{b.routerBIRD, b.nodeBIRD} {
		process.kill()
		wait.Until(t, bgpTimeout, "an obstacle", func() bool { o := a.Examine(t.Context()); return o != nil && o.Sure })
		wantRoutingFault(t, "Monitor", a.Monitor(t.Context()))
		b.node.must(a.Start(t.Context(), 1, true))
	}
	mustStop(t, a)
	wantRoutingFault(t, "Start without an address to adopt", a.Start(t.Context(), 2, true))
	mustStop(t, a)
}

// TestBGPFaultDuringWait checks that the export filter is not blamed if the daemon hangs or loses its session after it has
// answered once that it does not have the route yet.
func TestBGPFaultDuringWait(t *testing.T) {
	for want, laterReply := range map[string]string{"did not respond": "", "no established BGP session": "0000 \n"} {
		t.Chdir(t.TempDir())
		ln, err := net.Listen("unix", "bird.ctl")
		if err != nil {
			t.Fatal(err)
		}
		var asked atomic.Bool
		serve := func(conn net.Conn) {
			defer conn.Close()
			fmt.Fprintln(conn, "0001 BIRD 2.0.12 ready.")
			for commands := bufio.NewScanner(conn); commands.Scan(); {
				reply := "1002-router BGP\n BGP state: Established\n Channel ipv4\n State: UP\n0000 \n"
				if asked.Load() {
					reply = laterReply
				} else if strings.HasPrefix(commands.Text(), "show route") {
					asked.Store(true)
					reply = "8001 Network not found\n"
				}
				fmt.Fprint(conn, reply)
			}
		}
		go func() {
			for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
				go serve(conn)
			}
		}()
		a := &Address{opt: Options{Prefix: hostRoute4, BGPSocket: "bird.ctl"}}
		if err := a.awaitRoute(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("awaitRoute = %v, want %q", err, want)
		}
		ln.Close()
	}
}

// TestBGPForeignAddress checks that an address on lo that picket did not add is reported on a node of the group.
func TestBGPForeignAddress(t *testing.T) {
	r := newTestNode(t)
	r.up("lo")
	r.addAddr("lo", hostRoute4.String(), "")
	a := r.newAddress(Options{Prefix: hostRoute4, Interface: "lo", Announce: state.AnnounceBGP})
	for _, listed := range []bool{true, false} {
		r.must(a.StopOwn(t.Context(), listed))
		if got := a.Others(t.Context(), listed); (got != "") != listed {
			t.Errorf("Others = %q with listed = %v", got, listed)
		}
	}
}

// TestBGPWarnings checks that Examine warns of the settings that leave the router with a route to the wrong node.
func TestBGPWarnings(t *testing.T) {
	for name, replacements := range map[string][]string{
		"graceful restart": {"graceful restart off", "graceful restart on"},
		"no BFD":           {"bfd on", "bfd off", "hold time 9", "hold time 0"},
		"static route": {`proto = "vips"`, "source = RTS_STATIC",
			"protocol device", "protocol static { ipv4; route 192.0.2.80/32 blackhole; }\nprotocol device"},
	} {
		t.Run(name, func(t *testing.T) {
			o := newBGPLab(t, replacements...).newAddress(Options{Prefix: hostRoute4}).Examine(t.Context())
			if o == nil || !o.Works || !strings.Contains(o.Text, name) {
				t.Errorf("Examine = %+v, want a warning about %s", o, name)
			}
		})
	}
}
