package filesystem

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/blockdev"
	"github.com/picket-ha/picket/resources/reservation"
)

// CheckReserve returns an error if a file system with the given device and type has no disk that could be
// reserved.
func CheckReserve(device, fsType string) error {
	if _, _, isExport := parseExport(device); isExport || IsRemote(fsType) {
		return clusterfile.NewValueError("remove 'reserve'", "a network file system has no disk to reserve")
	}
	return nil
}

func checkReserveOption(opt Options) error {
	if !opt.Reserve {
		return nil
	}
	return CheckReserve(opt.Device, opt.Type)
}

// reserve makes the disks under d reject writes from all other machines. If the device is already mounted, the
// reservation must have been held without interruption, because this machine would not know what another node
// wrote in the meantime.
//
// Without Options.Reserve, it only checks, before a new mount, that picket has not reserved the disks for
// another machine.
func (f *Filesystem) reserve(ctx context.Context, d device, epoch ids.Epoch, mounted bool) error {
	f.ops.SetStep("reserving the disk")
	if !f.opt.Reserve {
		f.replaceReservation(nil)
		if disks, err := f.sys.Disks(d.dev); err == nil && !mounted {
			return reservation.CheckWritable(disks)
		}
		return nil
	}
	h := f.newHold(d, reservation.KeyOf(epoch))
	take := h.Take
	if mounted {
		take = h.Adopt
	}
	began := time.Now()
	if err := take(ctx); err != nil {
		h.Close()
		return err
	}
	f.log.Info("reserved the disk; it now rejects writes from all other machines", "key", h.Key, "took", time.Since(began))
	f.replaceReservation(h)
	return nil
}

func (f *Filesystem) newHold(d device, key reservation.Key) *reservation.Hold {
	return &reservation.Hold{
		Key:            key,
		GrantedUntil:   f.opt.GrantedUntil,
		HasFormerOwner: f.opt.HasFormerOwner,
		NotedKeys:      f.opt.NotedKeys,
		Log:            f.log,
		Find:           func() ([]reservation.Disk, error) { return f.sys.Disks(d.dev) },
	}
}

// Observe implements resources.Observable. The health checks continue with the reservation key of the earlier process.
func (f *Filesystem) Observe(ids.Epoch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.inheritsHold = f.opt.Reserve
}

// checkReservation checks that this machine still holds the reservation of the mounted device d, if it took one.
func (f *Filesystem) checkReservation(ctx context.Context, d device) error {
	f.mu.Lock()
	if f.hold == nil && f.inheritsHold {
		f.hold = f.newHold(d, 0)
	}
	h := f.hold
	f.mu.Unlock()
	if h == nil {
		return nil
	}
	f.checks.SetStep("checking the disk reservation")
	return blockdev.CheckHold(ctx, f.opt.Mount, h.Check)
}

// replaceReservation records h as the current reservation and closes the previous one. Closing leaves the disk reserved.
// Otherwise a former active node that resumes while the disk is not mounted anywhere could write to it.
func (f *Filesystem) replaceReservation(h *reservation.Hold) {
	f.mu.Lock()
	old := f.hold
	f.hold, f.inheritsHold = h, false
	f.mu.Unlock()
	if old != nil {
		go old.Close() // Close blocks while a check hangs on a dead disk.
	}
}

// reservationObstacle returns an obstacle if Options.Reserve is set and the disk cannot be reserved, or if a
// failover relies on a reservation that a power failure would erase.
func (f *Filesystem) reservationObstacle(dev devno) *resources.Obstacle {
	if !f.opt.Reserve {
		return nil
	}
	switch persistent, err := f.sys.CheckReservable(dev); {
	case err != nil:
		return &resources.Obstacle{Text: fmt.Sprintf("cannot reserve device %s: %v", f.opt.Device, err), Sure: true}
	case !persistent && f.reserveIsProof:
		return blockdev.VolatileReservationObstacle(f.opt.Device)
	}
	return nil
}

// ObserveDisks applies reservation.Observe to each disk under a device (see CheckDevice), which may be a whole disk.
func ObserveDisks(ctx context.Context, device string, own reservation.KeyFile) ([]reservation.Observation, error) {
	return blockdev.Await(ctx, func() ([]reservation.Observation, error) { return observeDisks(&kernel{}, device, own) })
}

func observeDisks(sys system, device string, own reservation.KeyFile) ([]reservation.Observation, error) {
	dev, _, err := sys.Device(devicePath(device))
	if err != nil {
		return nil, err
	}
	disks, err := sys.Disks(dev)
	if err != nil {
		return nil, err
	}
	seen := make([]reservation.Observation, len(disks))
	for i, d := range disks {
		if seen[i], err = reservation.Observe(d, own); err != nil {
			return nil, err
		}
	}
	return seen, nil
}

// Twin implements resources.IdentityReporter. It returns a warning that applies if another machine returns the
// same text, in which case the disk could not distinguish the two machines. It returns "" if Options.Reserve is
// not set or the identity cannot be determined.
func (f *Filesystem) Twin(ctx context.Context) string {
	if !f.opt.Reserve {
		return ""
	}
	found := make(chan string, 1)
	go func() { // A dead disk may block this goroutine indefinitely.
		text := ""
		if dev, _, err := f.sys.Device(devicePath(f.opt.Device)); err == nil {
			text = f.sys.Twin(dev)
		}
		found <- text
	}()
	select {
	case text := <-found:
		return text
	case <-ctx.Done():
		return ""
	}
}

var _ resources.IdentityReporter = (*Filesystem)(nil)

func (*kernel) Twin(dev devno) string { return reservation.SharedIdentityProblem(dev.String()) }

func (*kernel) Disks(dev devno) ([]reservation.Disk, error) {
	return reservation.FindDisks("", dev.String())
}

func (*kernel) CheckReservable(dev devno) (bool, error) {
	return reservation.CheckSupport(dev.String())
}
