//go:build integration

package filesystem

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestRealDeviceClaims checks that the UUID passed to mkfs is found in the superblock of each file system type.
func TestRealDeviceClaims(t *testing.T) {
	const uuid = "0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0"
	for fsType, args := range map[string][]string{
		"ext4":  {"-q", "-F", "-U", uuid},
		"xfs":   {"-q", "-m", "uuid=" + uuid},
		"btrfs": {"-q", "-U", uuid},
	} {
		t.Run(fsType, func(t *testing.T) {
			_, node, _ := newLoopFilesystem(t, fsType, 320<<20, args, "")
			names, err := DeviceClaims(timeoutContext(t, testTimeout), node)
			if err != nil || len(names) == 0 || names[0] != state.FilesystemUUIDClaim(uuid) {
				t.Errorf("%s is %v: %v", node, names, err)
			}
		})
	}
	if names, err := DeviceClaims(t.Context(), "/dev/disk/by-uuid/none"); err != nil || len(names) != 0 {
		t.Errorf("DeviceClaims of a missing device = %v, %v; want no claims and no error", names, err)
	}
}

// TestReadHeadDropsCache checks that reading the start of a disk leaves no pages cached, even if a process
// keeps the device open. Another node may still write to the disk, and a later mount must not see stale data.
func TestReadHeadDropsCache(t *testing.T) {
	_, node, point := newLoopExt4(t, "")
	kept, err := os.Open(node)
	if err != nil {
		t.Fatal(err)
	}
	defer kept.Close()
	if _, err := (&kernel{}).ReadHead(node); err != nil {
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
		t.Errorf("the page cache returned stale data: %q %v", got, err)
	}
}
