package filesystem

import (
	"errors"
	"slices"
	"testing"
)

// TestVolumeIsRefreshedBeforeMount checks that the layout of a volume is reloaded before anything reads it, whatever the group's proof.
func TestVolumeIsRefreshedBeforeMount(t *testing.T) {
	for layout, want := range map[volumeLayout]bool{
		{}:               false,
		{isVolume: true}: true,
		{isVolume: true, remapping: "thin", stateful: "thin"}: false,
	} {
		sys := newFakeSystem()
		sys.layout = layout
		if err := newTestFilesystem(t, sys, nil).Start(timeoutContext(t, testTimeout), 1, false); err != nil {
			t.Fatal(err)
		}
		if at := slices.Index(sys.calls, "refresh"); (at >= 0) != want || at > slices.Index(sys.calls, "claim") {
			t.Errorf("%+v: calls %v, want a refresh first: %t", layout, sys.calls, want)
		}
	}
	sys := newFakeSystem()
	sys.layout, sys.refreshErr = volumeLayout{isVolume: true}, errors.New("no metadata")
	if err := newTestFilesystem(t, sys, nil).Start(timeoutContext(t, testTimeout), 1, false); !errors.Is(err, sys.refreshErr) || topMount(sys.table, "/webdata") != nil {
		t.Errorf("after a failed refresh, Start returned %v, and the mounts are %v", err, sys.table)
	}
}

// TestStatefulVolumeIsRefused also covers the node that has the volume mounted, where it is the only one that is active.
func TestStatefulVolumeIsRefused(t *testing.T) {
	for _, layout := range []string{"", "thin", "cache", "snapshot-origin", "raid"} {
		for _, mounted := range []bool{false, true} {
			sys := newFakeSystem()
			sys.layout = volumeLayout{isVolume: true, stateful: layout}
			if mounted {
				sys.addMount("/dev/vdb", "/webdata")
			}
			o := newTestFilesystem(t, sys, nil).statefulVolumeObstacle(vdb)
			if (o != nil) != (layout != "") || o != nil && (!o.Unsafe || !o.Absent) {
				t.Errorf("layout %q, mounted %t: %+v", layout, mounted, o)
			}
		}
	}
}
