package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/internal/blockdev"
	"github.com/picket-ha/picket/resources/kind"
)

// volumeGroup is a resource that activates all logical volumes of an LVM volume group.
type volumeGroup struct {
	name        string
	disks       []string // see state.ResourceConfig.CoveringDisks
	log         *slog.Logger
	starting    marker // set while a start is incomplete
	started     marker // set from a successful start until the next stop
	ops, checks *blockdev.Runner
	queries     *blockdev.Runner // for checkBriefly
}

// A marker is the path of a file that keeps a flag across restarts of the daemon. The empty marker is never set.
type marker string

func (m marker) set() error {
	if m == "" {
		return nil
	}
	return errors.Join(os.MkdirAll(filepath.Dir(string(m)), 0o700), os.WriteFile(string(m), nil, 0o600))
}

func (m marker) isSet() bool {
	_, err := os.Stat(string(m))
	return err == nil
}

func (m marker) clear() { _ = os.Remove(string(m)) }

func newVolumeGroup(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
	var o volumeGroupOptions
	if err := c.Other.DecodeOptions(&o); err != nil {
		return nil, err
	}
	if !namePattern.MatchString(o.Name) { // Without a name, LVM would act on every volume group.
		return nil, fmt.Errorf("%.80q is not the name of a volume group", o.Name)
	}
	g := &volumeGroup{
		name: o.Name, disks: c.CoveringDisks(), log: cmp.Or(on.Log, slog.Default()),
		ops: blockdev.NewRunner(), checks: blockdev.NewRunner(), queries: blockdev.NewRunner(),
	}
	if on.RunDir != "" {
		g.starting = marker(filepath.Join(on.RunDir, "lvm-starting", o.Name))
		g.started = marker(filepath.Join(on.RunDir, "lvm-started", o.Name))
	}
	if before, ok := on.Previous.(*volumeGroup); ok {
		g.ops, g.checks, g.queries = before.ops, before.checks, before.queries
	}
	return g, nil
}

func (g *volumeGroup) Describe() string { return "volume group " + g.name }

// Least implements resources.TimeoutAdvisor, with the timeouts of the agent LVM-activate.
func (g *volumeGroup) Least(context.Context) (start, stop time.Duration, err error) {
	return 90 * time.Second, 90 * time.Second, nil
}

func (g *volumeGroup) Start(ctx context.Context, _ ids.Epoch, adopt bool) error {
	return g.ops.Run(ctx, "activation of "+g.name, func(ctx context.Context) error {
		err := g.start(ctx, adopt)
		if err == nil {
			_ = g.started.set() // It only suppresses a warning.
		}
		return err
	})
}

func (g *volumeGroup) start(ctx context.Context, adopt bool) error {
	active, err := g.activeVolumes()
	if err != nil {
		return err
	}
	if err := blockdev.CheckCovered(g.disks, true); err != nil {
		return err
	}
	if adopt && len(active) > 0 && !g.starting.isSet() {
		return g.checkActive()
	}
	if err := g.starting.set(); err != nil {
		return err
	}
	if err := g.activate(ctx, active); err != nil {
		return err
	}
	g.starting.clear() // A leftover only makes an adoption repeat the start.
	return g.checkActive()
}

// activate activates all volumes. It first removes the active ones that are idle, because another node may have changed them,
// and a reload would keep the old state of a thin pool.
func (g *volumeGroup) activate(ctx context.Context, active []blockdev.Device) error {
	_ = retryBriefly(ctx, func() error { return checkUnused(active) }) // udev may be probing them.
	used, idle := blockdev.SplitByUse(active)
	if err := removeVolumes(idle); err != nil {
		return err
	}
	g.ops.SetStep("running lvm")
	meta, toAdd, err := g.readWholeMetadata(ctx)
	if err == nil && len(toAdd) > 0 {
		g.log.Info("adding the reserved disks to LVM's devices file", "devices", toAdd)
		if err = addToDevicesFile(ctx, toAdd); err == nil {
			meta, err = readMetadata(ctx, g.name, "")
		}
	}
	if err != nil {
		return err
	}
	if err := errors.Join(g.checkDevices(meta), g.checkWritable(ctx, blockdev.ByPaths(meta.devices))); err != nil {
		return err
	}
	if err := g.checkUsedVolumes(ctx, meta, used); err != nil {
		return err
	}
	if len(used) > 0 {
		g.log.Warn("some volumes are already in use and are now managed by picket; make sure that nothing else activates them",
			"code", reason.ResourceAlreadyActive, "volumes", fmt.Sprint(used))
	}
	// A node that refuses the layout has the reservation, so it also needs the system ID for the administrator's repair.
	if err := g.takeOver(ctx, meta); err != nil {
		return err
	}
	if err := g.checkLayouts(meta); err != nil { // Activating a mirror already writes to it.
		return fmt.Errorf("%w; see 'Repair a refused layout' in docs/how-to/shared-storage.md", err)
	}
	if len(used) > 0 { // An activation does not reload the volumes that are active.
		if _, err := blockdev.RunLVM(ctx, "", "vgchange", "--refresh", g.name); err != nil {
			return err
		}
	}
	_, err = blockdev.RunLVM(ctx, "", "vgchange", "--activate", "y", "--activationmode", "complete", g.name)
	return err
}

// checkUsedVolumes returns an error if a start cannot safely continue with the volumes that are already in use.
func (g *volumeGroup) checkUsedVolumes(ctx context.Context, meta metadata, used []blockdev.Device) error {
	i := slices.IndexFunc(used, blockdev.Device.MayCacheMetadata)
	if i >= 0 && g.mayHaveRunElsewhere(ctx, meta) {
		return fmt.Errorf("%s is already in use, and is outdated if another node has changed it: "+
			"stop whatever uses the volumes and run 'vgchange -an %s', or reboot the node", used[i], g.name)
	}
	return nil
}

// mayHaveRunElsewhere reports whether another node may have been the last to start the volume group, judging by what takeOver leaves behind.
func (g *volumeGroup) mayHaveRunElsewhere(ctx context.Context, meta metadata) bool {
	switch {
	case g.disks != nil: // A disk that is in use starts only if this node has never lost it.
		return false
	case meta.systemID != "":
		own, _ := readSystemID(ctx)
		return own != meta.systemID
	}
	return meta.autoactivation != autoactivationOn
}

// takeOver gives the volume group this node's system ID if it has one, and keeps all nodes from activating it at boot.
func (g *volumeGroup) takeOver(ctx context.Context, meta metadata) error {
	if meta.systemID != "" {
		own, err := readSystemID(ctx)
		if err != nil {
			return err
		}
		if own != meta.systemID {
			allow := fmt.Sprintf("local/extra_system_ids=[%q]", meta.systemID)
			if _, err := blockdev.RunLVM(ctx, allow, "vgchange", "--yes", "--systemid", own, g.name); err != nil {
				return err
			}
		}
	}
	if meta.autoactivation != autoactivationOn {
		return nil
	}
	_, err := blockdev.RunLVM(ctx, "", "vgchange", "--setautoactivation", "n", g.name)
	return err
}

// checkDevices returns an error if a physical volume is missing, or holds data that the reserved disks should cover.
func (g *volumeGroup) checkDevices(meta metadata) error {
	switch {
	case meta.partial:
		return fmt.Errorf("a physical volume of %s is missing on this node: attach the disk and, if this node has an LVM devices file, "+
			"run 'lvmdevices --adddev DISK'; only if no node has the disk any longer, see --removemissing in vgreduce(8)", g.name)
	case meta.shared:
		return fmt.Errorf("volume group %s needs a lock manager, which picket does not provide: see 'changing a shared VG to a local VG' in lvmlockd(8)", g.name)
	case g.disks == nil:
		return nil
	}
	cover, err := blockdev.FindCover(g.disks)
	if err != nil {
		return err
	}
	for _, path := range meta.devices {
		dev, err := blockdev.ByPath(path)
		if err == nil {
			err = cover.Check(dev)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (g *volumeGroup) checkLayouts(meta metadata) error {
	cover, err := blockdev.FindCover(g.disks)
	if err != nil || g.disks == nil {
		return err
	}
	for _, s := range meta.segments {
		if err := cover.CheckLayout(g.name+"/"+s.volume, s.layout); err != nil {
			return err
		}
	}
	return nil
}

// checkWritable detects the reservation of another group, or of an entry that has been removed. An activation alone would succeed on such a disk.
func (g *volumeGroup) checkWritable(ctx context.Context, devices []blockdev.Device) error {
	if g.disks != nil {
		return nil
	}
	return checkBriefly(ctx, g.queries, func() error { return blockdev.CheckWritable(devices...) })
}

func checkUnused(volumes []blockdev.Device) error {
	for _, d := range volumes {
		if err := d.CheckUnused(); err != nil {
			return err
		}
	}
	return nil
}

// removeVolumes removes nothing while any volume is in use, because an origin that outlived its snapshot would corrupt it.
func removeVolumes(volumes []blockdev.Device) error {
	if err := checkUnused(volumes); err != nil {
		return err
	}
	for _, d := range volumes {
		if err := d.RemoveVolumes(); err != nil {
			return err
		}
	}
	return nil
}

var errSystemGroup = errors.New("the volume group holds this node's operating system: name a volume group on the shared disks")

// activeVolumes returns the volumes that the kernel has, or errSystemGroup.
func (g *volumeGroup) activeVolumes() ([]blockdev.Device, error) {
	active, err := blockdev.Volumes(g.name)
	if err != nil || len(active) == 0 {
		return nil, err
	}
	for _, dir := range []string{"/", "/usr", "/var"} {
		number, err := filesystem.DeviceNumberOf(dir)
		if err == nil && slices.ContainsFunc(active, func(d blockdev.Device) bool { return d.Number() == number }) {
			return nil, errSystemGroup
		}
	}
	return active, nil
}

// Monitor asks only the kernel and the group's disks. LVM's commands scan all disks, and would hang on one that has nothing to do with the group.
func (g *volumeGroup) Monitor(ctx context.Context) error {
	return g.checks.Run(ctx, "health check of "+g.name, func(ctx context.Context) error {
		if err := g.checkActive(); err != nil {
			return err
		}
		active, _ := blockdev.Volumes(g.name) // checkActive reports a lasting error.
		if err := blockdev.CheckIO(active...); err != nil {
			return err
		}
		return g.checkWritable(ctx, active)
	})
}

func (g *volumeGroup) checkActive() error {
	active, err := blockdev.Volumes(g.name)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	case len(active) == 0:
		return fmt.Errorf("no volume of %s is active: run 'lvs %[1]s', and check volume_list in lvm.conf", g.name)
	case g.disks == nil:
		return nil
	}
	return blockdev.CheckCovered(g.disks, false, active...)
}

func (g *volumeGroup) Stop(ctx context.Context) error {
	return g.ops.Run(ctx, "deactivation of "+g.name, g.stop)
}

// maxDeactivation is how long a stop waits for LVM before it removes the volumes itself.
const maxDeactivation = 15 * time.Second

func (g *volumeGroup) stop(ctx context.Context) error {
	g.started.clear()
	active, err := g.activeVolumes()
	if errors.Is(err, errSystemGroup) {
		return nil // The start has refused it, and a failed stop would get the node fenced.
	}
	if len(active) == 0 {
		return err
	}
	// LVM also ends the monitoring by dmeventd. It fails if the disks are gone or another node has changed the system ID, so
	// only the kernel's answer counts.
	g.ops.SetStep("running lvm")
	lvmCtx, cancel := context.WithTimeout(ctx, maxDeactivation)
	defer cancel()
	_, _ = blockdev.RunLVM(lvmCtx, "", "vgchange", "--activate", "n", g.name)
	g.ops.SetStep("removing the volumes")
	active, err = blockdev.Volumes(g.name)
	if err != nil {
		return err
	}
	return removeVolumes(active)
}

// Examine implements resources.Examiner.
func (g *volumeGroup) Examine(ctx context.Context) *resources.Obstacle {
	active, err := g.activeVolumes()
	if errors.Is(err, errSystemGroup) {
		return &resources.Obstacle{Text: err.Error(), Sure: true, Invalid: true}
	}
	if o := (filesystem.Storage{VolumeGroup: g.name}).ExamineBootMounts(ctx); o != nil {
		return o
	}
	meta, _, err := g.readWholeMetadata(ctx)
	switch {
	case errors.Is(err, blockdev.ErrNoLVM):
		return &resources.Obstacle{Text: err.Error(), Sure: true, Absent: true, Uninstalled: true}
	case err != nil:
		return &resources.Obstacle{Text: err.Error(), Absent: true}
	}
	if err := cmp.Or(g.checkDevices(meta), g.checkLayouts(meta)); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	if meta.systemID != "" {
		if _, err := readSystemID(ctx); err != nil {
			return &resources.Obstacle{Text: err.Error(), Sure: errors.Is(err, errNoSystemID)}
		}
	}
	if !g.started.isSet() {
		used, _ := blockdev.SplitByUse(active)
		if err := g.checkUsedVolumes(ctx, meta, used); err != nil {
			return &resources.Obstacle{Text: err.Error() + "; a volume that stays open also makes the stop fail, which can get the node fenced"}
		}
	}
	if meta.systemID == "" && meta.autoactivation == autoactivationUnsupported && mayAutoactivate(readAutoactivationList(ctx), g.name) {
		// A start reloads plain volumes. Any other layout writes its own metadata as soon as it is active.
		isStateful := func(s segment) bool { return s.layout != "linear" && s.layout != "striped" }
		return &resources.Obstacle{Works: true, TwoNodes: true, Unsafe: ctx.Err() == nil && slices.ContainsFunc(meta.segments, isStateful),
			Text: "this version of LVM may activate " + g.name + " on every node at boot: exclude it with auto_activation_volume_list in lvm.conf"}
	}
	if slices.ContainsFunc(meta.segments, func(s segment) bool { return s.layout == "mirror" || strings.HasPrefix(s.layout, "raid") }) {
		return &resources.Obstacle{Works: true, Text: "volume group " + g.name + " has redundant volumes, but does not start while a disk is missing: " +
			"to allow that, use the agent LVM-activate"}
	}
	return nil
}
