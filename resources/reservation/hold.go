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
	Look() (Look, error)
}

// Disk is a disk with all its paths.
type Disk struct {
	Name  string
	Paths []Path
}

// ErrConflict is the disk's refusal of one who is not registered, or not as it says.
var ErrConflict = errors.New("the disk rejected the request with a reservation conflict")

var (
	// errLost says that this owner's key is gone.
	errLost = errors.New("this node's key is no longer registered with the disk, so recent writes may have been lost")
	errIdle = errors.New("the disk is no longer reserved, so other machines may have written to it")
)

// grantEvery is the pause between two looks for a newer grant, most how many steps a take has: each answers what
// another machine did meanwhile. tries is how often a path that answers is given one command.
const (
	grantEvery = 2 * time.Millisecond
	most       = 64
	tries      = 4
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
	NotedKeys Notes
	Log       *slog.Logger

	mu    sync.Mutex
	known map[string]bool // paths that are registered
	timer deadline.Timer
}

// Take makes this owner the only one who can write to the disks. Nothing on this machine may use them yet: only then a
// late registration does no harm.
func (h *Hold) Take(ctx context.Context) error { return h.all(ctx, h.take) }

// Adopt does the same for disks that this machine uses already. It fails if another owner has had them since.
func (h *Hold) Adopt(ctx context.Context) error { return h.all(ctx, h.adopt) }

// Check checks that nobody has taken the disks, and registers paths that are new.
func (h *Hold) Check(ctx context.Context) error { return h.all(ctx, h.check) }

func (h *Hold) all(ctx context.Context, do func(context.Context, Disk) error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.known == nil {
		h.known = map[string]bool{}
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

func (h *Hold) take(ctx context.Context, d Disk) error {
	in := false
	for range most {
		if err := ctx.Err(); err != nil {
			return err
		}
		l, err := look(d)
		if err != nil {
			return err
		}
		do, other, err := next(l, h.Key, in)
		switch {
		case err != nil:
			if in && l.Holder != h.Key { // a holder that leaves would open the disk to all
				h.leave(d)
			}
			return err
		case do == done:
			return nil
		case do == enter:
			if err := h.enter(ctx, d, l); err != nil {
				return err
			}
			in = true
		default:
			if err := h.act(d, do, other); err != nil &&
				!errors.Is(err, ErrConflict) { // then another look says who was faster
				return err
			}
		}
	}
	return errors.New("the disk's reservation keys keep changing, which suggests that more than one cluster uses it")
}

// ReservedBy returns an error that says who has reserved one of some disks for picket, and nil if this machine may
// write to all of them. It is for file systems that are not reserved. A disk that does not answer, or is reserved for
// somebody else, is left out.
func ReservedBy(disks []Disk) error {
	for _, d := range disks {
		l, err := look(d)
		if err != nil || !l.Holder.ours() {
			continue
		}
		in := func(p Path) bool { // the disk takes a key for itself only from who has it
			return slices.ContainsFunc(l.Keys, func(k Key) bool {
				return retry(p, func() error { return p.Register(k, k) }) == nil
			})
		}
		if !slices.ContainsFunc(d.Paths, in) {
			return fmt.Errorf(
				"disk %s is reserved for another machine with the key %v: set 'reserve: true' again, or %s",
				d.Name,
				l.Holder,
				clearing,
			)
		}
	}
	return nil
}

// act preempts or reserves, by the first path that can.
func (h *Hold) act(d Disk, do step, other Key) error {
	return h.some(d, func(p Path) error {
		if do == reserve {
			return p.Reserve(h.Key)
		}
		h.Log.Info("revoked a former active node's access to the disk", "disk", d.Name, "key", other)
		return p.Preempt(h.Key, other)
	})
}

// some calls f with the first path that is registered and answers.
func (h *Hold) some(d Disk, f func(Path) error) error {
	err := errLost
	for _, p := range d.Paths {
		if h.known[p.Name()] {
			if err = retry(p, func() error { return f(p) }); err == nil || errors.Is(err, ErrConflict) {
				return err
			}
		}
	}
	return err
}

// look asks the first path that answers.
func look(d Disk) (l Look, err error) {
	err = errors.New("there is no path to the disk")
	for _, p := range d.Paths {
		if l, err = p.Look(); err == nil {
			return l, nil
		}
	}
	return l, err
}

// errSilent says that a path does not answer at all.
var errSilent = errors.New("the disk does not respond")

// retry calls f again on a path that answers. A disk that has news for a path (UNIT ATTENTION: a reset, a preempted
// key, another state of ALUA) reports them instead of doing what it was asked, and older kernels do not repeat the
// commands of linux/pr.h then (sd_pr_command in drivers/scsi/sd.c). Reading the keys clears the news.
func retry(p Path, f func() error) error {
	for try := 1; ; try++ {
		err := f()
		if err == nil || errors.Is(err, ErrConflict) || errors.Is(err, deadline.ErrLate) {
			return err
		}
		if _, no := p.Look(); no != nil {
			return fmt.Errorf("%w: %w", errSilent, err)
		}
		if try == tries {
			return err
		}
	}
}

// enter registers all paths that answer: the disk would refuse writes by the others. A dead path is left out, and a
// check registers it when it is back.
func (h *Hold) enter(ctx context.Context, d Disk, l Look) error {
	hosts := slices.ContainsFunc(d.Paths, byHost)
	if hosts {
		if err := h.NotedKeys.add(h.Key); err != nil {
			return fmt.Errorf("cannot save the key before registering it: %w", err)
		}
	}
	mine := func(k Key) bool { return !hosts || k == h.Key || h.NotedKeys.has(k) }
	dead, ok := errLost, false
	for _, p := range d.Paths {
		err := h.inTime(ctx, func() error {
			return retry(p, func() error {
				if err := h.swap(p, l, mine); !errors.Is(err, ErrConflict) {
					return err
				}
				return p.Register(0, h.Key)
			})
		})
		h.known[p.Name()] = err == nil
		switch {
		case err == nil:
			ok = true
		case errors.Is(err, errSilent) && ctx.Err() == nil:
			h.Log.Warn("a path to the disk does not respond and was not registered",
				"code", reason.ReservationIncomplete, "disk", d.Name, "path", p.Name(), "error", err)
			dead = err
		case errors.Is(err, ErrConflict) && hosts:
			return errTwin
		default:
			return fmt.Errorf("cannot register the key through %s: %w", p.Name(), err)
		}
	}
	if !ok {
		return fmt.Errorf("cannot register the key: %w", dead)
	}
	return nil
}

// swap puts our key in the place of one that this machine has registered on a path before. The disk does that only if
// no owner has preempted that key, so nobody becomes registered who was not.
func (h *Hold) swap(p Path, l Look, mine func(Key) bool) error {
	keys := append([]Key{h.Key}, l.Keys...)
	for i, k := range keys {
		if k > h.Key || !k.ours() || slices.Contains(keys[:i], k) || !mine(k) {
			continue
		}
		if err := p.Register(k, h.Key); !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return ErrConflict
}

// leave takes our key back from all paths.
func (h *Hold) leave(d Disk) {
	for _, p := range d.Paths {
		if h.known[p.Name()] {
			if err := retry(p, func() error { return p.Register(h.Key, 0) }); err != nil && !errors.Is(err, ErrConflict) {
				h.Log.Warn("failed to remove the reservation key of an abandoned start from the disk",
					"code", reason.ReservationIncomplete, "path", p.Name(), "error", err)
			}
			delete(h.known, p.Name())
		}
	}
}

// inTime registers under a grant that is still fresh afterwards. A process that was stopped meanwhile does it again
// under the next.
func (h *Hold) inTime(ctx context.Context, f func() error) error {
	for h.GrantedUntil != nil {
		if at := h.GrantedUntil(); deadline.Now()+deadline.Margin < at {
			if err := f(); err != nil || deadline.Now() < at {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("this node's lease was not renewed in time: %w", ctx.Err())
		case <-time.After(grantEvery):
		}
	}
	return f()
}

func (h *Hold) adopt(ctx context.Context, d Disk) error {
	l, err := look(d)
	if err != nil {
		return err
	}
	if _, _, err := next(l, h.Key, true); err != nil {
		return err
	}
	if slices.ContainsFunc(d.Paths, byHost) {
		if err := h.NotedKeys.add(h.Key); err != nil {
			h.Log.Warn("failed to save the reservation key; this machine may be refused access to the disk later",
				"code", reason.ReservationIncomplete, "disk", d.Name, "error", err)
		}
	}
	ok := false
	for _, p := range d.Paths { // it is in use here: whatever key it has by this machine is this machine's
		err := retry(p, func() error { return h.swap(p, l, Key.ours) })
		h.known[p.Name()] = err == nil
		ok = ok || err == nil
	}
	if !ok {
		return errLost
	}
	return h.check(ctx, d)
}

func (h *Hold) check(_ context.Context, d Disk) error {
	for range most {
		l, err := look(d)
		if err != nil {
			return err
		}
		do, other, err := next(l, h.Key, true)
		switch {
		case err != nil:
			return err
		case do == enter:
			return errLost
		case do == reserve:
			return errIdle
		case do == done:
			return h.late(d)
		}
		// A process that was stopped in its start has registered late.
		if err := h.act(d, do, other); err != nil && !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return errors.New("the disk's reservation keys keep changing")
}

// late registers paths that were missing or dead when the disk was taken: the disk would refuse writes by them. The
// disk is in use: a process that is stopped here, and goes on when another owner has the disk, would let this machine
// write again. So the kernel kills it first.
func (h *Hold) late(d Disk) error {
	for _, p := range d.Paths {
		if h.known[p.Name()] {
			continue
		}
		if _, err := p.Look(); err != nil { // dead still
			continue
		}
		err := retry(p, func() error { return p.Register(h.Key, h.Key) }) // it may have our key from before
		if errors.Is(err, ErrConflict) {
			err = h.join(p)
		}
		if errors.As(err, new(Newer)) {
			return err
		}
		if err != nil && !errors.Is(err, deadline.ErrLate) {
			h.Log.Warn("failed to register a new path to the disk; writes through that path will fail",
				"code", reason.ReservationIncomplete, "disk", d.Name,
				"path", p.Name(), "error", err)
		}
		h.known[p.Name()] = err == nil
	}
	return nil
}

// join registers one more path, and takes that back if another owner has come meanwhile.
func (h *Hold) join(p Path) error {
	err := retry(p, func() error {
		f := func() error { return p.Register(0, h.Key) }
		if h.GrantedUntil == nil {
			return f()
		}
		return h.timer.RunBefore(h.GrantedUntil(), f)
	})
	if err != nil {
		return err
	}
	l, err := p.Look()
	if err == nil {
		_, _, err = next(l, h.Key, true)
	}
	if err != nil {
		return errors.Join(err, retry(p, func() error { return p.Register(h.Key, 0) }))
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
