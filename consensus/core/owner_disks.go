package core

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// DiskFound says what a device was found to be that an operation of a resource is about to mount, or has mounted.
// Nothing is mounted before a DiskAnswer says yes.
type DiskFound struct {
	Serial uint64 // the Run's, and the number of its request
	Seq    uint64
	Token  uint64
	Group  ids.Group
	Disk   state.Disk
}

// DiskAnswer answers a DiskFound: with OK the log has given the disk to the owner of the group. One that says only
// Why tells what it waits for, and another follows. One that is Final says no: the group is to stop.
type DiskAnswer struct {
	Token uint64
	OK    bool
	Final bool
	Why   string
}

func (DiskFound) event()   {}
func (DiskAnswer) action() {}

// Look asks what the devices of a group that was just granted are, as far as they are there already, while its lease
// is asked for: so the log has given the disks when the start comes to them. One DisksSeen answers it, or none.
type Look struct {
	Serial    uint64
	Group     ids.Group
	Resources []state.ResourceConfig
}

// DisksSeen answers a Look. Serial and Group are the Look's.
type DisksSeen struct {
	Serial uint64
	Group  ids.Group
	Disks  []state.Disk
}

func (DisksSeen) event() {}
func (Look) action()     {}

// diskAsk is a DiskFound that waits.
type diskAsk struct {
	DiskFound
	told string // what it was told to wait for
}

// disks asks the log for what a group of this node is about to mount.
type disks struct {
	*shared
	reports *reports
	mounts  func(ids.Group, uint64) *local
	asks    []*diskAsk // who is about to mount something
}

func (m *disks) found(e DiskFound) { m.asks = append(m.asks, &diskAsk{DiskFound: e}) }

// look has the disks of a group looked at that was granted just now.
func (m *disks) look(l *local) {
	var list []state.ResourceConfig
	for _, r := range l.held {
		if r.Device() != "" {
			list = append(list, r)
		}
	}
	if len(list) == 0 || !m.st.FormatEnabled(7) {
		return
	}
	if l.serial == 0 {
		l.serial = m.id()
	}
	m.do(Look{Serial: l.serial, Group: l.name, Resources: list})
}

// seen claims all disks of a group in one entry.
func (m *disks) seen(e DisksSeen) {
	if l := m.mounts(e.Group, e.Serial); l != nil && len(e.Disks) > 0 {
		m.reports.say(l.disksKey(), state.ClaimDisk{Group: e.Group, Inc: m.inc, Epoch: l.epoch, Disks: e.Disks})
	}
}

// disksKey is the key of the report of all disks of a group under this epoch.
func (l *local) disksKey() string { return fmt.Sprintf("disks/%s/%d", l.name, l.epoch) }

// step answers those who are about to mount something, once the log has given them the disk (rule 4).
func (m *disks) step() {
	m.asks = slices.DeleteFunc(m.asks, func(a *diskAsk) bool {
		l := m.mounts(a.Group, a.Serial)
		switch {
		case l == nil:
			m.do(DiskAnswer{Token: a.Token, Final: true, Why: "the group is being stopped on this node"})
			return true
		case !m.st.FormatEnabled(7):
			m.do(DiskAnswer{Token: a.Token, OK: true})
			return true
		}
		g := m.st.Group(a.Group)
		switch has := g.ClaimedDisk(a.Disk); {
		case has == nil:
			m.claim(l, a.Disk)
		case has.Waits == "":
			m.do(DiskAnswer{Token: a.Token, OK: true})
			return true
		default:
			if why := m.st.DiskWaitReason(g); why.Text() != a.told {
				a.told = why.Text()
				m.do(DiskAnswer{Token: a.Token, Why: a.told})
			}
		}
		return false
	})
}

// claim asks the log for a disk, unless that is under way.
func (m *disks) claim(l *local, d state.Disk) {
	key := l.disksKey()
	same := func(x state.Disk) bool { return x.Resource == d.Resource && slices.Equal(x.Claims, d.Claims) }
	if cmd, ok := m.reports.open(key).(state.ClaimDisk); ok && slices.ContainsFunc(cmd.Disks, same) {
		return
	}
	for _, x := range d.Claims {
		key += "/" + x.What
	}
	m.reports.say(key, state.ClaimDisk{Group: l.name, Inc: m.inc, Epoch: l.epoch, Disks: []state.Disk{d}})
}

// forget ends the wait of an operation that has answered.
func (m *disks) forget(e Ran) {
	m.asks = slices.DeleteFunc(m.asks, func(a *diskAsk) bool { return a.Serial == e.Serial && a.Seq == e.Result.Seq })
}
