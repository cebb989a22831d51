package tempdir

import (
	"os"
	"testing"
)

func TestUseShort(t *testing.T) {
	for dir, want := range map[string]string{
		"/var/tmp":                       "/var/tmp",
		"/dev/shm":                       "/dev/shm",
		"/tmp/a b":                       "/tmp",
		"/tmp/$a":                        "/tmp",
		"relative":                       "/tmp",
		"/home/builder/sandbox/1234/tmp": "/tmp",
	} {
		t.Setenv("TMPDIR", dir)
		t.Setenv("GOTMPDIR", dir)
		UseShort()
		if got := os.TempDir(); got != want || (os.Getenv("GOTMPDIR") == dir) != (want == dir) {
			t.Errorf("with %q, the directory is %q and GOTMPDIR is %q; want %q", dir, got, os.Getenv("GOTMPDIR"), want)
		}
	}
}
