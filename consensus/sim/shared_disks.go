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

// A shared disk has many names, all of which lead to it on every node; each group of a world with Disks has one.
var deviceNameFormats = []string{
	"/dev/vd%c", "/dev/vg/%c", "/dev/mapper/vg-%c", "/dev/disk/by-id/wwn-%c", "UUID=%c", "LABEL=%c",
}

// deviceName is one of the names of a disk, which are counted from 1.
func deviceName(disk, name int) string {
	return fmt.Sprintf(deviceNameFormats[name%len(deviceNameFormats)], rune('a'+disk-1))
}

// diskNumber is the disk that a name leads to, 0 for what is none.
func diskNumber(r state.ResourceConfig) int {
	if r.Device() == "" {
		return 0
	}
	return int(r.Device()[len(r.Device())-1]-'a') + 1
}

// filesystemResource is the file system of a disk at a mount point.
func filesystemResource(mount, device string) state.ResourceConfig {
	return state.ResourceConfig{
		ID:         ids.Resource("filesystem:" + mount),
		Monitor:    2 * time.Second,
		Filesystem: &state.FilesystemResource{Mount: mount, Device: device, Type: "ext4"},
	}
}

// pendingClaim is a file system that is about to be mounted, or looked at, and asks for its disk.
type pendingClaim struct {
	a    core.Run
	why  string
	then func(why string)
}

// claimDisk asks for the disk of an operation, as the driver does. then gets "" once the log has given it, or why it has
// not.
func (p *process) claimDisk(a core.Run, timeout time.Duration, then func(why string)) {
	p.lastToken++
	t := p.lastToken
	p.claims[t] = &pendingClaim{a, "the log did not take the claim in time", then}
	q := a.Request
	p.step(core.DiskFound{Serial: a.Serial, Seq: q.Seq, Token: t, Group: q.Group, Disk: diskIdentity(a.Resource)})
	p.after(timeout, func() { p.finishClaim(t, false) })
}

// diskIdentity is what every node finds the device of a resource to be.
func diskIdentity(r state.ResourceConfig) state.Disk {
	disk := fmt.Sprint(diskNumber(r))
	return state.Disk{
		Resource: r.ID,
		Device:   r.Device(),
		Claims:   []state.Claim{{What: "file system " + disk}, {What: "disk " + disk, Shared: true}},
	}
}

// identifyDisks finds the disks of a group before it starts; now and then one is not there yet.
func (p *process) identifyDisks(a core.IdentifyDisks) {
	seen := core.DisksIdentified{Serial: a.Serial, Group: a.Group}
	for _, r := range a.Resources {
		if !p.m.w.chance(20) {
			seen.Disks = append(seen.Disks, diskIdentity(r))
		}
	}
	p.after(p.m.w.randomDuration(0, 10*time.Millisecond), func() { p.step(seen) })
}

func (p *process) finishClaim(token uint64, ok bool) {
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
	}
	if a.OK || a.Final {
		p.after(0, func() { p.finishClaim(a.Token, a.OK) })
	}
}

// mayMount reports whether a start can have got past the claim of its disk.
func (p *process) mayMount(a core.Run) bool {
	if diskNumber(a.Resource) == 0 || !p.raft.st.FormatEnabled(7) {
		return true
	}
	g := p.raft.st.Group(a.Request.Group)
	if g == nil {
		return false
	}
	has := g.ClaimedDisk(diskIdentity(a.Resource))
	return has != nil && has.Waits == ""
}

// checkMounted finds a disk that is mounted on two nodes. On one node the kernel refuses the second mount.
func (w *World) checkMounted(p *process, a core.Run) string {
	disk := diskNumber(a.Resource)
	for _, m := range w.machines {
		for _, r := range m.runningResources() {
			switch {
			case disk == 0 || !m.isOn() || m.running[r].disk != disk || m == p.m && r == a.Resource.ID:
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

// withDisk runs an operation of a resource once its disk was asked for.
func (p *process) withDisk(a core.Run, do func() string, answer func(err string)) {
	switch {
	case diskNumber(a.Resource) == 0 || a.Request.Op == resources.OpStop:
		answer(do())
	case a.Request.Op == resources.OpMonitor: // it tells of a disk that was mounted before that was asked for
		p.claimDisk(a, 500*time.Millisecond, func(string) { answer(do()) })
	default:
		p.withClaim(a, answer, func() { answer(do()) })
	}
}

// withClaim goes on with a start once the log has given it the disk, if it has one.
func (p *process) withClaim(a core.Run, refused func(err string), then func()) {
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

// addSharedDisks gives every group a disk of its own, by one of its names.
func (w *World) addSharedDisks(c *state.Config) {
	if !w.opt.Disks {
		return
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		g.Resources = append(g.Resources, filesystemResource("/srv/"+string(g.Name), deviceName(i+1, i)))
	}
}

// areAllMountsClaimed reports whether disks may change hands: each was mounted since claims count, or has been claimed after
// that.
func (w *World) areAllMountsClaimed() bool {
	st := w.ledger.head
	for _, m := range w.machines {
		for _, r := range m.runningResources() {
			run := m.running[r]
			claimed := func(d state.Disk) bool { return d.Resource == r && d.Waits == "" }
			if g := st.Group(run.group); run.disk != 0 && !run.claimsEnabled && (g == nil || !slices.ContainsFunc(g.Disks, claimed)) {
				return false
			}
		}
	}
	return st.FormatEnabled(7)
}

// reassignDisks puts a cluster file into force that gives disks to other groups, mount points and names: what one apply can
// do.
func (w *World) reassignDisks() {
	if !w.areAllMountsClaimed() {
		return
	}
	c := w.baseConfig()
	i, name := w.rng.IntN(len(c.Groups)), w.rng.IntN(len(deviceNameFormats))
	g, to := &c.Groups[i], &c.Groups[(i+1)%len(c.Groups)]
	last := len(g.Resources) - 1
	disk := diskNumber(g.Resources[last])
	if disk == 0 {
		return // the world has groups without one
	}
	switch w.rng.IntN(4) {
	case 0: // it goes to another group
		g.Resources = slices.Clone(g.Resources[:last])
		to.Resources = append(slices.Clone(to.Resources), filesystemResource("/srv/given", deviceName(disk, name)))
	case 1: // the group is renamed, and its mount point with it
		g.Resources = append(slices.Clone(g.Resources[:last]), filesystemResource("/srv/renamed", deviceName(disk, name)))
		renameGroup(&c, i, "a"+g.Name)
	case 2: // two groups exchange their disks, each keeping its mount point
		other := len(to.Resources) - 1
		a, b := g.Resources[last].Device(), to.Resources[other].Device()
		if i != (i+1)%len(c.Groups) && b != "" {
			g.Resources[last] = filesystemResource(g.Resources[last].Filesystem.Mount, b)
			to.Resources[other] = filesystemResource(to.Resources[other].Filesystem.Mount, a)
		}
	case 3: // two groups are to have it, which no check of the file can see
		to.Resources = append(slices.Clone(to.Resources), filesystemResource("/srv/twice", deviceName(disk, name)))
	}
	w.stats.Remounted++
	w.applyConfig(c)
	w.after(w.randomFaultDuration(), func() { w.applyConfig(w.baseConfig()) })
}

// renameGroup gives a group another name, also where others speak of it.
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
