//go:build integration

package node

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/shadow"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// TestShadow: the nodes of a shadow cluster decide like any others, with hands that touch nothing: no address, no power
// command, no watchdog, no reset; and they see what another program does with the same address.
func TestShadow(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	fakes, lives := dogs(y), make(chan string, 16)
	armed := y.tune
	y.tune = func(o *Options) {
		armed(o)
		dir := o.StateDir
		o.Again = func() { lives <- dir }
	}
	first := y.boxes[0]
	o := first.initOptions("prod")
	o.Shadow = true
	first.init(o)
	first.start()
	for _, b := range y.boxes[1:] {
		y.join(b)
	}
	y.settled(3)
	y.apply(y.watched("prod", "web"))
	owner := y.runs("web")
	for _, b := range y.boxes {
		n := b.running()
		if _, ok := n.resources.(shadow.NoResources); !ok || n.Touches() {
			t.Errorf("%s has hands of type %T", b.name, n.resources)
		}
	}
	y.told(reason.ShadowNowhere, "web is not running on any of its nodes")

	setAddress(t, y.address(0)) // the machines of this test share their interfaces
	y.told(reason.ShadowTwice, "node1, node2 and node3 at the same time")
	if got := y.addresses(); len(got) != 1 {
		t.Errorf("the addresses are %q", got)
	}
	removeAddress(t, y.address(0))

	// A machine that falls silent is fenced, and another one has its group: all of it on paper.
	owner.crash()
	owner.unplug(true)
	eventually(t, patience, "another node has the group", func() bool {
		l := y.leader()
		if l == nil {
			return false
		}
		s := l.running().replica.State()
		g := s.Group("web")
		return g.Owner.Node != ids.Node(owner.name) && g.Phase == "started"
	})
	y.told(reason.ShadowFence, "picket would have fenced "+owner.name)
	if got := y.addresses(); len(got) != 0 {
		t.Errorf("somebody has set %q", got)
	}
	// It comes back, sees that it is condemned, and begins another life instead of a reset.
	owner.start()
	select {
	case dir := <-lives:
		if dir != owner.paths.StateDir {
			t.Errorf("another node was reborn: %s", dir)
		}
	case <-time.After(patience):
		t.Error("the condemned node was not reborn")
	}
	old := owner.running().host.Boot
	owner.crash()
	owner.start()
	if now := owner.running().host.Boot; now == old {
		t.Errorf("it lives on as %s", now)
	}
	for _, b := range y.boxes {
		if len(b.resets) > 0 || !b.on {
			t.Errorf("%s was reset (%v) or has no power", b.name, b.resets)
		}
		if calls := fakes[b.paths.StateDir].Calls(); len(calls) > 0 {
			t.Errorf("the watchdog of %s was told to %q", b.name, calls)
		}
		if sent := b.bmc.PowerCommands(); len(sent) > 0 {
			t.Errorf("the BMC of %s was told to %+v", b.name, sent)
		}
	}
	eventually(t, patience, "the restarted node has read the configuration from its log", func() bool {
		return owner.running().replica.State().Revision != 0
	})
	s, err := y.follower().cli.Shadow(within(t, patience))
	if err != nil || s.Decisions == 0 || len(s.Groups) != 1 || len(s.Records) != s.Decisions {
		t.Errorf("the sum is %+v, %v", s, err)
	}
}

// told waits until a node has an event of a reason.
func (y *yard) told(code reason.Code, text string) {
	y.t.Helper()
	eventually(y.t, patience, "an event "+string(code)+": "+text, func() bool {
		for _, b := range y.boxes {
			if n := b.running(); n != nil && slices.ContainsFunc(n.events.All(), func(e *control.Event) bool {
				return e.Code == string(code) && strings.Contains(e.Text, text) && e.Shadow
			}) {
				return true
			}
		}
		return false
	})
}

func setAddress(t testing.TB, p netip.Prefix) {
	t.Helper()
	l, err := netlink.LinkByName(serviceNIC)
	if err != nil {
		t.Fatal(err)
	}
	a, err := netlink.ParseAddr(p.String())
	if err != nil {
		t.Fatal(err)
	}
	if err := netlink.AddrAdd(l, a); err != nil {
		t.Fatal(err)
	}
}
