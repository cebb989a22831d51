//go:build vm

package reservation

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources/deadline"
)

// host is one of several initiators that reach the same real disk.
type host struct {
	t    *testing.T
	path devicePath
	keys KeyFile
}

func (x host) disk() Disk { return Disk{x.path.name, []Path{x.path}} }

func (x host) hold(e ids.Epoch) *Hold {
	return &Hold{Key: KeyOf(e), NotedKeys: x.keys, Log: slog.New(slog.DiscardHandler), Find: func() ([]Disk, error) { return []Disk{x.disk()}, nil }}
}

func (x host) holdWithoutFencing(e ids.Epoch) *Hold {
	h := x.hold(e)
	h.GrantedUntil = func() time.Duration { return deadline.Now() + time.Hour }
	return h
}

func (x host) canWrite() bool {
	x.t.Helper()
	block, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ, unix.MAP_ANON|unix.MAP_PRIVATE) // O_DIRECT needs an aligned buffer.
	must(x.t, err)
	f, err := os.OpenFile("/dev/"+x.path.name, os.O_WRONLY|unix.O_DIRECT, 0)
	must(x.t, err)
	defer f.Close()
	if _, err = f.Write(block); !errors.Is(err, unix.EBADE) {
		must(x.t, err)
	}
	return err == nil
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// TestInGuest runs in a machine of integration/vmlab, which sets PICKET_ERASE_TARGET to the name of a storage target and three
// devices by which different initiators reach one of its disks. Real writes show who has access.
func TestInGuest(t *testing.T) {
	words := strings.Fields(os.Getenv("PICKET_ERASE_TARGET"))
	if len(words) != 4 {
		t.Skip("integration/vmlab runs this test")
	}
	target, ctx := words[0], t.Context()
	var hosts []host
	for _, name := range words[1:] {
		hosts = append(hosts, host{t, devicePath{name, strings.HasPrefix(name, "nvme"), name}, KeyFileIn(t.TempDir())})
	}
	a, b, c := hosts[0], hosts[1], hosts[2]
	wantWriter := func(after string, writer host) {
		t.Helper()
		for _, x := range hosts {
			if got := x.canWrite(); got != (x == writer) {
				status, err := x.path.Look()
				t.Fatalf("after %s, a write through %s succeeds: %t (%+v, %v)", after, x.path.name, got, status, err)
			}
		}
	}

	capabilities, err := a.path.readCapabilities()
	if want := (Capabilities{Offers: true, Lasts: target == "lio"}); err != nil || capabilities != want {
		t.Errorf("the capabilities are %+v (%v), want %+v", capabilities, err, want)
	}

	must(t, BeginTrial(a.disk()))
	wantWriter("the start of a trial", a)
	if seen, err := Observe(b.disk(), b.keys); err != nil || seen.Access != AccessRejected {
		t.Errorf("during the trial, another host sees %+v (%v)", seen, err)
	}
	EndTrial(a.disk())
	if seen, err := Observe(b.disk(), b.keys); err != nil || !seen.Free {
		t.Fatalf("after the trial, another host sees %+v (%v)", seen, err)
	}

	if target == "nvme" { // This is what the ioctl of most kernels makes of the end of a trial.
		must(t, BeginTrial(a.disk()), a.path.withFD(func(fd int) error {
			const replace = 2
			opcode, _, data := change{own: TrialKey}.encodeNVMe()
			_, err := sendNVMe(asChange, fd, nvmeIoctlIO, opcode, [6]uint32{replace}, data)
			return err
		}))
		if err := b.hold(4).Take(ctx); !errors.Is(err, errZeroKey) {
			t.Errorf("another host's key 0 gives %v", err)
		}
	}
	first := a.hold(5)
	must(t, first.Take(ctx), first.Check(ctx))
	wantWriter("the first start", a)

	canceled := delivery{asChange.timeoutMillis, func(fd int, request uintptr, arg unsafe.Pointer) (uintptr, error) {
		invalid := invalidCommand(arg)
		*invalid.Word = invalid.Value
		if _, err := ioctl(fd, request, arg); err != invalid.Errno {
			t.Errorf("a canceled registration gives %v", err)
		}
		return 0, deadline.ErrLate
	}}
	_ = c.path.register(canceled, 0, KeyOf(4))
	wantWriter("a canceled registration", a)
	must(t, c.path.registerBefore(deadline.Now()+time.Hour, KeyOf(4)), c.path.Register(KeyOf(4), 0))
	wantWriter("the removal of a key", a)

	twin := host{t, a.path, KeyFileIn(t.TempDir())}
	if err := twin.holdWithoutFencing(6).Take(ctx); !errors.Is(err, errSharedIdentity) {
		t.Errorf("a second machine behind the first one's initiator gets %v", err)
	}
	must(t, first.Check(ctx), c.path.Register(0, KeyOf(4)))
	if target == "tgt" {
		if err := b.holdWithoutFencing(6).Take(ctx); err == nil || !strings.Contains(err.Error(), "cannot abort") {
			t.Errorf("a takeover without fencing gives %v", err)
		}
		must(t, b.hold(7).Take(ctx))
	} else {
		must(t, b.holdWithoutFencing(7).Take(ctx))
	}
	wantWriter("a takeover from a holder and a late host", b)
	if err := first.Check(ctx); !errors.As(err, new(NewerKeyError)) {
		t.Errorf("the former owner's health check gives %v", err)
	}

	second := b.hold(8)
	must(t, second.Adopt(ctx), c.path.Register(0, KeyOf(4)))
	if err := second.Check(ctx); target == "nvme" && errors.Is(err, errKeysRemain) {
		t.Log("the holder cannot remove a late key")
	} else {
		must(t, err)
		wantWriter("a health check", b)
	}
	must(t, a.hold(9).Take(ctx))
	wantWriter("the return to the first host", a)
}
