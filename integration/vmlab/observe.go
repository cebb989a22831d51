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
	held, boot := heldResources{}, ""
	var previous, from int64 // when the last two polls began, whether or not the machine responded
	for ctx.Err() == nil {
		time.Sleep(observeInterval)
		now := m.BootID()
		if now != boot {
			held, boot = heldResources{}, now
		}
		if boot == "" {
			continue
		}
		previous, from = from, check.Now()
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
		for _, r := range held.update(present, previous, from, to) {
			r.Node, r.Boot = m.Name, boot
			l.rec.Add(r)
		}
	}
}

// heldResources counts the sightings of each resource that a machine currently holds.
type heldResources map[string]uint64

// update returns the records for a poll that ran between from and to. The poll before it began at previous.
//
// The checker counts a released resource as present until the From of the release record. That must not be the poll that found it
// absent, because a switchover can take less time than the interval between two polls.
func (h heldResources) update(present map[string]bool, previous, from, to int64) (records []check.Record) {
	for resource, isPresent := range present {
		r := check.Record{Stream: check.StreamWriter, Kind: check.KindWrite, VIP: resource, From: from, To: to, Seq: h[resource] + 1}
		wasPresent := h[resource] > 0
		switch {
		case isPresent:
			h[resource]++
			if !wasPresent {
				r.Kind = check.KindAcquire
			}
		case wasPresent:
			r.Kind, r.From = check.KindRelease, previous
			delete(h, resource)
		default:
			continue
		}
		records = append(records, r)
	}
	return records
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
