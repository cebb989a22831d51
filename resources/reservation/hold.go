package reservation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources/deadline"
)

// Path is one route from this machine to a disk. A SCSI disk keeps a separate registration for each path.
type Path interface {
	// Name returns the name of the device, such as "sdb".
	Name() string
	// Register replaces the path's registered key oldKey by newKey, where 0 means no key. It returns
	// ErrConflict if the path's current key is not oldKey.
	Register(oldKey, newKey Key) error
	// Preempt removes all registrations of the key other and, if abort is set, aborts their commands. If other held the
	// reservation, the reservation passes to own.
	Preempt(own, other Key, abort bool) error
	// Reserve reserves the disk with the registered key own.
	Reserve(own Key) error
	// Look reads the disk's registered keys and its reservation.
	Look() (Status, error)
}

// cancelingPath is a Path that can cancel a late registration, as the path of every real disk can.
type cancelingPath interface {
	// registerBefore is like Register(0, key), but returns deadline.ErrLate unless it begins before the CLOCK_BOOTTIME reading at.
	registerBefore(at time.Duration, key Key) error
}

// Disk is a whole disk with all of its paths.
type Disk struct {
	Name  string
	Paths []Path
}

// ErrConflict means that the disk rejected a command with a reservation conflict: the sender is not registered,
// or not with the key that it gave.
var ErrConflict = errors.New("the disk rejected the request with a reservation conflict")

// ErrUnreadable means that no path returned the disk's keys, so the reservation may well be intact.
var ErrUnreadable = errors.New("the reservation cannot be read")

// ErrPathUnregistered means that the owner holds every disk, but that a path which responds could not be registered.
var ErrPathUnregistered = errors.New("the disk rejects writes through one of its paths")

var (
	// errKeyLost means that this owner's key is no longer registered.
	errKeyLost = errors.New("this node's key is no longer registered with the disk, so recent writes may have been lost")
	// errNotReserved means that the disk's reservation has been released.
	errNotReserved = errors.New("the disk is no longer reserved, so other machines may have written to it")
	// errKeysRemain means that maxSteps have not been enough. Linux's NVMe target removes no key for the holder of the reservation.
	errKeysRemain = errors.New("the key of another machine remains or keeps returning, so either the disk does not let its holder remove keys, " +
		"or more than one cluster uses it")
)

// Limits for taking and checking a disk. grantPollInterval is the pause between two checks for a newer lease
// grant. maxSteps bounds the steps for one disk, each of which may have to react to what another machine did in
// the meantime. maxAttempts is how many times a command is sent to a path that responds.
const (
	grantPollInterval = 2 * time.Millisecond
	maxSteps          = 64
	maxAttempts       = 4
)

// Hold acquires and maintains one owner's reservation of the disks under a file system. Its methods are safe
// for concurrent use.
type Hold struct {
	// Key is the owner's key. If it is 0, Check sets it to the key with which an earlier process has reserved the disks.
	Key Key
	// Find returns the disks with their current paths.
	Find func() ([]Disk, error)
	// GrantedUntil returns the CLOCK_BOOTTIME reading until which the newest lease grant allows this machine to
	// register. It is nil if no grant is needed because the previous owner is confirmed down.
	GrantedUntil func() time.Duration
	// HasFormerOwner reports whether an earlier owner on another machine may still be running. If it is nil, that is assumed
	// whenever GrantedUntil is set.
	HasFormerOwner func() bool
	// NotedKeys records the keys that this machine has registered.
	NotedKeys KeyFile
	// Log receives log messages. It must not be nil.
	Log *slog.Logger

	mu         sync.Mutex
	registered map[string]bool // by pathID
	keyCounts  map[string]int  // how often each disk is expected to list Key
	timer      deadline.Timer
}

// Take makes this owner the only one that can write to the disks. Nothing on this machine may be using them
// yet, unless it holds their reservation, because a late registration would give that user access again.
func (h *Hold) Take(ctx context.Context) error { return h.forEachDisk(ctx, h.takeDisk) }

// Adopt is like Take for disks that this machine is already using. It only replaces existing registrations, so
// it fails if another owner has taken the disks in the meantime.
func (h *Hold) Adopt(ctx context.Context) error { return h.forEachDisk(ctx, h.adoptDisk) }

// Check verifies that this owner still holds the disks. It also registers the paths that lack the key, and preempts the keys of
// earlier owners.
func (h *Hold) Check(ctx context.Context) error {
	var pathErr error
	err := h.forEachDisk(ctx, func(ctx context.Context, d Disk) error {
		if err := h.inheritKey(d); err != nil {
			return err
		}
		err := h.verifyAndRepairReservation(ctx, d)
		if errors.Is(err, ErrPathUnregistered) { // It must not hide the loss of another disk.
			pathErr, err = err, nil
		}
		return err
	})
	return cmp.Or(err, pathErr)
}

// forEachDisk calls do for each disk with h.mu held, and stops at the first error.
func (h *Hold) forEachDisk(ctx context.Context, do func(context.Context, Disk) error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.registered == nil {
		h.registered, h.keyCounts = map[string]bool{}, map[string]int{}
	}
	disks, err := h.Find()
	if err != nil {
		return unreadableError{err}
	}
	for _, d := range disks {
		if err := do(ctx, d); err != nil {
			return fmt.Errorf("disk %s: %w", d.Name, err)
		}
	}
	return nil
}

// unreadableError marks an error as ErrUnreadable without changing its text.
type unreadableError struct{ error }

func (e unreadableError) Unwrap() []error { return []error{e.error, ErrUnreadable} }

// pathID identifies a path. Its name is not enough, because a new session, which is not registered, may get that of an old one.
func pathID(p Path) string {
	if s, ok := p.(interface{ session() string }); ok {
		return s.session()
	}
	return p.Name()
}

func (h *Hold) takeDisk(ctx context.Context, d Disk) error {
	if h.GrantedUntil != nil { // The previous owner may still be running.
		if err := checkEnforced(d, h.NotedKeys); err != nil {
			return err
		}
	}
	registered, preemptedSelf, triedZeroKey := false, false, false
	for range maxSteps {
		if err := ctx.Err(); err != nil {
			return err
		}
		status, err := readStatus(d)
		if err != nil {
			return err
		}
		action, other, err := nextStep(status, h.Key, registered)
		switch {
		case err == errZeroKey && !triedZeroKey: // This machine can remove it only from its own paths. No owner has that key.
			triedZeroKey = true
			for _, p := range d.Paths {
				_ = retryOnPath(p, func() error { return p.Register(0, 0) }) // The next status shows whether it has worked.
			}
		case err != nil:
			if registered && status.Holder != h.Key { // Unregistering the holder would open the disk to all machines.
				h.unregisterPaths(d)
			}
			return err
		case action == stepDone && preemptedSelf:
			preemptedSelf = false
			h.unregisterRejectedPaths(d)
			if err := h.registerPaths(ctx, d, status); err != nil {
				return err
			}
		case action == stepDone:
			h.keyCounts[d.Name] = status.count(h.Key)
			return nil
		case action == stepRegister:
			if err := h.registerPaths(ctx, d, status); err != nil {
				return err
			}
			registered = true
		default:
			preemptedSelf = preemptedSelf || h.NotedKeys.has(other)
			if err := h.preemptOrReserve(d, action, other); err != nil &&
				!errors.Is(err, ErrConflict) { // After a conflict, the next status shows who was faster.
				return err
			}
		}
	}
	return errKeysRemain
}

// CheckWritable returns an error that names the holder if picket has reserved one of the disks and this machine
// is not registered with it. It is meant for file systems that do not use reservations themselves. It ignores
// disks that do not respond or that another program has reserved.
func CheckWritable(disks []Disk) error {
	for _, d := range disks {
		status, err := readStatus(d)
		if err != nil || !status.Holder.isPicketKey() {
			continue
		}
		isRegistered := func(p Path) bool {
			return slices.ContainsFunc(status.Keys, func(k Key) bool { has, _ := hasKey(p, k); return has })
		}
		if !slices.ContainsFunc(d.Paths, isRegistered) {
			return fmt.Errorf(
				"disk %s is reserved for another machine with the key %v: set 'reserve: true' again, restore its 'disk' entry, or %s",
				d.Name,
				status.Holder,
				clearKeysAdvice,
			)
		}
	}
	return nil
}

// preemptOrReserve performs action, which is stepPreempt or stepReserve, through the first usable path.
func (h *Hold) preemptOrReserve(d Disk, action step, other Key) error {
	return h.tryRegisteredPaths(d, func(p Path) error {
		if action == stepReserve {
			return p.Reserve(h.Key)
		}
		err := p.Preempt(h.Key, other, true)
		if errors.Is(err, errUnsupported) {
			if h.GrantedUntil != nil {
				return errors.New("it cannot abort the commands of a former active node: remove 'proof' from the group, and configure fencing")
			}
			err = p.Preempt(h.Key, other, false) // A machine that is confirmed down sends no more, and the drain time has passed.
		}
		if err == nil {
			h.Log.Info("revoked a former active node's access to the disk", "disk", d.Name, "key", other)
		}
		return err
	})
}

// tryRegisteredPaths calls f with each registered path in turn until a call succeeds or returns ErrConflict. It
// returns errKeyLost if no path is registered.
func (h *Hold) tryRegisteredPaths(d Disk, f func(Path) error) error {
	err := errKeyLost
	for _, p := range d.Paths {
		if h.registered[pathID(p)] {
			if err = retryOnPath(p, func() error { return f(p) }); err == nil || errors.Is(err, ErrConflict) {
				return err
			}
		}
	}
	return err
}

// errNoResponse means that a path does not respond at all.
var errNoResponse = errors.New("the disk does not respond")

// retryOnPath calls f, and repeats it after an error as long as p responds, up to maxAttempts times in total.
// If p does not respond, the error wraps errNoResponse.
//
// A disk that has a UNIT ATTENTION pending for a path (after a reset, a preempted key or an ALUA state change)
// reports it instead of executing the command. Reading the keys clears the condition.
func retryOnPath(p Path, f func() error) error {
	for try := 1; ; try++ {
		err := f()
		if err == nil || errors.Is(err, ErrConflict) || errors.Is(err, deadline.ErrLate) || errors.Is(err, errSharedIdentity) {
			return err
		}
		if _, errno := p.Look(); errno != nil {
			return fmt.Errorf("%w: %w", errNoResponse, err)
		}
		if try == maxAttempts {
			return err
		}
	}
}

// registerPaths registers h.Key on every path that responds, because the disk rejects writes through an
// unregistered path. It skips dead paths, which Check registers once they recover, but fails if all paths are
// dead.
func (h *Hold) registerPaths(ctx context.Context, d Disk, status Status) error {
	h.noteKey(d)
	mayBeInUse := status.Holder == h.Key || h.NotedKeys.has(status.Holder) // The group may have several file systems on the disk.
	pathErr, ok := errKeyLost, false
	for _, p := range d.Paths {
		err := h.runUnderLeaseGrant(ctx, func() error {
			err := retryOnPath(p, func() error {
				if err := h.replaceOldKey(p, status); mayBeInUse || !errors.Is(err, ErrConflict) {
					return err
				}
				return p.Register(0, h.Key)
			})
			if mayBeInUse && errors.Is(err, ErrConflict) {
				return h.registerNewPath(p)
			}
			return err
		})
		h.registered[pathID(p)] = err == nil
		switch {
		case err == nil:
			ok = true
		case errors.Is(err, errNoResponse) && ctx.Err() == nil:
			h.Log.Warn("a path to the disk does not respond and was not registered; when it returns, writes through it fail until the next health check",
				"code", reason.ReservationIncomplete, "disk", d.Name, "path", p.Name(), "error", err)
			pathErr = err
		case errors.Is(err, errSharedIdentity):
			return err
		default:
			return fmt.Errorf("cannot register the key through %s: %w", p.Name(), err)
		}
	}
	if !ok {
		return fmt.Errorf("cannot register the key: %w", pathErr)
	}
	return nil
}

func (h *Hold) noteKey(d Disk) {
	if err := h.NotedKeys.add(h.Key); err != nil {
		h.Log.Warn("failed to save the reservation key; this machine may be refused access to the disk later",
			"code", reason.ReservationIncomplete, "disk", d.Name, "error", err)
	}
}

// replaceOldKey replaces the key with which p is registered by h.Key. The disk allows that only if no owner has preempted the
// old key, so replaceOldKey never registers a path that was unregistered. It returns ErrConflict if the path has no earlier key.
//
// A key that this machine has not noted may be that of another machine which uses the same path. Replacing it would revoke nothing,
// so replaceOldKey returns errSharedIdentity if that machine may still be writing.
func (h *Hold) replaceOldKey(p Path, status Status) error {
	hasRival := h.GrantedUntil != nil && (h.HasFormerOwner == nil || h.HasFormerOwner())
	keys := append([]Key{h.Key}, status.Keys...)
	for i, k := range keys {
		if k > h.Key || !k.isPicketKey() || slices.Contains(keys[:i], k) {
			continue
		}
		if hasRival && k != h.Key && k != TrialKey && !h.NotedKeys.has(k) {
			if has, err := hasKey(p, k); has || err != nil {
				return cmp.Or(err, errSharedIdentity)
			}
		} else if err := p.Register(k, h.Key); !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return ErrConflict
}

// unregisterPaths removes h.Key from all registered paths of d.
func (h *Hold) unregisterPaths(d Disk) {
	for _, p := range d.Paths {
		if h.registered[pathID(p)] {
			if err := retryOnPath(p, func() error { return p.Register(h.Key, 0) }); err != nil && !errors.Is(err, ErrConflict) {
				h.Log.Warn("failed to remove this node's reservation key from a path to the disk",
					"code", reason.ReservationIncomplete, "path", p.Name(), "error", err)
			}
			delete(h.registered, pathID(p))
		}
	}
}

// unregisterRejectedPaths removes the key from the paths that cannot write in spite of it, so that they can be registered again. Linux's
// target leaves a path in that state when the key of an earlier session is preempted. The path that holds the reservation can always write.
func (h *Hold) unregisterRejectedPaths(d Disk) {
	d.Paths = slices.DeleteFunc(slices.Clone(d.Paths), func(p Path) bool {
		w, ok := p.(writeProber)
		return !ok || w.probeWrite() != AccessRejected
	})
	h.unregisterPaths(d)
}

// runUnderLeaseGrant calls f, which registers a key, under a lease grant that is still valid when f returns. It
// waits for such a grant if necessary. If the grant expires during f, for example because the process was
// suspended, it calls f again under the next grant.
func (h *Hold) runUnderLeaseGrant(ctx context.Context, f func() error) error {
	for h.GrantedUntil != nil {
		if at := h.GrantedUntil(); deadline.Now()+deadline.Margin < at {
			if err := f(); !errors.Is(err, deadline.ErrLate) && (err != nil || deadline.Now() < at) {
				return err
			}
		}
		if !bounded.Sleep(ctx, grantPollInterval) {
			return fmt.Errorf("this node's lease was not renewed in time: %w", ctx.Err())
		}
	}
	return f()
}

// Close frees the Hold's timer. The disks stay reserved.
func (h *Hold) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.timer.Close()
	h.timer = deadline.Timer{}
}
