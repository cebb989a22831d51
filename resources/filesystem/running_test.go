//go:build integration

package filesystem

import (
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// TestIsMounted checks that isMounted finds a file system through the mount table exactly while it is mounted.
func TestIsMounted(t *testing.T) {
	r, node, point := newLoopExt4(t, "")
	isRunning := func(device string) bool {
		t.Helper()
		got, err := isMounted(t.Context(), state.ResourceConfig{Filesystem: &state.FilesystemResource{
			Mount:  point,
			Device: device,
			Type:   "ext4",
		}}, kind.Node{})
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	if isRunning(node) {
		t.Error("the file system is reported as running before it is mounted")
	}
	if err := r.Start(timeoutContext(t, testTimeout), 1, false); err != nil {
		t.Fatal(err)
	}
	if !isRunning(node) {
		t.Error("the file system is mounted but not reported as running")
	}
	if err := r.Stop(timeoutContext(t, testTimeout)); err != nil {
		t.Fatal(err)
	}
	if isRunning(node) {
		t.Error("the file system is reported as running after it was unmounted")
	}
}
