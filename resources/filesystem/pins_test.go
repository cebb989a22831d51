package filesystem

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

// currentUsers describes the current users of the file system.
func (f *Filesystem) currentUsers(ctx context.Context) string {
	points := []string{f.opt.Mount}
	list, err := f.sys.Holders(ctx, points, nil)
	if err != nil {
		return err.Error()
	}
	return describeUsers(list, f.sys.Pins(points))
}

// TestCgroupProtectionReason checks that the root cgroup, slices, and cgroups that contain process 1 or picket
// are never killed.
func TestCgroupProtectionReason(t *testing.T) {
	const own, first = "/system.slice/picket.service", "/init.scope"
	for group, want := range map[string]string{
		"/system.slice/nginx.service": "", "/user.slice/user-0.slice/session-3.scope": "", "/docker/0123": "", "/lab/a/b": "",
		"": "root cgroup or in none", "/": "root cgroup or in none", own: "picket itself", "/system.slice": "picket itself",
		"/system.slice/picket-launcher.service": "picket itself", "/system.slice/picket-services.service/picket-1/a/service": "",
		"/init.scope": "process 1", "/user.slice": "a slice", "/machine.slice/x.slice": "a slice",
		"/../outer": "not visible", "/..": "not visible", "relative": "not visible",
	} {
		got := cgroupProtectionReason(group, own, first)
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%q: %q, want %q", group, got, want)
		}
	}
	if cgroupProtectionReason("/lab", "/lab/node1", "/") == "" || cgroupProtectionReason("/lab/node1", "/lab/node10", "/") != "" || cgroupProtectionReason("/lab", "/", "/lab/x") == "" {
		t.Error("names that begin alike, or an ancestor of picket's or of process 1")
	}
	if g := parseCgroup("9:name=systemd:/x\n0::/a b\n"); g != "/a b" {
		t.Errorf("%q", g)
	}
}

// TestParseSwapFilesAndExports checks that the swap files and NFS exports under the mount points are found in
// the kernel's tables.
func TestParseSwapFilesAndExports(t *testing.T) {
	points := []string{"/webdata", "/srv/a b"}
	text := "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n/dev/sda2 partition 1 0 -2\n/webdata/swap file 1 0 -3\n/srv/a\\040b/s file 1 0 -4\n/webdataother/s file 1 0 -5\n/webdata/x partition 1 0 0\n"
	if d := cmp.Diff([]kernelUse{{kind: "swap", name: "/webdata/swap"}, {kind: "swap", name: "/srv/a b/s"}}, parseSwapFiles(text, points), cmp.AllowUnexported(kernelUse{})); d != "" {
		t.Error(d)
	}
	text = "# Version 1.1\n# Path Client(Flags) # IPs\n/webdata/pub\t10.0.0.0/24(rw,root_squash,sync)\n/webdata/pub\t*(ro)\n/home\t*(ro)\n/webdata\n"
	if d := cmp.Diff([]kernelUse{{kind: "export", name: "/webdata/pub"}}, parseExports(text, points), cmp.AllowUnexported(kernelUse{})); d != "" {
		t.Error(d)
	}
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
			t.Errorf("lazily: %t, holders left: %v", f.detached, f.holders)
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

// TestFsck checks when fsck runs and how its exit code is interpreted.
func TestFsck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for policy, fsType := range map[string]string{"preen": "xfs", "force": "ext4"} {
			if CheckFsck(policy, fsType) == nil {
				t.Errorf("fsck %s was taken for %s", policy, fsType)
			}
		}
		for _, x := range []struct {
			policy, flags string
			code, checked int
			err           string
		}{{"", "", 0, 0, ""}, {"off", "", 4, 0, ""}, {"preen", "", 0, 1, ""}, {"preen", "", 1, 1, ""}, {"preen", "", 3, 1, ""}, {"preen", "ro", 4, 0, ""},
			{"preen", "", 4, 1, "cannot repair automatically (exit 4: said so)"}, {"preen", "", 8, 1, "run fsck manually"}, {"preen", "", -1, 1, "run fsck manually"}} {
			f := newFakeSystem()
			f.fsckCode = x.code
			r := newTestFilesystem(t, f, func(o *Options) { o.Fsck, o.Flags = x.policy, x.flags })
			checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), x.err)
			if f.fsckRuns != x.checked || (x.err == "") != (topMount(f.table, "/webdata") != nil) {
				t.Errorf("%+v: checked %d times, %v", x, f.fsckRuns, mountPoints(f.table))
			}
			checkError(t, r.Start(timeoutContext(t, testTimeout), 2, true), x.err)
			if x.err == "" && f.fsckRuns != x.checked {
				t.Error("what is mounted was checked")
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
			t.Error("it was mounted after its time")
		}
	})
}

// TestDeviceWait checks that Start waits for a late device, and gives up on a missing one early enough for
// another node to try.
func TestDeviceWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		delete(f.devices, "/dev/vdb")
		r := newTestFilesystem(t, f, nil)
		time.AfterFunc(50*time.Millisecond, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.devices["/dev/vdb"] = vdb
		})
		checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
		delete(f.devices, "/dev/vdb")
		began := time.Now()
		r = newTestFilesystem(t, f, func(o *Options) { o.DeviceWait = time.Hour })
		checkError(t, r.Start(timeoutContext(t, 2*time.Second), 1, false), "does not exist on this node")
		if took := time.Since(began); took < 500*time.Millisecond {
			t.Errorf("given up after %v", took)
		}
	})
}

// TestMonitorReadAndWriteErrors checks that a read error fails every health check, and that a write error fails
// only one at DepthWrite, unless the file system is merely full.
func TestMonitorReadAndWriteErrors(t *testing.T) {
	f := newFakeSystem()
	f.addMount("/dev/vdb", "/webdata")
	r := newTestFilesystem(t, f, nil)
	f.writeErr = unix.EIO
	checkError(t, r.Monitor(t.Context()), "")
	checkError(t, r.MonitorDepth(t.Context(), DepthRead), "")
	checkError(t, r.MonitorDepth(t.Context(), DepthWrite), "cannot write to")
	f.writeErr = unix.ENOSPC
	checkError(t, r.MonitorDepth(t.Context(), DepthWrite), "")
	f.readErr = unix.EIO
	checkError(t, r.Monitor(t.Context()), "cannot read device")
	checkError(t, r.MonitorDepth(t.Context(), DepthWrite), "cannot read device")
}
