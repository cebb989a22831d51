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

// TestPaths: a path that is dead at the start is registered once it answers, and one of an owner that lost the disk
// never is.
func TestPaths(t *testing.T) {
	m := newModel()
	one, two := &way{m: m, from: "sdb"}, &way{m: m, from: "sdc", dead: true}
	h := holdOf(5, one, two)
	ctx := t.Context()
	if err := h.Take(ctx); err != nil {
		t.Fatal(err)
	}
	two.dead = false
	if m.write("sdc") {
		t.Fatal("the model lets in who is not registered")
	}
	if err := h.Check(ctx); err != nil || !m.write("sdc") {
		t.Errorf("a path that came back is not registered: %v", err)
	}
	one.dead = true
	if err := h.Check(ctx); err != nil {
		t.Errorf("one path is dead: %v", err)
	}
	three := &way{m: m, from: "sdd"}
	if err := holdOf(6, &way{m: m, from: "other"}).Take(ctx); err != nil {
		t.Fatal(err)
	}
	h.Find = func() ([]Disk, error) { return []Disk{{"disk", []Path{two, three}}}, nil }
	if err := h.Check(ctx); !errors.As(err, new(Newer)) || m.write("sdd") || m.write("sdc") {
		t.Errorf("an owner that lost the disk: %v, keys %v", err, m.keys)
	}
}

// TestNews: a disk that has news for a path is asked again, whatever it was asked: no path that works is left out.
func TestNews(t *testing.T) {
	m := newModel()
	one, two := &way{m: m, from: "sdb"}, &way{m: m, from: "sdc", news: 2}
	if err := holdOf(4, &way{m: m, from: "other"}).Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	steps := 0
	one.gate = func() { // news come between the look and what follows from it
		if len(m.keys) == 3 {
			if steps++; steps == 2 {
				one.news = 1
			}
		}
	}
	h := holdOf(5, one, two)
	if err := h.Take(t.Context()); err != nil || !m.write("sdb") || !m.write("sdc") || m.write("other") {
		t.Errorf("%v, keys %v", err, m.keys)
	}
	three := &way{m: m, from: "sdd", news: 1}
	h.Find = func() ([]Disk, error) { return []Disk{{"disk", []Path{one, two, three}}}, nil }
	if err := h.Check(t.Context()); err != nil || !m.write("sdd") {
		t.Errorf("a new path with news: %v, keys %v", err, m.keys)
	}
	two.news = 1
	if err := ReservedBy([]Disk{{"disk", []Path{two}}}); err != nil {
		t.Errorf("this machine has the disk: %v", err)
	}
}

// TestStubbornPath: a path that answers, and cannot be registered, ends the start: what is written by it would fail.
func TestStubbornPath(t *testing.T) {
	m := newModel()
	two := &way{m: m, from: "sdc"}
	two.gate = func() { two.news = 1 }
	if err := holdOf(5, &way{m: m, from: "sdb"}, two).Take(t.Context()); !errors.Is(err, errNews) {
		t.Errorf("got %v, keys %v", err, m.keys)
	}
}

// TestTwin: an NVMe disk takes machines with one host identifier for one host. The second of them does not take over
// from the first, whose writes the disk would go on taking; a machine goes on with what it had itself, also after a
// restart.
func TestTwin(t *testing.T) {
	m := newModel()
	notes := func(name string) Notes { return Notes(filepath.Join(t.TempDir(), name)) }
	one, two, three := notes("one"), notes("two"), notes("three")
	take := func(e ids.Epoch, n Notes, host string) error {
		h := holdOf(e, &way{m: m, from: host, name: "nvme0n1"}, &way{m: m, from: host, name: "nvme1n1"})
		h.NotedKeys = n
		return h.Take(t.Context())
	}
	if err := errors.Join(take(5, one, "image"), take(6, one, "image")); err != nil {
		t.Fatal(err)
	}
	if err := take(7, two, "image"); !errors.Is(err, errTwin) || m.keys["image"] != KeyOf(6) {
		t.Errorf("its twin: %v, keys %v", err, m.keys)
	}
	if err := take(8, three, "own"); err != nil || m.write("image") {
		t.Errorf("another host: %v, keys %v", err, m.keys)
	}
	h := holdOf(9, &way{m: m, from: "own", name: "nvme0n1"}) // of an older version, which noted nothing
	if h.NotedKeys = notes("new"); h.Adopt(t.Context()) != nil || !h.NotedKeys.has(KeyOf(9)) {
		t.Errorf("what is mounted is not adopted: keys %v", m.keys)
	}
}

// TestNotes: they are bounded, and a file that was damaged notes nothing.
func TestNotes(t *testing.T) {
	n := Notes(filepath.Join(t.TempDir(), "keys"))
	var old []Key // Each add syncs the file, so it starts nearly full.
	for k := range Key(mostNotes - 1) {
		old = append(old, k+1)
	}
	b, err := json.Marshal(old)
	if err := errors.Join(err, os.WriteFile(string(n), b, 0o600)); err != nil {
		t.Fatal(err)
	}
	for k := Key(mostNotes); k <= mostNotes+2; k++ {
		if err := n.add(k); err != nil {
			t.Fatal(err)
		}
	}
	if n.has(2) || !n.has(3) || !n.has(mostNotes+2) {
		t.Error("the newest keys are to be kept")
	}
	if err := os.WriteFile(string(n), []byte("[1,2"), 0o600); err != nil {
		t.Fatal(err)
	}
	if n.has(1) || n.add(4) != nil || !n.has(4) {
		t.Error("a torn file keeps others from being noted")
	}
	if Notes("").add(1) != nil || Notes("").has(1) {
		t.Error("without a file nothing is noted")
	}
}

// TestLateKey: what a killed start has left registered is taken away by the owner's next check.
func TestLateKey(t *testing.T) {
	m := newModel()
	h := holdOf(6, &way{m: m, from: "b"})
	if err := h.Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := m.register("a", 0, KeyOf(5)); err != nil {
		t.Fatal(err)
	}
	if err := h.Check(t.Context()); err != nil || m.write("a") || !m.write("b") {
		t.Errorf("%v, keys %v", err, m.keys)
	}
}

// TestForeign: a reservation that is not picket's, or not of its type, is left alone.
func TestForeign(t *testing.T) {
	for name, k := range map[string]Key{"a key of somebody else's": 0xabc, "another type": KeyOf(3)} {
		m := newModel()
		m.keys["x"], m.holder, m.other = k, "x", k != 0xabc
		if err := holdOf(6, &way{m: m, from: "b"}).Take(t.Context()); err == nil || m.keys["x"] != k ||
			len(m.keys) != 1 {
			t.Errorf("%s: %v, keys %v", name, err, m.keys)
		}
	}
}

// TestGrant: nobody registers without a fresh grant, and again where the grant was over meanwhile.
func TestGrant(t *testing.T) {
	m := newModel()
	w := &way{m: m, from: "a"}
	h := holdOf(5, w)
	h.GrantedUntil = func() time.Duration { return 0 }
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := h.Take(ctx); !errors.Is(err, context.DeadlineExceeded) || len(m.keys) > 0 {
		t.Errorf("without a grant: %v, keys %v", err, m.keys)
	}
	late, asked := time.Duration(0), 0
	h.GrantedUntil = func() time.Duration {
		if asked++; asked == 1 {
			late = deadline.Now() + 2*deadline.Margin
			return late
		}
		return deadline.Now() + time.Hour
	}
	w.gate = func() {
		for asked == 1 && deadline.Now() < late {
			time.Sleep(time.Millisecond)
		}
	}
	if err := h.Take(t.Context()); err != nil || asked != 2 {
		t.Errorf("a registration that took too long: %v after %d grants", err, asked)
	}
}

// TestFind: a reservation is of whole disks, by all their paths.
func TestFind(t *testing.T) {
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
	for number, want := range map[string]string{
		"8:16": "sdb(sdb)", "8:17": "sdb(sdb)", "259:0": "nvme0n1(nvme0n1)", "253:0": "dm-0(sdb sdc)",
		"253:1": "dm-0(sdb sdc) sdd(sdd)", "254:0": "vda does not support reservations", "253:2": "vda does not support reservations",
		"9:0": "md0 is a software RAID device", "1:1": "the kernel has no device 1:1",
	} {
		disks, err := Find(root, number)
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

// TestInitiator: the disk of an iSCSI session is known by the name that logged in, and no other disk by any.
func TestInitiator(t *testing.T) {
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
	if a, b := initiator(root, "sda"), initiator(root, "sdb"); a != "" || b != "iqn.x:a" {
		t.Errorf("got %q and %q", a, b)
	}
}
