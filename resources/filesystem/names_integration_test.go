//go:build integration

package filesystem

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestNamesOfRealDisks: the UUID that mkfs was given is found where each type keeps it.
func TestNamesOfRealDisks(t *testing.T) {
	const uuid = "0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0"
	for kind, args := range map[string][]string{
		"ext4":  {"-q", "-F", "-U", uuid},
		"xfs":   {"-q", "-m", "uuid=" + uuid},
		"btrfs": {"-q", "-U", uuid},
	} {
		t.Run(kind, func(t *testing.T) {
			_, node, _ := diskOf(t, kind, 320<<20, args, "")
			names, err := Names(lasting(t, patience), node)
			if err != nil || len(names) == 0 || names[0] != state.ClaimUUID(uuid) {
				t.Errorf("%s is %v: %v", node, names, err)
			}
		})
	}
	if names, err := Names(t.Context(), "/dev/disk/by-uuid/none"); err != nil || len(names) != 0 {
		t.Errorf("a device that is not there is %v: %v", names, err)
	}
}

// TestHeadForgets: what was read of a disk that another node may still write to is not what somebody mounts later,
// also where a process has kept the device open.
func TestHeadForgets(t *testing.T) {
	_, node, point := disk(t, "")
	kept, err := os.Open(node)
	if err != nil {
		t.Fatal(err)
	}
	defer kept.Close()
	if _, err := (&kernel{}).Head(node); err != nil {
		t.Fatal(err)
	}
	other, err := os.OpenFile(filepath.Join(filepath.Dir(point), "image"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if _, err := other.WriteAt([]byte("written by another node"), extSuper); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 23)
	if _, err := kept.ReadAt(got, extSuper); err != nil || string(got) != "written by another node" {
		t.Errorf("the page cache still has what was there before: %q %v", got, err)
	}
}
