//go:build integration

package node

import (
	"context"
	"net/netip"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/ids"
)

// TestCorrectedLinks: a node joined with an address at which nobody reaches it, and one that was moved to such an
// address, are well once their node files are corrected and reloaded: nobody has to take them out.
func TestCorrectedLinks(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.found("prod")
	y.join(y.boxes[1])
	b := y.boxes[2]
	right, wrong := b.addr, netip.AddrFrom4([4]byte{127, byte(y.net), 0, 77})
	later := netip.AddrFrom4([4]byte{127, byte(y.net), 0, 78})
	b.trial = func(context.Context, int) (string, error) { return "v9", nil }
	start := func(at netip.Addr) { // what is sent to the wrong address does not arrive
		t.Helper()
		b.addr = at
		b.unplug(at == wrong)
		if err := b.tryStart(); err != nil {
			t.Fatal(err)
		}
	}
	reload := func(to netip.Addr) {
		t.Helper()
		b.rewrite(func(c *config.Node) { c.Links[0].Addr = to })
		if _, err := b.cli.Operate(within(t, patience), control.Operation{Kind: "reload"}); err != nil {
			t.Fatal(err)
		}
		<-b.running().Reload.Agreed()
		b.crash()
		start(to)
	}
	b.addr = wrong
	tok := y.boxes[0].must(control.Operation{Kind: "token-create"})
	if _, err := members.Join(within(t, patience), b.joinOptions(y.boxes[0], tok.Token)); err != nil {
		t.Fatal(err)
	}
	start(wrong)
	if s := b.running().replica.State(); len(s.Nodes) != 0 {
		t.Errorf("the log reaches it: %+v", s.Nodes)
	}
	reload(right)
	y.settled(3)
	if x := y.agree().Node(ids.Node(b.name)); x.Links[0].Addr != right.String() {
		t.Errorf("%+v", x.Links)
	}

	reload(wrong) // the others are told, and do not reach it any more
	eventually(t, patience, "it hears nobody", func() bool { return !b.running().Reload.Hears(t.Context()) })
	reload(right)
	y.settled(3)

	// Renumbered while it was stopped.
	b.leave()
	b.rewrite(func(c *config.Node) { c.Links[0].Addr = later })
	b.addr = right
	b.unplug(true)
	start(later)
	y.settled(3)
	y.nobodyFenced()
}
