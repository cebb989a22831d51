package core

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// DiskFound reports the identity of a device that a resource operation is about to mount, or has mounted. The
// operation must not mount the device until a DiskAnswer with the same Token allows it.
type DiskFound struct {
	Serial uint64 // from the Run; Seq is the sequence number of its request
	Seq    uint64
	Token  uint64
	Group  ids.Group
	Disk   state.Disk
}

// DiskAnswer answers a DiskFound. If OK is true, the log has assigned the disk to the group's owner. If Final
// is true, the request is denied because the group is to stop. If neither is set, Why explains what the request
// is waiting for, and another answer follows.
type DiskAnswer struct {
	Token uint64
	OK    bool
	Final bool
	Why   string
	// Key is the log index from which to derive the key of a reserved disk, or 0 if the epoch applies.
	Key ids.Epoch
}

func (DiskFound) event()   {}
func (DiskAnswer) action() {}

// IdentifyDisks asks the caller to identify the devices of a group that has just been granted, as far as they
// are present. It runs while the owner waits for its lease, so that the log has assigned the disks by the time
// the start needs them. At most one DisksIdentified answers it.
type IdentifyDisks struct {
	Serial    uint64
	Group     ids.Group
	Resources []state.ResourceConfig
}

// DisksIdentified answers an IdentifyDisks, from which Serial and Group are copied.
type DisksIdentified struct {
	Serial uint64
	Group  ids.Group
	Disks  []state.Disk
}

func (DisksIdentified) event() {}
func (IdentifyDisks) action()  {}

// mountRequest is a DiskFound that is waiting for its final answer.
type mountRequest struct {
	DiskFound
	lastWhy string // the reason for waiting that was last sent
}

// diskClaims has the log assign a disk to this node's group before the disk is mounted (rule 4).
type diskClaims struct {
	*shared
	reports     *reportQueue
	activeGroup func(ids.Group, uint64) *localGroup
	groupInLog  func(*localGroup) *state.Group
	record      func()          // requests a Record, which precedes all later actions
	requests    []*mountRequest // operations that are waiting to mount a disk
	history     diskHistory
}

func (m *diskClaims) handleDiskFound(e DiskFound) {
	m.requests = append(m.requests, &mountRequest{DiskFound: e})
}

// requestDiskIdentities requests the identities of the disks of a group that has just been granted.
func (m *diskClaims) requestDiskIdentities(l *localGroup) {
	var list []state.ResourceConfig
	for _, r := range l.held {
		if r.Device() != "" {
			list = append(list, r)
		}
	}
	if len(list) == 0 {
		return
	}
	if l.serial == 0 {
		l.serial = m.nextID()
	}
	m.emit(IdentifyDisks{Serial: l.serial, Group: l.name, Resources: list})
}

// handleDisksIdentified claims all disks of a group in a single entry.
func (m *diskClaims) handleDisksIdentified(e DisksIdentified) {
	if l := m.activeGroup(e.Group, e.Serial); l != nil && len(e.Disks) > 0 {
		m.reports.enqueue(l.diskClaimReportKey(), state.ClaimDisk{Group: e.Group, Inc: m.inc, Epoch: l.epoch, Disks: e.Disks})
	}
}

// diskClaimReportKey returns the key of the report that claims all disks of the group under its epoch.
func (l *localGroup) diskClaimReportKey() string { return fmt.Sprintf("disks/%s/%d", l.name, l.epoch) }

// step claims the disks of the pending mount requests, and allows each mount once the log has assigned its disk
// (rule 4).
func (m *diskClaims) step() {
	m.requests = slices.DeleteFunc(m.requests, func(a *mountRequest) bool {
		l := m.activeGroup(a.Group, a.Serial)
		switch {
		case l == nil:
			m.emit(DiskAnswer{Token: a.Token, Final: true, Why: "the group is being stopped on this node"})
			return true
		}
		g := m.groupInLog(l)
		switch claimed := g.ClaimedDisk(a.Disk); {
		case claimed == nil:
			m.claim(l, a.Disk)
		case claimed.Waits == "":
			key := m.chooseKey(l, g, a.Disk)
			m.emit(DiskAnswer{Token: a.Token, OK: true, Key: key})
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

// claim reports a claim for one disk, unless a pending report already includes it.
func (m *diskClaims) claim(l *localGroup, d state.Disk) {
	key := l.diskClaimReportKey()
	same := func(x state.Disk) bool { return x.Resource == d.Resource && slices.Equal(x.Claims, d.Claims) }
	if cmd, ok := m.reports.pendingCmd(key).(state.ClaimDisk); ok && slices.ContainsFunc(cmd.Disks, same) {
		return
	}
	for _, x := range d.Claims {
		key += "/" + x.What
	}
	m.reports.enqueue(key, state.ClaimDisk{Group: l.name, Inc: m.inc, Epoch: l.epoch, Disks: []state.Disk{d}})
}

// dropRequests discards the mount requests of an operation that has finished.
func (m *diskClaims) dropRequests(e RunDone) {
	m.requests = slices.DeleteFunc(m.requests, func(a *mountRequest) bool { return a.Serial == e.Serial && a.Seq == e.Result.Seq })
}
