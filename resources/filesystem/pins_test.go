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

// users says who uses the file system now.
func (f *Filesystem) users(ctx context.Context) string {
	points := []string{f.opt.Mount}
	list, err := f.sys.Holders(ctx, points, nil)
	if err != nil {
		return err.Error()
	}
	return describeUsers(list, f.sys.Pins(points))
}

// TestKillable: which cgroups may be ended as a whole: never one with process 1, with picket, a slice or the root in
// it.
func TestKillable(t *testing.T) {
	const own, first = "/system.slice/picket.service", "/init.scope"
	for group, want := range map[string]string{
		"/system.slice/nginx.service": "", "/user.slice/user-0.slice/session-3.scope": "", "/docker/0123": "", "/lab/a/b": "",
		"": "root cgroup or in none", "/": "root cgroup or in none", own: "picket itself", "/system.slice": "picket itself",
		"/system.slice/picket-launcher.service": "picket itself", "/system.slice/picket-services.service/picket-1/a/service": "",
		"/init.scope": "process 1", "/user.slice": "a slice", "/machine.slice/x.slice": "a slice",
		"/../outer": "not visible", "/..": "not visible", "relative": "not visible",
	} {
		got := killable(group, own, first)
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%q: %q, want %q", group, got, want)
		}
	}
	if killable("/lab", "/lab/node1", "/") == "" || killable("/lab/node1", "/lab/node10", "/") != "" || killable("/lab", "/", "/lab/x") == "" {
		t.Error("names that begin alike, or an ancestor of picket's or of process 1")
	}
	if g := cgroupOf("9:name=systemd:/x\n0::/a b\n"); g != "/a b" {
		t.Errorf("%q", g)
	}
}

// TestPins: swap files and NFS exports below the mount points, by the kernel's tables.
func TestPins(t *testing.T) {
	points := []string{"/webdata", "/srv/a b"}
	text := "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n/dev/sda2 partition 1 0 -2\n/webdata/swap file 1 0 -3\n/srv/a\\040b/s file 1 0 -4\n/webdataother/s file 1 0 -5\n/webdata/x partition 1 0 0\n"
	if d := cmp.Diff([]pin{{kind: "swap", what: "/webdata/swap"}, {kind: "swap", what: "/srv/a b/s"}}, swapFiles(text, points), cmp.AllowUnexported(pin{})); d != "" {
		t.Error(d)
	}
	text = "# Version 1.1\n# Path Client(Flags) # IPs\n/webdata/pub\t10.0.0.0/24(rw,root_squash,sync)\n/webdata/pub\t*(ro)\n/home\t*(ro)\n/webdata\n"
	if d := cmp.Diff([]pin{{kind: "export", what: "/webdata/pub"}}, exports(text, points), cmp.AllowUnexported(pin{})); d != "" {
		t.Error(d)
	}
}

// TestLadder: the stop says once who is in its way, ends a swap file and a loop device at the rung of SIGKILL, and
// names what it does not end.
func TestLadder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.add("/dev/vdb", "/webdata")
		f.holders = []holder{{41, "nginx", "file"}}
		f.pins = []pin{{kind: "swap", what: "/webdata/swap"}, {kind: "loop", what: "/dev/loop3 of /webdata/img", node: "/dev/loop3"}}
		var told []string
		r := webdata(t, f, func(o *Options) { o.OnBlocked = func(s string) { told = append(told, s) } })
		says(t, r.Stop(lasting(t, patience)), "")
		if d := cmp.Diff([]string{"nginx (pid 41, file), the swap file /webdata/swap, the loop device /dev/loop3 of /webdata/img"}, told); d != "" {
			t.Error(d)
		}
		if len(f.unpinned) != 2 || f.calls[0] == "unpin" {
			t.Errorf("ended: %v", f.unpinned)
		}
		f.add("/dev/vdb", "/webdata")
		f.pins = []pin{{kind: "export", what: "/webdata/pub"}}
		if got := r.users(t.Context()); got != "an NFS export of /webdata/pub (remove it with exportfs -u)" {
			t.Errorf("%q", got)
		}
		blocked(t, r, 300*time.Millisecond, "held by an NFS export of /webdata/pub")
		f.pins = nil
		says(t, r.Stop(lasting(t, patience)), "")
		if got := r.users(t.Context()); got != "" {
			t.Errorf("%q", got)
		}
	})
}

// TestAgainAndAgain: holders that come again after each SIGKILL end with their cgroup, and not before that.
func TestAgainAndAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.add("/dev/vdb", "/webdata")
		f.holders, f.spawn, f.groups = []holder{{100, "worker", "file"}}, true, map[int]string{100: "/system.slice/app.service"}
		says(t, webdata(t, f, nil).Stop(lasting(t, patience)), "")
		if d := cmp.Diff([]string{"100 SIGTERM", "101 SIGKILL"}, f.signals); d != "" {
			t.Error(d)
		}
		f.add("/dev/vdb", "/webdata") // in no cgroup that may be killed: they lose the path
		f.holders, f.spawn, f.groups = []holder{{200, "worker", "file"}}, true, map[int]string{}
		says(t, webdata(t, f, nil).Stop(lasting(t, patience)), "")
		if !f.detached || len(f.holders) > 0 {
			t.Errorf("lazily: %t, holders left: %v", f.detached, f.holders)
		}
		f.add("/dev/vdb", "/webdata") // one of them cannot die and keeps the disk: the stop fails, and fails again when it is repeated
		f.holders, f.spawn, f.immortal = []holder{{200, "worker", "file"}, {300, "stuck", "file"}}, true, 300
		blocked(t, webdata(t, f, nil), 3*time.Second, "device /dev/vdb is not mounted but is still in use on this node (held by stuck (pid 300, file)): release the device")
		blocked(t, webdata(t, f, nil), 300*time.Millisecond, "in use on this node")
		f.add("/dev/vdb", "/webdata") // alone it is nothing that a lazy unmount would help against
		f.detached = false
		blocked(t, webdata(t, f, nil), 2*time.Second, "still in use: held by stuck (pid 300, file)")
	})
}

// TestNeverLazily: where not every mount has a disk that can be asked at the end, the path stays. The system's own disk
// is left alone with all who use it.
func TestNeverLazily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for what, add := range map[string]func(*fake){
			"a mount below it without a disk": func(f *fake) { f.add("tmpfs", "/webdata/tmp") },
			"the system's own disk":           func(f *fake) { f.table[0].dev = vdb },
		} {
			f := newFake()
			f.add("/dev/vdb", "/webdata")
			add(f)
			f.holders, f.spawn, f.groups = []holder{{200, "worker", "file"}}, true, map[int]string{}
			err := webdata(t, f, nil).Stop(lasting(t, 2*time.Second))
			if own := f.table[0].dev == vdb; (err == nil) != own || own && len(f.signals) > 0 || f.detached || top(f.table, "/webdata") == nil {
				t.Errorf("%s: %v, unmounted lazily: %t, signals %v", what, err, f.detached, f.signals)
			}
		}
	})
}

// TestFsck: when the check runs, and what its end means.
func TestFsck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for policy, kind := range map[string]string{"preen": "xfs", "force": "ext4"} {
			if CheckFsck(policy, kind) == nil {
				t.Errorf("fsck %s was taken for %s", policy, kind)
			}
		}
		for _, x := range []struct {
			policy, flags string
			code, checked int
			err           string
		}{{"", "", 0, 0, ""}, {"off", "", 4, 0, ""}, {"preen", "", 0, 1, ""}, {"preen", "", 1, 1, ""}, {"preen", "", 3, 1, ""}, {"preen", "ro", 4, 0, ""},
			{"preen", "", 4, 1, "cannot repair automatically (exit 4: said so)"}, {"preen", "", 8, 1, "run fsck manually"}, {"preen", "", -1, 1, "run fsck manually"}} {
			f := newFake()
			f.code = x.code
			r := webdata(t, f, func(o *Options) { o.Fsck, o.Flags = x.policy, x.flags })
			says(t, r.Start(lasting(t, patience), 1, false), x.err)
			if f.checked != x.checked || (x.err == "") != (top(f.table, "/webdata") != nil) {
				t.Errorf("%+v: checked %d times, %v", x, f.checked, points(f.table))
			}
			says(t, r.Start(lasting(t, patience), 2, true), x.err)
			if x.err == "" && f.checked != x.checked {
				t.Error("what is mounted was checked")
			}
		}
		f := newFake() // one that does not come to its end
		slow := make(chan struct{})
		f.hang["fsck"] = slow
		r := webdata(t, f, func(o *Options) { o.Fsck = FsckPreen })
		says(t, r.Start(lasting(t, 50*time.Millisecond), 1, false), "is blocked in the kernel (fsck.ext4)")
		says(t, r.Stop(lasting(t, 50*time.Millisecond)), "no new operation was started")
		close(slow)
		says(t, r.Stop(lasting(t, patience)), "")
		if top(f.table, "/webdata") != nil {
			t.Error("it was mounted after its time")
		}
	})
}

// TestDeviceWait: a device that comes late is waited for, one that does not come is given up early enough for another
// node.
func TestDeviceWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		delete(f.devices, "/dev/vdb")
		r := webdata(t, f, nil)
		time.AfterFunc(50*time.Millisecond, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.devices["/dev/vdb"] = vdb
		})
		says(t, r.Start(lasting(t, patience), 1, false), "")
		says(t, r.Stop(lasting(t, patience)), "")
		delete(f.devices, "/dev/vdb")
		began := time.Now()
		r = webdata(t, f, func(o *Options) { o.DeviceWait = time.Hour })
		says(t, r.Start(lasting(t, 2*time.Second), 1, false), "does not exist on this node")
		if took := time.Since(began); took < 500*time.Millisecond {
			t.Errorf("given up after %v", took)
		}
	})
}

// TestReadWrite: a disk that cannot be read fails the monitor; one that cannot be written the deep one, unless it is
// only full.
func TestReadWrite(t *testing.T) {
	f := newFake()
	f.add("/dev/vdb", "/webdata")
	r := webdata(t, f, nil)
	f.writeErr = unix.EIO
	says(t, r.Monitor(t.Context()), "")
	says(t, r.MonitorDepth(t.Context(), DepthRead), "")
	says(t, r.MonitorDepth(t.Context(), DepthWrite), "cannot write to")
	f.writeErr = unix.ENOSPC
	says(t, r.MonitorDepth(t.Context(), DepthWrite), "")
	f.readErr = unix.EIO
	says(t, r.Monitor(t.Context()), "cannot read device")
	says(t, r.MonitorDepth(t.Context(), DepthWrite), "cannot read device")
}
