package core

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// raisedFormatState returns a cluster that began with format 1 and has been raised to the newest format.
func raisedFormatState(t *testing.T) state.State {
	t.Helper()
	return format1State(t, "up n1 boot=old", "up n2 boot=b", "up n3 boot=c", "raise")
}

// configureGroups commits a configuration with the nodes n1 and n2 and the given groups.
func (b *testNode) configureGroups(groups string) {
	b.t.Helper()
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\n" + groups)
	if err != nil {
		b.t.Fatal(err)
	}
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
		b.t.Fatal(r.Refused)
	}
}

// TestDiskMovedToOtherGroupWaitsForUnmount checks that a disk that one configuration change moves to another
// group and mount point is not mounted there until its old owner has reported it as unmounted.
func TestDiskMovedToOtherGroupWaitsForUnmount(t *testing.T) {
	b := newTestNode(t, "n1", raisedFormatState(t), Options{HasRecord: true})
	b.configureGroups("group data n2,n1 ip9,/srv/data@/dev/vdb\ngroup web n1,n2 ip1\n")
	b.commit("grant data n2")
	b.commit("started data")
	b.becomeOwner()
	b.takeActions()
	b.configureGroups("group data n2,n1 ip9\ngroup web n1,n2 ip1,/srv/web@/dev/vdb\n")
	b.advance(time.Second, "n2", "n3")
	wantCount(t, "starts of the disk while data has it", countLines(b.takeTrace(), "start filesystem:/srv/web"), 0)
	b.commit("settled data")
	b.advance(100*time.Millisecond, "n2", "n3")
	wantCount(t, "starts of the disk after data gave it back", countLines(b.takeTrace(), "start filesystem:/srv/web"), 1)
}

// diskAt returns the identity of /dev/vdb as the resource with the given mount point finds it.
func diskAt(mount string) state.Disk {
	return state.Disk{Resource: scenario.ParseResource(mount + "@/dev/vdb").ID, Device: "/dev/vdb",
		Claims: []state.Claim{{What: "uuid1"}}}
}

// reportDiskFound delivers a DiskFound for the held mount operation. It returns the token, which is the
// operation's sequence number.
func (b *testNode) reportDiskFound(mount string) uint64 {
	b.t.Helper()
	for _, r := range b.runs {
		if r.Resource.Device() != "" {
			q := r.Request
			b.step(DiskFound{Serial: r.Serial, Seq: q.Seq, Token: q.Seq, Group: q.Group, Disk: diskAt(mount)})
			return q.Seq
		}
	}
	b.t.Fatal("no pending operation mounts a device")
	return 0
}

// takeDiskAnswers takes the recorded actions and returns the disk answers and the number of claims that were
// sent to the leader. It commits those claims.
func (b *testNode) takeDiskAnswers() (out []DiskAnswer, claims int) {
	for _, a := range b.takeActions() {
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

// newMountingOwner returns a node that is about to mount the disk of web, while data runs on n2 and uses the
// same disk under another name.
func newMountingOwner(t *testing.T, s state.State) *testNode {
	b := newTestNode(t, "n1", s, Options{HasRecord: true})
	b.configureGroups("group data n2,n1 /srv/data@/dev/vdc\ngroup web n1,n2 /srv/web@/dev/vdb\n")
	b.commit("grant data n2")
	if b.s.FormatEnabled(7) {
		b.commit("disk data /srv/data@/dev/vdc /dev/vdc uuid1")
	}
	b.becomeFollower()
	b.commitReports()
	b.commit("grant web n1")
	b.holdRuns = true
	b.advance(50*time.Millisecond, "n3")
	b.grantRenewals()
	b.advance(50*time.Millisecond, "n3")
	b.takeActions()
	return b
}

// TestDiskIsClaimedBeforeMount checks that a disk is mounted only after the log has assigned it to the group's
// owner, and not while another owner uses it under another name.
func TestDiskIsClaimedBeforeMount(t *testing.T) {
	b := newMountingOwner(t, raisedFormatState(t))
	token := b.reportDiskFound("/srv/web")
	if out, claims := b.takeDiskAnswers(); len(out) != 0 || claims != 1 {
		t.Fatalf("got %d claims and answers %v, want 1 claim and no answer", claims, out)
	}
	out, _ := b.takeDiskAnswers()
	if len(out) != 1 || out[0].OK || out[0].Final || !strings.Contains(out[0].Why, "group data uses on n2 as /dev/vdc") {
		t.Fatalf("answers %+v", out)
	}
	b.advance(time.Second, "n3")
	if out, claims := b.takeDiskAnswers(); len(out)+claims != 0 {
		t.Errorf("got %d claims and answers %v although nothing changed, want none", claims, out)
	}
	b.commit("released data")
	if out, _ := b.takeDiskAnswers(); len(out) != 1 || !out[0].OK || out[0].Token != token {
		t.Fatalf("got answers %+v after group data released the disk, want one approval", out)
	}
	b.reportDiskFound("/srv/web")
	if out, claims := b.takeDiskAnswers(); len(out) != 1 || !out[0].OK || claims != 0 {
		t.Errorf("same disk reported again: got %d claims and answers %v, want no claim and one approval", claims, out)
	}
}

// TestMountIsDeniedWhenGroupStops checks that an operation that is waiting for a disk is denied as soon as its
// group is revoked, because the stop has to wait for that operation.
func TestMountIsDeniedWhenGroupStops(t *testing.T) {
	b := newMountingOwner(t, raisedFormatState(t))
	b.reportDiskFound("/srv/web")
	b.takeDiskAnswers()
	b.takeDiskAnswers()
	b.commit("revoke web why=GROUP_STOPPED")
	if out, _ := b.takeDiskAnswers(); len(out) != 1 || out[0].OK || !out[0].Final {
		t.Errorf("answers %+v", out)
	}
}

// TestLeaderProposesOnlyOwnersClaims checks that the leader proposes an owner's disk claim once, and ignores
// the same claim from another node.
func TestLeaderProposesOnlyOwnersClaims(t *testing.T) {
	b := newTestNode(t, "n1", raisedFormatState(t), Options{HasRecord: true})
	b.configureGroups("group web n2,n1 /srv/web@/dev/vdb\n")
	b.commit("grant web n2")
	b.becomeLeader()
	b.holdProposals = true
	g := b.s.Group("web")
	claim := state.ClaimDisk{Group: "web", Inc: g.Owner, Epoch: g.Epoch, Disks: []state.Disk{diskAt("/srv/web")}}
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
	wantCount(t, "claims of another node", count(), 0)
	b.step(Received{From: "n2", Msg: Message{Report: &Report{entry}}})
	b.step(Received{From: "n2", Msg: Message{Report: &Report{entry}}})
	wantCount(t, "claims of the owner", count(), 1)
}

// TestDisksAreClaimedInOneEntry checks that the disks of a newly granted group are claimed in one entry while
// the owner waits for its lease, so that the start finds them assigned.
func TestDisksAreClaimedInOneEntry(t *testing.T) {
	b := newTestNode(t, "n1", raisedFormatState(t), Options{HasRecord: true})
	b.configureGroups("group web n1,n2 ip1,/srv/web@/dev/vdb,/srv/www@/dev/vdb\n")
	b.becomeFollower()
	b.commitReports()
	b.holdRuns = true
	b.commit("grant web n1")
	var seen DisksIdentified
	for _, a := range b.actions {
		if l, ok := a.(IdentifyDisks); ok {
			seen = DisksIdentified{Serial: l.Serial, Group: l.Group}
			wantCount(t, "devices to look at", len(l.Resources), 2)
		}
	}
	www := diskAt("/srv/www")
	www.Claims = []state.Claim{{What: "uuid2"}}
	seen.Disks = []state.Disk{diskAt("/srv/web"), www}
	b.step(seen)
	_, claims := b.takeDiskAnswers()
	wantCount(t, "claims", claims, 1)
	wantCount(t, "disks in the log", len(b.s.Group("web").Disks), 2)
	b.advance(time.Second, "n3") // Wait for the renewal to be resent.
	b.grantRenewals()
	b.advance(50*time.Millisecond, "n3")
	b.finishRun(b.runs[0], "") // Finish the start of the address.
	b.takeActions()
	b.reportDiskFound("/srv/web")
	if out, claims := b.takeDiskAnswers(); len(out) != 1 || !out[0].OK || claims != 0 {
		t.Errorf("got %d claims and answers %+v, want no claim and one approval", claims, out)
	}
}

// TestStartWaitsForDisk checks that the start of a group neither begins nor fails while another group has its
// disk, however long that takes.
func TestStartWaitsForDisk(t *testing.T) {
	b := newTestNode(t, "n1", raisedFormatState(t), Options{HasRecord: true})
	b.configureGroups("group data n2,n1 /srv/data@/dev/vdc\ngroup web n1,n2 ip1,/srv/web@/dev/vdb\n")
	b.commit("grant data n2")
	b.commit("disk data /srv/data@/dev/vdc /dev/vdc uuid1")
	b.becomeFollower()
	b.commitReports()
	b.commit("grant web n1")
	b.commit("disk web /srv/web@/dev/vdb /dev/vdb uuid1")
	for range 30 {
		b.advance(time.Second, "n2", "n3")
		b.grantRenewals()
	}
	if g := b.s.Group("web"); g.Phase != state.PhaseGranted || b.c.owner.byName["web"].startedAt != 0 {
		t.Errorf("web is %s with start time %v, want it granted but not starting while group data holds its disk", g.Phase, b.c.owner.byName["web"].startedAt)
	}
	b.commit("released data")
	b.advance(50*time.Millisecond, "n3")
	if b.c.owner.byName["web"].startedAt == 0 {
		t.Error("web did not begin to start after its disk was released")
	}
}
