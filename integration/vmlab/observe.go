package vmlab

import (
	"context"
	"fmt"
	"slices"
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

// pollMachineOwnership polls one machine until ctx is done, and records whether its kernel has the virtual IP and the
// shared disk. The request crosses no network, and its start and end are timed on the harness clock, so the
// resource was certainly present at some instant between From and To. If the machine stops responding because
// it is dead or paused, it is assumed to hold its resources until a power record shows that it is down.
func (l *Lab) pollMachineOwnership(ctx context.Context, m *Machine, vip string) {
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
		if present[vip] && m.prober != nil {
			answers, err := m.Answers(vip)
			present[vip], to = answers || err != nil, check.Now()
		}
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

// FirstOffOrResetSince returns the first harness time at or after since at which the machine was powered off or reset, or 0
// if it was not. The result is never earlier than the actual event.
func (m *Machine) FirstOffOrResetSince(since int64) int64 {
	for _, e := range m.HardwareEvents(since) {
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
