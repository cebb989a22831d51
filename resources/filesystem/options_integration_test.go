//go:build integration

package filesystem

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// mountOptions returns the per-mount and superblock options of the mount at point.
func mountOptions(t *testing.T, point string) []string {
	t.Helper()
	table, err := (&kernel{}).Mounts()
	if err != nil {
		t.Fatal(err)
	}
	at := topMount(table, point)
	if at == nil {
		t.Fatalf("nothing is mounted on %s", point)
	}
	return append(slices.Clone(at.opts), at.superOpts...)
}

// TestOptionsMatchMountCommand checks that, given the same options, picket and mount(8) produce the same
// options in the kernel's mount table.
func TestOptionsMatchMountCommand(t *testing.T) {
	if _, err := exec.LookPath("mount"); err != nil {
		t.Skip("needs mount(8)")
	}
	t.Setenv("LIBMOUNT_UTAB", filepath.Join(t.TempDir(), "utab")) // Otherwise mount(8) writes to /run.
	for i, o := range []string{
		"defaults", "noatime,X-mount.mkdir", "noatime,x-systemd.automount,nofail", "iversion", "user,noauto", "users,exec", "group,suid",
		"usrquota,grpquota", "user_xattr,acl,errors=remount-ro,barrier=1", "ro,noexec,nodiratime", "lazytime,nosymfollow,sync",
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) { // The subtest's name becomes part of the mount point.
			r, node, point := newLoopExt4(t, o)
			if err := r.Start(timeoutContext(t, testTimeout), 1, false); err != nil {
				t.Fatal(err)
			}
			ours := mountOptions(t, point)
			if err := r.Stop(timeoutContext(t, testTimeout)); err != nil {
				t.Fatal(err)
			}
			if out, err := exec.Command("mount", "-t", "ext4", "-o", o, node, point).CombinedOutput(); err != nil {
				t.Fatalf("mount(8) rejected the options: %v: %s", err, out)
			}
			theirs := mountOptions(t, point)
			if out, err := exec.Command("umount", point).CombinedOutput(); err != nil {
				t.Errorf("umount: %v: %s", err, out)
			}
			if !slices.Equal(ours, theirs) {
				t.Errorf("%s: picket mounted with options %v, want %v as with mount(8)", o, ours, theirs)
			}
		})
	}
}
