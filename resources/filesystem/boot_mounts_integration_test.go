//go:build integration

package filesystem

import "testing"

// TestRealBootMounts checks the label and the UUID that mkfs has written, for which no udev link exists.
func TestRealBootMounts(t *testing.T) {
	for fsType, args := range map[string][]string{"ext4": {"-q", "-F"}, "xfs": {"-q"}, "btrfs": {"-q"}} {
		t.Run(fsType, func(t *testing.T) {
			_, node, _ := newLoopFilesystem(t, fsType, 320<<20, append(args, "-L", "shared disk"), "")
			head, err := (&kernel{}).ReadHead(node)
			if err != nil {
				t.Fatal(err)
			}
			for source, want := range map[string]bool{node: true, "UUID=" + head.uuid(): true, `LABEL=shared\040disk`: true, "LABEL=shared": false} {
				if o := (Storage{Device: node}).bootMountObstacle(&kernel{}, parseFstab(source+" /mnt auto defaults")); (o != nil) != want {
					t.Errorf("%s: %+v, want an obstacle: %t", source, o, want)
				}
			}
		})
	}
}
