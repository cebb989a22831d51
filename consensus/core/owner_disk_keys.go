package core

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// DiskKey is the log index from which an owner derives its reservation key for a disk. See "Disk reservations" in
// consensus/DESIGN.md.
type DiskKey struct {
	Disk state.Disk `json:"disk"`
	Key  ids.Epoch  `json:"key"`
}

// groupClaim is a group's claim on one name of a disk.
type groupClaim struct {
	group ids.Group
	what  string
}

// diskHistory holds what this process has seen of disks that changed hands. The state records only the current holders.
type diskHistory struct {
	// releasedAt is the log index by which each claim had ended.
	releasedAt map[groupClaim]uint64
	// restoredAt is the index of the newest snapshot, up to which this process may have missed releases.
	restoredAt uint64
}

// recordDiskReleases records the disks that the entries since the state before have freed.
func (o *owner) recordDiskReleases(before *state.State) { o.disks.recordReleases(before) }

func (m *diskClaims) recordReleases(before *state.State) { m.history.recordReleases(before, &m.st) }

// recordSnapshot records that the current state has come from a snapshot.
func (o *owner) recordSnapshot() { o.disks.recordSnapshot() }

func (m *diskClaims) recordSnapshot() { m.history.restoredAt = m.st.Index }

// recordReleases records the claims that are assigned in before, but no longer in after.
func (h *diskHistory) recordReleases(before, after *state.State) {
	if state.Untouched(before.Groups, after.Groups) {
		return
	}
	known := len(h.releasedAt)
	for i := range before.Groups {
		old := &before.Groups[i]
		for _, d := range old.Disks {
			if g := after.Group(old.Name); d.Waits != "" || g != nil && g.Epoch == old.Epoch && g.ClaimedDisk(d) != nil {
				continue
			}
			for _, c := range d.Claims {
				h.releasedAt[groupClaim{old.Name, c.What}] = after.Index
			}
		}
	}
	if len(h.releasedAt) > known {
		h.prune(after)
	}
}

// prune discards the releases that precede every current grant, and therefore every key.
func (h *diskHistory) prune(s *state.State) {
	oldest := s.Index
	for i := range s.Groups {
		if e := s.Groups[i].Epoch; e != 0 {
			oldest = min(oldest, uint64(e))
		}
	}
	maps.DeleteFunc(h.releasedAt, func(_ groupClaim, at uint64) bool { return at <= oldest })
}

// wasHeldByOtherSince reports whether a group other than g is known to have had disk d after the given index.
func (h *diskHistory) wasHeldByOtherSince(g ids.Group, d state.Disk, since ids.Epoch) bool {
	for c, at := range h.releasedAt {
		if c.group != g && at > uint64(since) && hasName(d, c.what) {
			return true
		}
	}
	return false
}

func hasName(d state.Disk, what string) bool {
	return slices.ContainsFunc(d.Claims, func(c state.Claim) bool { return c.What == what })
}

// isSameDevice reports whether a and b are the same device of the same resource.
func isSameDevice(a, b state.Disk) bool { return a.Resource == b.Resource && a.Device == b.Device }

// reservedDevices returns the devices, without their claims, that the resources in list reserve.
func reservedDevices(list []state.ResourceConfig) (out []state.Disk) {
	for i := range list {
		if r := &list[i]; r.ReservesDisk() {
			out = append(out, state.Disk{Resource: r.ID, Device: r.Device()})
		}
	}
	return out
}

// reserves reports whether one of the resources that the group may be running reserves disk d.
func (l *localGroup) reserves(d state.Disk) bool {
	isD := func(x state.Disk) bool { return isSameDevice(x, d) }
	return slices.ContainsFunc(reservedDevices(l.held), isD) || slices.ContainsFunc(reservedDevices(l.dropped), isD)
}

// recordedDiskKeys returns the keys that the process which wrote e was using. A version that records no keys uses the
// epoch for every disk.
func recordedDiskKeys(e RunEntry) []DiskKey {
	keys := e.DiskKeys
	if keys == nil {
		for _, d := range reservedDevices(e.Held) {
			keys = append(keys, DiskKey{d, e.Epoch})
		}
	}
	return keys
}

// diskKeysToRecord returns the value of RunEntry.DiskKeys for the group.
func (l *localGroup) diskKeysToRecord() []DiskKey {
	if len(l.diskKeys) == 0 && len(reservedDevices(l.held)) > 0 {
		return []DiskKey{}
	}
	return l.diskKeys
}

// keyInUse returns the key that the group has already chosen for disk d, or 0. File systems on the same disk share a
// key, because a machine has only one registration with it.
func (l *localGroup) keyInUse(g *state.Group, d state.Disk) (key ids.Epoch) {
	for _, k := range l.diskKeys {
		if len(k.Disk.Claims) == 0 && g.FindAdded(k.Disk.Resource) != nil {
			continue // An older version has failed to mount this disk, possibly because the epoch was too low.
		}
		if isSameDevice(k.Disk, d) || slices.ContainsFunc(d.Claims, func(c state.Claim) bool { return hasName(k.Disk, c.What) }) {
			key = max(key, k.Key)
		}
	}
	return key
}

// chooseKey returns the key for disk d, which the log has assigned to the group, or 0 if the disk is not reserved. The
// key outranks that of every earlier holder, and every later holder's key will outrank it.
//
// The applied index always has that property. The epoch is preferred wherever it has it too, because older versions
// know no other key, and could not adopt the mount after a downgrade.
func (m *diskClaims) chooseKey(l *localGroup, g *state.Group, d state.Disk) ids.Epoch {
	if !l.reserves(d) {
		return 0
	}
	key := l.keyInUse(g, d)
	if key == 0 && uint64(l.epoch) > max(m.inc.Gen, m.history.restoredAt) { // This process has seen every entry since the grant.
		key = l.epoch
	}
	if key == 0 || m.history.wasHeldByOtherSince(l.name, d, key) {
		key = ids.Epoch(m.st.Index)
	}
	isKnown := func(k DiskKey) bool { return isSameDevice(k.Disk, d) }
	if i := slices.IndexFunc(l.diskKeys, isKnown); i < 0 || l.diskKeys[i].Key != key || !slices.Equal(l.diskKeys[i].Disk.Claims, d.Claims) {
		l.diskKeys = append(slices.DeleteFunc(slices.Clone(l.diskKeys), isKnown), DiskKey{d, key})
		m.record()
	}
	return key
}

// forgetDroppedKeys discards the keys of the disks that the group no longer has. It must precede the report that frees
// those disks, because another group may hold them while this node is not watching the log.
func (m *diskClaims) forgetDroppedKeys(l *localGroup) {
	if isDropped := func(k DiskKey) bool { return !l.reserves(k.Disk) }; slices.ContainsFunc(l.diskKeys, isDropped) {
		l.diskKeys = slices.DeleteFunc(slices.Clone(l.diskKeys), isDropped)
		m.record()
	}
}
