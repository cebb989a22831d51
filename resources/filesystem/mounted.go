package filesystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// claimWait is how long a monitor waits for the cluster to take note of what is mounted.
const claimWait = 500 * time.Millisecond

// mountedDevice is what a start has mounted. From then on that device is meant, wherever its name in the cluster file
// leads by now.
type mountedDevice struct {
	device
	claims []state.Claim
}

func (f *Filesystem) setMounted(o mountedDevice) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mounting = o
}

func (f *Filesystem) getMounted() mountedDevice {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mounting
}

// pick decides which of several devices with one name is meant: the one that is mounted on the mount point already. If
// none is, nobody can tell: the newest is often a snapshot or a copy.
func (f *Filesystem) pick(table []mount, d device, alike []device) (device, error) {
	if len(alike) == 0 {
		return d, nil
	}
	if at := top(table, f.opt.Mount); at != nil {
		for _, x := range append([]device{d}, alike...) {
			if at.of(x.dev) {
				return x, nil
			}
		}
	}
	return d, errors.New(f.ambiguous(d, alike))
}

func (f *Filesystem) ambiguous(d device, alike []device) string {
	var names []string
	for _, x := range alike {
		names = append(names, x.node)
	}
	return fmt.Sprintf("%s matches both %s and %s, which may be a snapshot or a copy: detach the duplicate, "+
		"give it its own UUID and label (tune2fs -U random, xfs_admin -U generate), or set 'device' to a unique link in /dev/disk/by-id",
		f.opt.Device, d.node, strings.Join(names, ", "))
}

// claim has the cluster's log give the device to the owner of the group, by names that are the same on every node.
func (f *Filesystem) claim(ctx context.Context, o mountedDevice) error {
	if f.opt.Claim == nil || len(o.claims) == 0 {
		return nil
	}
	return f.opt.Claim(ctx, o.claims)
}

// claimAgain tells the cluster what is mounted, if it does not know that yet.
func (f *Filesystem) claimAgain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, claimWait)
	defer cancel()
	err := f.claim(ctx, f.getMounted())
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		return // the group is to stop
	}
	if err != nil && !f.unclaimed {
		f.log.Warn("the cluster has not granted this node's claim to the mounted disk", "code", reason.DiskNotClaimed, "why", err)
	}
	f.unclaimed = err != nil
}

// names are the claims of a device with the file system on it. A copy has the UUID of the original. If the hardware or
// the volume identifies the device, the UUID is therefore shared: it decides only about a device of which nothing else
// is known.
func (f *Filesystem) names(d devno, c deviceHead) []state.Claim {
	known, uuid := f.sys.Names(d)
	for i := range known { // a reservation is of the whole disk
		known[i].Shared = known[i].Shared && !f.opt.Reserve
	}
	if own := c.uuid(); own != "" {
		uuid = own
	}
	if uuid == "" {
		return known
	}
	by := state.ClaimUUID(uuid)
	by.Shared = slices.ContainsFunc(known, func(k state.Claim) bool { return !k.Shared })
	return append([]state.Claim{by}, known...)
}

// Names are the claims of a device that something else than this package is about to mount, by any of its names
// (CheckDevice); none if there is no such device. A disk that does not answer is an error when ctx ends.
func Names(ctx context.Context, device string) ([]state.Claim, error) {
	done := make(chan []state.Claim, 1)
	go func() {
		f := &Filesystem{sys: &kernel{}}
		dev, node, err := f.sys.Device(devicePath(device))
		if err != nil {
			done <- nil
			return
		}
		head, _ := f.sys.Head(node) // who mounts it says what is wrong with it
		done <- f.names(dev, head)
	}()
	select {
	case names := <-done:
		return names, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("device %s does not respond", device)
	}
}

// mounted is the device that this process has mounted, or else the one that the name leads to.
func (f *Filesystem) mounted(table []mount) (device, error) {
	if o := f.getMounted(); o.dev != (devno{}) {
		if dev, _, err := f.sys.Device(o.node); err != nil || dev != o.dev {
			return o.device, fmt.Errorf("%s, which was mounted, no longer exists", o.node)
		}
		return o.device, nil
	}
	path := devicePath(f.opt.Device)
	dev, node, err := f.sys.Device(path)
	if err != nil {
		return device{}, err
	}
	return f.pick(table, device{dev, node}, f.sys.Alike(path, dev))
}

// disk is the block device that a stop has to free, as far as that can be told now; zero if there is none. Of several
// with one name, of which none is on the mount point, one that others have mounted was never ours; one that is in use
// without being in the mount table may be.
func (f *Filesystem) disk(table []mount) device {
	if f.remote() {
		return device{}
	}
	if o := f.getMounted(); o.dev != (devno{}) {
		if dev, _, err := f.sys.Device(o.node); err != nil || dev != o.dev {
			return device{} // it has another name by now, or none: the mount table knows it
		}
		return o.device
	}
	path := devicePath(f.opt.Device)
	dev, node, err := f.sys.Device(path)
	if errors.Is(err, os.ErrNotExist) {
		return device{}
	} else if err != nil {
		f.log.Warn("failed to inspect the device; checking only the mount point", "code", reason.ResourceCheckIncomplete, "error", err)
		return device{}
	}
	d, alike := device{dev, node}, f.sys.Alike(path, dev)
	one, err := f.pick(table, d, alike)
	if err == nil {
		return one
	}
	for _, x := range append([]device{d}, alike...) {
		if !slices.ContainsFunc(table, func(m mount) bool { return m.of(x.dev) }) && f.sys.InUse(x.node) {
			return x
		}
	}
	return device{}
}
