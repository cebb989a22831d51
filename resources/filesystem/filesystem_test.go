package filesystem

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

func points(list []mount) []string {
	var out []string
	for _, m := range list {
		out = append(out, m.point)
	}
	return out
}

// says fails unless err holds the words; "" stands for success.
func says(t *testing.T, err error, words string) {
	t.Helper()
	switch {
	case words == "" && err != nil:
		t.Fatalf("unexpected: %v", err)
	case words != "" && (err == nil || !strings.Contains(err.Error(), words)):
		t.Fatalf("%v, want a sentence with %q", err, words)
	}
}

func TestOptions(t *testing.T) {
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
		says(t, err, x.err)
		if flags != x.flags || data != x.data {
			t.Errorf("%q: %#x %q, want %#x %q", x.in, flags, data, x.flags, x.data)
		}
	}
}

func TestNames(t *testing.T) {
	for p, words := range map[string]string{
		"/webdata": "", "/srv/web-data_1": "", "/var/www": "", "/": "system directory", "/usr": "system directory", "/etc/x": "system directory", "/var/lib/picket": "system directory",
		"/proc/1": "system directory", "webdata": "absolute", "/web/../etc": "absolute", "/webdata/": "absolute", "/web data": "invalid character", "/a\nb": "invalid character", "": "absolute",
		"/" + strings.Repeat("x", 255): "too long",
	} {
		says(t, CheckMount(p), words)
	}
	for d, words := range map[string]string{
		"/dev/vdb": "", "/dev/disk/by-id/wwn-0x5000-part1": "", "UUID=5c0a7e32-7d9c-4b0c-9df4-6d7b2b6d4a11": "", "LABEL=data": "",
		"UUID=": "1 to 64", "LABEL=../../x": "1 to 64", "LABEL=..": "1 to 64", "vdb": "/dev/vdb", "/dev/../etc/passwd": "/dev/vdb", "nfs:/x": "", "192.168.60.5:/srv/web": "", "[fd00::5]:/x": "", "[fd00]:/x": "/dev/vdb", "a b:/x": "/dev/vdb", "nas:/x/../y": "/dev/vdb", "nas:x": "/dev/vdb", "": "/dev/vdb",
	} {
		says(t, CheckDevice(d), words)
	}
	for k, words := range map[string]string{"ext4": "", "xfs": "", "btrfs": "", "": "not a valid name", "nfs": "", "nfs4": "", "cifs": "does not use a block device: mount it with 'ocf:", "auto": "not a disk file system", "tmpfs": "block device", "EXT4": "not a valid name", "ext4,ro": "not a valid name"} {
		says(t, CheckType(k), words)
	}
}

func TestMountTable(t *testing.T) {
	table, err := parseMounts("36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue\n40 36 0:45 / /a\\040b\\134c rw shared:7 - btrfs /dev/sdb rw\n")
	if err != nil {
		t.Fatal(err)
	}
	if m := table[0]; m.id != 36 || m.dev != (devno{98, 0}) || m.root != "/mnt1" || m.point != "/mnt2" || m.kind != "ext3" || m.source != "/dev/root" || !slices.Contains(m.super, "errors=continue") {
		t.Errorf("%+v", m)
	}
	if table[1].point != `/a b\c` {
		t.Errorf("escapes: %q", table[1].point)
	}
	for _, bad := range []string{"36 35 98:0 /mnt1 /mnt2\n", "x 35 98:0 / / rw - ext3 a rw\n", "36 35 980 / / rw - ext3 a rw\n", "\n"} {
		if _, err := parseMounts(bad); err == nil {
			t.Errorf("%q was read", bad)
		}
	}
}

// TestStart: what is refused, with nothing mounted; what is taken; and that a stop follows cleanly.
func TestStart(t *testing.T) {
	for name, x := range map[string]struct {
		set  func(f *fake)
		opt  func(o *Options)
		err  string
		stop string // what the stop after it says
	}{
		"fine":                   {},
		"by uuid":                {set: func(f *fake) { f.links["/dev/disk/by-uuid/1-2"] = "/dev/vdb" }, opt: func(o *Options) { o.Device = "UUID=1-2" }},
		"no device":              {opt: func(o *Options) { o.Device = "/dev/vdz" }, err: "does not exist on this node"},
		"mounted already":        {set: func(f *fake) { f.add("/dev/vdb", "/webdata") }},
		"mounted already, ro":    {set: func(f *fake) { f.add("/dev/vdb", "/webdata").super[0] = "ro" }, err: "no longer writable"},
		"another is there":       {set: func(f *fake) { f.devices["/dev/vdc"] = devno{254, 32}; f.add("/dev/vdc", "/webdata") }, err: "/dev/vdc is already mounted on /webdata"},
		"mounted elsewhere":      {set: func(f *fake) { f.add("/dev/vdb", "/mnt") }, err: "mounted on /mnt"},
		"the machine's own disk": {opt: func(o *Options) { o.Device = "/dev/vda" }, err: "mounted on /"},
		"something below":        {set: func(f *fake) { f.devices["/dev/vdc"] = devno{254, 32}; f.add("/dev/vdc", "/webdata/db") }, err: "would be hidden"},
		"a symbolic link":        {set: func(f *fake) { f.place.path = "/srv/web" }, err: "symbolic link"},
		"part of a raid":         {set: func(f *fake) { f.inUse["/dev/vdb"] = true; f.stacked = "md0" }, err: "in use on this node"},
		"being checked":          {set: func(f *fake) { f.inUse["/dev/vdb"] = true }, err: "in use on this node", stop: "not mounted but is still in use"},
		"write-protected":        {set: func(f *fake) { f.claim.readOnly = true }, err: "write-protected"},
		"wanted read-only":       {set: func(f *fake) { f.claim.readOnly = true }, opt: func(o *Options) { o.Flags = "ro" }},
		"empty disk":             {set: func(f *fake) { f.claim.head = make([]byte, headLen) }, err: "contains no ext4"},
		"another type":           {set: func(f *fake) { f.claim.head = []byte("XFSB") }, err: "contains no ext4 file system (found xfs)"},
		"kernel refuses":         {set: func(f *fake) { f.mountErr = unix.EUCLEAN }, err: "run fsck"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake()
				if x.set != nil {
					x.set(f)
				}
				before := points(f.table)
				r := webdata(t, f, x.opt)
				err := r.Start(lasting(t, time.Second), 7, false)
				says(t, err, x.err)
				if err == nil {
					says(t, r.Monitor(t.Context()), "")
				} else if diff := cmp.Diff(before, points(f.table)); diff != "" {
					t.Errorf("a refused start changed the table: %s", diff)
				}
				if x.stop == "" {
					says(t, r.Stop(lasting(t, patience)), "")
				} else {
					blocked(t, r, 100*time.Millisecond, x.stop)
				}
				if top(f.table, "/") == nil {
					t.Fatal("the machine's own file system was unmounted")
				}
				if name == "another is there" && top(f.table, "/webdata") == nil {
					t.Error("a stop unmounted what the start had refused as never ours")
				}
				if x.stop == "" && slices.ContainsFunc(f.table, func(m mount) bool { return m.dev == vdb }) {
					t.Error("the stop said that it is gone, but the disk is mounted")
				}
			})
		})
	}
}

// TestDamaged: a file system that is marked as damaged is mounted, and said.
func TestDamaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.claim.head[extState] = 1 | extError
		if !f.claim.damaged() {
			t.Fatal("the mark was not seen")
		}
		says(t, webdata(t, f, nil).Start(lasting(t, time.Second), 1, false), "")
	})
}

// TestMonitor: each way in which the file system is no longer what was started.
func TestMonitor(t *testing.T) {
	for name, x := range map[string]struct {
		set func(f *fake, at *mount)
		err string
	}{
		"fine":         {func(*fake, *mount) {}, ""},
		"unmounted":    {func(f *fake, _ *mount) { f.table = f.table[:1] }, "is not mounted"},
		"over-mounted": {func(f *fake, _ *mount) { f.add("/dev/vda", "/webdata") }, "/dev/vda is mounted instead of /dev/vdb"},
		"remount-ro":   {func(_ *fake, at *mount) { at.super[0] = "ro" }, "no longer writable (ro"},
		"newer ext4":   {func(_ *fake, at *mount) { at.super = append(at.super, "emergency_ro") }, "no longer writable (emergency_ro"},
		"shut down":    {func(_ *fake, at *mount) { at.super = append(at.super, "shutdown") }, "no longer writable (shutdown"},
		"mount ro":     {func(_ *fake, at *mount) { at.opts = []string{"ro"} }, "no longer writable"},
		"disk gone":    {func(f *fake, _ *mount) { delete(f.devices, "/dev/vdb") }, "has disappeared"},
		"a directory":  {func(_ *fake, at *mount) { at.root = "/sub" }, "only the directory /sub"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake()
				x.set(f, f.add("/dev/vdb", "/webdata"))
				says(t, webdata(t, f, nil).Monitor(lasting(t, time.Second)), x.err)
			})
		})
	}
}

func nobodys(mount) bool { return false }

// TestTakeDown: what a stop unmounts, in which order, and whose users it may end.
func TestTakeDown(t *testing.T) {
	f := newFake()
	f.devices["/dev/vdc"], f.devices["proc"] = devno{254, 32}, devno{0, 21}
	f.add("proc", "/proc")
	f.add("/dev/vdb", "/webdata")
	f.add("/dev/vdc", "/webdata/db")
	f.add("proc", "/webdata/chroot/proc")
	f.add("/dev/vdb", "/var/www").root = "/www"
	f.add("/dev/vda", "/webdata/host")
	f.add("/dev/vdb", "/webdataother")
	d := takeDown(f.table, "/webdata", vdb, nobodys)
	if diff := cmp.Diff([]string{"/webdataother", "/webdata/host", "/var/www", "/webdata/chroot/proc", "/webdata/db", "/webdata"}, points(d.ours)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]devno{vdb, {254, 32}}, d.devs, cmp.AllowUnexported(devno{})); diff != "" {
		t.Errorf("whose users are ended (not those of / and proc): %s", diff)
	}
	// The disk was renamed since: what is on the mount point is what counts.
	if d := takeDown(f.table, "/webdata", devno{}, nobodys); len(d.ours) != 6 {
		t.Errorf("without a device: %v", points(d.ours))
	}
	if d := takeDown(f.table, "/none", devno{254, 0}, nobodys); len(d.ours)+len(d.strays) != 0 || len(d.left) != 2 {
		t.Errorf("the machine's own disk: %+v", d)
	}
	f.table = f.table[:2]
	f.add("/dev/vdb", "/mnt")
	if d := takeDown(f.table, "/webdata", vdb, nobodys); len(d.ours) != 0 || len(d.strays) != 1 {
		t.Errorf("mounted elsewhere only: %+v", d)
	}
}

// TestHolders: SIGTERM, then SIGKILL, in the budget; never process 1, never picket itself.
func TestHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.add("/dev/vdb", "/webdata")
		f.holders = []holder{{41, "nginx", "file"}, {42, "stuck", "cwd"}, {os.Getpid(), "picket", "cwd"}}
		f.stubborn[42] = true
		r := webdata(t, f, nil)
		began := time.Now()
		says(t, r.Stop(lasting(t, 2*time.Second)), "")
		if diff := cmp.Diff([]string{"41 SIGTERM", "42 SIGTERM", "42 SIGKILL"}, f.signals); diff != "" {
			t.Error(diff)
		}
		if took := time.Since(began); took < termWait || took > time.Second {
			t.Errorf("took %v: SIGKILL after %v was expected", took, termWait)
		}
		if !f.left || f.synced == 0 {
			t.Errorf("left its working directory: %v; synced %d times", f.left, f.synced)
		}

		f.add("/dev/vdb", "/webdata")
		f.signals, f.holders = nil, []holder{{1, "systemd", "file"}, {os.Getpid(), "picket", "exe"}}
		blocked(t, r, 400*time.Millisecond, "/webdata is still in use: held by systemd (pid 1, file), picket")
		if len(f.signals) != 0 {
			t.Errorf("signalled %v", f.signals)
		}
		f.holders = []holder{{43, "dstate", "file"}}
		f.stubborn[43] = true
		began = time.Now()
		says(t, r.Stop(lasting(t, 200*time.Millisecond)), "")
		if took := time.Since(began); took > 190*time.Millisecond {
			t.Errorf("with a budget of 200 ms SIGKILL came too late: %v", took)
		}
	})
}

// TestStrayMount: the disk mounted somewhere else goes when nobody uses it, and nobody is ended for it.
func TestStrayMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.add("/dev/vdb", "/mnt")
		r := webdata(t, f, nil)
		f.holders = []holder{{44, "bash", "cwd"}}
		says(t, r.Stop(lasting(t, time.Second)), "mounted and in use on /mnt, where picket did not mount it")
		if len(f.signals) != 0 {
			t.Errorf("signalled %v", f.signals)
		}
		f.holders = nil
		says(t, r.Stop(lasting(t, time.Second)), "")
		if len(f.table) != 1 {
			t.Errorf("left: %v", points(f.table))
		}
	})
}

// TestBusyView: another view of the file system is in use, by a process that does not heed SIGTERM, while the mount
// point itself can go at once: the view is ours all the same, and its user is ended.
func TestBusyView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.add("/dev/vdb", "/webdata")
		f.add("/dev/vdb", "/var/www").root = "/www"
		f.holders, f.only = []holder{{45, "httpd", "cwd"}}, "/var/www"
		f.stubborn[45] = true
		says(t, webdata(t, f, nil).Stop(lasting(t, patience)), "")
		if diff := cmp.Diff([]string{"/"}, points(f.table)); diff != "" {
			t.Error(diff)
		}
		if diff := cmp.Diff([]string{"45 SIGTERM", "45 SIGKILL"}, f.signals); diff != "" {
			t.Error(diff)
		}
	})
}

// TestElsewhere: unmounted here, but a container still has it: that is no success.
func TestElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.add("/dev/vdb", "/webdata")
		f.inUse["/dev/vdb"] = true
		r := webdata(t, f, nil)
		blocked(t, r, 60*time.Millisecond, "not mounted but is still in use on this node (mounted in the mount namespace of box, pid 77)")
		f.inUse["/dev/vdb"] = false
		says(t, r.Stop(lasting(t, time.Second)), "")
	})
}

// slowSearch is a machine that is so busy that the search of all mount namespaces takes longer than replyTime.
type slowSearch struct{ system }

func (s slowSearch) Elsewhere(dev devno) (string, bool) {
	time.Sleep(5 * replyTime)
	return s.system.Elsewhere(dev)
}

// TestElsewhereOnBusyMachine checks that a stop names the container that keeps the device, and does not blame the disk,
// when the search for it is slow.
func TestElsewhereOnBusyMachine(t *testing.T) {
	f := newFake()
	f.add("/dev/vdb", "/webdata")
	f.inUse["/dev/vdb"] = true
	r := webdata(t, f, nil)
	r.sys = slowSearch{f}
	blocked(t, r, 3*time.Second, "mounted in the mount namespace of box, pid 77")
}

// TestRenamed: the disk is mounted and has another name by now, or none: it is unmounted all the same, and
// must be free under the name that it was mounted by.
func TestRenamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.devices["/dev/vdc"] = devno{254, 32}
		f.add("/dev/vdc", "/webdata")
		f.inUse["/dev/vdc"] = true
		r := webdata(t, f, nil)
		stuck := make(chan struct{})
		f.hang["unmount /webdata"] = stuck
		says(t, r.Stop(lasting(t, 50*time.Millisecond)), "is blocked in the kernel")
		close(stuck) // it is unmounted behind the back of the next stop, which asks for the disk all the same
		blocked(t, r, 80*time.Millisecond, "device /dev/vdc is not mounted but is still in use")
		f.inUse["/dev/vdc"] = false
		says(t, r.Stop(lasting(t, time.Second)), "")
		f.add("/dev/vdc", "/webdata")
		delete(f.devices, "/dev/vdb")
		says(t, r.Stop(lasting(t, time.Second)), "")
		if len(f.table) != 1 {
			t.Errorf("left: %v", points(f.table))
		}
		// A directory of the machine's own disk, bound there: the group never had that.
		f.add("/dev/vda", "/webdata").root = "/srv"
		says(t, r.Stop(lasting(t, time.Second)), "")
		if diff := cmp.Diff([]string{"/", "/webdata"}, points(f.table)); diff != "" {
			t.Error(diff)
		}
	})
}

// TestHangs: a mount that hangs is told in time, and nothing is begun beside it; when it returns, the stop
// takes it down. A hung look keeps no stop away.
func TestHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		stuck := make(chan struct{})
		f.hang["mount"] = stuck
		r := webdata(t, f, nil)
		says(t, r.Start(lasting(t, 50*time.Millisecond), 1, false), "the mount of /dev/vdb on /webdata is blocked in the kernel (mount(2))")
		same, err := r.Again(Options{ID: "filesystem:/webdata", Mount: "/webdata", Device: "/dev/vdb", Type: "ext4", Flags: "noatime"})
		if err != nil {
			t.Fatal(err)
		}
		says(t, same.Start(lasting(t, 50*time.Millisecond), 2, false), "an earlier mount of /dev/vdb on /webdata is blocked in the kernel")
		says(t, same.Stop(lasting(t, 50*time.Millisecond)), "an earlier mount")
		close(stuck)
		says(t, same.Stop(lasting(t, time.Second)), "")
		if n := len(slices.DeleteFunc(slices.Clone(f.calls), func(c string) bool { return c != "mount" })); n != 1 || len(f.table) != 1 {
			t.Errorf("%d mounts, left %v", n, points(f.table))
		}

		f.hang["mount"] = nil
		says(t, r.Start(lasting(t, time.Second), 3, false), "")
		look := make(chan struct{})
		defer close(look)
		f.mu.Lock()
		f.hang["probe"] = look
		f.mu.Unlock()
		says(t, r.Monitor(lasting(t, 30*time.Millisecond)), "the health check of /webdata is blocked in the kernel (statfs(2))")
		says(t, r.Monitor(lasting(t, 30*time.Millisecond)), "an earlier health check of /webdata is blocked in the kernel")
		says(t, r.Stop(lasting(t, time.Second)), "")
	})
}

// TestLate: a start whose time is over before its mount does not mount.
func TestLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		slow := make(chan struct{})
		f.hang["claim"] = slow
		r := webdata(t, f, nil)
		says(t, r.Start(lasting(t, 30*time.Millisecond), 1, false), "is blocked in the kernel")
		close(slow)
		says(t, r.Stop(lasting(t, time.Second)), "")
		if slices.Contains(f.calls, "mount") {
			t.Error("it was mounted after its time")
		}
	})
}
