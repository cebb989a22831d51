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

// The polling intervals of the observers. Each probe costs a machine under TCG up to a few milliseconds of its
// only core, and at the rates used for namespaces the probes consumed a tenth of the host. The longer ARP
// interval also gives a slow machine time to reply.
const (
	observeInterval = 250 * time.Millisecond // between observations of a machine
	echoInterval    = 25 * time.Millisecond  // between client requests
	arpInterval     = 60 * time.Millisecond  // between ARP probes
)

// DiskResource is the name under which the observers record the shared disk, in the field that otherwise holds
// the virtual IP.
const DiskResource = "disk"

// watchMachine polls one machine until ctx is done, and records whether its kernel has the virtual IP and the
// shared disk. The request crosses no network, and its start and end are timed on the harness clock, so the
// resource was certainly present at some instant between From and To. If the machine stops responding because
// it is dead or paused, it is assumed to hold its resources until a power record shows that it is down.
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

// A clockOffset bounds the offset of a machine's wall clock during one boot. The wall clock equals the harness
// clock plus a value between low and high.
type clockOffset struct {
	boot      string
	low, high int64
}

// recordClockOffset records a reading of the machine's wall clock that was taken between the harness times from
// and to. It keeps the tightest bounds for each boot.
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

// ToHarnessTime converts a wall-clock time of the machine's current boot to the interval of harness time that
// contains it.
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

// DiedAt returns the first harness time at or after since at which the machine was powered off or reset, or 0
// if it was not. The result is never earlier than the actual event.
func (m *Machine) DiedAt(since int64) int64 {
	for _, e := range m.Events(since) {
		if e.Name == EventOff || e.Name == "RESET" {
			return e.T
		}
	}
	return 0
}

// CheckOwnership runs the checker on an interval of harness time, to find out whether two machines ever had the
// virtual IP or the shared disk at once.
func (l *Lab) CheckOwnership(from, to int64) (check.Report, error) {
	h, err := l.History()
	if err != nil {
		return check.Report{}, err
	}
	h.MACs = map[string]string{}
	for _, m := range l.Machines {
		h.MACs[MAC(m.Index, Public)] = m.Name
	}
	// Allow long gaps, because a paused or overloaded machine cannot be polled. Require only two streams,
	// because this lab has no shared lock, and has no power records unless the power changed.
	return check.Run(h.Window(from, to), check.Options{Require: []check.Stream{check.StreamARP, check.StreamWriter}, MaxGap: time.Hour}), nil
}

// DiskRecords returns the records that the writers have appended to the shared disk. It reads a copy of the
// disk on the host with debugfs, after e2fsck has replayed the journal. Any damage that remains is an error,
// because mounting the file system on two machines at once corrupts it.
func (l *Lab) DiskRecords(ctx context.Context) ([]proto.DiskRecord, error) {
	path := filepath.Join(l.Dir, "shared.copy")
	defer os.Remove(path)
	if err := copyFile(path, l.sharedDisk); err != nil {
		return nil, fmt.Errorf("copy the shared disk: %w", err)
	}
	out, err := exec.CommandContext(ctx, "e2fsck", "-p", path).CombinedOutput()
	var exit *exec.ExitError
	// Exit code 1 means "errors corrected" (see e2fsck(8)), which includes replaying the journal.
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
			// If the power failed during an append, the end of a record may be missing, and the file system
			// fills the unwritten part with zeros.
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

// FindInterleaving describes the first place where the records of two owners are interleaved or out of order,
// or returns "" if there is none. An owner is one boot of a node under one epoch. It must not write again after
// another owner has written.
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
