package core

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/internal/scenario"
	"github.com/picket-ha/picket/consensus/state"
)

// raised is the cluster with the newest format in force.
func raised(t *testing.T) state.State {
	t.Helper()
	return older(t, "up n1 boot=old newest", "up n2 boot=b newest", "up n3 boot=c newest", "raise")
}

// configure puts groups into force beside the nodes of the bench.
func (b *bench) configure(groups string) {
	b.t.Helper()
	conf, err := scenario.Config("node n1 ipmi-1\nnode n2 ipmi-1\n" + groups)
	if err != nil {
		b.t.Fatal(err)
	}
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
		b.t.Fatal(r.Refused)
	}
}

// TestDiskChangesGroup: a disk that one apply gives to another group under another mount point is not mounted there
// before its owner has said that it is unmounted.
func TestDiskChangesGroup(t *testing.T) {
	b := newBench(t, "n1", raised(t), Options{HasRecord: true})
	b.configure("group data n2,n1 ip9,/srv/data@/dev/vdb\ngroup web n1,n2 ip1\n")
	b.commit("grant data n2")
	b.commit("started data")
	b.own()
	b.take()
	b.configure("group data n2,n1 ip9\ngroup web n1,n2 ip1,/srv/web@/dev/vdb\n")
	b.wait(time.Second, "n2", "n3")
	want(t, "starts of the disk while data has it", count(b.did(), "start filesystem:/srv/web"), 0)
	b.commit("settled data")
	b.wait(100*time.Millisecond, "n2", "n3")
	want(t, "starts of the disk after data gave it back", count(b.did(), "start filesystem:/srv/web"), 1)
}

// found is what a machine finds /dev/vdb to be.
func found(mount string) state.Disk {
	return state.Disk{Resource: scenario.Resource(mount + "@/dev/vdb").ID, Device: "/dev/vdb",
		Claims: []state.Claim{{What: "uuid1"}}}
}

// ask has the operation that is under way ask for its disk, with its number as the token.
func (b *bench) ask(mount string) uint64 {
	b.t.Helper()
	for _, r := range b.runs {
		if r.Resource.Device() != "" {
			q := r.Request
			b.step(DiskFound{Serial: r.Serial, Seq: q.Seq, Token: q.Seq, Group: q.Group, Disk: found(mount)})
			return q.Seq
		}
	}
	b.t.Fatal("nothing is about to be mounted")
	return 0
}

// answers are the answers to questions for a disk since the last take, and how many claims were sent to the leader.
func (b *bench) answers() (out []DiskAnswer, claims int) {
	for _, a := range b.take() {
		switch a := a.(type) {
		case DiskAnswer:
			out = append(out, a)
		case Send:
			if a.Msg.Report != nil && state.Holds[state.ClaimDisk](a.Msg.Report.Entry) {
				claims++
				e, err := state.Decode(a.Msg.Report.Entry)
				if err != nil {
					b.t.Fatal(err)
				}
				b.commitCmd(e.Cmd)
			}
		}
	}
	return out, claims
}

// mounting is a bench whose node is about to mount the disk of web, while data runs on n2 and has the same by another
// name.
func mounting(t *testing.T, s state.State) *bench {
	b := newBench(t, "n1", s, Options{HasRecord: true})
	b.configure("group data n2,n1 /srv/data@/dev/vdc\ngroup web n1,n2 /srv/web@/dev/vdb\n")
	b.commit("grant data n2")
	if b.s.FormatEnabled(7) {
		b.commit("disk data /srv/data@/dev/vdc /dev/vdc uuid1")
	}
	b.follow()
	b.commitReports()
	b.commit("grant web n1")
	b.holdRuns = true
	b.wait(50*time.Millisecond, "n3")
	b.grantAll()
	b.wait(50*time.Millisecond, "n3")
	b.take()
	return b
}

// TestDiskIsClaimed: a disk is mounted once the log has given it to the owner of the group, and not while another
// owner has it by another name.
func TestDiskIsClaimed(t *testing.T) {
	b := mounting(t, raised(t))
	token := b.ask("/srv/web")
	if out, claims := b.answers(); len(out) != 0 || claims != 1 {
		t.Fatalf("%d claims, answers %v", claims, out)
	}
	out, _ := b.answers()
	if len(out) != 1 || out[0].OK || out[0].Final || !strings.Contains(out[0].Why, "group data uses on n2 as /dev/vdc") {
		t.Fatalf("answers %+v", out)
	}
	b.wait(time.Second, "n3")
	if out, claims := b.answers(); len(out)+claims != 0 {
		t.Errorf("%d claims and answers %v while nothing changes", claims, out)
	}
	b.commit("released data")
	if out, _ := b.answers(); len(out) != 1 || !out[0].OK || out[0].Token != token {
		t.Fatalf("answers after data gave the disk back: %+v", out)
	}
	b.ask("/srv/web")
	if out, claims := b.answers(); len(out) != 1 || !out[0].OK || claims != 0 {
		t.Errorf("the same disk again: %d claims, answers %v", claims, out)
	}
}

// TestDiskOfStoppingGroup: what waits for a disk when its group is to stop is told no at once: the stop waits for it.
func TestDiskOfStoppingGroup(t *testing.T) {
	b := mounting(t, raised(t))
	b.ask("/srv/web")
	b.answers()
	b.answers()
	b.commit("revoke web why=GROUP_STOPPED")
	if out, _ := b.answers(); len(out) != 1 || out[0].OK || !out[0].Final {
		t.Errorf("answers %+v", out)
	}
}

// TestDiskBeforeFormat7: while an older format is in force disks are mounted without an entry.
func TestDiskBeforeFormat7(t *testing.T) {
	b := mounting(t, older(t, "up n2 boot=b", "up n3 boot=c"))
	b.ask("/srv/web")
	if out, claims := b.answers(); len(out) != 1 || !out[0].OK || claims != 0 {
		t.Errorf("%d claims, answers %+v", claims, out)
	}
}

// TestLeaderTakesClaims: a leader proposes what an owner claims for itself, once, and nothing that it claims for
// others.
func TestLeaderTakesClaims(t *testing.T) {
	b := newBench(t, "n1", raised(t), Options{HasRecord: true})
	b.configure("group web n2,n1 /srv/web@/dev/vdb\n")
	b.commit("grant web n2")
	b.lead()
	b.hold = true
	g := b.s.Group("web")
	claim := state.ClaimDisk{Group: "web", Inc: g.Owner, Epoch: g.Epoch, Disks: []state.Disk{found("/srv/web")}}
	entry, err := state.Encode(state.Entry{Cmd: claim})
	if err != nil {
		t.Fatal(err)
	}
	count := func() (n int) {
		for _, p := range b.proposals {
			if _, ok := p.Cmd.(state.ClaimDisk); ok {
				n++
			}
		}
		return n
	}
	b.step(Received{From: "n3", Msg: Message{Report: &Report{entry}}})
	want(t, "claims of another node", count(), 0)
	b.step(Received{From: "n2", Msg: Message{Report: &Report{entry}}})
	b.step(Received{From: "n2", Msg: Message{Report: &Report{entry}}})
	want(t, "claims of the owner", count(), 1)
}

// TestDisksOfStart: the disks of a group that was just granted are claimed in one entry, while its lease is asked
// for; a start finds them given.
func TestDisksOfStart(t *testing.T) {
	b := newBench(t, "n1", raised(t), Options{HasRecord: true})
	b.configure("group web n1,n2 ip1,/srv/web@/dev/vdb,/srv/www@/dev/vdb\n")
	b.follow()
	b.commitReports()
	b.holdRuns = true
	b.commit("grant web n1")
	var seen DisksSeen
	for _, a := range b.log {
		if l, ok := a.(Look); ok {
			seen = DisksSeen{Serial: l.Serial, Group: l.Group}
			want(t, "devices to look at", len(l.Resources), 2)
		}
	}
	www := found("/srv/www")
	www.Claims = []state.Claim{{What: "uuid2"}}
	seen.Disks = []state.Disk{found("/srv/web"), www}
	b.step(seen)
	_, claims := b.answers()
	want(t, "claims", claims, 1)
	want(t, "disks in the log", len(b.s.Group("web").Disks), 2)
	b.wait(time.Second, "n3") // the renewal is sent again
	b.grantAll()
	b.wait(50*time.Millisecond, "n3")
	b.done(b.runs[0], "") // the address
	b.take()
	b.ask("/srv/web")
	if out, claims := b.answers(); len(out) != 1 || !out[0].OK || claims != 0 {
		t.Errorf("%d claims, answers %+v", claims, out)
	}
}

// TestStartWaitsForDisk: a group whose disk another one has is not begun, however long that takes, and fails nowhere.
func TestStartWaitsForDisk(t *testing.T) {
	b := newBench(t, "n1", raised(t), Options{HasRecord: true})
	b.configure("group data n2,n1 /srv/data@/dev/vdc\ngroup web n1,n2 ip1,/srv/web@/dev/vdb\n")
	b.commit("grant data n2")
	b.commit("disk data /srv/data@/dev/vdc /dev/vdc uuid1")
	b.follow()
	b.commitReports()
	b.commit("grant web n1")
	b.commit("disk web /srv/web@/dev/vdb /dev/vdb uuid1")
	for range 30 {
		b.wait(time.Second, "n2", "n3")
		b.grantAll()
	}
	if g := b.s.Group("web"); g.Phase != state.PhaseGranted || b.c.owner.byName["web"].begun != 0 {
		t.Errorf("web is %s, begun at %v, while data has its disk", g.Phase, b.c.owner.byName["web"].begun)
	}
	b.commit("released data")
	b.wait(50*time.Millisecond, "n3")
	if b.c.owner.byName["web"].begun == 0 {
		t.Error("web was not begun when its disk was free")
	}
}
