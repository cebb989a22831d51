package filesystem

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// currentUsers describes the current users of the file system.
func (f *Filesystem) currentUsers(ctx context.Context) string {
	points := []string{f.opt.Mount}
	list, err := f.sys.Holders(ctx, points, nil)
	if err != nil {
		return err.Error()
	}
	return describeUsers(list, f.sys.KernelUses(points))
}

// TestStopReleasesKernelUses checks that a stop reports its blockers once, releases a swap file and a loop
// device when it escalates to SIGKILL, and names an NFS export that it cannot release.
func TestStopReleasesKernelUses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.addMount("/dev/vdb", "/webdata")
		f.holders = []holder{{41, "nginx", "file"}}
		f.kernelUses = []kernelUse{{kind: "swap", name: "/webdata/swap"}, {kind: "loop", name: "/dev/loop3 of /webdata/img", node: "/dev/loop3"}}
		var reported []string
		r := newTestFilesystem(t, f, func(o *Options) { o.OnBlocked = func(s string) { reported = append(reported, s) } })
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
		if d := cmp.Diff([]string{"nginx (pid 41, file), the swap file /webdata/swap, the loop device /dev/loop3 of /webdata/img"}, reported); d != "" {
			t.Error(d)
		}
		if len(f.released) != 2 || f.calls[0] == "unpin" {
			t.Errorf("ended: %v", f.released)
		}
		f.addMount("/dev/vdb", "/webdata")
		f.kernelUses = []kernelUse{{kind: "export", name: "/webdata/pub"}}
		if got := r.currentUsers(t.Context()); got != "an NFS export of /webdata/pub (remove it with exportfs -u)" {
			t.Errorf("%q", got)
		}
		checkStopBlocked(t, r, 300*time.Millisecond, "held by an NFS export of /webdata/pub")
		f.kernelUses = nil
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
		if got := r.currentUsers(t.Context()); got != "" {
			t.Errorf("%q", got)
		}
	})
}

// TestStopRespawningHolders checks that a stop kills the cgroup of respawning holders only after SIGKILL has
// failed, and unmounts lazily if the cgroup cannot be killed.
func TestStopRespawningHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.addMount("/dev/vdb", "/webdata")
		f.holders, f.respawn, f.cgroups = []holder{{100, "worker", "file"}}, true, map[int]string{100: "/system.slice/app.service"}
		checkError(t, newTestFilesystem(t, f, nil).Stop(timeoutContext(t, testTimeout)), "")
		if d := cmp.Diff([]string{"100 SIGTERM", "101 SIGKILL"}, f.signals); d != "" {
			t.Error(d)
		}
		f.addMount("/dev/vdb", "/webdata") // Without a cgroup that may be killed, the stop unmounts lazily.
		f.holders, f.respawn, f.cgroups = []holder{{200, "worker", "file"}}, true, map[int]string{}
		checkError(t, newTestFilesystem(t, f, nil).Stop(timeoutContext(t, testTimeout)), "")
		if !f.detached || len(f.holders) > 0 {
			t.Errorf("unmounted lazily: %t, remaining holders: %v; want true and none", f.detached, f.holders)
		}
		// One holder survives SIGKILL and keeps the disk busy, so the stop and its retry both fail.
		f.addMount("/dev/vdb", "/webdata")
		f.holders, f.respawn, f.unkillablePID = []holder{{200, "worker", "file"}, {300, "stuck", "file"}}, true, 300
		checkStopBlocked(t, newTestFilesystem(t, f, nil), 3*time.Second, "device /dev/vdb is not mounted but is still in use on this node (held by stuck (pid 300, file)): release the device")
		checkStopBlocked(t, newTestFilesystem(t, f, nil), 300*time.Millisecond, "in use on this node")
		f.addMount("/dev/vdb", "/webdata") // A lazy unmount would not help against an unkillable holder alone.
		f.detached = false
		checkStopBlocked(t, newTestFilesystem(t, f, nil), 2*time.Second, "still in use: held by stuck (pid 300, file)")
	})
}

// TestNoLazyUnmountWithoutVerification checks that a stop does not unmount lazily unless every mount has a disk
// whose release can be verified. It also checks that the system disk and its users are left alone.
func TestNoLazyUnmountWithoutVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for what, add := range map[string]func(*fakeSystem){
			"a mount below it without a disk": func(f *fakeSystem) { f.addMount("tmpfs", "/webdata/tmp") },
			"the system's own disk":           func(f *fakeSystem) { f.table[0].dev = vdb },
		} {
			f := newFakeSystem()
			f.addMount("/dev/vdb", "/webdata")
			add(f)
			f.holders, f.respawn, f.cgroups = []holder{{200, "worker", "file"}}, true, map[int]string{}
			err := newTestFilesystem(t, f, nil).Stop(timeoutContext(t, 2*time.Second))
			if own := f.table[0].dev == vdb; (err == nil) != own || own && len(f.signals) > 0 || f.detached || topMount(f.table, "/webdata") == nil {
				t.Errorf("%s: %v, unmounted lazily: %t, signals %v", what, err, f.detached, f.signals)
			}
		}
	})
}
