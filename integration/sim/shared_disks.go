package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// deviceNameFormats lists the different names under which every node sees the same shared disk. With
// Options.Disks, each group has one such disk.
var deviceNameFormats = []string{
	"/dev/vd%c", "/dev/vg/%c", "/dev/mapper/vg-%c", "/dev/disk/by-id/wwn-%c", "UUID=%c", "LABEL=%c",
}

// diskDeviceName returns the name of a disk in the format with the given index. Disks are numbered from 1.
func diskDeviceName(disk, name int) string {
	return fmt.Sprintf(deviceNameFormats[name%len(deviceNameFormats)], rune('a'+disk-1))
}

// diskNumber returns the number of the shared disk that a resource uses, or 0 if it uses none.
func diskNumber(r state.ResourceConfig) int {
	if r.Device() == "" {
		return 0
	}
	return int(r.Device()[len(r.Device())-1]-'a') + 1
}

// filesystemResource returns the configuration of a file system that mounts device at mount.
func filesystemResource(mount, device string) state.ResourceConfig {
	return state.ResourceConfig{
		ID:         ids.Resource("filesystem:" + mount),
		Monitor:    2 * time.Second,
		Filesystem: &state.FilesystemResource{Mount: mount, Device: device, Type: "ext4"},
	}
}

// pendingClaim is a start or health check of a file system that is waiting for its disk claim.
type pendingClaim struct {
	a    core.Run
	why  string
	then func(why string)
}

// claimDisk asks the core to claim the disk of an operation, as the driver does. It calls then with an empty
// string once the log has assigned the disk, or with the reason for a refusal or timeout.
func (p *process) claimDisk(a core.Run, timeout time.Duration, then func(why string)) {
	p.lastToken++
	t := p.lastToken
	p.claims[t] = &pendingClaim{a, "the log did not take the claim in time", then}
	q := a.Request
	p.step(core.DiskFound{Serial: a.Serial, Seq: q.Seq, Token: t, Group: q.Group, Disk: diskIdentity(a.Resource)})
	p.after(timeout, func() { p.finishDiskClaim(t, false) })
}

// diskIdentity returns the identity of a resource's disk, which is the same on every node.
func diskIdentity(r state.ResourceConfig) state.Disk {
	disk := fmt.Sprint(diskNumber(r))
	return state.Disk{
		Resource: r.ID,
		Device:   r.Device(),
		Claims:   []state.Claim{{What: "file system " + disk}, {What: "disk " + disk, Shared: true}},
	}
}

// identifyDisks reports the identities of a group's disks before the group starts. It randomly omits disks, as
// if they had not appeared yet.
func (p *process) identifyDisks(a core.IdentifyDisks) {
	seen := core.DisksIdentified{Serial: a.Serial, Group: a.Group}
	for _, r := range a.Resources {
		if !p.m.w.chance(20) {
			seen.Disks = append(seen.Disks, diskIdentity(r))
		}
	}
	p.after(p.m.w.randomDuration(0, 10*time.Millisecond), func() { p.step(seen) })
}

func (p *process) finishDiskClaim(token uint64, ok bool) {
	w := p.claims[token]
	if w == nil {
		return
	}
	delete(p.claims, token)
	if ok {
		w.why = ""
	}
	w.then(w.why)
}

func (p *process) handleDiskAnswer(a core.DiskAnswer) {
	if w := p.claims[a.Token]; w != nil {
		w.why = a.Why
		if op := p.ops[opID{w.a.Serial, w.a.Request.Seq}]; op != nil && a.OK {
			op.diskKey = max(w.a.Request.Epoch, a.Key)
			p.checkKeyOrder(op)
		}
	}
	if a.OK || a.Final {
		p.after(0, func() { p.finishDiskClaim(a.Token, a.OK) })
	}
}

// issuedKey is a reservation key that a core has given to an operation, at the given applied index.
type issuedKey struct {
	disk       int
	group      ids.Group
	epoch, key ids.Epoch
	index      uint64
}

// checkKeyOrder checks that the keys of a disk's holders are in the order in which the log has assigned the disk to them.
// That includes keys that are never registered, because a paused holder can register its key at any later time.
func (p *process) checkKeyOrder(op *operation) {
	w, q := p.m.w, op.run.Request
	if q.Op != resources.OpStart || !op.run.Resource.ReservesDisk() {
		return
	}
	k := issuedKey{diskNumber(op.run.Resource), q.Group, q.Epoch, op.diskKey, p.raft.st.Index}
	for _, o := range w.issuedKeys {
		if o.disk == k.disk && o.epoch != k.epoch && (o.key == k.key || (o.index < k.index) != (o.key < k.key)) {
			w.violationf("KEYS OUT OF ORDER: %s has the key %d for disk %d at entry %d, and %s has the key %d at entry %d",
				o.group, o.key, k.disk, o.index, k.group, k.key, k.index)
		}
	}
	w.issuedKeys = append(w.issuedKeys, k)
}

// diskKey returns the reservation key that the core has given to an operation, or 0 if it has not answered the claim.
func (p *process) diskKey(a core.Run) ids.Epoch {
	if op := p.ops[opID{a.Serial, a.Request.Seq}]; op != nil {
		return op.diskKey
	}
	return 0
}

// hasPassedDiskClaim reports whether a start can have got past its disk claim, because it needs none or the log has
// assigned the disk.
func (p *process) hasPassedDiskClaim(a core.Run) bool {
	if diskNumber(a.Resource) == 0 {
		return true
	}
	g := p.raft.st.Group(a.Request.Group)
	if g == nil || a.Resource.ReservesDisk() && p.diskKey(a) == 0 {
		return false
	}
	has := g.ClaimedDisk(diskIdentity(a.Resource))
	return has != nil && has.Waits == ""
}

// checkNotMountedElsewhere reports a violation if the disk of a starting resource is mounted on another node. If the disk
// is already mounted on the same node, the kernel refuses the second mount, and checkNotMountedElsewhere returns the error
// text.
func (w *World) checkNotMountedElsewhere(p *process, a core.Run) string {
	disk := diskNumber(a.Resource)
	for _, m := range w.machines {
		for _, r := range m.runningResources() {
			switch {
			case disk == 0 || !m.isOn() || m.running[r].disk != disk || m == p.m && r == a.Resource.ID:
			case r == drbdMount && (w.hasLapsed(m.running[r].epoch) || w.hasLapsed(a.Request.Epoch)): // Each node has its own copy.
			case m == p.m:
				return fmt.Sprintf("the disk is mounted as %s already", r)
			default:
				w.violationf("ONE DISK ON TWO NODES: %s has it as %s and %s mounts it as %s (%s)",
					m.name, r, p.m.name, a.Resource.ID, a.Resource.Device())
			}
		}
	}
	return ""
}

// runAfterDiskClaim runs do and passes its result to answer, after claiming the resource's disk if the operation
// requires that.
func (p *process) runAfterDiskClaim(a core.Run, do func() string, answer func(err string)) {
	switch {
	case diskNumber(a.Resource) == 0 || a.Request.Op == resources.OpStop || a.Request.Unstarted:
		answer(do())
	case a.Request.Op == resources.OpMonitor:
		// A health check claims a disk that was mounted before claims existed, and runs whatever the outcome.
		p.claimDisk(a, 500*time.Millisecond, func(string) { answer(do()) })
	default:
		p.whenDiskAssigned(a, answer, func() { answer(do()) })
	}
}

// whenDiskAssigned calls then once the log has assigned the resource's disk, or immediately if there is no disk. If
// the claim fails, it calls refused instead.
func (p *process) whenDiskAssigned(a core.Run, refused func(err string), then func()) {
	if diskNumber(a.Resource) == 0 {
		then()
		return
	}
	p.claimDisk(a, a.Request.Timeout/2, func(why string) {
		if why != "" {
			refused(why)
			return
		}
		then()
	})
}

// addSharedDisks gives every group its own shared disk if Options.Disks is set.
func (w *World) addSharedDisks(c *state.Config) {
	if !w.opt.Disks {
		return
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		g.Resources = append(g.Resources, filesystemResource("/srv/"+string(g.Name), diskDeviceName(i+1, i)))
	}
}

// applyRandomDiskReassignment applies a configuration that gives a disk a different group, mount point or device name in a
// single step. It restores the base configuration later.
func (w *World) applyRandomDiskReassignment() {
	if w.ledger.head.Index == 0 {
		return
	}
	c := w.baseConfig()
	i, name := w.rng.IntN(len(c.Groups)), w.rng.IntN(len(deviceNameFormats))
	g, to := &c.Groups[i], &c.Groups[(i+1)%len(c.Groups)]
	last := len(g.Resources) - 1
	disk := diskNumber(g.Resources[last])
	if disk == 0 {
		return // Extra groups have no disk.
	}
	switch w.rng.IntN(4) {
	case 0: // The disk moves to another group.
		g.Resources = slices.Clone(g.Resources[:last])
		to.Resources = append(slices.Clone(to.Resources), filesystemResource("/srv/given", diskDeviceName(disk, name)))
	case 1: // The group and its mount point are renamed.
		g.Resources = append(slices.Clone(g.Resources[:last]), filesystemResource("/srv/renamed", diskDeviceName(disk, name)))
		renameGroup(&c, i, "a"+g.Name)
	case 2: // Two groups exchange their disks and keep their mount points.
		other := len(to.Resources) - 1
		a, b := g.Resources[last].Device(), to.Resources[other].Device()
		if i != (i+1)%len(c.Groups) && b != "" {
			g.Resources[last] = filesystemResource(g.Resources[last].Filesystem.Mount, b)
			to.Resources[other] = filesystemResource(to.Resources[other].Filesystem.Mount, a)
		}
	case 3: // Two groups get the same disk, which validation of the configuration cannot detect.
		to.Resources = append(slices.Clone(to.Resources), filesystemResource("/srv/twice", diskDeviceName(disk, name)))
	}
	w.stats.Remounted++
	w.applyConfig(c)
	w.after(w.randomFaultDuration(), func() { w.applyConfig(w.baseConfig()) })
}

// renameGroup renames the i-th group, updates the constraints that refer to it, and sorts the groups again.
func renameGroup(c *state.Config, i int, name ids.Group) {
	old := c.Groups[i].Name
	c.Groups[i].Name = name
	for k := range c.Groups {
		g := &c.Groups[k]
		for _, list := range [][]ids.Group{g.With, g.Apart, g.After} {
			if at := slices.Index(list, old); at >= 0 {
				list[at] = name
			}
			slices.Sort(list)
		}
	}
	slices.SortFunc(c.Groups, func(a, b state.GroupConfig) int { return cmp.Compare(a.Name, b.Name) })
}
