package reservation

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/property"

	"github.com/picket-ha/picket/consensus/ids"
)

// fakeDisk models a disk with persistent reservations of picket's type, as described in SPC-4, 5.13.
type fakeDisk struct {
	keys      map[string]Key // by fakePath.initiator
	holder    string
	otherType bool
	// cannotAbort imitates tgt, and ignoresHolder Linux's NVMe target, which removes no key for the holder of the reservation.
	cannotAbort, ignoresHolder bool
}

func newFakeDisk() *fakeDisk { return &fakeDisk{keys: map[string]Key{}} }

func (m *fakeDisk) register(from string, oldKey, newKey Key) error {
	switch was := m.keys[from]; {
	case was != oldKey:
		return ErrConflict
	case newKey != 0:
		m.keys[from] = newKey
	default:
		delete(m.keys, from)
		if m.holder == from {
			m.holder = ""
		}
	}
	return nil
}

func (m *fakeDisk) preempt(from string, own, other Key) error {
	if own == 0 || m.keys[from] != own {
		return ErrConflict
	}
	if m.ignoresHolder && m.holder == from {
		return nil
	}
	had, held := false, m.holder != "" && m.keys[m.holder] == other
	for x, k := range m.keys {
		if k == other && x != from {
			delete(m.keys, x)
			had = true
		}
	}
	if held {
		m.holder = from
	}
	if !had && !held {
		return ErrConflict
	}
	return nil
}

func (m *fakeDisk) reserve(from string, own Key) error {
	if own == 0 || m.keys[from] != own || m.holder != "" && m.holder != from {
		return ErrConflict
	}
	m.holder = from
	return nil
}

func (m *fakeDisk) canWrite(from string) bool { return m.holder == "" || m.keys[from] != 0 }

func (m *fakeDisk) status() Status {
	status := Status{Holder: m.keys[m.holder], Other: m.otherType}
	for _, k := range m.keys {
		status.Keys = append(status.Keys, k)
	}
	slices.Sort(status.Keys)
	return status
}

// fakePath is a Path to a fakeDisk. If beforeCommand is set, it is called before each command.
type fakePath struct {
	disk           *fakeDisk
	initiator      string
	name           string // device name, if it differs from initiator
	dead           bool
	unitAttentions int // number of changes that fail with UNIT ATTENTION; Look clears it
	beforeCommand  func()
}

var (
	errDead          = errors.New("no answer")
	errUnitAttention = errors.New("status 0x2")
)

func (w *fakePath) Name() string { return cmp.Or(w.name, w.initiator) }

func (w *fakePath) session() string { return w.initiator }

func (w *fakePath) do(f func() error) error {
	if w.beforeCommand != nil {
		w.beforeCommand()
	}
	if w.dead {
		return errDead
	}
	return f()
}

// change is like do for a command that modifies the disk. It fails while a UNIT ATTENTION is pending.
func (w *fakePath) change(f func() error) error {
	return w.do(func() error {
		if w.unitAttentions > 0 {
			w.unitAttentions--
			return errUnitAttention
		}
		return f()
	})
}

func (w *fakePath) Register(oldKey, newKey Key) error {
	return w.change(func() error { return w.disk.register(w.initiator, oldKey, newKey) })
}

func (w *fakePath) Preempt(own, other Key, abort bool) error {
	return w.change(func() error {
		if abort && w.disk.cannotAbort {
			return errUnsupported
		}
		return w.disk.preempt(w.initiator, own, other)
	})
}

func (w *fakePath) Reserve(own Key) error {
	return w.change(func() error { return w.disk.reserve(w.initiator, own) })
}

func (w *fakePath) Look() (status Status, err error) {
	err = w.do(func() error { w.unitAttentions, status = 0, w.disk.status(); return nil })
	return status, err
}

func newTestHold(e ids.Epoch, paths ...*fakePath) *Hold {
	d := Disk{Name: "disk"}
	for _, w := range paths {
		d.Paths = append(d.Paths, w)
	}
	return &Hold{
		Key:  KeyOf(e),
		Find: func() ([]Disk, error) { return []Disk{d}, nil },
		Log:  slog.New(slog.DiscardHandler),
	}
}

// machine runs one method call of a Hold, a single disk command at a time.
type machine struct {
	path    *fakePath
	epoch   ids.Epoch // epoch under which it has mounted the disk, or is about to
	mounted bool
	hold    *Hold
	proceed chan bool  // true lets one command proceed; false kills the process first
	result  chan error // errWaiting before each command, then the call's result
	busy    bool
}

var errWaiting = errors.New("it waits for its turn")

func newMachine(m *fakeDisk, name string) *machine {
	x := &machine{proceed: make(chan bool), result: make(chan error)}
	x.path = &fakePath{disk: m, initiator: name, beforeCommand: func() {
		x.result <- errWaiting
		if !<-x.proceed {
			runtime.Goexit()
		}
	}}
	return x
}

func (x *machine) begin(call func(context.Context) error) error {
	go func() { x.result <- call(context.Background()) }()
	return x.wait()
}

func (x *machine) wait() error {
	err := <-x.result
	x.busy = err == errWaiting
	return err
}

// TestOneWriter checks that, of all machines that have the disk mounted, only the newest owner can write,
// however the machines are suspended, killed and resumed between commands. It also checks that the disk stays
// reserved while it is not mounted anywhere.
func TestOneWriter(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		m := newFakeDisk()
		m.cannotAbort, m.ignoresHolder = rapid.Bool().Draw(t, "cannotAbort"), rapid.Bool().Draw(t, "ignoresHolder")
		all := []*machine{newMachine(m, "a"), newMachine(m, "b"), newMachine(m, "c")}
		var newest, granted ids.Epoch = 0, 100
		defer func() {
			for _, x := range all {
				if x.busy {
					x.proceed <- false
				}
			}
		}()
		settle := func(x *machine, err error) {
			switch {
			case x.busy:
			case err != nil && !x.mounted: // The start was refused.
			case err != nil: // The machine has lost the disk and keeps it mounted until a stop.
			case x.epoch < newest:
				t.Fatalf("%s reserved the disk with stale epoch %d after epoch %d", x.path.initiator, x.epoch, newest)
			default:
				newest, x.mounted = x.epoch, true
			}
		}
		for range rapid.IntRange(1, 600).Draw(t, "steps") {
			x := rapid.SampledFrom(all).Draw(t, "machine")
			switch what := rapid.SampledFrom([]string{"go", "go", "go", "go", "start", "kill", "stop", "check"}).Draw(t, "what"); {
			case what == "go" && x.busy:
				x.proceed <- true
				settle(x, x.wait())
			case what == "kill" && x.busy:
				x.proceed <- false
				x.busy = false
			case what == "start" && !x.busy: // A machine that has the disk mounted adopts it.
				granted++
				x.epoch, x.hold = granted, newTestHold(granted, x.path)
				if x.mounted {
					settle(x, x.begin(x.hold.Adopt))
				} else {
					settle(x, x.begin(x.hold.Take))
				}
			case what == "check" && !x.busy && x.mounted:
				settle(x, x.begin(x.hold.Check))
			case what == "stop" && !x.busy:
				x.mounted = false
			}
			for _, x := range all {
				if x.mounted && x.epoch < newest && m.canWrite(x.path.initiator) {
					t.Fatalf("%s can write with epoch %d while epoch %d holds the reservation", x.path.initiator, x.epoch, newest)
				}
			}
			if newest > 0 && m.holder == "" {
				t.Fatal("the disk has no reservation, so any node can write to it")
			}
		}
	})
}
