package reservation

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources/deadline"
)

// TestRecoveredPathIsRegistered checks that a path that was dead during Take is registered once it responds,
// and that an owner that has lost the disk registers no path.
func TestRecoveredPathIsRegistered(t *testing.T) {
	m := newFakeDisk()
	one, two := &fakePath{disk: m, initiator: "sdb"}, &fakePath{disk: m, initiator: "sdc", dead: true}
	h := newTestHold(5, one, two)
	ctx := t.Context()
	if err := h.Take(ctx); err != nil {
		t.Fatal(err)
	}
	two.dead = false
	if m.canWrite("sdc") {
		t.Fatal("the disk model allows an unregistered initiator to write")
	}
	if err := h.Check(ctx); err != nil || !m.canWrite("sdc") {
		t.Errorf("a recovered path was not registered: %v", err)
	}
	one.dead = true
	if err := h.Check(ctx); err != nil {
		t.Errorf("Check failed although only one path is down: %v", err)
	}
	three := &fakePath{disk: m, initiator: "sdd"}
	if err := newTestHold(6, &fakePath{disk: m, initiator: "other"}).Take(ctx); err != nil {
		t.Fatal(err)
	}
	h.Find = func() ([]Disk, error) { return []Disk{{"disk", []Path{two, three}}}, nil }
	if err := h.Check(ctx); !errors.As(err, new(NewerKeyError)) || m.canWrite("sdd") || m.canWrite("sdc") {
		t.Errorf("Check after losing the disk = %v with keys %v, want NewerKeyError and no writable path", err, m.keys)
	}
}

// TestUnitAttentionIsRetried checks that any command that meets a UNIT ATTENTION is repeated, so that no
// working path is skipped.
func TestUnitAttentionIsRetried(t *testing.T) {
	m := newFakeDisk()
	one, two := &fakePath{disk: m, initiator: "sdb"}, &fakePath{disk: m, initiator: "sdc", unitAttentions: 2}
	if err := newTestHold(4, &fakePath{disk: m, initiator: "other"}).Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	steps := 0
	one.beforeCommand = func() { // Raise a UNIT ATTENTION between reading the status and acting on it.
		if len(m.keys) == 3 {
			if steps++; steps == 2 {
				one.unitAttentions = 1
			}
		}
	}
	h := newTestHold(5, one, two)
	if err := h.Take(t.Context()); err != nil || !m.canWrite("sdb") || !m.canWrite("sdc") || m.canWrite("other") {
		t.Errorf("%v, keys %v", err, m.keys)
	}
	three := &fakePath{disk: m, initiator: "sdd", unitAttentions: 1}
	h.Find = func() ([]Disk, error) { return []Disk{{"disk", []Path{one, two, three}}}, nil }
	if err := h.Check(t.Context()); err != nil || !m.canWrite("sdd") {
		t.Errorf("a new path with a pending unit attention was not registered: %v, keys %v", err, m.keys)
	}
	two.unitAttentions = 1
	if err := CheckWritable([]Disk{{"disk", []Path{two}}}); err != nil {
		t.Errorf("CheckWritable failed although this node holds the reservation: %v", err)
	}
}

// TestUnregistrablePathFailsTake checks that Take fails if a path responds but cannot be registered, because
// writes through that path would fail.
func TestUnregistrablePathFailsTake(t *testing.T) {
	m := newFakeDisk()
	two := &fakePath{disk: m, initiator: "sdc"}
	two.beforeCommand = func() { two.unitAttentions = 1 }
	if err := newTestHold(5, &fakePath{disk: m, initiator: "sdb"}, two).Take(t.Context()); !errors.Is(err, errUnitAttention) {
		t.Errorf("got %v, keys %v", err, m.keys)
	}
}

// TestSharedIdentity checks that a machine neither takes nor adopts a disk from a former owner that the disk cannot tell from it,
// and whose writes it would still accept. It may replace its own keys, and any key once no former owner remains.
func TestSharedIdentity(t *testing.T) {
	m := newFakeDisk()
	one, two, three := KeyFileIn(t.TempDir()), KeyFileIn(t.TempDir()), KeyFileIn(t.TempDir())
	hold := func(e ids.Epoch, keys KeyFile, initiator string, hasFormerOwner bool) *Hold {
		h := newTestHold(e, &fakePath{disk: m, initiator: initiator})
		h.NotedKeys, h.HasFormerOwner = keys, func() bool { return hasFormerOwner }
		h.GrantedUntil = func() time.Duration { return deadline.Now() + time.Hour }
		return h
	}
	ctx := t.Context()
	err := errors.Join(m.register("host", 0, TrialKey), hold(4, one, "host", true).Take(ctx), hold(5, one, "host", true).Adopt(ctx),
		hold(6, one, "host", true).Take(ctx))
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{hold(7, two, "host", true).Take(ctx), hold(8, two, "host", true).Adopt(ctx)} {
		if !errors.Is(err, errSharedIdentity) || m.keys["host"] != KeyOf(6) {
			t.Errorf("the second guest of a host gets %v and leaves the keys %v", err, m.keys)
		}
	}
	if err := hold(9, two, "host", false).Take(ctx); err != nil {
		t.Errorf("a switchover between the guests has failed: %v", err)
	}
	if err := hold(10, three, "other", true).Take(ctx); err != nil || m.canWrite("host") {
		t.Errorf("the guest of another host gets %v and leaves the keys %v", err, m.keys)
	}
	// as after an upgrade from a version without a key file
	if h := hold(11, KeyFileIn(t.TempDir()), "other", false); h.Adopt(ctx) != nil || !h.NotedKeys.has(KeyOf(11)) {
		t.Errorf("Adopt failed or did not record the key; keys on the disk: %v", m.keys)
	}
}

// TestDiskThatCannotAbort checks that only fencing makes it acceptable to leave the commands of a former owner in a disk's queue.
func TestDiskThatCannotAbort(t *testing.T) {
	m := newFakeDisk()
	m.cannotAbort = true
	if err := newTestHold(5, &fakePath{disk: m, initiator: "a"}).Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	h := newTestHold(6, &fakePath{disk: m, initiator: "b"})
	h.GrantedUntil = func() time.Duration { return deadline.Now() + time.Hour }
	if err := h.Take(t.Context()); err == nil || !strings.Contains(err.Error(), "configure fencing") {
		t.Errorf("a takeover without fencing gives %v", err)
	}
	if err := newTestHold(7, &fakePath{disk: m, initiator: "b"}).Take(t.Context()); err != nil || m.canWrite("a") {
		t.Errorf("a takeover after fencing gives %v and leaves the keys %v", err, m.keys)
	}
}

// TestKeyFile checks that a key file keeps only the newest keys and that a damaged file counts as empty.
func TestKeyFile(t *testing.T) {
	n := KeyFile(filepath.Join(t.TempDir(), "keys"))
	var existing []Key // Each add syncs the file, so the test starts with a nearly full one.
	for k := range Key(maxSavedKeys - 1) {
		existing = append(existing, k+1)
	}
	b, err := json.Marshal(existing)
	if err := errors.Join(err, os.WriteFile(string(n), b, 0o600)); err != nil {
		t.Fatal(err)
	}
	for k := Key(maxSavedKeys); k <= maxSavedKeys+2; k++ {
		if err := n.add(k); err != nil {
			t.Fatal(err)
		}
	}
	if n.has(2) || !n.has(3) || !n.has(maxSavedKeys+2) {
		t.Error("the key file does not contain exactly the newest keys")
	}
	if err := os.WriteFile(string(n), []byte("[1,2"), 0o600); err != nil {
		t.Fatal(err)
	}
	if n.has(1) || n.add(4) != nil || !n.has(4) {
		t.Error("a truncated key file was not treated as empty, or prevented adding a key")
	}
	if KeyFile("").add(1) != nil || KeyFile("").has(1) {
		t.Error("with an empty KeyFile path, add must succeed and record nothing")
	}
}

// TestCheckPreemptsLateKey checks that the owner's next Check removes a key that an interrupted start left
// registered.
func TestCheckPreemptsLateKey(t *testing.T) {
	m := newFakeDisk()
	h := newTestHold(6, &fakePath{disk: m, initiator: "b"})
	if err := h.Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := m.register("a", 0, KeyOf(5)); err != nil {
		t.Fatal(err)
	}
	if err := h.Check(t.Context()); err != nil || m.canWrite("a") || !m.canWrite("b") {
		t.Errorf("%v, keys %v", err, m.keys)
	}
}

// TestForeignReservationIsKept checks that Take leaves a reservation alone if its key or type is not picket's.
func TestForeignReservationIsKept(t *testing.T) {
	for name, k := range map[string]Key{"a key of somebody else's": 0xabc, "another type": KeyOf(3)} {
		m := newFakeDisk()
		m.keys["x"], m.holder, m.otherType = k, "x", k != 0xabc
		if err := newTestHold(6, &fakePath{disk: m, initiator: "b"}).Take(t.Context()); err == nil || m.keys["x"] != k ||
			len(m.keys) != 1 {
			t.Errorf("%s: %v, keys %v", name, err, m.keys)
		}
	}
}

// TestRegistrationNeedsGrant checks that a key is registered only under a valid lease grant, and is registered
// again if the grant expired meanwhile.
func TestRegistrationNeedsGrant(t *testing.T) {
	m := newFakeDisk()
	w := &fakePath{disk: m, initiator: "a"}
	h := newTestHold(5, w)
	h.GrantedUntil = func() time.Duration { return 0 }
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := h.Take(ctx); !errors.Is(err, context.DeadlineExceeded) || len(m.keys) > 0 {
		t.Errorf("Take without a grant = %v with keys %v, want DeadlineExceeded and no keys", err, m.keys)
	}
	late, asked := time.Duration(0), 0
	h.GrantedUntil = func() time.Duration {
		if asked++; asked == 1 {
			late = deadline.Now() + 2*deadline.Margin
			return late
		}
		return deadline.Now() + time.Hour
	}
	w.beforeCommand = func() {
		for asked == 1 && deadline.Now() < late {
			time.Sleep(time.Millisecond)
		}
	}
	if err := h.Take(t.Context()); err != nil || asked != 2 {
		t.Errorf("Take with a registration that outlasts its grant = %v after %d grants, want success after 2", err, asked)
	}
}

// TestFindDisks checks that block devices resolve to whole disks with all of their paths, and that unsupported
// devices are rejected.
func TestFindDisks(t *testing.T) {
	root := t.TempDir()
	dev := func(number, name string, files ...string) {
		dir := filepath.Join(root, "sys/devices", name)
		err := errors.Join(os.MkdirAll(filepath.Join(dir, "slaves"), 0o755), os.MkdirAll(root+"/sys/dev/block", 0o755),
			os.Symlink(dir, root+"/sys/dev/block/"+number))
		for _, f := range files {
			if s, ok := strings.CutPrefix(f, "on "); ok {
				err = errors.Join(err, os.Symlink(filepath.Join(root, "sys/devices", s), filepath.Join(dir, "slaves", s)))
				continue
			}
			file, text, _ := strings.Cut(f, "=")
			err = errors.Join(err, os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o755),
				os.WriteFile(filepath.Join(dir, file), []byte(text+"\n"), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	dev("8:16", "sdb")
	dev("8:17", "sdb/sdb1", "partition=1")
	dev("8:32", "sdc")
	dev("8:48", "sdd")
	dev("259:0", "nvme0n1")
	dev("254:0", "vda")
	dev("9:0", "md0", "md/level=raid1", "on sdb")
	dev("253:0", "dm-0", "dm/uuid=mpath-360", "on sdb", "on sdc")
	dev("253:1", "dm-1", "dm/uuid=LVM-x", "on dm-0", "on sdd")
	dev("253:2", "dm-2", "dm/uuid=CRYPT-x", "on vda")
	// sdz has been deleted. That is tolerable only if another path leads to the same disk.
	dev("253:3", "dm-3", "dm/uuid=mpath-361", "on sdb", "on sdz")
	dev("253:4", "dm-4", "dm/uuid=LVM-y", "on sdb", "on sdz")
	dev("253:5", "dm-5", "dm/uuid=mpath-362", "on sdz")
	dev("253:6", "dm-6", "dm/uuid=LVM-z", "on sdb", "on dm-5")
	for number, want := range map[string]string{
		"8:16": "sdb(sdb)", "8:17": "sdb(sdb)", "259:0": "nvme0n1(nvme0n1)", "253:0": "dm-0(sdb sdc)",
		"253:1": "dm-0(sdb sdc) sdd(sdd)", "254:0": "vda does not support reservations", "253:2": "vda does not support reservations",
		"9:0": "md0 is a software RAID device", "1:1": "the kernel has no device 1:1",
		"253:3": "dm-3(sdb)", "253:4": "lstat ", "253:5": "lstat ", "253:6": "lstat ",
	} {
		disks, err := FindDisks(root, number)
		var got []string
		for _, d := range disks {
			var paths []string
			for _, p := range d.Paths {
				paths = append(paths, p.Name())
			}
			got = append(got, d.Name+"("+strings.Join(paths, " ")+")")
		}
		if err != nil {
			got = []string{err.Error()}
		}
		if g := strings.Join(got, " "); !strings.HasPrefix(g, want) {
			t.Errorf("%s: %s, want %s", number, g, want)
		}
	}
}

// TestReadInitiatorName checks that an iSCSI disk has the initiator name of its session and that a local disk
// has none.
func TestReadInitiatorName(t *testing.T) {
	root := t.TempDir()
	dev := root + "/sys/devices/platform/host6/session3/target6:0:0/6:0:0:1/block/sdb"
	local := root + "/sys/devices/pci0000:00/ata1/host0/target0:0:0/0:0:0:0/block/sda"
	err := errors.Join(os.MkdirAll(dev, 0o755), os.MkdirAll(local, 0o755), os.MkdirAll(root+"/sys/block", 0o755),
		os.MkdirAll(root+"/sys/class/iscsi_session/session3", 0o755),
		os.Symlink(dev, root+"/sys/block/sdb"), os.Symlink(local, root+"/sys/block/sda"),
		os.WriteFile(root+"/sys/class/iscsi_session/session3/initiatorname", []byte("iqn.x:a\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	if a, b := readInitiatorName(root, "sda"), readInitiatorName(root, "sdb"); a != "" || b != "iqn.x:a" {
		t.Errorf("got %q and %q", a, b)
	}
}

// stallingPath is a cancelingPath whose registrations begin at the time beginsAt.
type stallingPath struct {
	*fakePath
	beginsAt time.Duration
}

func (p stallingPath) registerBefore(at time.Duration, key Key) error {
	if p.beginsAt >= at {
		return deadline.ErrLate
	}
	return p.Register(0, key)
}

// TestCanceledRegistrationIsRepeated checks that the late registration of a new path fails nothing, and waits for the next grant.
func TestCanceledRegistrationIsRepeated(t *testing.T) {
	m, until := newFakeDisk(), deadline.Now()+time.Hour
	one, two := &fakePath{disk: m, initiator: "sdb"}, stallingPath{&fakePath{disk: m, initiator: "sdc"}, until}
	h := newTestHold(5, one)
	h.GrantedUntil = func() time.Duration { return until }
	if err := h.Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.Find = func() ([]Disk, error) { return []Disk{{"disk", []Path{one, two}}}, nil }
	for _, want := range []bool{false, true} {
		if err := h.Check(t.Context()); err != nil || m.canWrite("sdc") != want {
			t.Errorf("Check = %v with keys %v, want registered = %t", err, m.keys, want)
		}
		until += time.Second
	}
}

// TestPathLosesItsKey removes the registration of one path, as a storage system does when a mapping is recreated.
func TestPathLosesItsKey(t *testing.T) {
	m := newFakeDisk()
	second := &fakePath{disk: m, initiator: "sdc"}
	h := newTestHold(5, &fakePath{disk: m, initiator: "sdb"}, second)
	if err := h.Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		delete(m.keys, "sdc")
		if err := h.Check(t.Context()); err != nil || !m.canWrite("sdc") {
			t.Fatalf("after loss %d, Check returns %v and the keys are %v", i+1, err, m.keys)
		}
	}
	delete(m.keys, "sdc")
	second.beforeCommand = func() { second.unitAttentions = 1 } // The path responds, but accepts no registration.
	if err := h.Check(t.Context()); !errors.Is(err, ErrPathUnregistered) {
		t.Errorf("Check returns %v although a path cannot write", err)
	}
	if err := h.Adopt(t.Context()); err != nil {
		t.Errorf("that path has prevented an adoption: %v", err)
	}
	second.beforeCommand = nil
	if err := newTestHold(6, &fakePath{disk: m, initiator: "successor"}).Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := h.Check(t.Context()); !errors.As(err, new(NewerKeyError)) || m.canWrite("sdb") || m.canWrite("sdc") {
		t.Errorf("after a takeover, Check returns %v and the keys are %v", err, m.keys)
	}
}
