package filesystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// claimRefreshTimeout is how long a health check waits for the cluster to record the claim for the mounted
// device.
const claimRefreshTimeout = 500 * time.Millisecond

// mountedDevice is the device that a start mounted, with its claims. Later operations use this device, even if
// the configured name has come to refer to another one.
type mountedDevice struct {
	device
	claims []state.Claim
}

func (f *Filesystem) setMountedDevice(mounted mountedDevice) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current = mounted
}

func (f *Filesystem) getMountedDevice() mountedDevice {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

// chooseDevice selects among d and the duplicates that have the same name. If there are no duplicates, it
// returns d. Otherwise it returns the device that is already mounted on the mount point, or an error if none
// is: the newest device is often a snapshot or a copy, so guessing is unsafe.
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

// claimInCluster asks the cluster to assign the device to the group's active node in the Raft log, under names
// that are the same on every node. It returns the result of Options.ClaimKey, or 0.
func (f *Filesystem) claimInCluster(ctx context.Context, mounted mountedDevice) (ids.Epoch, error) {
	switch {
	case len(mounted.claims) == 0:
	case f.opt.ClaimKey != nil:
		return f.opt.ClaimKey(ctx, mounted.claims)
	case f.opt.Claim != nil:
		return 0, f.opt.Claim(ctx, mounted.claims)
	}
	return 0, nil
}

// refreshClaim repeats the claim for the mounted device, in case the cluster has not recorded it yet. A claim
// that times out is logged once.
func (f *Filesystem) refreshClaim(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, claimRefreshTimeout)
	defer cancel()
	_, err := f.claimInCluster(ctx, f.getMountedDevice())
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		return // The claim was rejected, so the group is about to be stopped.
	}
	if err != nil && !f.claimWarningLogged {
		f.log.Warn("the cluster has not granted this node's claim to the mounted disk", "code", reason.DiskNotClaimed, "why", err)
	}
	f.claimWarningLogged = err != nil
}

// deviceClaims returns the claims for a device and the file system on it. A copy of a disk has the same UUID as
// the original, so the UUID claim is marked as shared if the hardware or volume name identifies the device. The
// UUID then causes a conflict only with a device that has no other identity.
func (f *Filesystem) deviceClaims(d devno, head deviceHead) []state.Claim {
	claims, uuid := f.sys.DeviceClaimsAndUUID(d)
	for i := range claims { // A reservation covers the whole disk.
		claims[i].Shared = claims[i].Shared && !f.opt.Reserve
	}
	if onDisk := head.uuid(); onDisk != "" {
		uuid = onDisk
	}
	if uuid == "" {
		return claims
	}
	uuidClaim := state.FilesystemUUIDClaim(uuid)
	uuidClaim.Shared = slices.ContainsFunc(claims, func(k state.Claim) bool { return !k.Shared })
	return append([]state.Claim{uuidClaim}, claims...)
}

// DeviceClaims returns the claims for a device that something outside this package is about to mount. The
// device may be given in any form that CheckDevice accepts. DeviceClaims returns no claims if the device does
// not exist, and an error if the disk has not responded when ctx ends.
func DeviceClaims(ctx context.Context, device string) ([]state.Claim, error) {
	done := make(chan []state.Claim, 1)
	go func() {
		f := &Filesystem{sys: &kernel{}, mountState: &mountState{}}
		dev, node, err := f.sys.Device(devicePath(device))
		if err != nil {
			done <- nil
			return
		}
		head, _ := f.sys.ReadHead(node) // Whatever mounts the device will report a read error.
		done <- f.deviceClaims(dev, head)
	}()
	select {
	case names := <-done:
		return names, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("device %s does not respond", device)
	}
}

// currentDevice returns the device that this process mounted, or otherwise the device that the configured name
// refers to.
func (f *Filesystem) currentDevice(table []mount) (device, error) {
	if o := f.getMountedDevice(); o.dev != (devno{}) {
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
	return f.chooseDevice(table, device{dev, node}, f.sys.DevicesMatchingLink(path, dev))
}

// deviceToRelease returns the block device that a stop must release, as far as that can be determined, or the
// zero device if there is none.
//
// If several devices have the configured name and none is on the mount point, a device that is mounted
// elsewhere was never the group's. One that is in use without appearing in the mount table may be, so it is
// returned.
func (f *Filesystem) deviceToRelease(table []mount) device {
	if f.isRemote() {
		return device{}
	}
	if o := f.getMountedDevice(); o.dev != (devno{}) {
		if dev, _, err := f.sys.Device(o.node); err != nil || dev != o.dev {
			return device{} // The device was renamed or removed. The stop finds it through the mount table.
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
	d, duplicates := device{dev, node}, f.sys.DevicesMatchingLink(path, dev)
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
