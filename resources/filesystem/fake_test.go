package filesystem

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/reservation"
)

// fake is a machine with one disk, /dev/vdb, number 254:16.
type fake struct {
	mu       sync.Mutex
	table    []mount
	next     int
	links    map[string]string // paths of devices to their nodes
	devices  map[string]devno
	inUse    map[string]bool // claimed by something that is not in the table
	stacked  string
	claim    deviceHead
	place    place
	mountErr error
	holders  []holder // of everything
	stubborn map[int]bool
	signals  []string
	synced   int
	left     bool
	hang     map[string]chan struct{} // calls that wait until the channel is closed
	calls    []string
	pins     []pin
	unpinned []pin
	groups   map[int]string // cgroups that may be killed, by pid
	only     string         // the one mount point that the holders use; all where it is empty
	spawn    bool           // a killed holder is followed by another
	immortal int            // a process that not even SIGKILL ends
	detached bool           // lazily: who starts anew finds nothing, and who has it keeps the disk
	code     int            // what fsck ends with
	checked  int
	readErr  error
	writeErr error
	shown    string           // who else shows a server's file system
	data     []string         // of each mount(2)
	refuse   map[string]error // mounts whose data holds a word
	alike    map[string][]device
	names    []state.Claim
	writes   func() uint64 // bytes written to the disk so far
	twin     string
	keys     *keys // what is registered with the disk; nil for one that knows no reservations
}

var vdb = devno{254, 16}

func newFake() *fake {
	head := make([]byte, headLen)
	binary.LittleEndian.PutUint16(head[extMagic:], 0xEF53)
	f := &fake{
		next:     100,
		devices:  map[string]devno{"/dev/vdb": vdb, "/dev/vda": {254, 0}},
		links:    map[string]string{},
		inUse:    map[string]bool{},
		claim:    deviceHead{head: head},
		place:    place{path: "/webdata", empty: true},
		stubborn: map[int]bool{},
		hang:     map[string]chan struct{}{},
	}
	f.add("/dev/vda", "/")
	return f
}

// add mounts a node.
func (f *fake) add(node, point string, opts ...string) *mount {
	f.next++
	on := mount{}
	for _, m := range f.table {
		if within(point, m.point) && len(m.point) >= len(on.point) {
			on = m
		}
	}
	f.table = append(f.table, mount{id: f.next, parent: on.id, dev: f.devices[node], root: "/", point: point, opts: []string{"rw"}, kind: "ext4", source: node, super: append([]string{"rw"}, opts...)})
	return &f.table[len(f.table)-1]
}

func (f *fake) enter(call string) func() {
	f.mu.Lock()
	wait := f.hang[call]
	f.calls = append(f.calls, call)
	f.mu.Unlock()
	if wait != nil {
		<-wait
	}
	f.mu.Lock()
	return f.mu.Unlock
}

func (f *fake) Mounts() ([]mount, error) {
	defer f.enter("mounts")()
	return slices.Clone(f.table), nil
}

func (f *fake) Device(path string) (devno, string, error) {
	defer f.enter("device")()
	if to := f.links[path]; to != "" {
		path = to
	}
	if d, ok := f.devices[path]; ok {
		return d, path, nil
	}
	return devno{}, "", fmt.Errorf("%s does not exist on this node: %w", path, os.ErrNotExist)
}

func (f *fake) Alike(path string, dev devno) []device { return f.alike[path] }

func (f *fake) Names(devno) ([]state.Claim, string) { return f.names, "" }

func (f *fake) Head(string) (deviceHead, error) { return f.claim, nil }

func (f *fake) Place(string) (place, error) { return f.place, nil }

func (f *fake) busy(node string) bool {
	return f.inUse[node] || f.detached && len(f.holders) > 0 || slices.ContainsFunc(f.table, func(m mount) bool { return m.dev == f.devices[node] })
}

func (f *fake) Claim(node string) (deviceHead, error) {
	defer f.enter("claim")()
	if f.busy(node) {
		return deviceHead{}, unix.EBUSY
	}
	return f.claim, nil
}

func (f *fake) InUse(node string) bool {
	defer f.enter("inuse")()
	return f.busy(node)
}

func (f *fake) Stacked(devno) string { return f.stacked }
func (f *fake) Elsewhere(devno) (string, bool) {
	if f.writes != nil {
		return "nobody", false
	}
	return "mounted in the mount namespace of box, pid 77", true
}

func (f *fake) Written(devno, string) uint64 {
	if f.writes == nil {
		return 0
	}
	return f.writes()
}

func (f *fake) Sent(string) uint64 { return f.Written(devno{}, "") }

func (f *fake) Shown(devno) string { defer f.enter("shown")(); return f.shown }

func (f *fake) Resolve(_ context.Context, server string) (netip.Addr, error) {
	defer f.enter("resolve")()
	return netip.ParseAddr(server)
}

func (f *fake) Mount(node, point, kind string, flags uintptr, data string) error {
	defer f.enter("mount")()
	f.data = append(f.data, data)
	for w, err := range f.refuse {
		if strings.Contains(data, w) {
			return err
		}
	}
	if f.mountErr != nil {
		return f.mountErr
	}
	f.add(node, point).kind = kind
	return nil
}

func (f *fake) Unmount(point string) error {
	defer f.enter("unmount " + point)()
	i := len(f.table) - 1
	for ; i >= 0 && f.table[i].point != point; i-- {
	}
	if i < 0 {
		return unix.EINVAL
	}
	if len(f.holders)+len(f.pins) > 0 && (f.only == "" || f.only == point) || slices.ContainsFunc(f.table, func(m mount) bool { return m.point != point && within(m.point, point) }) {
		return unix.EBUSY
	}
	f.table = slices.Delete(f.table, i, i+1)
	return nil
}

func (f *fake) Detach(point string) error {
	defer f.enter("detach " + point)()
	f.table = slices.DeleteFunc(f.table, func(m mount) bool { return m.point == point })
	f.detached, f.spawn = true, false
	return nil
}

func (f *fake) Sync(string) error {
	defer f.enter("sync")()
	f.synced++
	return nil
}

func (f *fake) Probe(string) error {
	defer f.enter("probe")()
	return nil
}

func (f *fake) Holders(context.Context, []string, []devno) ([]holder, error) {
	defer f.enter("holders")()
	return slices.Clone(f.holders), nil
}

func (f *fake) Signal(pid int, sig unix.Signal, _ []string, _ []devno) error {
	defer f.enter("signal")()
	f.signals = append(f.signals, fmt.Sprintf("%d %s", pid, unix.SignalName(sig)))
	if pid != f.immortal && (sig == unix.SIGKILL || !f.stubborn[pid]) {
		f.holders = slices.DeleteFunc(f.holders, func(h holder) bool { return h.pid == pid })
		if f.spawn {
			next := holder{pid: pid + 1, name: "again", how: "file"}
			f.groups[next.pid] = f.groups[pid]
			f.holders = append(f.holders, next)
		}
	}
	return nil
}

func (f *fake) KillGroup(pid int, _ []string, _ []devno) (string, error) {
	defer f.enter("killgroup")()
	g := f.groups[pid]
	if g == "" {
		return "", errors.New("it is in no cgroup of its own")
	}
	f.holders = slices.DeleteFunc(f.holders, func(h holder) bool { return f.groups[h.pid] == g })
	f.spawn = false
	return g, nil
}

func (f *fake) Pins([]string) []pin {
	defer f.enter("pins")()
	return slices.Clone(f.pins)
}

func (f *fake) Unpin(p pin) error {
	defer f.enter("unpin")()
	if p.kind == "export" {
		return errors.New("picket does not end it")
	}
	f.unpinned = append(f.unpinned, p)
	f.pins = slices.DeleteFunc(f.pins, func(x pin) bool { return x == p })
	return nil
}

func (f *fake) Fsck(ctx context.Context, _, _ string) (int, string, error) {
	defer f.enter("fsck")()
	f.checked++
	return f.code, "said so", nil
}

func (f *fake) ReadTest(string) error  { defer f.enter("read")(); return f.readErr }
func (f *fake) WriteTest(string) error { defer f.enter("write")(); return f.writeErr }

// keys are the reservations of a disk with one path: whoever asks is this machine.
type keys struct {
	f            *fake
	mine, others reservation.Key
	forgets      bool
}

func (k *keys) Name() string { return "sdb" }

func (k *keys) Register(old, now reservation.Key) error {
	defer k.f.enter("register")()
	if old != k.mine {
		return reservation.ErrConflict
	}
	k.mine = now
	return nil
}

func (k *keys) Preempt(_, _ reservation.Key) error {
	defer k.f.enter("preempt")()
	k.others = 0
	return nil
}
func (k *keys) Reserve(reservation.Key) error { return nil }

func (k *keys) Look() (l reservation.Look, err error) {
	for _, x := range []reservation.Key{k.mine, k.others} {
		if x != 0 {
			l.Keys, l.Holder = append(l.Keys, x), x
		}
	}
	return l, nil
}

func (f *fake) Disks(devno) ([]reservation.Disk, error) {
	if f.keys == nil {
		return nil, errors.New("vdb is no disk that can be reserved")
	}
	return []reservation.Disk{{Name: "sdb", Paths: []reservation.Path{f.keys}}}, nil
}

func (f *fake) Reserves(d devno) (bool, error) {
	_, err := f.Disks(d)
	return err == nil && !f.keys.forgets, err
}

func (f *fake) Twin(devno) string { return f.twin }

func (f *fake) Leave() error {
	defer f.enter("leave")()
	f.left = true
	f.holders = slices.DeleteFunc(f.holders, func(h holder) bool { return h.pid == os.Getpid() })
	return nil
}

// webdata is the resource of most tests, on a fake.
func webdata(t *testing.T, f *fake, change func(*Options)) *Filesystem {
	t.Helper()
	opt := Options{ID: "filesystem:/webdata", Mount: "/webdata", Device: "/dev/vdb", Type: "ext4"}
	if change != nil {
		change(&opt)
	}
	r, err := build(opt, f, newLane(), newLane())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// within gives a context of that time.
func lasting(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// patience bounds what is to succeed: a busy machine's disk may take seconds for an unmount.
const patience = 30 * time.Second

// blocked checks the error of a stop that cannot succeed and has the time d, which must be virtual.
func blocked(t *testing.T, r *Filesystem, d time.Duration, words string) {
	t.Helper()
	says(t, r.Stop(lasting(t, d)), words)
}
