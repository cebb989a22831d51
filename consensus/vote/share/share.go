// Package share keeps the third vote in a directory of an NFS or SMB share.
package share

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/internal/kit"
)

// proofLasts is how long Check believes a write that went well.
const proofLasts = time.Minute

const reachIt = "check that the file server is running and reachable from this node"

type store struct {
	address Address
	cluster string
	open    func(context.Context) (root *os.File, smb bool, err error)
	// taking has the calls of vote.Take, tending the others: those remove names, for which a filer of NFS 4 makes them
	// wait after its restart.
	taking, tending *mount
}

// mount is one way to the share. Its fields belong to the call that has the lane.
type mount struct {
	lane   kit.Lane
	root   *os.File
	keeper *os.File // of outlive
	smb    bool
	failed bool
	proven time.Time
	kept   vote.Epoch // the last whose claim was put on the filer's disks
}

// New returns the store of a cluster at an address. It opens nothing.
func New(a Address, cluster string) vote.Store {
	return &store{a, cluster, a.open, &mount{lane: kit.NewLane()}, &mount{lane: kit.NewLane()}}
}

func (m *mount) close() {
	m.root.Close() // either may be nil
	m.keeper.Close()
	m.root, m.keeper, m.proven, m.kept = nil, nil, time.Time{}, 0
}

// ask runs f on the directory of the cluster. After a failure the share is mounted anew: its address, its password or
// the export may have changed.
func ask[T any](ctx context.Context, s *store, m *mount, f func(dir) (T, error)) (T, error) {
	result, err := kit.Run(ctx, m.lane, func() (result T, err error) {
		defer func() { m.failed = err != nil }()
		if m.failed {
			m.close()
		}
		if m.root == nil {
			if m.root, m.smb, err = s.open(ctx); err != nil {
				return result, err
			}
		}
		if s.address.host == "" {
			// Who holds a mount of the machine keeps it from being unmounted.
			defer func() { m.root.Close(); m.root = nil }()
		} else if m.keeper == nil {
			if m.keeper, err = outlive(m.root); err != nil {
				return result, err
			}
		}
		return f(dir{fmt.Sprintf("/proc/self/fd/%d/%s", m.root.Fd(), kit.DirName(s.cluster)), m.smb})
	})
	if m == s.tending && !s.address.smb && errors.Is(err, context.DeadlineExceeded) {
		return result, fmt.Errorf("%w: %s; if the server has just started, wait until its grace period ends (90 s on Linux)", err, reachIt)
	}
	return result, s.explain(err)
}

func (s *store) do(ctx context.Context, m *mount, f func(dir) error) error {
	_, err := ask(ctx, s, m, func(d dir) (struct{}, error) { return struct{}{}, f(d) })
	return err
}

func (s *store) Offer(ctx context.Context, e vote.Epoch) error {
	return s.do(ctx, s.tending, func(d dir) error {
		if err := d.prove(); err != nil {
			return err
		}
		return mkdir(d.at(kit.OfferName(e)))
	})
}

func (s *store) Offered(ctx context.Context, e vote.Epoch) (bool, error) {
	names, err := ask(ctx, s, s.taking, dir.names)
	return slices.Contains(names, kit.OfferName(e)), err
}

func (s *store) Claim(ctx context.Context, e vote.Epoch, c vote.Claim) error {
	return s.do(ctx, s.taking, func(d dir) error { return d.put(kit.ClaimName(e), kit.FormatClaim(c)) })
}

func (s *store) Claimed(ctx context.Context, e vote.Epoch) (vote.Claim, error) {
	return ask(ctx, s, s.taking, func(d dir) (none vote.Claim, err error) {
		name := kit.ClaimName(e)
		if names, err := d.names(); err != nil || !slices.Contains(names, name) {
			return none, err
		}
		word, err := d.get(name)
		if err != nil {
			return none, err
		}
		c, ok := kit.ParseClaim(word)
		if !ok {
			return none, fmt.Errorf("%s is not in the format that picket writes: make sure that nothing else writes to %s",
				name, kit.DirName(s.cluster))
		}
		if s.taking.kept != e {
			if err := d.keep(name, word); err != nil {
				return none, err
			}
			s.taking.kept = e
		}
		return c, nil
	})
}

func (s *store) Withdraw(ctx context.Context, e vote.Epoch) error {
	return s.do(ctx, s.tending, func(d dir) error {
		// The kernel may remember that there was no such name, and then does not ask the filer. A listing teaches it.
		if names, err := d.names(); err != nil || !slices.Contains(names, kit.OfferName(e)) {
			return err
		}
		return unix.Rmdir(d.at(kit.OfferName(e)))
	})
}

func (s *store) Check(ctx context.Context) error {
	return s.do(ctx, s.tending, func(d dir) error {
		if _, err := d.names(); err != nil || time.Since(s.tending.proven) < proofLasts {
			return err
		}
		s.tending.proven = time.Now() // a failure clears it
		return d.prove()
	})
}

func (s *store) Close() {
	for _, m := range []*mount{s.taking, s.tending} {
		go func() {
			m.lane <- struct{}{}
			m.close()
			<-m.lane
		}()
	}
}

// explain gives an error its remedy. Who shows it names the place.
func (s *store) explain(err error) error {
	if err == nil {
		return nil
	}
	var no unix.Errno
	if !errors.As(err, &no) && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	_, mounting := errors.AsType[*os.SyscallError](err)
	if no != 0 && !mounting {
		err = no // its path is that of a descriptor
	}
	remedy := reachIt + "; see dmesg for details"
	switch denied := no == unix.EACCES || no == unix.EPERM || no == unix.EROFS; {
	case denied && mounting && s.address.smb:
		remedy = "check that the share accepts the user name and password in " + s.address.credentials()
	case denied && mounting:
		remedy = "check that the directory exists on the file server and is exported to this node"
	case denied && s.address.smb:
		remedy = "give the user who mounts the share write access to the directory"
	case denied:
		remedy = "export the directory with rw, and make it owned by the user that the file server maps root to (on the server: " +
			"chown -R 65534 DIRECTORY)"
	case no == unix.ENOENT, no == unix.ENOTDIR:
		remedy = "check that the file server shares the directory, and create the directory there if it is missing"
	case no == unix.ENOSPC, no == unix.EDQUOT:
		remedy = "free up space on the share"
	}
	return fmt.Errorf("%w: %s", err, remedy)
}
