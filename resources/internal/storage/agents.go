package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/internal/blockdev"
)

const logicalUnitAgent = "iSCSILogicalUnit"

// dataParams maps the stock agents that serve storage to the parameter that names their data.
var dataParams = map[string]string{logicalUnitAgent: "path", "exportfs": "directory", "nfsserver": "nfs_shared_infodir"}

func param(o *state.OCFResource, name string) state.Param {
	i := slices.IndexFunc(o.Params, func(p state.Param) bool { return p.Name == name })
	if i < 0 {
		return state.Param{}
	}
	return o.Params[i]
}

// dataPaths returns the devices or directories in which an agent keeps its data. exportfs accepts several.
func dataPaths(o *state.OCFResource) []string {
	return strings.Fields(param(o, dataParams[o.Agent]).Value)
}

// CanCover reports whether nodes can verify that resource c keeps its data on reserved disks. before lists the resources that
// precede c in its group. The error describes a setting with which those disks would not protect the data.
func CanCover(c state.ResourceConfig, before []state.ResourceConfig) (bool, error) {
	switch {
	case c.Filesystem != nil:
		return true, filesystem.CheckCoverable(c.Filesystem.Type, c.Filesystem.Options)
	case c.OCF == nil || c.OCF.Provider != "heartbeat":
		return c.IsStorage(), nil
	case c.OCF.Agent == "iSCSITarget": // A target has no data apart from its logical units.
		return true, nil
	case c.OCF.Agent == logicalUnitAgent:
		return true, checkLogicalUnit(c.OCF)
	}
	dirs := dataPaths(c.OCF)
	for _, dir := range dirs {
		contains := func(r state.ResourceConfig) bool {
			return r.Filesystem != nil && strings.HasPrefix(path.Clean(dir)+"/", r.Filesystem.Mount+"/")
		}
		fsid := param(c.OCF, "fsid").Value
		switch {
		case slices.ContainsFunc(before, contains):
		case len(dirs) == 1 && (fsid == "0" || fsid == "root"): // The root of an NFSv4 tree usually holds only mount points.
			return false, nil
		default:
			return true, clusterfile.NewValueError("list the file system that contains it first, or remove 'proof' from the group",
				"the directory %.80q is not on a file system of the group, so the group's disks do not protect it", dir)
		}
	}
	return len(dirs) > 0, nil
}

// checkLogicalUnit accepts only the kernel's block backstore, which passes every write on before it acknowledges it.
func checkLogicalUnit(o *state.OCFResource) error {
	backstore, paths := param(o, "liot_bstype"), dataPaths(o)
	if param(o, "implementation").Value != "lio-t" || backstore.Name != "" && backstore.Value != "block" ||
		len(paths) != 1 || !strings.HasPrefix(paths[0], "/dev/") {
		return clusterfile.NewValueError("set 'implementation' to lio-t and 'path' to a block device, and remove 'liot_bstype'",
			"this logical unit may cache writes, so a former active node could acknowledge writes that the disks reject")
	}
	return nil
}

// AgentCoverage verifies that the data of one OCF resource is on the disks that its group reserves.
type AgentCoverage struct {
	config state.ResourceConfig
	checks *blockdev.Runner
}

// NewAgentCoverage returns the AgentCoverage of c, or nil if there is nothing to verify or the resource does that itself.
func NewAgentCoverage(c state.ResourceConfig) *AgentCoverage {
	if c.OCF == nil || c.CoveringDisks() == nil && c.OCF.Agent != logicalUnitAgent {
		return nil
	}
	return &AgentCoverage{c, blockdev.NewRunner()}
}

// CheckStart must precede each start of the resource. The receiver may be nil.
func (a *AgentCoverage) CheckStart(ctx context.Context, adopt bool) error {
	if a == nil || adopt && a.config.Disks == nil {
		return nil
	}
	return a.Check(ctx, true)
}

// Check must precede each health check of the resource. The receiver may be nil.
func (a *AgentCoverage) Check(ctx context.Context, starting bool) error {
	if a == nil {
		return nil
	}
	if a.config.Disks == nil { // The agent notices neither a failed disk nor the reservation of another machine.
		return checkBriefly(ctx, a.checks, func() error {
			devices := blockdev.ByPaths(dataPaths(a.config.OCF))
			if err := blockdev.CheckIO(devices...); err != nil {
				return err
			}
			return blockdev.CheckWritable(devices...)
		})
	}
	return a.checks.Run(ctx, "check of the group's disks", func(context.Context) error {
		for _, p := range dataPaths(a.config.OCF) {
			dev, err := a.findDevice(p)
			if err == nil {
				err = blockdev.CheckCovered(a.config.CoveringDisks(), starting, dev)
			}
			if err != nil {
				return fmt.Errorf("the group's disks do not protect %s: %w", p, err)
			}
		}
		return nil
	})
}

// Examine checks a logical unit whose device already exists. The receiver may be nil.
func (a *AgentCoverage) Examine(ctx context.Context) *resources.Obstacle {
	if a == nil || a.config.Disks == nil || a.config.OCF.Agent != logicalUnitAgent {
		return nil
	}
	err := a.Check(ctx, false)
	if ctx.Err() != nil || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return blockdev.Obstacle(err)
}

func (a *AgentCoverage) findDevice(p string) (blockdev.Device, error) {
	if a.config.OCF.Agent == logicalUnitAgent {
		return blockdev.ByPath(p)
	}
	number, err := filesystem.DeviceNumberOf(p)
	if err != nil {
		return "", err
	}
	return blockdev.ByNumber(number)
}

// ExamineAgentBootMounts returns an obstacle if c is a stock agent that uses a shared disk, and this machine mounts that disk at boot.
func ExamineAgentBootMounts(ctx context.Context, c state.ResourceConfig) *resources.Obstacle {
	if s := agentStorage(c); s != (filesystem.Storage{}) {
		return s.ExamineBootMounts(ctx)
	}
	return nil
}

// agentStorage returns the block storage that a stock agent gives to one node at a time.
func agentStorage(c state.ResourceConfig) filesystem.Storage {
	if c.OCF == nil || c.OCF.Provider != "heartbeat" || c.RunsEverywhere() {
		return filesystem.Storage{}
	}
	value := func(name string) string { return param(c.OCF, name).Value }
	switch c.OCF.Agent {
	case "Filesystem":
		device := strings.NewReplacer("-U ", "UUID=", "-L ", "LABEL=").Replace(value("device"))
		if strings.HasPrefix(device, "/dev/") || strings.Contains(device, "=") {
			return filesystem.Storage{Device: device, Mount: path.Clean(value("directory"))}
		}
	case "LVM", "LVM-activate":
		group := cmp.Or(value("vgname"), value("volgrpname"))
		if volume := value("lvname"); volume != "" {
			return filesystem.Storage{Device: "/dev/" + group + "/" + volume}
		}
		return filesystem.Storage{VolumeGroup: group}
	case logicalUnitAgent:
		return filesystem.Storage{Device: value("path")}
	}
	return filesystem.Storage{}
}
