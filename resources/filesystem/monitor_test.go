package filesystem

import (
	"testing"

	"golang.org/x/sys/unix"
)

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
