package filesystem

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestFsck checks when fsck runs and how its exit code is interpreted.
func TestFsck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for policy, fsType := range map[string]string{"preen": "xfs", "force": "ext4"} {
			if CheckFsck(policy, fsType) == nil {
				t.Errorf("CheckFsck(%s, %s) succeeded, want an error", policy, fsType)
			}
		}
		const retried = 1 + int(busyDeviceWait/devicePollInterval)
		for _, x := range []struct {
			policy, flags string
			code, checked int
			err           string
		}{{"", "", 0, 0, ""}, {"off", "", 4, 0, ""}, {"preen", "", 0, 1, ""}, {"preen", "", 1, 1, ""}, {"preen", "", 3, 1, ""}, {"preen", "ro", 4, 0, ""},
			{"preen", "", 4, 1, "cannot repair automatically (exit 4: said so)"}, {"preen", "", 8, retried, "run fsck manually"}, {"preen", "", -1, 1, "run fsck manually"}} {
			f := newFakeSystem()
			f.fsckCode = x.code
			r := newTestFilesystem(t, f, func(o *Options) { o.Fsck, o.Flags = x.policy, x.flags })
			checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), x.err)
			if f.fsckRuns != x.checked || (x.err == "") != (topMount(f.table, "/webdata") != nil) {
				t.Errorf("%+v: unexpected fsck count or mounts after Start: fsck ran %d times, mounts %v", x, f.fsckRuns, mountPoints(f.table))
			}
			checkError(t, r.Start(timeoutContext(t, testTimeout), 2, true), x.err)
			if x.err == "" && f.fsckRuns != x.checked {
				t.Error("fsck ran on a mounted file system")
			}
		}
		f := newFakeSystem() // Now fsck hangs.
		slow := make(chan struct{})
		f.hang["fsck"] = slow
		r := newTestFilesystem(t, f, func(o *Options) { o.Fsck = FsckPreen })
		checkError(t, r.Start(timeoutContext(t, 50*time.Millisecond), 1, false), "is blocked in the kernel (fsck.ext4)")
		checkError(t, r.Stop(timeoutContext(t, 50*time.Millisecond)), "no new operation was started")
		close(slow)
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
		if topMount(f.table, "/webdata") != nil {
			t.Error("the file system was mounted after the start deadline")
		}
	})
}
