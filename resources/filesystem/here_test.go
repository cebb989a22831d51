//go:build integration

package filesystem

import (
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// TestHere: a file system is found by the mount table.
func TestHere(t *testing.T) {
	r, node, point := disk(t, "")
	is := func(device string) bool {
		t.Helper()
		got, err := here(t.Context(), state.ResourceConfig{Filesystem: &state.FilesystemResource{
			Mount:  point,
			Device: device,
			Type:   "ext4",
		}}, kind.Node{})
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	if is(node) {
		t.Error("it is here before it is mounted")
	}
	if err := r.Start(lasting(t, patience), 1, false); err != nil {
		t.Fatal(err)
	}
	if !is(node) {
		t.Error("it is mounted, and not found")
	}
	if err := r.Stop(lasting(t, patience)); err != nil {
		t.Fatal(err)
	}
	if is(node) {
		t.Error("it is here after it was unmounted")
	}
}
