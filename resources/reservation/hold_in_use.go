package reservation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/deadline"
)

// This file maintains the reservation of a disk that this machine is using, where a late registration would be dangerous.

func (h *Hold) adoptDisk(ctx context.Context, d Disk) error {
	status, err := readStatus(d)
	if err != nil {
		return err
	}
	if _, _, err := nextStep(status, h.Key, true); err != nil {
		return err
	}
	h.noteKey(d)
	ok := false
	for _, p := range d.Paths {
		err := retryOnPath(p, func() error { return h.replaceOldKey(p, status) })
		if errors.Is(err, errSharedIdentity) {
			return err
		}
		h.registered[pathID(p)] = err == nil
		ok = ok || err == nil
	}
	if !ok {
		return errKeyLost
	}
	if err := h.verifyAndRepairReservation(ctx, d); !errors.Is(err, ErrPathUnregistered) { // The next check reports such a path.
		return err
	}
	return nil
}

// inheritKey sets a missing h.Key to the key that holds d, provided that this machine has registered it.
func (h *Hold) inheritKey(d Disk) error {
	if h.Key != 0 {
		return nil
	}
	status, err := readStatus(d)
	switch {
	case err != nil:
		return err
	case status.Holder == 0:
		return errNotReserved
	case !h.NotedKeys.has(status.Holder) && !isHolder(d, status):
		return errKeyLost
	}
	h.Key = status.Holder
	return nil
}

func (h *Hold) verifyAndRepairReservation(_ context.Context, d Disk) error {
	preemptedSelf := false
	for range maxSteps {
		status, err := readStatus(d)
		if err != nil {
			return err
		}
		action, other, err := nextStep(status, h.Key, true)
		switch {
		case err != nil:
			return err
		case action == stepRegister:
			return errKeyLost
		case action == stepReserve:
			return errNotReserved
		case action == stepDone:
			h.distrustPathsIfKeyIsMissing(d, status)
			if preemptedSelf {
				h.unregisterRejectedPaths(d)
			}
			return h.registerNewPaths(d)
		}
		// An earlier owner that was suspended during its start has registered late, or a session of this machine has ended.
		preemptedSelf = preemptedSelf || h.NotedKeys.has(other)
		for _, p := range d.Paths {
			if !h.hasRegisteredPath(d) { // With an inherited key, this is the first check.
				h.registered[pathID(p)], _ = hasKey(p, h.Key)
			}
		}
		if err := h.preemptOrReserve(d, action, other); err != nil && !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return errKeysRemain
}

// distrustPathsIfKeyIsMissing makes registerNewPaths verify every path if the disk lists the key less often than before. Doing so
// in every check would make the disk rewrite its persistent registrations each time.
func (h *Hold) distrustPathsIfKeyIsMissing(d Disk, status Status) {
	count := status.count(h.Key)
	if count < h.keyCounts[d.Name] {
		for _, p := range d.Paths {
			delete(h.registered, pathID(p))
		}
	}
	h.keyCounts[d.Name] = count
}

// registerNewPaths registers the paths that were missing or dead when the disk was taken, or have lost their key, because the disk
// rejects writes through them.
//
// The disk is in use at this point. If the process were suspended here and resumed after another owner had
// taken the disk, it would let this machine write again. registerNewPath therefore has the kernel cancel a late
// request or, for a Path that does not support that, kill the process.
func (h *Hold) registerNewPaths(d Disk) (pathErr error) {
	for _, p := range d.Paths {
		if h.registered[pathID(p)] {
			continue
		}
		if _, err := p.Look(); err != nil { // The path is still dead.
			continue
		}
		err := retryOnPath(p, func() error { return p.Register(h.Key, h.Key) }) // The path may still have our key from earlier.
		if errors.Is(err, ErrConflict) {
			if err = h.registerNewPath(p); err == nil {
				h.keyCounts[d.Name]++
			}
		}
		if errors.As(err, new(NewerKeyError)) {
			return err
		}
		if err != nil && !errors.Is(err, deadline.ErrLate) {
			h.Log.Warn("failed to register a new path to the disk; writes through that path will fail",
				"code", reason.ReservationIncomplete, "disk", d.Name,
				"path", p.Name(), "error", err)
			pathErr = fmt.Errorf("%w, because the key cannot be registered through %s: %w", ErrPathUnregistered, p.Name(), err)
		}
		h.registered[pathID(p)] = err == nil
	}
	if pathErr != nil && !h.hasRegisteredPath(d) {
		return errKeyLost
	}
	return pathErr
}

func (h *Hold) hasRegisteredPath(d Disk) bool {
	return slices.ContainsFunc(d.Paths, func(p Path) bool { return h.registered[pathID(p)] })
}

// registerNewPath registers one more path before the current lease grant expires. It removes the registration
// again unless it can then verify that no other owner has arrived.
func (h *Hold) registerNewPath(p Path) error {
	err := retryOnPath(p, func() error {
		f := func() error { return p.Register(0, h.Key) }
		if h.GrantedUntil == nil {
			return f()
		}
		if c, ok := p.(cancelingPath); ok {
			return c.registerBefore(h.GrantedUntil(), h.Key)
		}
		return h.timer.RunBefore(h.GrantedUntil(), f)
	})
	if err != nil {
		return err
	}
	status, err := p.Look()
	if err == nil {
		_, _, err = nextStep(status, h.Key, true)
	}
	if err != nil {
		return errors.Join(err, retryOnPath(p, func() error { return p.Register(h.Key, 0) }))
	}
	return nil
}
