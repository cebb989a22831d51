//go:build integration

package filesystem

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestWholeDisk checks a configuration that names a whole disk whose partition is in use on this node. The
// start must fail, and the stop must succeed without unmounting the partition.
func TestWholeDisk(t *testing.T) {
	if errNoMountNamespace != nil {
		t.Skip(errNoMountNamespace)
	}
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	image, point := filepath.Join(dir, "image"), filepath.Join(dir, "own")
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, 32<<20); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("losetup", "--find", "--show", image).CombinedOutput()
	if err != nil {
		t.Skipf("needs a loop device: %s", out)
	}
	disk := strings.TrimSpace(string(out))
	t.Cleanup(func() {
		_ = unix.Unmount(point, unix.MNT_DETACH)
		_ = exec.Command("delpart", disk, "1").Run() // The partition would otherwise outlive the loop device's attachment.
		if out, err := exec.Command("losetup", "-d", disk).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	if out, err := exec.Command("addpart", disk, "1", "2048", "32768").CombinedOutput(); err != nil {
		t.Skipf("needs partitions of loop devices: %s", out)
	}
	text, err := os.ReadFile("/sys/block/" + filepath.Base(disk) + "/" + filepath.Base(disk) + "p1/dev")
	number, ok := parseDevno(strings.TrimSpace(string(text)), 10)
	if err != nil || !ok {
		t.Fatalf("cannot read the device number of the partition: %q, %v", text, err)
	}
	part := filepath.Join(dir, "part") // Without udev, the partition has no device node.
	if err := unix.Mknod(part, unix.S_IFBLK|0o600, int(unix.Mkdev(number.major, number.minor))); err != nil {
		t.Skip("needs to make device nodes: ", err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", "-F", part).CombinedOutput(); err != nil {
		t.Skipf("needs mkfs.ext4: %s", out)
	}
	if err := os.Mkdir(point, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(part, point, "ext4", 0, ""); err != nil {
		t.Fatal(err)
	}
	r, err := New(Options{ID: "filesystem:/webdata", Mount: filepath.Join(dir, "webdata"), Device: disk, Type: "ext4"})
	if err != nil {
		t.Fatal(err)
	}
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "is in use on this node")
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	if !procMountsContains(t, point) {
		t.Error("Stop unmounted a file system that does not belong to the resource")
	}
}
