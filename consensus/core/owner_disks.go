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

// IdentifyDisks asks what the devices of a group that was just granted are, as far as they are there already, while its lease
// is asked for: so the log has given the disks when the start comes to them. One DisksIdentified answers it, or none.
type IdentifyDisks struct {
	Serial    uint64
	Group     ids.Group
	Resources []state.ResourceConfig
}

// DisksIdentified answers a Look. Serial and Group are the Look's.
type DisksIdentified struct {
	Serial uint64
	Group  ids.Group
	Disks  []state.Disk
}

func (DisksIdentified) event() {}
func (IdentifyDisks) action()  {}

// mountRequest is a DiskFound that waits.
type mountRequest struct {
	DiskFound
	lastWhy string // what it was told to wait for
}

// diskClaims asks the log for what a group of this node is about to mount.
type diskClaims struct {
	*shared
	reports     *reportQueue
	activeGroup func(ids.Group, uint64) *localGroup
	requests    []*mountRequest // who is about to mount something
}

func (m *diskClaims) handleDiskFound(e DiskFound) {
	m.requests = append(m.requests, &mountRequest{DiskFound: e})
}

// identify has the disks of a group looked at that was granted just now.
func (m *diskClaims) identify(l *localGroup) {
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
		l.serial = m.nextID()
	}
	m.emit(IdentifyDisks{Serial: l.serial, Group: l.name, Resources: list})
}

// handleDisksIdentified claims all disks of a group in one entry.
func (m *diskClaims) handleDisksIdentified(e DisksIdentified) {
	if l := m.activeGroup(e.Group, e.Serial); l != nil && len(e.Disks) > 0 {
		m.reports.enqueue(l.disksKey(), state.ClaimDisk{Group: e.Group, Inc: m.inc, Epoch: l.epoch, Disks: e.Disks})
	}
}

// disksKey is the key of the report of all disks of a group under this epoch.
func (l *localGroup) disksKey() string { return fmt.Sprintf("disks/%s/%d", l.name, l.epoch) }

// step answers those who are about to mount something, once the log has given them the disk (rule 4).
func (m *diskClaims) step() {
	m.requests = slices.DeleteFunc(m.requests, func(a *mountRequest) bool {
		l := m.activeGroup(a.Group, a.Serial)
		switch {
		case l == nil:
			m.emit(DiskAnswer{Token: a.Token, Final: true, Why: "the group is being stopped on this node"})
			return true
		case !m.st.FormatEnabled(7):
			m.emit(DiskAnswer{Token: a.Token, OK: true})
			return true
		}
		g := m.st.Group(a.Group)
		switch claimed := g.ClaimedDisk(a.Disk); {
		case claimed == nil:
			m.claim(l, a.Disk)
		case claimed.Waits == "":
			m.emit(DiskAnswer{Token: a.Token, OK: true})
			return true
		default:
			if why := m.st.DiskWaitReason(g); why.Text() != a.lastWhy {
				a.lastWhy = why.Text()
				m.emit(DiskAnswer{Token: a.Token, Why: a.lastWhy})
			}
		}
		return false
	})
}

// claim asks the log for a disk, unless that is under way.
func (m *diskClaims) claim(l *localGroup, d state.Disk) {
	key := l.disksKey()
	same := func(x state.Disk) bool { return x.Resource == d.Resource && slices.Equal(x.Claims, d.Claims) }
	if cmd, ok := m.reports.pendingCmd(key).(state.ClaimDisk); ok && slices.ContainsFunc(cmd.Disks, same) {
		return
	}
	for _, x := range d.Claims {
		key += "/" + x.What
	}
	m.reports.enqueue(key, state.ClaimDisk{Group: l.name, Inc: m.inc, Epoch: l.epoch, Disks: []state.Disk{d}})
}

// dropRequests ends the wait of an operation that has answered.
func (m *diskClaims) dropRequests(e RunDone) {
	m.requests = slices.DeleteFunc(m.requests, func(a *mountRequest) bool { return a.Serial == e.Serial && a.Seq == e.Result.Seq })
}
