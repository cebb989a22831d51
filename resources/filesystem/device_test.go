package filesystem

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

const byUUID = "/dev/disk/by-uuid/1"

var vdc = devno{254, 32}

// startByUUID returns a fake machine and a started resource whose device is configured by UUID.
func startByUUID(t *testing.T) (*fakeSystem, *Filesystem) {
	f := newFakeSystem()
	f.links[byUUID] = "/dev/vdb"
	r := newTestFilesystem(t, f, func(o *Options) { o.Device = "UUID=1" })
	if err := r.Start(t.Context(), 1, false); err != nil {
		t.Fatal(err)
	}
	return f, r
}

// attachSnapshot adds a snapshot with the same UUID and moves the udev link to it.
func (f *fakeSystem) attachSnapshot() {
	f.devices["/dev/vdc"] = vdc
	f.links[byUUID] = "/dev/vdc"
	f.duplicates = map[string][]device{byUUID: {{vdb, "/dev/vdb"}}}
}

// TestSnapshotAttached checks that neither Monitor nor Stop mistakes a snapshot for the mounted disk after the
// snapshot has taken over the udev link, and that a new start rejects the ambiguity.
func TestSnapshotAttached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, r := startByUUID(t)
		f.attachSnapshot()
		if err := r.Monitor(t.Context()); err != nil {
			t.Errorf("monitor: %v", err)
		}
		f.addMount("/dev/vdc", "/mnt/backup")
		if err := r.Stop(timeoutContext(t, time.Second)); err != nil {
			t.Fatal(err)
		}
		if topMount(f.table, "/webdata") != nil || topMount(f.table, "/mnt/backup") == nil {
			t.Errorf("mounts after the stop = %v, want /mnt/backup but not /webdata", f.table)
		}
		err := r.Start(t.Context(), 2, false)
		if err == nil || !strings.Contains(err.Error(), "/dev/vdc") || !strings.Contains(err.Error(), "/dev/vdb") {
			t.Errorf("Start with two disks that share a UUID = %v, want an error that names both", err)
		}
		if topMount(f.table, "/webdata") != nil {
			t.Error("one of two disks that share a UUID was mounted")
		}
	})
}

// TestSnapshotAndRestart checks that a restarted daemon adopts and later releases the mounted disk, even if the
// udev link now points to a snapshot.
func TestSnapshotAndRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startByUUID(t)
		f.attachSnapshot()
		r := newTestFilesystem(t, f, func(o *Options) { o.Device = "UUID=1" })
		if o := r.findObstacle(); o != nil && strings.Contains(o.Text, "vdc") {
			t.Errorf("the snapshot was reported as an obstacle although the file system is already mounted: %s", o.Text)
		}
		if err := r.Start(t.Context(), 1, true); err != nil {
			t.Fatal(err)
		}
		if err := r.Monitor(t.Context()); err != nil {
			t.Errorf("monitor: %v", err)
		}
		if err := r.Stop(timeoutContext(t, time.Second)); err != nil || topMount(f.table, "/webdata") != nil {
			t.Errorf("stop: %v", err)
		}
	})
}

// TestStopWithDuplicateDevices checks a stop with two disks that have the same name, neither of which is on the
// mount point. The stop ignores a disk that is mounted elsewhere, but fails if one is in use outside the mount
// table.
func TestStopWithDuplicateDevices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.attachSnapshot()
		f.addMount("/dev/vdc", "/mnt/backup")
		r := newTestFilesystem(t, f, func(o *Options) { o.Device = "UUID=1" })
		if err := r.Stop(timeoutContext(t, time.Second)); err != nil || topMount(f.table, "/mnt/backup") == nil {
			t.Errorf("Stop with the snapshot mounted elsewhere = %v, mounts = %v; want no error and the snapshot still mounted", err, f.table)
		}
		f.inUse["/dev/vdb"] = true
		if err := r.Stop(timeoutContext(t, 200*time.Millisecond)); err == nil {
			t.Error("Stop succeeded while the disk is still in use on this machine")
		}
	})
}

// TestMonitorRemovedDisk checks that Monitor fails after the disk is removed, even if another disk has taken
// over its name.
func TestMonitorRemovedDisk(t *testing.T) {
	f, r := startByUUID(t)
	delete(f.devices, "/dev/vdb")
	f.attachSnapshot()
	if err := r.Monitor(t.Context()); err == nil || !strings.Contains(err.Error(), "has disappeared") {
		t.Errorf("monitor: %v", err)
	}
}

// TestStartClaimsDisk checks that neither fsck nor mount runs before the cluster grants the claim. It also
// checks that the disk is then inspected again, because another node may have written to it until that moment.
func TestStartClaimsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.claims = []state.Claim{{What: "disk 7"}}
		copy(f.head.data[extSuper+0x68:], "0123456789abcdef")
		var claimed []state.Claim
		answer := errors.New("group data has it on node1")
		r := newTestFilesystem(t, f, func(o *Options) {
			o.Fsck = FsckPreen
			o.Claim = func(_ context.Context, names []state.Claim) error {
				claimed = names
				return answer
			}
		})
		if err := r.Start(t.Context(), 1, false); err == nil || !strings.Contains(err.Error(), answer.Error()) {
			t.Errorf("start: %v", err)
		}
		if topMount(f.table, "/webdata") != nil || f.fsckRuns != 0 {
			t.Errorf("the disk was mounted or checked (%d fsck runs) although the cluster refused the claim", f.fsckRuns)
		}
		uuid := state.FilesystemUUIDClaim("30313233-3435-3637-3839-616263646566")
		uuid.Shared = true // A copy of disk 7 has the same UUID.
		want := []state.Claim{uuid, {What: "disk 7"}}
		if !slices.Equal(claimed, want) {
			t.Errorf("claimed %v, want %v", claimed, want)
		}
		answer, f.calls = nil, nil
		if err := r.Start(t.Context(), 2, false); err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(strings.Join(f.calls, " "), "claim"); n != 2 {
			t.Errorf("Claim was called on the disk %d times, want 2; calls: %v", n, f.calls)
		}
		claimed = nil
		if err := r.Monitor(t.Context()); err != nil || !slices.Equal(claimed, want) {
			t.Errorf("Monitor = %v, claimed %v; want no error and the same claims as at the start", err, claimed)
		}
	})
}

// TestClaimsOfDevicesWithSameUUID checks that two devices with the same UUID conflict unless each has a
// distinct hardware name.
func TestClaimsOfDevicesWithSameUUID(t *testing.T) {
	disk := func(names ...state.Claim) []state.Claim {
		f := newFakeSystem()
		f.claims = names
		copy(f.head.data[extSuper+0x68:], "0123456789abcdef")
		return newTestFilesystem(t, f, nil).deviceClaims(vdb, f.head)
	}
	lun7, lun8 := state.Claim{What: "disk 7"}, state.Claim{What: "disk 8"}
	onLUN7 := state.Claim{What: "disk 7", Shared: true}
	for _, c := range []struct {
		a, b []state.Claim
		same bool
	}{
		{disk(lun7), disk(lun8), false},
		{disk(lun7), disk(lun7), true},
		{disk(lun7), disk(), true},
		{disk(), disk(), true},
		{disk(lun7), disk(onLUN7), true}, // The second device is on the disk and has no name of its own.
	} {
		same := slices.ContainsFunc(c.a, func(x state.Claim) bool { return slices.ContainsFunc(c.b, x.ConflictsWith) })
		if same != c.same {
			t.Errorf("claims %v and %v: conflict = %t, want %t", c.a, c.b, same, c.same)
		}
	}
}
