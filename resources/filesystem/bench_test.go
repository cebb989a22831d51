//go:build integration

package filesystem

import (
	"testing"

	"golang.org/x/sys/unix"
)

// BenchmarkStart compares Start, which first inspects the disk, the mount table and other users of the device,
// with a bare mount(2). Each iteration begins with nothing mounted.
func BenchmarkStart(b *testing.B) {
	r, node, point := newLoopExt4(b, "")
	if err := r.Start(b.Context(), 1, false); err != nil { // This creates the mount point.
		b.Fatal(err)
	}
	for _, way := range []string{"raw", "picket"} {
		b.Run(way, func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				if err := r.Stop(b.Context()); err != nil {
					b.Fatal(err)
				}
				b.StartTimer()
				var err error
				if way == "raw" {
					err = unix.Mount(node, point, "ext4", 0, "")
				} else {
					err = r.Start(b.Context(), 1, false)
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	if err := r.Stop(b.Context()); err != nil {
		b.Fatal(err)
	}
}
