package filesystem

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/reservation"
)

// CheckReserve says why a file system cannot be reserved; nil if it may.
func CheckReserve(device, fsType string) error {
	if _, _, isExport := parseExport(device); isExport || IsRemote(fsType) {
		return clusterfile.Invalid("remove 'reserve'", "a network file system has no disk to reserve")
	}
	return nil
}

func checkReserveOption(opt Options) error {
	if !opt.Reserve {
		return nil
	}
	return CheckReserve(opt.Device, opt.Type)
}

// reserve has the disks below a device refuse all other machines. One that is mounted here already must have refused
// them all the time: this machine does not know what another owner wrote meanwhile.
func (f *Filesystem) reserve(ctx context.Context, d device, epoch ids.Epoch, mounted bool) error {
	f.ops.setStep("reserving the disk")
	if !f.opt.Reserve {
		if disks, err := f.sys.Disks(d.dev); err == nil && !mounted {
			return reservation.CheckWritable(disks)
		}
		return nil
	}
	h := &reservation.Hold{
		Key:          reservation.KeyOf(epoch),
		GrantedUntil: f.opt.GrantedUntil,
		NotedKeys:    f.opt.NotedKeys,
		Log:          f.log,
		Find:         func() ([]reservation.Disk, error) { return f.sys.Disks(d.dev) },
	}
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
	f.setHold(h)
	return nil
}

// checkReservation checks that the disk still refuses all others.
func (f *Filesystem) checkReservation(ctx context.Context) error {
	f.mu.Lock()
	h := f.hold
	f.mu.Unlock()
	if h == nil {
		return nil
	}
	f.checks.setStep("checking the disk reservation")
	if err := h.Check(ctx); err != nil {
		return fmt.Errorf("this node no longer has exclusive access to %s: %w", f.opt.Mount, err)
	}
	return nil
}

// setHold notes the reservation. The one before ends, and the disk stays reserved: a machine that was taken over from,
// and wakes up while the disk is mounted nowhere, would write to it.
func (f *Filesystem) setHold(h *reservation.Hold) {
	f.mu.Lock()
	old := f.hold
	f.hold = h
	f.mu.Unlock()
	if old != nil {
		go old.Close() // a look that hangs on a dead disk keeps it
	}
}

// reservationObstacle says why the disk cannot be reserved, or that it forgets reservations.
func (f *Filesystem) reservationObstacle(dev devno) *resources.Obstacle {
	if !f.opt.Reserve {
		return nil
	}
	switch persistent, err := f.sys.Reserves(dev); {
	case err != nil:
		return &resources.Obstacle{Text: fmt.Sprintf("cannot reserve device %s: %v", f.opt.Device, err), Sure: true}
	case !persistent:
		return &resources.Obstacle{
			Text: fmt.Sprintf("device %s does not keep reservations across a power failure, "+
				"after which a former active node that is still running could write to it", f.opt.Device),
			Works: true,
		}
	}
	return nil
}

// Twin says what is wrong if another machine says the same: the disk would take both for one.
func (f *Filesystem) Twin(ctx context.Context) string {
	if !f.opt.Reserve {
		return ""
	}
	found := make(chan string, 1)
	go func() { // a dead disk may keep it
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

func (*kernel) Reserves(dev devno) (bool, error) { return reservation.CheckSupport(dev.String()) }
