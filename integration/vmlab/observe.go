package vmlab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// How often the observers ask. Each question costs a machine under TCG up to some milliseconds of its only core; at the
// pace of namespaces they took a tenth of this computer. A slow machine answers within the longer window of ARP, where
// it would miss a shorter one.
const (
	observeInterval = 250 * time.Millisecond // a look into a machine
	echoInterval    = 25 * time.Millisecond  // a client's request
	arpInterval     = 60 * time.Millisecond  // who has the address
)

// DiskResource is the name under which the observers record the shared disk, beside the service address.
const DiskResource = "disk"

// watchMachine looks into one machine until the lab ends: which of the watched things its kernel has. The order does not
// cross a network, and both its ends are on the harness clock, so what is recorded is certain: the thing was there at
// one instant between From and To. What falls silent (a machine that is dead, or paused) is held to be there
// until the power record says that the machine is gone.
func (l *Lab) watchMachine(ctx context.Context, m *Machine, vip string) {
	type hold struct{ seq uint64 }
	holds, boot := map[string]*hold{}, ""
	for ctx.Err() == nil {
		time.Sleep(observeInterval)
		now := m.BootID()
		if now != boot {
			holds, boot = map[string]*hold{}, now
		}
		if boot == "" {
			continue
		}
		from := check.Now()
		limit, cancel := context.WithTimeout(ctx, 2*time.Second)
		a, err := m.Do(limit, proto.Request{Look: true})
		cancel()
		to := check.Now()
		if err != nil || a.Sight == nil || m.BootID() != boot {
			continue
		}
		m.recordClockOffset(from, to, a.Sight.Now)
		present := map[string]bool{vip: slices.Contains(a.Sight.Addrs, vip), DiskResource: len(a.Sight.Mounts) > 0}
		for resource, isPresent := range present {
			h, kind := holds[resource], check.KindWrite
			switch {
			case isPresent && h == nil:
				h, kind = &hold{}, check.KindAcquire
				holds[resource] = h
			case !isPresent && h != nil:
				kind = check.KindRelease
				delete(holds, resource)
			case !isPresent:
				continue
			}
			h.seq++
			l.rec.Add(check.Record{Stream: check.StreamWriter, Kind: kind, Node: m.Name, Boot: boot, VIP: resource, From: from, To: to, Seq: h.seq})
		}
	}
}

// clockOffset relates a machine's wall clock to the harness clock: the first is the second plus something between Low and
// High.
type clockOffset struct {
	boot      string
	low, high int64
}

// recordClockOffset takes in one reading of the machine's wall clock between two of the harness's, and keeps the narrowest.
func (m *Machine) recordClockOffset(from, to, wall int64) {
	boot := m.BootID()
	m.eventsMu.Lock()
	defer m.eventsMu.Unlock()
	c := clockOffset{boot, wall - to, wall - from}
	for i, old := range m.clocks {
		if old.boot == boot {
			if c.high-c.low < old.high-old.low {
				m.clocks[i] = c
			}
			return
		}
	}
	m.clocks = append(m.clocks, c)
}

// ToHarnessTime translates a time of the machine's wall clock, of its newest boot, into the span of harness time in which it
// lies.
func (m *Machine) ToHarnessTime(wall time.Time) (from, to int64, err error) {
	boot := m.BootID()
	m.eventsMu.Lock()
	defer m.eventsMu.Unlock()
	for _, c := range m.clocks {
		if c.boot == boot {
			return wall.UnixNano() - c.high, wall.UnixNano() - c.low, nil
		}
	}
	return 0, 0, fmt.Errorf("the clock of %s was not read yet", m.Name)
}

// DiedAt returns when the machine was first certainly dead, at or after a time: the power was gone, or it was reset. 0:
// it was not. It is written down after the death, never before.
func (m *Machine) DiedAt(since int64) int64 {
	for _, e := range m.Events(since) {
		if e.Name == EventOff || e.Name == "RESET" {
			return e.T
		}
	}
	return 0
}

// CheckOwnership asks the checker about a stretch of harness time: was the address, or the disk, ever on two machines?
func (l *Lab) CheckOwnership(from, to int64) (check.Report, error) {
	h, err := l.History()
	if err != nil {
		return check.Report{}, err
	}
	h.MACs = map[string]string{}
	for _, m := range l.Machines {
		h.MACs[MAC(m.Index, Public)] = m.Name
	}
	// A machine that is paused or hard pressed is not looked into for a while. No lock is shared here, and where no
	// power changed there is no power record.
	return check.Run(h.Window(from, to), check.Options{Require: []check.Stream{check.StreamARP, check.StreamWriter}, MaxGap: time.Hour}), nil
}

// DiskRecords reads what the writers have appended to the shared disk, by a copy that this computer's own programs
// open: e2fsck, which replays the journal and must find nothing else to mend, and debugfs. Two machines that had the
// file system mounted at once leave one that is not whole.
func (l *Lab) DiskRecords(ctx context.Context) ([]proto.DiskRecord, error) {
	path := filepath.Join(l.Dir, "shared.copy")
	defer os.Remove(path)
	if err := copyFile(path, l.sharedDisk); err != nil {
		return nil, fmt.Errorf("copy the shared disk: %w", err)
	}
	out, err := exec.CommandContext(ctx, "e2fsck", "-p", path).CombinedOutput()
	var exit *exec.ExitError
	// e2fsck(8): 1 is "errors corrected", which the replay of a journal is, too.
	if err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 1) {
		return nil, fmt.Errorf("the shared disk is damaged: e2fsck: %w: %s", err, out)
	}
	if out, err = exec.CommandContext(ctx, "e2fsck", "-f", "-n", path).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("the shared disk is damaged: e2fsck: %w: %s", err, out)
	}
	if out, err = exec.CommandContext(ctx, "debugfs", "-R", "cat /"+proto.RecordFile, path).Output(); err != nil {
		return nil, fmt.Errorf("read the shared disk: debugfs: %w", err)
	}
	var list []proto.DiskRecord
	for line := range strings.Lines(string(out)) {
		var r proto.DiskRecord
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			// The power went in the middle of an append: the end of one record may be missing, and the file system
			// fills what was never written with zeros.
			if strings.Trim(line, "\x00\n") == "" || !strings.HasSuffix(line, "\n") {
				continue
			}
			if i := strings.LastIndexByte(line, '{'); i < 0 || json.Unmarshal([]byte(line[i:]), &r) != nil {
				return nil, fmt.Errorf("the shared disk holds a record that nobody wrote: %q", line)
			}
		}
		list = append(list, r)
	}
	return list, nil
}

// FindInterleaving says in one sentence where the records of two owners lie between each other, or "" where each owner's lie
// in one piece: once another boot, or the same under a later grant, has written, an earlier one must not write again.
func FindInterleaving(list []proto.DiskRecord) string {
	type owner struct {
		node, boot string
		epoch      uint64
	}
	superseded := map[owner]bool{}
	var cur owner
	var last proto.DiskRecord
	for i, r := range list {
		o := owner{r.Node, r.Boot, r.Epoch}
		switch {
		case superseded[o]:
			return fmt.Sprintf("record %d was written by %s at epoch %d, although %s took over at epoch %d", i, o.node, o.epoch, cur.node, cur.epoch)
		case i > 0 && o != cur && r.Epoch < cur.epoch:
			return fmt.Sprintf("record %d of %s has epoch %d, after epoch %d of %s", i, o.node, o.epoch, cur.epoch, cur.node)
		case i > 0 && r.Boot == last.Boot && r.Seq <= last.Seq:
			return fmt.Sprintf("record %d of %s has number %d after %d", i, r.Node, r.Seq, last.Seq)
		}
		if i > 0 && o != cur {
			superseded[cur] = true
		}
		cur, last = o, r
	}
	return ""
}

func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
