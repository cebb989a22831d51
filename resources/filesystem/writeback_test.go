package filesystem

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"

	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

// TestStopReportsAdvancing checks that a stop that times out reports resources.ErrAdvancing only if it waits
// for nothing but the kernel and the disk is still accepting writes.
func TestStopReportsAdvancing(t *testing.T) {
	for _, c := range []struct {
		name      string
		hang      string
		rise      uint64
		holder    int
		advancing bool
	}{
		{"writes back", "unmount /webdata", 4096, 0, true},
		{"the disk does not answer", "unmount /webdata", 0, 0, false},
		{"a killed process is kept by the kernel, which writes", "", 4096, 31, true},
		{"a killed process hangs", "", 0, 31, false},
		{"process 1 is in the way, and somebody writes", "", 4096, 1, false},
		{"what was written goes first", "sync", 4096, 31, true},
		{"the look at all processes hangs", "holders", 4096, 31, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeSystem()
				f.addMount("/dev/vdb", "/webdata")
				if c.holder != 0 {
					f.holders, f.unkillablePID = []holder{{pid: c.holder, name: "db", usage: "file"}}, c.holder
				}
				stuck := make(chan struct{})
				if c.hang != "" {
					f.hang[c.hang] = stuck
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				samples, bytes := 0, uint64(0)
				f.bytesWritten = func() uint64 { // Only the meter calls this function.
					if samples++; samples == 4 {
						cancel() // Simulate the timeout.
					}
					bytes += c.rise
					return bytes
				}
				r := newTestFilesystem(t, f, nil)
				stop := r.Stop
				// Bypass the blockdev.Runner so that the stop returns its own error, as the earlier deadline would
				// normally allow it to.
				if c.hang == "" {
					stop = func(ctx context.Context) error {
						m := meter.Start(r.bytesWritten, 1)
						defer m.Close()
						return r.wrapIfStillFlushing(ctx, r.stop(ctx), m)
					}
				}
				err := stop(ctx)
				close(stuck)
				if err == nil || errors.Is(err, resources.ErrAdvancing) != c.advancing {
					t.Errorf("Stop = %v, want an error that wraps ErrAdvancing only if writeback is progressing", err)
				}
			})
		})
	}
}

// TestIsWaitingOnlyForKernel checks that a stop does not count as waiting for the kernel if holders respawn or
// if picket itself is a holder.
func TestIsWaitingOnlyForKernel(t *testing.T) {
	s := stopState{holders: []holder{{pid: 31}}, respawns: 1}
	if s.isWaitingOnlyForKernel() {
		t.Error("isWaitingOnlyForKernel() = true while killed holders respawn, want false")
	}
	if s = (stopState{holders: []holder{{pid: os.Getpid()}}}); s.isWaitingOnlyForKernel() {
		t.Error("isWaitingOnlyForKernel() = true while picket itself is a holder, want false")
	}
}

const mountstats = `device /dev/vda1 mounted on / with fstype ext4
device 192.0.2.5:/other mounted on /srv/a\040b with fstype nfs4 statvers=1.1
	opts:	rw,vers=4.2
	bytes:	1 2 3 4 5 600 7 8
device 192.0.2.5:/web mounted on /webdata with fstype nfs4 statvers=1.1
	opts:	rw,vers=4.2
	age:	9
	bytes:	10 20 30 40 50 60000 70 80
`

func TestParseNFSBytesSent(t *testing.T) {
	for point, want := range map[string]uint64{"/webdata": 60000, "/srv/a b": 600, "/": 0, "/none": 0} {
		if got := parseNFSBytesSent(mountstats, point); got != want {
			t.Errorf("%s: %d bytes, want %d", point, got, want)
		}
	}
}
