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

// claimRefreshTimeout is how long a monitor waits for the cluster to take note of what is mounted.
const claimRefreshTimeout = 500 * time.Millisecond

// mountedDevice is what a start has mounted. From then on that device is meant, wherever its name in the cluster file
// leads by now.
type mountedDevice struct {
	device
	claims []state.Claim
}

func (f *Filesystem) setMounted(o mountedDevice) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current = o
}

func (f *Filesystem) getMounted() mountedDevice {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

// chooseDevice decides which of several devices with one name is meant: the one that is mounted on the mount point already. If
// none is, nobody can tell: the newest is often a snapshot or a copy.
func (f *Filesystem) chooseDevice(table []mount, d device, duplicates []device) (device, error) {
	if len(duplicates) == 0 {
		return d, nil
	}
	if at := topMount(table, f.opt.Mount); at != nil {
		for _, x := range append([]device{d}, duplicates...) {
			if at.isOfDevice(x.dev) {
				return x, nil
			}
		}
	}
	return d, errors.New(f.ambiguityMessage(d, duplicates))
}

func (f *Filesystem) ambiguityMessage(d device, duplicates []device) string {
	var names []string
	for _, x := range duplicates {
		names = append(names, x.node)
	}
	return fmt.Sprintf("%s matches both %s and %s, which may be a snapshot or a copy: detach the duplicate, "+
		"give it its own UUID and label (tune2fs -U random, xfs_admin -U generate), or set 'device' to a unique link in /dev/disk/by-id",
		f.opt.Device, d.node, strings.Join(names, ", "))
}

// claimInCluster has the cluster's log give the device to the owner of the group, by names that are the same on every node.
func (f *Filesystem) claimInCluster(ctx context.Context, o mountedDevice) error {
	if f.opt.Claim == nil || len(o.claims) == 0 {
		return nil
	}
	return f.opt.Claim(ctx, o.claims)
}

// refreshClaim tells the cluster what is mounted, if it does not know that yet.
func (f *Filesystem) refreshClaim(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, claimRefreshTimeout)
	defer cancel()
	err := f.claimInCluster(ctx, f.getMounted())
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		return // the group is to stop
	}
	if err != nil && !f.claimWarningLogged {
		f.log.Warn("the cluster has not granted this node's claim to the mounted disk", "code", reason.DiskNotClaimed, "why", err)
	}
	f.claimWarningLogged = err != nil
}

// deviceClaims are the claims of a device with the file system on it. A copy has the UUID of the original. If the hardware or
// the volume identifies the device, the UUID is therefore shared: it decides only about a device of which nothing else
// is known.
func (f *Filesystem) deviceClaims(d devno, head deviceHead) []state.Claim {
	claims, uuid := f.sys.Names(d)
	for i := range claims { // a reservation is of the whole disk
		claims[i].Shared = claims[i].Shared && !f.opt.Reserve
	}
	if onDisk := head.uuid(); onDisk != "" {
		uuid = onDisk
	}
	if uuid == "" {
		return claims
	}
	uuidClaim := state.ClaimUUID(uuid)
	uuidClaim.Shared = slices.ContainsFunc(claims, func(k state.Claim) bool { return !k.Shared })
	return append([]state.Claim{uuidClaim}, claims...)
}

// DeviceClaims are the claims of a device that something else than this package is about to mount, by any of its names
// (CheckDevice); none if there is no such device. A disk that does not answer is an error when ctx ends.
func DeviceClaims(ctx context.Context, device string) ([]state.Claim, error) {
	done := make(chan []state.Claim, 1)
	go func() {
		f := &Filesystem{sys: &kernel{}}
		dev, node, err := f.sys.Device(devicePath(device))
		if err != nil {
			done <- nil
			return
		}
		head, _ := f.sys.Head(node) // who mounts it says what is wrong with it
		done <- f.deviceClaims(dev, head)
	}()
	select {
	case names := <-done:
		return names, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("device %s does not respond", device)
	}
}

// currentDevice is the device that this process has mounted, or else the one that the name leads to.
func (f *Filesystem) currentDevice(table []mount) (device, error) {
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
	return f.chooseDevice(table, device{dev, node}, f.sys.Alike(path, dev))
}

// deviceToRelease is the block device that a stop has to free, as far as that can be told now; zero if there is none. Of several
// with one name, of which none is on the mount point, one that others have mounted was never ours; one that is in use
// without being in the mount table may be.
func (f *Filesystem) deviceToRelease(table []mount) device {
	if f.isRemote() {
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
	d, duplicates := device{dev, node}, f.sys.Alike(path, dev)
	one, err := f.chooseDevice(table, d, duplicates)
	if err == nil {
		return one
	}
	for _, x := range append([]device{d}, duplicates...) {
		if !slices.ContainsFunc(table, func(m mount) bool { return m.isOfDevice(x.dev) }) && f.sys.InUse(x.node) {
			return x
		}
	}
	return device{}
}
