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

// model is a disk with persistent reservations of our type, as SPC-4 5.13 describes them.
type model struct {
	keys   map[string]Key // by the way from a machine
	holder string
	other  bool
}

func newModel() *model { return &model{keys: map[string]Key{}} }

func (m *model) register(from string, old, now Key) error {
	switch was := m.keys[from]; {
	case was != old:
		return ErrConflict
	case now != 0:
		m.keys[from] = now
	default:
		delete(m.keys, from)
		if m.holder == from {
			m.holder = ""
		}
	}
	return nil
}

func (m *model) preempt(from string, own, other Key) error {
	if own == 0 || m.keys[from] != own {
		return ErrConflict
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

func (m *model) reserve(from string, own Key) error {
	if own == 0 || m.keys[from] != own || m.holder != "" && m.holder != from {
		return ErrConflict
	}
	m.holder = from
	return nil
}

func (m *model) write(from string) bool { return m.holder == "" || m.keys[from] != 0 }

func (m *model) look() Look {
	l := Look{Holder: m.keys[m.holder], Other: m.other}
	for _, k := range m.keys {
		l.Keys = append(l.Keys, k)
	}
	slices.Sort(l.Keys)
	return l
}

// way is a path from a machine to the model; gate, if any, is passed before each command.
type way struct {
	m    *model
	from string
	name string // of the device, where that is not from
	dead bool
	news int // how many commands the disk answers with news instead, unless it is looked at
	gate func()
}

var (
	errDead = errors.New("no answer")
	errNews = errors.New("status 0x2")
)

func (w *way) Name() string { return cmp.Or(w.name, w.from) }

func (w *way) do(f func() error) error {
	if w.gate != nil {
		w.gate()
	}
	if w.dead {
		return errDead
	}
	return f()
}

// change is do for what changes something.
func (w *way) change(f func() error) error {
	return w.do(func() error {
		if w.news > 0 {
			w.news--
			return errNews
		}
		return f()
	})
}

func (w *way) Register(old, now Key) error {
	return w.change(func() error { return w.m.register(w.from, old, now) })
}

func (w *way) Preempt(own, other Key) error {
	return w.change(func() error { return w.m.preempt(w.from, own, other) })
}

func (w *way) Reserve(own Key) error {
	return w.change(func() error { return w.m.reserve(w.from, own) })
}

func (w *way) Look() (l Look, err error) {
	err = w.do(func() error { w.news, l = 0, w.m.look(); return nil })
	return l, err
}

func holdOf(e ids.Epoch, ways ...*way) *Hold {
	d := Disk{Name: "disk"}
	for _, w := range ways {
		d.Paths = append(d.Paths, w)
	}
	return &Hold{
		Key:  KeyOf(e),
		Find: func() ([]Disk, error) { return []Disk{d}, nil },
		Log:  slog.New(slog.DiscardHandler),
	}
}

// machine runs one call of a Hold, command by command.
type machine struct {
	way     *way
	epoch   ids.Epoch // of what it has mounted, or is about to
	mounted bool
	hold    *Hold
	turn    chan bool  // lets one command pass; false kills the process before it
	at      chan error // errWaits at the next command, or what the call returned
	busy    bool
}

var errWaits = errors.New("it waits for its turn")

func newMachine(m *model, name string) *machine {
	x := &machine{turn: make(chan bool), at: make(chan error)}
	x.way = &way{m: m, from: name, gate: func() {
		x.at <- errWaits
		if !<-x.turn {
			runtime.Goexit()
		}
	}}
	return x
}

func (x *machine) begin(call func(context.Context) error) error {
	go func() { x.at <- call(context.Background()) }()
	return x.wait()
}

func (x *machine) wait() error {
	err := <-x.at
	x.busy = err == errWaits
	return err
}

// TestOneWriter: of all machines that ever had the disk mounted only the newest owner's can write, however they are
// stopped, killed and continued between two commands, and also while the disk is mounted nowhere.
func TestOneWriter(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		m := newModel()
		all := []*machine{newMachine(m, "a"), newMachine(m, "b"), newMachine(m, "c")}
		var newest, granted ids.Epoch = 0, 100
		defer func() {
			for _, x := range all {
				if x.busy {
					x.turn <- false
				}
			}
		}()
		settle := func(x *machine, err error) {
			switch {
			case x.busy:
			case err != nil && !x.mounted: // refused
			case err != nil: // what is mounted there is lost, and waits for a stop
			case x.epoch < newest:
				t.Fatalf("%s has taken the disk with epoch %d after %d", x.way.from, x.epoch, newest)
			default:
				newest, x.mounted = x.epoch, true
			}
		}
		for range rapid.IntRange(1, 600).Draw(t, "steps") {
			x := rapid.SampledFrom(all).Draw(t, "machine")
			switch what := rapid.SampledFrom([]string{"go", "go", "go", "go", "start", "kill", "stop", "check"}).Draw(t, "what"); {
			case what == "go" && x.busy:
				x.turn <- true
				settle(x, x.wait())
			case what == "kill" && x.busy:
				x.turn <- false
				x.busy = false
			case what == "start" && !x.busy: // a machine that has it mounted adopts it
				granted++
				x.epoch, x.hold = granted, holdOf(granted, x.way)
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
				if x.mounted && x.epoch < newest && m.write(x.way.from) {
					t.Fatalf("%s writes with epoch %d, and epoch %d has the disk", x.way.from, x.epoch, newest)
				}
			}
			if newest > 0 && m.holder == "" {
				t.Fatal("the disk is open to all")
			}
		}
	})
}
