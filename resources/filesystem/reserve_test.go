package filesystem

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/reservation"
)

func enableReserve(o *Options) { o.Reserve = true }

// TestReserve checks that the previous active node is preempted before fsck and mount run, and that the disk
// stays reserved after a stop. It also checks that a restarted daemon adopts the reservation, and that a
// reservation by a later active node is detected.
func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.reservations = &fakeReservations{f: f, others: reservation.KeyOf(7)}
		r := newTestFilesystem(t, f, func(o *Options) { o.Reserve, o.Fsck = true, FsckPreen })
		if err := r.Start(timeoutContext(t, testTimeout), 9, false); err != nil {
			t.Fatal(err)
		}
		want := []string{"register", "preempt", "fsck", "mount"}
		got := slices.DeleteFunc(slices.Clone(f.calls), func(c string) bool { return !slices.Contains(want, c) })
		if got = slices.Compact(got); !slices.Equal(got, want) {
			t.Errorf("call order = %v, want %v", got, want)
		}
		if err := r.Monitor(timeoutContext(t, testTimeout)); err != nil {
			t.Error(err)
		}
		r = newTestFilesystem(t, f, enableReserve)
		if err := r.Start(timeoutContext(t, testTimeout), 12, true); err != nil || f.reservations.mine != reservation.KeyOf(12) {
			t.Errorf("after adoption by a restarted daemon: reservation key %v, error %v; want the key of epoch 12 and no error", f.reservations.mine, err)
		}
		f.reservations.mine, f.reservations.others = 0, reservation.KeyOf(15)
		if err := r.Monitor(timeoutContext(t, testTimeout)); err == nil ||
			!strings.Contains(err.Error(), "a later active node has reserved the disk") {
			t.Errorf("Monitor = %v, want an error that a later active node has reserved the disk", err)
		}
		if err := newTestFilesystem(t, f, enableReserve).Start(timeoutContext(t, testTimeout), 14, true); err == nil {
			t.Error("Start adopted a disk that a later active node has since reserved")
		}
		f.reservations.mine, f.reservations.others = reservation.KeyOf(12), 0
		if err := r.Stop(timeoutContext(t, testTimeout)); err != nil || f.reservations.mine == 0 {
			t.Errorf("Stop failed or released the reservation: %v", err)
		}
	})
}

// TestObservedReservation checks that a process that has not started the file system notices the loss of the reservation.
func TestObservedReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.reservations = &fakeReservations{f: f}
		checkError(t, newTestFilesystem(t, f, enableReserve).Start(timeoutContext(t, testTimeout), 9, false), "")
		r := newTestFilesystem(t, f, enableReserve)
		r.Observe(9)
		checkError(t, r.Monitor(timeoutContext(t, testTimeout)), "")
		f.reservations.mine, f.reservations.others = 0, reservation.KeyOf(15)
		r.Observe(9)
		checkError(t, r.Monitor(timeoutContext(t, testTimeout)), "a later active node has reserved the disk")
	})
}

// TestReserveWithClaimKey checks that both a mount and an adoption use the key that the cluster gives with the disk.
func TestReserveWithClaimKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.reservations = &fakeReservations{f: f, others: reservation.KeyOf(10)}
		f.claims = []state.Claim{{What: "disk"}}
		for _, adopt := range []bool{false, true} {
			r := newTestFilesystem(t, f, func(o *Options) {
				o.Reserve, o.ClaimKey = true, func(context.Context, []state.Claim) (ids.Epoch, error) { return 14, nil }
			})
			if err := r.Start(timeoutContext(t, testTimeout), 9, adopt); err != nil || f.reservations.mine != reservation.KeyOf(14) {
				t.Errorf("adopt %t: reservation key %v, error %v; want the key of index 14 and no error", adopt, f.reservations.mine, err)
			}
		}
	})
}

// TestReserveWithExternalJournal checks that a journal on another device rules out the proof, but does not stop a running group.
func TestReserveWithExternalJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		f.reservations = &fakeReservations{f: f}
		start := func(isProof, adopt bool) error {
			r := newTestFilesystem(t, f, enableReserve)
			r.reserveIsProof, r.data = isProof, "journal_path=/dev/sdz"
			return r.Start(timeoutContext(t, testTimeout), 9, adopt)
		}
		if err := start(true, false); err == nil || f.reservations.mine != 0 {
			t.Errorf("without fencing: key %v, error %v; want a refusal before the reservation", f.reservations.mine, err)
		}
		if err := start(false, false); err != nil {
			t.Errorf("with fencing: %v", err)
		}
		if err := start(true, true); err != nil {
			t.Errorf("adoption: %v", err)
		}
	})
}

// TestTwin checks that Twin returns a warning only for a disk that is to be reserved.
func TestTwin(t *testing.T) {
	f := newFakeSystem()
	f.identityWarning = "both are one"
	if a, b := newTestFilesystem(t, f, enableReserve).Twin(t.Context()), newTestFilesystem(t, f, nil).Twin(t.Context()); a != f.identityWarning || b != "" {
		t.Errorf("got %q and %q", a, b)
	}
}

// TestReserveRefused checks that a disk that cannot be reserved is not mounted, and that the problem is
// reported as an obstacle in advance.
func TestReserveRefused(t *testing.T) {
	for name, c := range map[string]struct {
		others reservation.Key
		epoch  ids.Epoch
		want   string
	}{
		"newer":   {reservation.KeyOf(10), 9, "a later active node has reserved the disk with the key 0x706b00000000000a (epoch 10)"},
		"foreign": {0xabc, 9, "a program other than picket has registered the key 0xabc"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeSystem()
				f.reservations = &fakeReservations{f: f, others: c.others}
				err := newTestFilesystem(t, f, enableReserve).Start(timeoutContext(t, testTimeout), c.epoch, false)
				if err == nil || !strings.Contains(err.Error(), c.want) || slices.Contains(f.calls, "mount") {
					t.Errorf("%v after %v", err, f.calls)
				}
			})
		})
	}
	f := newFakeSystem()
	f.reservations = &fakeReservations{f: f, others: reservation.KeyOf(7)}
	if err := newTestFilesystem(t, f, nil).Start(timeoutContext(t, testTimeout), 9, false); err == nil ||
		slices.Contains(f.calls, "mount") ||
		!strings.Contains(err.Error(), "set 'reserve: true' again") {
		t.Errorf("Start without reserve on a disk reserved by another node = %v, want no mount and advice to set 'reserve: true'", err)
	}
	f.reservations = &fakeReservations{f: f, mine: reservation.KeyOf(7)}
	if err := newTestFilesystem(t, f, nil).Start(timeoutContext(t, testTimeout), 9, false); err != nil {
		t.Errorf("Start failed although this node holds the reservation: %v", err)
	}
	f = newFakeSystem()
	if o := newTestFilesystem(t, f, enableReserve).reservationObstacle(vdb); o == nil || !o.Sure {
		t.Errorf("obstacle for a disk without reservation support = %+v, want one with Sure set", o)
	}
	if err := newTestFilesystem(t, f, enableReserve).Start(timeoutContext(t, testTimeout), 9, false); err == nil ||
		slices.Contains(f.calls, "mount") {
		t.Errorf("Start succeeded or mounted the disk without a reservation: %v", err)
	}
	f.reservations = &fakeReservations{f: f, volatile: true}
	for _, isProof := range []bool{false, true} {
		r := newTestFilesystem(t, f, enableReserve)
		r.reserveIsProof = isProof
		if o := r.reservationObstacle(vdb); (o != nil) != isProof || isProof && (o.Sure || !o.Unsafe) {
			t.Errorf("obstacle for a disk with volatile reservations = %+v, want a refusal: %t", o, isProof)
		}
	}
	if _, err := New(Options{Mount: "/webdata", Device: "nas:/export", Type: "nfs", Reserve: true}); err == nil {
		t.Error("New accepted Reserve for an NFS file system, want an error")
	}
}

// TestWithOptionsKeepsReservation checks that a replacement detects the loss of the reservation, even if the
// start that took it ended after the replacement was created.
func TestWithOptionsKeepsReservation(t *testing.T) {
	for _, replacedFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSystem()
			f.reservations = &fakeReservations{f: f}
			old := newTestFilesystem(t, f, enableReserve)
			var next *Filesystem
			if replacedFirst {
				next = replaceOptions(t, old, func(o *Options) { o.Flags = "noatime" })
			}
			checkError(t, old.Start(timeoutContext(t, testTimeout), 9, false), "")
			if !replacedFirst {
				next = replaceOptions(t, old, func(o *Options) { o.Flags = "noatime" })
			}
			checkError(t, next.Monitor(timeoutContext(t, testTimeout)), "")
			f.reservations.mine, f.reservations.others = 0, reservation.KeyOf(15)
			checkError(t, next.Monitor(timeoutContext(t, testTimeout)), "a later active node has reserved the disk")
		})
	}
}

// replaceOptions returns the replacement for r that has the changed options.
func replaceOptions(t *testing.T, r *Filesystem, change func(*Options)) *Filesystem {
	t.Helper()
	opt := r.opt
	change(&opt)
	next, err := r.WithOptions(opt)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// TestObserveDisks checks that the reservation of another node is found under any name of the device, and is left alone.
func TestObserveDisks(t *testing.T) {
	f := newFakeSystem()
	f.reservations, f.links["/dev/disk/by-label/data"] = &fakeReservations{f: f, others: reservation.KeyOf(7)}, "/dev/vdb"
	seen, err := observeDisks(f, "LABEL=data", "")
	if err != nil || !slices.Equal(seen, []reservation.Observation{{Holder: reservation.KeyOf(7)}}) || f.reservations.mine != 0 {
		t.Errorf("got %+v, %v, and the key %v", seen, err, f.reservations.mine)
	}
	if _, err := observeDisks(f, "LABEL=other", ""); err == nil {
		t.Error("a missing device has passed")
	}
}

// severalDisks is a system on which every device spans two disks.
type severalDisks struct{ *fakeSystem }

func (s severalDisks) Disks(dev devno) ([]reservation.Disk, error) {
	disks, err := s.fakeSystem.Disks(dev)
	return slices.Repeat(disks, 2), err
}

// TestJournalAbortsOnRejectedData checks that data_err=abort is added where one disk can reject a former owner before another does, and
// never where the kernel would refuse the mount.
func TestJournalAbortsOnRejectedData(t *testing.T) {
	for _, c := range []struct {
		fsType, options           string
		journal, several, isProof bool
		want                      string
	}{
		{"ext4", "", true, true, true, "data_err=abort"},
		{"ext3", "noatime,commit=1", true, true, true, "commit=1,data_err=abort"},
		{"ext4", "data_err=ignore", true, true, true, "data_err=ignore"},
		{"ext4", "ro,noload", true, true, true, "noload"},
		{"ext2", "", true, true, true, ""},
		{"ext4", "", false, true, true, ""},
		{"ext4", "", true, false, true, ""},
		{"ext4", "", true, true, false, ""},
	} {
		f := newFakeSystem()
		f.reservations = &fakeReservations{f: f}
		if c.journal {
			f.head.data[extSuper+0x5C] = 0x3c // as mkfs.ext4 writes it
		}
		r := newTestFilesystem(t, f, func(o *Options) { o.Reserve, o.Type, o.Flags = true, c.fsType, c.options })
		r.reserveIsProof = c.isProof
		if c.several {
			r.sys = severalDisks{f}
		}
		checkError(t, r.Start(t.Context(), 9, false), "")
		if !slices.Equal(f.mountData, []string{c.want}) {
			t.Errorf("%+v: mounted with %q", c, f.mountData)
		}
		if c.several && c.isProof { // The same applies to a group with 'disk' entries.
			r.reserveIsProof, r.coveringDisks = false, []string{"/dev/sda", "/dev/sdb"}
			if got := r.mountData(device{dev: vdb}, f.head); got != c.want {
				t.Errorf("%+v: got %q with 'disk' entries", c, got)
			}
		}
	}
}
