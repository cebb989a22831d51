package reservation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/deadline"
)

// Path is one way to a disk: a registration is of a path.
type Path interface {
	// Name is that of the device, such as sdb.
	Name() string
	// Register puts a key in the place of another one, 0 for none: ErrConflict where the path has another one.
	Register(old, now Key) error
	// Preempt takes the registrations of a key away and aborts their commands; the reservation goes over if it was
	// theirs.
	Preempt(own, other Key) error
	Reserve(own Key) error
	Look() (Status, error)
}

// Disk is a disk with all its paths.
type Disk struct {
	Name  string
	Paths []Path
}

// ErrConflict is the disk's refusal of one who is not registered, or not as it says.
var ErrConflict = errors.New("the disk rejected the request with a reservation conflict")

var (
	// errKeyLost says that this owner's key is gone.
	errKeyLost     = errors.New("this node's key is no longer registered with the disk, so recent writes may have been lost")
	errNotReserved = errors.New("the disk is no longer reserved, so other machines may have written to it")
)

// grantPollInterval is the pause between two looks for a newer grant, most how many steps a take has: each answers what
// another machine did meanwhile. tries is how often a path that answers is given one command.
const (
	grantPollInterval = 2 * time.Millisecond
	maxSteps          = 64
	maxAttempts       = 4
)

// Hold is an owner's hold on the disks below a file system.
type Hold struct {
	Key Key
	// Find looks for the disks, and for the paths that they have now.
	Find func() ([]Disk, error)
	// GrantedUntil is how long the newest grant of the lease allows this machine to register, a reading of CLOCK_BOOTTIME; nil
	// if no grant is needed, since the owner before is dead.
	GrantedUntil func() time.Duration
	// NotedKeys are the keys that this machine has registered with NVMe disks: it may take over no others.
	NotedKeys KeyFile
	Log       *slog.Logger

	mu         sync.Mutex
	registered map[string]bool // paths that are registered
	timer      deadline.Timer
}

// Take makes this owner the only one who can write to the disks. Nothing on this machine may use them yet: only then a
// late registration does no harm.
func (h *Hold) Take(ctx context.Context) error { return h.forEachDisk(ctx, h.takeDisk) }

// Adopt does the same for disks that this machine uses already. It fails if another owner has had them since.
func (h *Hold) Adopt(ctx context.Context) error { return h.forEachDisk(ctx, h.adoptDisk) }

// Check checks that nobody has taken the disks, and registers paths that are new.
func (h *Hold) Check(ctx context.Context) error { return h.forEachDisk(ctx, h.checkDisk) }

func (h *Hold) forEachDisk(ctx context.Context, do func(context.Context, Disk) error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.registered == nil {
		h.registered = map[string]bool{}
	}
	disks, err := h.Find()
	if err != nil {
		return err
	}
	for _, d := range disks {
		if err := do(ctx, d); err != nil {
			return fmt.Errorf("disk %s: %w", d.Name, err)
		}
	}
	return nil
}

func (h *Hold) takeDisk(ctx context.Context, d Disk) error {
	registered := false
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
		case err != nil:
			if registered && status.Holder != h.Key { // a holder that leaves would open the disk to all
				h.unregisterPaths(d)
			}
			return err
		case action == stepDone:
			return nil
		case action == stepRegister:
			if err := h.registerPaths(ctx, d, status); err != nil {
				return err
			}
			registered = true
		default:
			if err := h.preemptOrReserve(d, action, other); err != nil &&
				!errors.Is(err, ErrConflict) { // then another look says who was faster
				return err
			}
		}
	}
	return errors.New("the disk's reservation keys keep changing, which suggests that more than one cluster uses it")
}

// CheckWritable returns an error that says who has reserved one of some disks for picket, and nil if this machine may
// write to all of them. It is for file systems that are not reserved. A disk that does not answer, or is reserved for
// somebody else, is left out.
func CheckWritable(disks []Disk) error {
	for _, d := range disks {
		status, err := readStatus(d)
		if err != nil || !status.Holder.isPicketKey() {
			continue
		}
		isRegistered := func(p Path) bool { // the disk takes a key for itself only from who has it
			return slices.ContainsFunc(status.Keys, func(k Key) bool {
				return retryOnPath(p, func() error { return p.Register(k, k) }) == nil
			})
		}
		if !slices.ContainsFunc(d.Paths, isRegistered) {
			return fmt.Errorf(
				"disk %s is reserved for another machine with the key %v: set 'reserve: true' again, or %s",
				d.Name,
				status.Holder,
				clearKeysAdvice,
			)
		}
	}
	return nil
}

// preemptOrReserve preempts or reserves, by the first path that can.
func (h *Hold) preemptOrReserve(d Disk, action step, other Key) error {
	return h.onRegisteredPath(d, func(p Path) error {
		if action == stepReserve {
			return p.Reserve(h.Key)
		}
		h.Log.Info("revoked a former active node's access to the disk", "disk", d.Name, "key", other)
		return p.Preempt(h.Key, other)
	})
}

// onRegisteredPath calls f with the first path that is registered and answers.
func (h *Hold) onRegisteredPath(d Disk, f func(Path) error) error {
	err := errKeyLost
	for _, p := range d.Paths {
		if h.registered[p.Name()] {
			if err = retryOnPath(p, func() error { return f(p) }); err == nil || errors.Is(err, ErrConflict) {
				return err
			}
		}
	}
	return err
}

// readStatus asks the first path that answers.
func readStatus(d Disk) (status Status, err error) {
	err = errors.New("there is no path to the disk")
	for _, p := range d.Paths {
		if status, err = p.Look(); err == nil {
			return status, nil
		}
	}
	return status, err
}

// errNoResponse says that a path does not answer at all.
var errNoResponse = errors.New("the disk does not respond")

// retryOnPath calls f again on a path that answers. A disk that has news for a path (UNIT ATTENTION: a reset, a preempted
// key, another state of ALUA) reports them instead of doing what it was asked, and older kernels do not repeat the
// commands of linux/pr.h then (sd_pr_command in drivers/scsi/sd.c). Reading the keys clears the news.
func retryOnPath(p Path, f func() error) error {
	for try := 1; ; try++ {
		err := f()
		if err == nil || errors.Is(err, ErrConflict) || errors.Is(err, deadline.ErrLate) {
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

// registerPaths registers all paths that answer: the disk would refuse writes by the others. A dead path is left out, and a
// check registers it when it is back.
func (h *Hold) registerPaths(ctx context.Context, d Disk, status Status) error {
	perHost := slices.ContainsFunc(d.Paths, registersByHost)
	if perHost {
		if err := h.NotedKeys.add(h.Key); err != nil {
			return fmt.Errorf("cannot save the key before registering it: %w", err)
		}
	}
	isOwnKey := func(k Key) bool { return !perHost || k == h.Key || h.NotedKeys.has(k) }
	pathErr, ok := errKeyLost, false
	for _, p := range d.Paths {
		err := h.runUnderGrant(ctx, func() error {
			return retryOnPath(p, func() error {
				if err := h.swapKey(p, status, isOwnKey); !errors.Is(err, ErrConflict) {
					return err
				}
				return p.Register(0, h.Key)
			})
		})
		h.registered[p.Name()] = err == nil
		switch {
		case err == nil:
			ok = true
		case errors.Is(err, errNoResponse) && ctx.Err() == nil:
			h.Log.Warn("a path to the disk does not respond and was not registered",
				"code", reason.ReservationIncomplete, "disk", d.Name, "path", p.Name(), "error", err)
			pathErr = err
		case errors.Is(err, ErrConflict) && perHost:
			return errSharedHostID
		default:
			return fmt.Errorf("cannot register the key through %s: %w", p.Name(), err)
		}
	}
	if !ok {
		return fmt.Errorf("cannot register the key: %w", pathErr)
	}
	return nil
}

// swapKey puts our key in the place of one that this machine has registered on a path before. The disk does that only if
// no owner has preempted that key, so nobody becomes registered who was not.
func (h *Hold) swapKey(p Path, status Status, isOwnKey func(Key) bool) error {
	keys := append([]Key{h.Key}, status.Keys...)
	for i, k := range keys {
		if k > h.Key || !k.isPicketKey() || slices.Contains(keys[:i], k) || !isOwnKey(k) {
			continue
		}
		if err := p.Register(k, h.Key); !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return ErrConflict
}

// unregisterPaths takes our key back from all paths.
func (h *Hold) unregisterPaths(d Disk) {
	for _, p := range d.Paths {
		if h.registered[p.Name()] {
			if err := retryOnPath(p, func() error { return p.Register(h.Key, 0) }); err != nil && !errors.Is(err, ErrConflict) {
				h.Log.Warn("failed to remove the reservation key of an abandoned start from the disk",
					"code", reason.ReservationIncomplete, "path", p.Name(), "error", err)
			}
			delete(h.registered, p.Name())
		}
	}
}

// runUnderGrant registers under a grant that is still fresh afterwards. A process that was stopped meanwhile does it again
// under the next.
func (h *Hold) runUnderGrant(ctx context.Context, f func() error) error {
	for h.GrantedUntil != nil {
		if at := h.GrantedUntil(); deadline.Now()+deadline.Margin < at {
			if err := f(); err != nil || deadline.Now() < at {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("this node's lease was not renewed in time: %w", ctx.Err())
		case <-time.After(grantPollInterval):
		}
	}
	return f()
}

func (h *Hold) adoptDisk(ctx context.Context, d Disk) error {
	status, err := readStatus(d)
	if err != nil {
		return err
	}
	if _, _, err := nextStep(status, h.Key, true); err != nil {
		return err
	}
	if slices.ContainsFunc(d.Paths, registersByHost) {
		if err := h.NotedKeys.add(h.Key); err != nil {
			h.Log.Warn("failed to save the reservation key; this machine may be refused access to the disk later",
				"code", reason.ReservationIncomplete, "disk", d.Name, "error", err)
		}
	}
	ok := false
	for _, p := range d.Paths { // it is in use here: whatever key it has by this machine is this machine's
		err := retryOnPath(p, func() error { return h.swapKey(p, status, Key.isPicketKey) })
		h.registered[p.Name()] = err == nil
		ok = ok || err == nil
	}
	if !ok {
		return errKeyLost
	}
	return h.checkDisk(ctx, d)
}

func (h *Hold) checkDisk(_ context.Context, d Disk) error {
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
			return h.registerNewPaths(d)
		}
		// A process that was stopped in its start has registered late.
		if err := h.preemptOrReserve(d, action, other); err != nil && !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return errors.New("the disk's reservation keys keep changing")
}

// registerNewPaths registers paths that were missing or dead when the disk was taken: the disk would refuse writes by them. The
// disk is in use: a process that is stopped here, and goes on when another owner has the disk, would let this machine
// write again. So the kernel kills it first.
func (h *Hold) registerNewPaths(d Disk) error {
	for _, p := range d.Paths {
		if h.registered[p.Name()] {
			continue
		}
		if _, err := p.Look(); err != nil { // dead still
			continue
		}
		err := retryOnPath(p, func() error { return p.Register(h.Key, h.Key) }) // it may have our key from before
		if errors.Is(err, ErrConflict) {
			err = h.registerNewPath(p)
		}
		if errors.As(err, new(NewerKeyError)) {
			return err
		}
		if err != nil && !errors.Is(err, deadline.ErrLate) {
			h.Log.Warn("failed to register a new path to the disk; writes through that path will fail",
				"code", reason.ReservationIncomplete, "disk", d.Name,
				"path", p.Name(), "error", err)
		}
		h.registered[p.Name()] = err == nil
	}
	return nil
}

// registerNewPath registers one more path, and takes that back if another owner has come meanwhile.
func (h *Hold) registerNewPath(p Path) error {
	err := retryOnPath(p, func() error {
		f := func() error { return p.Register(0, h.Key) }
		if h.GrantedUntil == nil {
			return f()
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

// Close ends the hold; the disk stays reserved.
func (h *Hold) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.timer.Close()
	h.timer = deadline.Timer{}
}
