package filesystem

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func useNFS(o *Options) { o.Device, o.Type = "192.168.60.5:/export", "nfs" }

// TestRemote checks that an NFS export is mounted with the server's address and the newest common version, that
// it is monitored, and that a stop succeeds only when no other mount namespace has it.
func TestRemote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.mountErrByOption = map[string]error{"vers=4.2": unix.EPROTONOSUPPORT}
		r := newTestFilesystem(t, f, func(o *Options) { useNFS(o); o.Flags = "noatime,soft" })
		if err := r.Start(timeoutContext(t, time.Second), 1, false); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(f.mountData, []string{"soft,addr=192.168.60.5,vers=4.2", "soft,addr=192.168.60.5,vers=4.1"}) {
			t.Errorf("mount(2) was called with unexpected options %q", f.mountData)
		}
		checkError(t, r.Monitor(timeoutContext(t, time.Second)), "")
		checkError(t, r.Start(timeoutContext(t, time.Second), 1, true), "") // as after a restart of the daemon
		f.otherNamespace = "mounted on /webdata in the mount namespace of box, pid 77"
		checkStopBlocked(t, r, 100*time.Millisecond, "namespace of box")
		f.otherNamespace = ""
		f.addMount("192.168.60.6:/export", "/webdata").fsType = "nfs4"
		checkError(t, r.Monitor(timeoutContext(t, time.Second)), "192.168.60.6:/export is mounted instead of 192.168.60.5:/export")
		checkError(t, r.Start(timeoutContext(t, time.Second), 1, false), "192.168.60.6:/export is already mounted on /webdata")
		checkError(t, r.Stop(timeoutContext(t, time.Second)), "") // A mount that the start rejected never belonged to the group.
		if topMount(f.table, "/webdata") == nil {
			t.Error("Stop unmounted a foreign mount")
		}
	})
}

// TestRemoteVersion checks that only the NFS version in the options is tried, if one is given.
func TestRemoteVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.mountErrByOption = map[string]error{"vers": unix.EPROTONOSUPPORT}
		r := newTestFilesystem(t, f, func(o *Options) { useNFS(o); o.Flags = "nfsvers=3,nolock" })
		checkError(t, r.Start(timeoutContext(t, time.Second), 1, false), "does not support the requested NFS version")
		if !slices.Equal(f.mountData, []string{"nfsvers=3,nolock,addr=192.168.60.5"}) {
			t.Errorf("mount(2) was called with unexpected options %q", f.mountData)
		}
		checkError(t, CheckSource("/dev/vdb", "nfs"), "requires a server export")
		checkError(t, CheckSource("nas:/x", "ext4"), "is an NFS export")
	})
}
