//go:build integration

package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// rewrite changes the node file of a machine, and returns what puts it back.
func (b *box) rewrite(change func(*config.Node)) (undo func()) {
	b.t.Helper()
	was, err := os.ReadFile(b.paths.ConfigPath)
	if err != nil {
		b.t.Fatal(err)
	}
	c, err := config.ReadNode(b.paths.ConfigPath)
	if err == nil {
		change(&c)
		err = os.WriteFile(b.paths.ConfigPath, c.Encode(), 0o644)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	return func() {
		if err := os.WriteFile(b.paths.ConfigPath, was, 0o644); err != nil {
			b.t.Fatal(err)
		}
	}
}

// TestReloadRefuses: what a reload cannot take over is refused with what is wrong, and nothing changes.
func TestReloadRefuses(t *testing.T) {
	t.Parallel()
	y := newYard(t, 2)
	y.found("prod")
	b := y.boxes[0]
	var trial error
	b.trial = func(context.Context, int) (string, error) { return "v9", trial }
	b.crash()
	b.start()
	y.settled(1)
	began := b.running().began
	refuses := func(name string, class control.Class, want string) {
		t.Helper()
		_, err := b.cli.Operate(t.Context(), control.Operation{Kind: "reload"})
		var e *control.Error
		if !errors.As(err, &e) || e.Class != class || !strings.Contains(e.Text, want) {
			t.Errorf("%s: %v; wanted %s with %q", name, err, class, want)
		}
		select {
		case <-b.running().Reload.Agreed():
			t.Fatalf("%s: it goes all the same", name)
		default:
		}
		if st, err := b.cli.Status(t.Context()); err != nil || !st.Started.Equal(began) || st.Leader != b.name {
			t.Errorf("%s: the daemon is another one, or does not lead: %+v, %v", name, st, err)
		}
	}
	for name, c := range map[string]struct {
		change func(*config.Node)
		want   string
	}{
		"another name":    {func(c *config.Node) { c.Name = "other" }, "name is now other"},
		"another role":    {func(c *config.Node) { c.Role = config.RoleWitness }, "role is now witness"},
		"another cluster": {func(c *config.Node) { c.Cluster = "test" }, "cluster is now test"},
		"another id":      {func(c *config.Node) { c.ClusterID = strings.Repeat("ab", 16) }, "cluster_id is now abab"},
		"another port":    {func(c *config.Node) { c.Port++ }, "all nodes must use the same"},
	} {
		undo := b.rewrite(c.change)
		refuses(name, control.ClassUsage, c.want)
		undo()
	}
	undo := b.rewrite(func(c *config.Node) { c.Links[0].Addr = netip.MustParseAddr("192.0.2.7") })
	refuses("an address that is not here", control.ClassRefused, "lo does not currently have the address 192.0.2.7")
	undo()
	undo = b.rewrite(func(*config.Node) {})
	text, err := os.ReadFile(b.paths.ConfigPath)
	if err != nil {
		t.Fatal(err)
	}
	broken := strings.Replace(string(text), "log_level: info", "log_level: loud", 1)
	line := 1 + strings.Count(broken[:strings.Index(broken, "log_level: loud")], "\n")
	if err := os.WriteFile(b.paths.ConfigPath, []byte(broken), 0o644); err != nil {
		t.Fatal(err)
	}
	refuses("a broken file", control.ClassUsage, fmt.Sprintf("%s:%d", b.paths.ConfigPath, line))
	undo()
	trial = errors.New("it is older than the one that runs")
	refuses("a program that cannot run the node", control.ClassRefused, "installed picket binary: it is older")
}

// TestReloadMovesLinks: a node that was given another address tells the others before it goes, and its
// successor is found there; what it owns, the epoch and everybody else stay as they are. A leader hands
// the leadership over first.
func TestReloadMovesLinks(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	owner := y.runs("web")
	for _, b := range y.boxes {
		b.trial = func(context.Context, int) (string, error) { return "v9", nil }
		b.crash()
		b.start()
		y.settled(3)
	}
	before := y.agree()
	for i, b := range y.boxes {
		led := y.leader() == b
		to := netip.AddrFrom4([4]byte{127, byte(y.net), 0, byte(101 + i)})
		b.rewrite(func(c *config.Node) { c.Links[0].Addr = to })
		gen := y.agree().Node(ids.Node(b.name)).Up.Gen
		a, err := b.cli.Operate(t.Context(), control.Operation{Kind: "reload"})
		if err != nil {
			t.Fatalf("%s: %v", b.name, err)
		}
		if !strings.Contains(a.Text, "picket v9 is replacing the daemon") {
			t.Errorf("answer %+v", a)
		}
		if led && b.running().raft.IsLeader() {
			t.Errorf("%s leads still", b.name)
		}
		want := []state.LinkAddr{{Interface: "lo", Addr: to.String()}}
		if l := y.leading(); l != b { // it is in the log before the old process goes
			s := l.running().replica.State()
			if got := s.Node(ids.Node(b.name)).Links; !slices.Equal(got, want) {
				t.Errorf("%s has %v in the log of %s", b.name, got, l.name)
			}
		}
		select {
		case <-b.running().Reload.Agreed():
		default:
			t.Fatal("nobody was told to replace it")
		}
		b.crash()
		b.addr = to
		b.start()
		eventually(t, patience, b.name+" is up at its new address", func() bool {
			s := b.running().replica.State()
			x := s.Node(ids.Node(b.name))
			return x != nil && x.Up.Gen > gen
		})
		y.settled(3)
		if !y.serves(0) {
			t.Fatalf("the service address is gone: %v", y.addresses())
		}
	}
	after := y.agree()
	if g, was := after.Group("web"), before.Group("web"); g.Owner.Node != ids.Node(owner.name) || g.Epoch != was.Epoch {
		t.Errorf("the group moved: %+v, was %+v", g, was)
	}
	y.nobodyFenced()
	for _, b := range y.boxes { // and they find each other again without a log
		var kept []members.Peer
		eventually(t, patience, "peers.json has the new addresses", func() bool {
			kept = nil
			err := readStateFile(b.paths.StateDir, members.PeersFile, &kept)
			return err == nil && len(kept) == 2 && !slices.ContainsFunc(kept, func(p members.Peer) bool { return !strings.Contains(p.Links[0].Addr, ".10") })
		})
	}
	y.reloadNeedsTheLease(owner)
}

// reloadNeedsTheLease: a process whose lease nobody renews does not hand what runs here to a successor that would have to stop it.
func (y *yard) reloadNeedsTheLease(owner *box) {
	t := y.t
	if y.leader() == owner {
		if err := owner.running().raftLog().StepDown(within(t, patience), ""); err != nil {
			t.Fatal(err)
		}
		y.settled(3)
	}
	for _, b := range y.boxes {
		if b != owner {
			b.crash()
		}
	}
	_, err := owner.cli.Operate(t.Context(), control.Operation{Kind: "reload"})
	exit(t, err, control.ExitUnavailable, "is not being renewed")
	select {
	case <-owner.running().Reload.Agreed():
		t.Error("it goes all the same")
	default:
	}
}
