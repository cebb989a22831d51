package filesystem

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/internal/blockdev"
)

func mountPoints(list []mount) []string {
	var out []string
	for _, m := range list {
		out = append(out, m.point)
	}
	return out
}

// checkError fails the test unless err contains want. An empty want requires a nil error.
func checkError(t *testing.T, err error, want string) {
	t.Helper()
	switch {
	case want == "" && err != nil:
		t.Fatalf("unexpected: %v", err)
	case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
		t.Fatalf("got error %v, want an error containing %q", err, want)
	}
}

func TestParseOptions(t *testing.T) {
	for _, x := range []struct {
		in    string
		flags uintptr
		data  string
		err   string
	}{
		{"", 0, "", ""},
		{"defaults,noauto,nofail,x-systemd.automount,_netdev", 0, "", ""},
		{"noatime,nodev,data=ordered,errors=remount-ro", unix.MS_NOATIME | unix.MS_NODEV, "data=ordered,errors=remount-ro", ""},
		{"ro,rw", 0, "", ""},
		{"noatime,relatime", unix.MS_RELATIME, "", ""},
		{"rw,ro", unix.MS_RDONLY, "", ""},
		{"noatime,,ro", 0, "", "comma"},
		{"remount,ro", 0, "", `"remount" cannot be used`},
		{"loop=/dev/loop1", 0, "", `"loop" cannot be used`},
		{"noatime ro", 0, "", "invalid character"},
		{`ro,context="u:r:t:s0:c1,c2",noexec`, unix.MS_RDONLY | unix.MS_NOEXEC, `context="u:r:t:s0:c1,c2"`, ""},
		{`context="a`, 0, "", "quotation mark"},
		{`data="ordered"`, 0, "", "quotation mark"},
		{`rootcontext="a"b"`, 0, "", "quotation mark"},
		{"noatime,X-mount.mkdir=0700,X-fstrim.notrim,x-gvfs-show,nobootwait", unix.MS_NOATIME, "", ""},
		{"iversion,mand,usrquota", unix.MS_I_VERSION | unix.MS_MANDLOCK, "usrquota", ""},
		{"iversion,noiversion", 0, "", ""},
		{"user,noauto", unix.MS_NOEXEC | unix.MS_NOSUID | unix.MS_NODEV, "", ""},
		{"users,exec", unix.MS_NOSUID | unix.MS_NODEV, "", ""},
		{"group,dev,suid", 0, "", ""},
		{"X-mount.subdir=web", 0, "", "whole file system"},
		{"X-mount.owner=www-data", 0, "", "chown"},
		{strings.Repeat("a", 1025), 0, "", "too long"},
	} {
		flags, data, err := ParseOptions(x.in)
		checkError(t, err, x.err)
		if flags != x.flags || data != x.data {
			t.Errorf("%q: %#x %q, want %#x %q", x.in, flags, data, x.flags, x.data)
		}
	}
}

func TestCheckMountDeviceAndType(t *testing.T) {
	for p, want := range map[string]string{
		"/webdata": "", "/srv/web-data_1": "", "/var/www": "", "/": "system directory", "/usr": "system directory", "/etc/x": "system directory", "/var/lib/picket": "system directory",
		"/proc/1": "system directory", "webdata": "absolute", "/web/../etc": "absolute", "/webdata/": "absolute", "/web data": "invalid character", "/a\nb": "invalid character", "": "absolute",
		"/" + strings.Repeat("x", 255): "too long",
	} {
		checkError(t, CheckMount(p), want)
	}
	for d, want := range map[string]string{
		"/dev/vdb": "", "/dev/disk/by-id/wwn-0x5000-part1": "", "UUID=5c0a7e32-7d9c-4b0c-9df4-6d7b2b6d4a11": "", "LABEL=data": "",
		"UUID=": "1 to 64", "LABEL=../../x": "1 to 64", "LABEL=..": "1 to 64", "vdb": "/dev/vdb", "/dev/../etc/passwd": "/dev/vdb", "nfs:/x": "", "192.168.60.5:/srv/web": "", "[fd00::5]:/x": "", "[fd00]:/x": "/dev/vdb", "a b:/x": "/dev/vdb", "nas:/x/../y": "/dev/vdb", "nas:x": "/dev/vdb", "": "/dev/vdb",
	} {
		checkError(t, CheckDevice(d), want)
	}
	for k, want := range map[string]string{"ext4": "", "xfs": "", "btrfs": "", "": "not a valid name", "nfs": "", "nfs4": "", "cifs": "does not use a block device: mount it with 'ocf:", "auto": "not a disk file system", "tmpfs": "block device", "EXT4": "not a valid name", "ext4,ro": "not a valid name"} {
		checkError(t, CheckType(k), want)
	}
}

func TestParseMounts(t *testing.T) {
	table, err := parseMounts("36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue\n40 36 0:45 / /a\\040b\\134c rw shared:7 - btrfs /dev/sdb rw\n")
	if err != nil {
		t.Fatal(err)
	}
	if m := table[0]; m.id != 36 || m.dev != (devno{98, 0}) || m.root != "/mnt1" || m.point != "/mnt2" || m.fsType != "ext3" || m.source != "/dev/root" || !slices.Contains(m.superOpts, "errors=continue") {
		t.Errorf("%+v", m)
	}
	if table[1].point != `/a b\c` {
		t.Errorf("escapes: %q", table[1].point)
	}
	for _, bad := range []string{"36 35 98:0 /mnt1 /mnt2\n", "x 35 98:0 / / rw - ext3 a rw\n", "36 35 980 / / rw - ext3 a rw\n", "\n"} {
		if _, err := parseMounts(bad); err == nil {
			t.Errorf("parseMounts(%q) succeeded, want an error", bad)
		}
	}
}

// TestStart checks which situations Start accepts, that a rejected start leaves the mount table unchanged, and
// that a subsequent stop behaves correctly.
func TestStart(t *testing.T) {
	for name, x := range map[string]struct {
		set  func(f *fakeSystem)
		opt  func(o *Options)
		err  string
		stop string // expected error of the subsequent stop
	}{
		"fine":                   {},
		"by uuid":                {set: func(f *fakeSystem) { f.links["/dev/disk/by-uuid/1-2"] = "/dev/vdb" }, opt: func(o *Options) { o.Device = "UUID=1-2" }},
		"no device":              {opt: func(o *Options) { o.Device = "/dev/vdz" }, err: "does not exist on this node"},
		"mounted already":        {set: func(f *fakeSystem) { f.addMount("/dev/vdb", "/webdata") }},
		"mounted already, ro":    {set: func(f *fakeSystem) { f.addMount("/dev/vdb", "/webdata").superOpts[0] = "ro" }, err: "no longer writable"},
		"another is there":       {set: func(f *fakeSystem) { f.devices["/dev/vdc"] = devno{254, 32}; f.addMount("/dev/vdc", "/webdata") }, err: "/dev/vdc is already mounted on /webdata"},
		"mounted elsewhere":      {set: func(f *fakeSystem) { f.addMount("/dev/vdb", "/mnt") }, err: "mounted on /mnt"},
		"the machine's own disk": {opt: func(o *Options) { o.Device = "/dev/vda" }, err: "mounted on /"},
		"something below":        {set: func(f *fakeSystem) { f.devices["/dev/vdc"] = devno{254, 32}; f.addMount("/dev/vdc", "/webdata/db") }, err: "would be hidden"},
		"a symbolic link":        {set: func(f *fakeSystem) { f.mountPoint.path = "/srv/web" }, err: "symbolic link"},
		"part of a raid":         {set: func(f *fakeSystem) { f.inUse["/dev/vdb"] = true; f.stacked = "md0" }, err: "in use on this node"},
		"being checked":          {set: func(f *fakeSystem) { f.inUse["/dev/vdb"] = true }, err: "in use on this node", stop: "not mounted but is still in use"},
		"write-protected":        {set: func(f *fakeSystem) { f.head.readOnly = true }, err: "write-protected"},
		"wanted read-only":       {set: func(f *fakeSystem) { f.head.readOnly = true }, opt: func(o *Options) { o.Flags = "ro" }},
		"empty disk":             {set: func(f *fakeSystem) { f.head.data = make([]byte, headLen) }, err: "contains no ext4"},
		"another type":           {set: func(f *fakeSystem) { f.head.data = []byte("XFSB") }, err: "contains no ext4 file system (found xfs)"},
		"kernel refuses":         {set: func(f *fakeSystem) { f.mountErr = unix.EUCLEAN }, err: "run fsck"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeSystem()
				if x.set != nil {
					x.set(f)
				}
				before := mountPoints(f.table)
				r := newTestFilesystem(t, f, x.opt)
				err := r.Start(timeoutContext(t, time.Second), 7, false)
				checkError(t, err, x.err)
				if err == nil {
					checkError(t, r.Monitor(t.Context()), "")
				} else if diff := cmp.Diff(before, mountPoints(f.table)); diff != "" {
					t.Errorf("a refused Start changed the mount table: %s", diff)
				}
				if x.stop == "" {
					checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
				} else {
					checkStopBlocked(t, r, 100*time.Millisecond, x.stop)
				}
				if topMount(f.table, "/") == nil {
					t.Fatal("the root file system was unmounted")
				}
				if name == "another is there" && topMount(f.table, "/webdata") == nil {
					t.Error("Stop unmounted a foreign file system that Start had refused to adopt")
				}
				if x.stop == "" && slices.ContainsFunc(f.table, func(m mount) bool { return m.dev == vdb }) {
					t.Error("Stop succeeded, but the disk is still mounted")
				}
			})
		})
	}
}

// TestStartWithRecordedErrors checks that a file system that is marked as having errors is recognized and is
// still mounted.
func TestStartWithRecordedErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.head.data[extState] = 1 | extError
		if !f.head.hasRecordedErrors() {
			t.Fatal("hasRecordedErrors() = false with the error flag set, want true")
		}
		checkError(t, newTestFilesystem(t, f, nil).Start(timeoutContext(t, time.Second), 1, false), "")
	})
}

// TestMonitor checks that Monitor detects each way in which the mount can differ from what was started.
func TestMonitor(t *testing.T) {
	for name, x := range map[string]struct {
		set func(f *fakeSystem, at *mount)
		err string
	}{
		"fine":         {func(*fakeSystem, *mount) {}, ""},
		"skipped line": {func(f *fakeSystem, _ *mount) { f.incompleteTables = 2 }, ""},
		"unmounted":    {func(f *fakeSystem, _ *mount) { f.table = f.table[:1] }, "is not mounted"},
		"over-mounted": {func(f *fakeSystem, _ *mount) { f.addMount("/dev/vda", "/webdata") }, "/dev/vda is mounted instead of /dev/vdb"},
		"remount-ro":   {func(_ *fakeSystem, at *mount) { at.superOpts[0] = "ro" }, "no longer writable (ro"},
		"newer ext4":   {func(_ *fakeSystem, at *mount) { at.superOpts = append(at.superOpts, "emergency_ro") }, "no longer writable (emergency_ro"},
		"silent ext4":  {func(f *fakeSystem, _ *mount) { f.abortErr = unix.EROFS }, "no longer writable (read-only file system"},
		"shut down":    {func(_ *fakeSystem, at *mount) { at.superOpts = append(at.superOpts, "shutdown") }, "no longer writable (shutdown"},
		"mount ro":     {func(_ *fakeSystem, at *mount) { at.opts = []string{"ro"} }, "no longer writable"},
		"disk gone":    {func(f *fakeSystem, _ *mount) { delete(f.devices, "/dev/vdb") }, "has disappeared"},
		"a directory":  {func(_ *fakeSystem, at *mount) { at.root = "/sub" }, "only the directory /sub"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeSystem()
				x.set(f, f.addMount("/dev/vdb", "/webdata"))
				checkError(t, newTestFilesystem(t, f, nil).Monitor(timeoutContext(t, time.Second)), x.err)
			})
		})
	}
}

func neverForeign(mount) bool { return false }

// TestPlanUnmount checks which mounts a stop unmounts, in which order, and whose users it may terminate.
func TestPlanUnmount(t *testing.T) {
	f := newFakeSystem()
	f.devices["/dev/vdc"], f.devices["proc"] = devno{254, 32}, devno{0, 21}
	f.addMount("proc", "/proc")
	f.addMount("/dev/vdb", "/webdata")
	f.addMount("/dev/vdc", "/webdata/db")
	f.addMount("proc", "/webdata/chroot/proc")
	f.addMount("/dev/vdb", "/var/www").root = "/www"
	f.addMount("/dev/vda", "/webdata/host")
	f.addMount("/dev/vdb", "/webdataother")
	d := planUnmount(f.table, "/webdata", vdb, neverForeign)
	if diff := cmp.Diff([]string{"/webdataother", "/webdata/host", "/var/www", "/webdata/chroot/proc", "/webdata/db", "/webdata"}, mountPoints(d.ours)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]devno{vdb, {254, 32}}, d.devs, cmp.AllowUnexported(devno{})); diff != "" {
		t.Errorf("devices whose users are terminated differ; those of / and proc must be excluded (-want +got): %s", diff)
	}
	// If the disk has been renamed, the mount on the mount point identifies the file system.
	if d := planUnmount(f.table, "/webdata", devno{}, neverForeign); len(d.ours) != 6 {
		t.Errorf("planUnmount without a device unmounts %v, want 6 mounts", mountPoints(d.ours))
	}
	if d := planUnmount(f.table, "/none", devno{254, 0}, neverForeign); len(d.ours)+len(d.strays) != 0 || len(d.foreign) != 2 {
		t.Errorf("planUnmount of the system disk = %+v, want only 2 foreign mounts", d)
	}
	f.table = f.table[:2]
	f.addMount("/dev/vdb", "/mnt")
	if d := planUnmount(f.table, "/webdata", vdb, neverForeign); len(d.ours) != 0 || len(d.strays) != 1 {
		t.Errorf("planUnmount of a disk that is mounted only elsewhere = %+v, want 1 stray mount and none of ours", d)
	}
}

// TestStopSignalsHolders checks that a stop sends SIGTERM and then SIGKILL within its timeout, and never
// signals process 1 or picket itself.
func TestStopSignalsHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.addMount("/dev/vdb", "/webdata")
		f.holders = []holder{{41, "nginx", "file"}, {42, "stuck", "cwd"}, {os.Getpid(), "picket", "cwd"}}
		f.ignoresSIGTERM[42] = true
		r := newTestFilesystem(t, f, nil)
		began := time.Now()
		checkError(t, r.Stop(timeoutContext(t, 2*time.Second)), "")
		if diff := cmp.Diff([]string{"41 SIGTERM", "42 SIGTERM", "42 SIGKILL"}, f.signals); diff != "" {
			t.Error(diff)
		}
		if took := time.Since(began); took < termGracePeriod || took > time.Second {
			t.Errorf("Stop took %v, want between the SIGTERM grace period (%v) and 1s", took, termGracePeriod)
		}
		if !f.changedDir || f.synced == 0 {
			t.Errorf("Stop changed the working directory: %v, and synced %d times; want true and at least one sync", f.changedDir, f.synced)
		}

		f.addMount("/dev/vdb", "/webdata")
		f.signals, f.holders = nil, []holder{{1, "systemd", "file"}, {os.Getpid(), "picket", "exe"}}
		checkStopBlocked(t, r, 400*time.Millisecond, "/webdata is still in use: held by systemd (pid 1, file), picket")
		if len(f.signals) != 0 {
			t.Errorf("signalled %v", f.signals)
		}
		f.holders = []holder{{43, "dstate", "file"}}
		f.ignoresSIGTERM[43] = true
		began = time.Now()
		checkError(t, r.Stop(timeoutContext(t, 200*time.Millisecond)), "")
		if took := time.Since(began); took > 190*time.Millisecond {
			t.Errorf("Stop with a 200ms timeout took %v, want at most 190ms: SIGKILL was sent too late", took)
		}
	})
}

// TestStrayMount checks that a mount of the disk in another location is unmounted if it is unused, and that no
// process is terminated for it.
func TestStrayMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.addMount("/dev/vdb", "/mnt")
		r := newTestFilesystem(t, f, nil)
		f.holders = []holder{{44, "bash", "cwd"}}
		checkError(t, r.Stop(timeoutContext(t, time.Second)), "mounted and in use on /mnt, where picket did not mount it")
		if len(f.signals) != 0 {
			t.Errorf("signalled %v", f.signals)
		}
		f.holders = nil
		checkError(t, r.Stop(timeoutContext(t, time.Second)), "")
		if len(f.table) != 1 {
			t.Errorf("left: %v", mountPoints(f.table))
		}
	})
}

// TestStopBusyBindMount checks that a bind mount still belongs to the group after the mount point itself has
// been unmounted, so that a process that uses it and ignores SIGTERM is killed.
func TestStopBusyBindMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.addMount("/dev/vdb", "/webdata")
		f.addMount("/dev/vdb", "/var/www").root = "/www"
		f.holders, f.busyPoint = []holder{{45, "httpd", "cwd"}}, "/var/www"
		f.ignoresSIGTERM[45] = true
		checkError(t, newTestFilesystem(t, f, nil).Stop(timeoutContext(t, testTimeout)), "")
		if diff := cmp.Diff([]string{"/"}, mountPoints(f.table)); diff != "" {
			t.Error(diff)
		}
		if diff := cmp.Diff([]string{"45 SIGTERM", "45 SIGKILL"}, f.signals); diff != "" {
			t.Error(diff)
		}
	})
}

// TestStopFailsWhileMountedInOtherNamespace checks that a stop fails as long as a container still has the file
// system mounted.
func TestStopFailsWhileMountedInOtherNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.addMount("/dev/vdb", "/webdata")
		f.inUse["/dev/vdb"] = true
		r := newTestFilesystem(t, f, nil)
		checkStopBlocked(t, r, 60*time.Millisecond, "not mounted but is still in use on this node (mounted in the mount namespace of box, pid 77)")
		f.inUse["/dev/vdb"] = false
		checkError(t, r.Stop(timeoutContext(t, time.Second)), "")
	})
}

// slowSearch simulates a machine so busy that searching all mount namespaces takes longer than blockdev.ReplyMargin.
type slowSearch struct{ system }

func (s slowSearch) DescribeForeignUse(dev devno) (string, bool) {
	time.Sleep(5 * blockdev.ReplyMargin)
	return s.system.DescribeForeignUse(dev)
}

// TestStopNamesNamespaceOnBusyMachine checks that a stop names the container that keeps the device, and does not blame the disk,
// when the search for it is slow.
func TestStopNamesNamespaceOnBusyMachine(t *testing.T) {
	f := newFakeSystem()
	f.addMount("/dev/vdb", "/webdata")
	f.inUse["/dev/vdb"] = true
	r := newTestFilesystem(t, f, nil)
	r.sys = slowSearch{f}
	checkStopBlocked(t, r, 3*time.Second, "mounted in the mount namespace of box, pid 77")
}

// TestStopRenamedDevice checks that a mounted disk is unmounted even if it has been renamed or removed, and
// that it must be released under the name by which it was mounted.
func TestStopRenamedDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.devices["/dev/vdc"] = devno{254, 32}
		f.addMount("/dev/vdc", "/webdata")
		f.inUse["/dev/vdc"] = true
		r := newTestFilesystem(t, f, nil)
		stuck := make(chan struct{})
		f.hang["unmount /webdata"] = stuck
		checkError(t, r.Stop(timeoutContext(t, 50*time.Millisecond)), "is blocked in the kernel")
		close(stuck) // The unmount completes outside the next stop, which must still check the disk.
		checkStopBlocked(t, r, 80*time.Millisecond, "device /dev/vdc is not mounted but is still in use")
		f.inUse["/dev/vdc"] = false
		checkError(t, r.Stop(timeoutContext(t, time.Second)), "")
		f.addMount("/dev/vdc", "/webdata")
		delete(f.devices, "/dev/vdb")
		checkError(t, r.Stop(timeoutContext(t, time.Second)), "")
		if len(f.table) != 1 {
			t.Errorf("left: %v", mountPoints(f.table))
		}
		// A directory of the system disk that is bind-mounted there never belonged to the group.
		f.addMount("/dev/vda", "/webdata").root = "/srv"
		checkError(t, r.Stop(timeoutContext(t, time.Second)), "")
		if diff := cmp.Diff([]string{"/", "/webdata"}, mountPoints(f.table)); diff != "" {
			t.Error(diff)
		}
	})
}

// TestBlockedOperations checks that a hung mount is reported by the deadline, that no other operation begins
// while it hangs, and that a stop unmounts the file system after the mount returns. It also checks that a hung
// health check does not block a stop.
func TestBlockedOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		stuck := make(chan struct{})
		f.hang["mount"] = stuck
		r := newTestFilesystem(t, f, nil)
		checkError(t, r.Start(timeoutContext(t, 50*time.Millisecond), 1, false), "the mount of /dev/vdb on /webdata is blocked in the kernel (mount(2))")
		same, err := r.WithOptions(Options{ID: "filesystem:/webdata", Mount: "/webdata", Device: "/dev/vdb", Type: "ext4", Flags: "noatime"})
		if err != nil {
			t.Fatal(err)
		}
		checkError(t, same.Start(timeoutContext(t, 50*time.Millisecond), 2, false), "an earlier mount of /dev/vdb on /webdata is blocked in the kernel")
		checkError(t, same.Stop(timeoutContext(t, 50*time.Millisecond)), "an earlier mount")
		close(stuck)
		checkError(t, same.Stop(timeoutContext(t, time.Second)), "")
		if n := len(slices.DeleteFunc(slices.Clone(f.calls), func(c string) bool { return c != "mount" })); n != 1 || len(f.table) != 1 {
			t.Errorf("got %d mount calls and mounts %v after Stop, want 1 call and only the root mount", n, mountPoints(f.table))
		}

		f.hang["mount"] = nil
		checkError(t, r.Start(timeoutContext(t, time.Second), 3, false), "")
		stuckProbe := make(chan struct{})
		defer close(stuckProbe)
		f.mu.Lock()
		f.hang["probe"] = stuckProbe
		f.mu.Unlock()
		for _, want := range []string{
			"the health check of /webdata is blocked in the kernel (statfs(2))",
			"an earlier health check of /webdata is blocked in the kernel",
		} {
			err := r.Monitor(timeoutContext(t, 30*time.Millisecond))
			checkError(t, err, want)
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%q is no timeout, so a single stall would restart the group", err)
			}
		}
		checkError(t, r.Stop(timeoutContext(t, time.Second)), "")
	})
}

// TestNoMountAfterDeadline checks that a start that times out before calling mount(2) does not mount later.
func TestNoMountAfterDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		slow := make(chan struct{})
		f.hang["claim"] = slow
		r := newTestFilesystem(t, f, nil)
		checkError(t, r.Start(timeoutContext(t, 30*time.Millisecond), 1, false), "is blocked in the kernel")
		close(slow)
		checkError(t, r.Stop(timeoutContext(t, time.Second)), "")
		if slices.Contains(f.calls, "mount") {
			t.Error("the file system was mounted after the start deadline")
		}
	})
}
