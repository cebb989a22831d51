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
	"github.com/picket-ha/picket/resources/internal/blockdev"
	"github.com/picket-ha/picket/resources/reservation"
)

// fakeSystem implements system for a simulated machine with a root disk, /dev/vda, and a data disk, /dev/vdb
// (254:16).
type fakeSystem struct {
	incompleteTables int // number of further mount tables that lack the last line

	mu             sync.Mutex
	table          []mount
	lastID         int
	links          map[string]string // device node for each symbolic link
	devices        map[string]devno
	inUse          map[string]bool // devices in use by something outside the mount table
	stacked        string
	head           deviceHead
	mountPoint     mountPointInfo
	mountErr       error
	holders        []holder // holders of every mount
	ignoresSIGTERM map[int]bool
	signals        []string
	synced         int
	changedDir     bool
	hang           map[string]chan struct{} // calls that block until the channel is closed
	calls          []string
	kernelUses     []kernelUse
	released       []kernelUse
	cgroups        map[int]string // cgroups that may be killed, by PID
	busyPoint      string         // the only busy mount point; empty means all
	respawn        bool           // whether each killed holder is replaced
	unkillablePID  int            // a process that survives SIGKILL
	// detached is set by a lazy unmount. Holders then stop respawning, but the remaining ones keep the disk
	// busy.
	detached         bool
	fsckCode         int // exit code of fsck
	fsckRuns         int
	readErr          error
	writeErr         error
	abortErr         error
	otherNamespace   string           // result of Shown
	mountData        []string         // data argument of each mount(2)
	mountErrByOption map[string]error // errors for mounts whose data contains the key
	duplicates       map[string][]device
	claims           []state.Claim
	bytesWritten     func() uint64 // bytes written to the disk so far
	identityWarning  string
	layout           volumeLayout
	refreshErr       error
	reservations     *fakeReservations // nil if the disk does not support reservations
}

var vdb = devno{254, 16}

func newFakeSystem() *fakeSystem {
	head := make([]byte, headLen)
	binary.LittleEndian.PutUint16(head[extMagic:], 0xEF53)
	f := &fakeSystem{
		lastID:         100,
		devices:        map[string]devno{"/dev/vdb": vdb, "/dev/vda": {254, 0}},
		links:          map[string]string{},
		inUse:          map[string]bool{},
		head:           deviceHead{data: head},
		mountPoint:     mountPointInfo{path: "/webdata", empty: true},
		ignoresSIGTERM: map[int]bool{},
		hang:           map[string]chan struct{}{},
	}
	f.addMount("/dev/vda", "/")
	return f
}

// addMount adds a mount of node on point to the table and returns it.
func (f *fakeSystem) addMount(node, point string, opts ...string) *mount {
	f.lastID++
	on := mount{}
	for _, m := range f.table {
		if isWithin(point, m.point) && len(m.point) >= len(on.point) {
			on = m
		}
	}
	f.table = append(f.table, mount{id: f.lastID, parent: on.id, dev: f.devices[node], root: "/", point: point, opts: []string{"rw"}, fsType: "ext4", source: node, superOpts: append([]string{"rw"}, opts...)})
	return &f.table[len(f.table)-1]
}

// enter records a call, blocks if the call is set to hang, and locks f. It returns the function that unlocks f.
func (f *fakeSystem) enter(call string) func() {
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

func (f *fakeSystem) Mounts() ([]mount, error) {
	defer f.enter("mounts")()
	if f.incompleteTables > 0 {
		f.incompleteTables--
		return slices.Clone(f.table[:len(f.table)-1]), nil
	}
	return slices.Clone(f.table), nil
}

func (f *fakeSystem) Device(path string) (devno, string, error) {
	defer f.enter("device")()
	if to := f.links[path]; to != "" {
		path = to
	}
	if d, ok := f.devices[path]; ok {
		return d, path, nil
	}
	return devno{}, "", fmt.Errorf("%s does not exist on this node: %w", path, os.ErrNotExist)
}

func (f *fakeSystem) DevicesMatchingLink(path string, dev devno) []device { return f.duplicates[path] }

func (f *fakeSystem) DeviceClaimsAndUUID(devno) ([]state.Claim, string) { return f.claims, "" }

func (f *fakeSystem) ReadHead(string) (deviceHead, error) { return f.head, nil }

func (f *fakeSystem) PrepareMountPoint(string) (mountPointInfo, error) { return f.mountPoint, nil }

func (f *fakeSystem) isBusy(node string) bool {
	return f.inUse[node] || f.detached && len(f.holders) > 0 || slices.ContainsFunc(f.table, func(m mount) bool { return m.dev == f.devices[node] })
}

func (f *fakeSystem) Claim(node string) (deviceHead, error) {
	defer f.enter("claim")()
	if f.isBusy(node) {
		return deviceHead{}, unix.EBUSY
	}
	return f.head, nil
}

func (f *fakeSystem) InUse(node string) bool {
	defer f.enter("inuse")()
	return f.isBusy(node)
}

func (f *fakeSystem) DescribeStackedUse(devno) string { return f.stacked }
func (f *fakeSystem) DescribeForeignUse(devno) (string, bool) {
	if f.bytesWritten != nil {
		return "nobody", false
	}
	return "mounted in the mount namespace of box, pid 77", true
}

func (f *fakeSystem) BytesWritten(devno, string) uint64 {
	if f.bytesWritten == nil {
		return 0
	}
	return f.bytesWritten()
}

func (f *fakeSystem) BytesSentToServer(string) uint64 { return f.BytesWritten(devno{}, "") }

func (f *fakeSystem) DescribeNamespaceMount(devno) string {
	defer f.enter("shown")()
	return f.otherNamespace
}

func (f *fakeSystem) ResolveServer(_ context.Context, server string) (netip.Addr, error) {
	defer f.enter("resolve")()
	return netip.ParseAddr(server)
}

func (f *fakeSystem) Mount(node, point, fsType string, flags uintptr, data string) error {
	defer f.enter("mount")()
	f.mountData = append(f.mountData, data)
	for w, err := range f.mountErrByOption {
		if strings.Contains(data, w) {
			return err
		}
	}
	if f.mountErr != nil {
		return f.mountErr
	}
	f.addMount(node, point).fsType = fsType
	return nil
}

func (f *fakeSystem) Unmount(point string) error {
	defer f.enter("unmount " + point)()
	i := len(f.table) - 1
	for ; i >= 0 && f.table[i].point != point; i-- {
	}
	if i < 0 {
		return unix.EINVAL
	}
	if len(f.holders)+len(f.kernelUses) > 0 && (f.busyPoint == "" || f.busyPoint == point) || slices.ContainsFunc(f.table, func(m mount) bool { return m.point != point && isWithin(m.point, point) }) {
		return unix.EBUSY
	}
	f.table = slices.Delete(f.table, i, i+1)
	return nil
}

func (f *fakeSystem) UnmountLazily(point string) error {
	defer f.enter("detach " + point)()
	f.table = slices.DeleteFunc(f.table, func(m mount) bool { return m.point == point })
	f.detached, f.respawn = true, false
	return nil
}

func (f *fakeSystem) Sync(string) error {
	defer f.enter("sync")()
	f.synced++
	return nil
}

func (f *fakeSystem) CheckResponds(string) error {
	defer f.enter("probe")()
	return nil
}

func (f *fakeSystem) Holders(context.Context, []string, []devno) ([]holder, error) {
	defer f.enter("holders")()
	return slices.Clone(f.holders), nil
}

func (f *fakeSystem) SignalHolder(pid int, sig unix.Signal, _ []string, _ []devno) error {
	defer f.enter("signal")()
	f.signals = append(f.signals, fmt.Sprintf("%d %s", pid, unix.SignalName(sig)))
	if pid != f.unkillablePID && (sig == unix.SIGKILL || !f.ignoresSIGTERM[pid]) {
		f.holders = slices.DeleteFunc(f.holders, func(h holder) bool { return h.pid == pid })
		if f.respawn {
			next := holder{pid: pid + 1, name: "again", usage: "file"}
			f.cgroups[next.pid] = f.cgroups[pid]
			f.holders = append(f.holders, next)
		}
	}
	return nil
}

func (f *fakeSystem) KillHolderCgroup(pid int, _ []string, _ []devno) (string, error) {
	defer f.enter("killgroup")()
	g := f.cgroups[pid]
	if g == "" {
		return "", errors.New("it is in no cgroup of its own")
	}
	f.holders = slices.DeleteFunc(f.holders, func(h holder) bool { return f.cgroups[h.pid] == g })
	f.respawn = false
	return g, nil
}

func (f *fakeSystem) KernelUses([]string) []kernelUse {
	defer f.enter("pins")()
	return slices.Clone(f.kernelUses)
}

func (f *fakeSystem) ReleaseKernelUse(p kernelUse) error {
	defer f.enter("unpin")()
	if p.kind == "export" {
		return errors.New("picket does not end it")
	}
	f.released = append(f.released, p)
	f.kernelUses = slices.DeleteFunc(f.kernelUses, func(x kernelUse) bool { return x == p })
	return nil
}

func (f *fakeSystem) Fsck(ctx context.Context, _, _ string) (int, string, error) {
	defer f.enter("fsck")()
	f.fsckRuns++
	return f.fsckCode, "said so", nil
}

func (f *fakeSystem) ReadTest(string) error  { defer f.enter("read")(); return f.readErr }
func (f *fakeSystem) WriteTest(string) error { defer f.enter("write")(); return f.writeErr }

func (f *fakeSystem) CheckNotAborted(devno, string) error { return f.abortErr }

// fakeReservations simulates the reservations of a disk with a single path. All requests come from this
// machine.
type fakeReservations struct {
	f            *fakeSystem
	mine, others reservation.Key
	volatile     bool
}

func (k *fakeReservations) Name() string { return "sdb" }

func (k *fakeReservations) Register(old, now reservation.Key) error {
	defer k.f.enter("register")()
	if old != k.mine {
		return reservation.ErrConflict
	}
	k.mine = now
	return nil
}

func (k *fakeReservations) Preempt(_, _ reservation.Key, _ bool) error {
	defer k.f.enter("preempt")()
	k.others = 0
	return nil
}
func (k *fakeReservations) Reserve(reservation.Key) error { return nil }

func (k *fakeReservations) Look() (l reservation.Status, err error) {
	for _, x := range []reservation.Key{k.mine, k.others} {
		if x != 0 {
			l.Keys, l.Holder = append(l.Keys, x), x
		}
	}
	return l, nil
}

func (f *fakeSystem) Disks(devno) ([]reservation.Disk, error) {
	if f.reservations == nil {
		return nil, errors.New("vdb is no disk that can be reserved")
	}
	return []reservation.Disk{{Name: "sdb", Paths: []reservation.Path{f.reservations}}}, nil
}

func (f *fakeSystem) CheckReservable(d devno) (bool, error) {
	_, err := f.Disks(d)
	return err == nil && !f.reservations.volatile, err
}

func (f *fakeSystem) Twin(devno) string { return f.identityWarning }

func (f *fakeSystem) ChdirToRoot() error {
	defer f.enter("leave")()
	f.changedDir = true
	f.holders = slices.DeleteFunc(f.holders, func(h holder) bool { return h.pid == os.Getpid() })
	return nil
}

// newTestFilesystem returns a resource that mounts /dev/vdb on /webdata in f. If change is not nil, it adjusts
// the options first.
func newTestFilesystem(t *testing.T, f *fakeSystem, change func(*Options)) *Filesystem {
	t.Helper()
	opt := Options{ID: "filesystem:/webdata", Mount: "/webdata", Device: "/dev/vdb", Type: "ext4"}
	if change != nil {
		change(&opt)
	}
	r, err := newFilesystem(opt, f, blockdev.NewRunner(), blockdev.NewRunner())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// timeoutContext returns a context that ends after d or with the test.
func timeoutContext(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// testTimeout bounds operations that are expected to succeed. On a busy machine, an unmount can take seconds.
const testTimeout = 30 * time.Second

// checkStopBlocked checks that a stop with the timeout d fails with an error that contains want. The stop uses
// up its timeout, so d should be virtual time.
func checkStopBlocked(t *testing.T, r *Filesystem, d time.Duration, want string) {
	t.Helper()
	checkError(t, r.Stop(timeoutContext(t, d)), want)
}

func (f *fakeSystem) Overlap(a, b devno) bool { return a == b }

func (f *fakeSystem) Layout(devno) volumeLayout { return f.layout }

func (f *fakeSystem) RefreshVolume(context.Context, devno) error {
	defer f.enter("refresh")()
	return f.refreshErr
}
