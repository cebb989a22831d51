// Package share stores the witness vote in a directory on an NFS or SMB share.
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

// writeCheckTTL is how long Check reuses the result of a successful write test.
const writeCheckTTL = time.Minute

const remedyUnreachable = "check that the file server is running and reachable from this node"

// store implements vote.Store on a file share.
type store struct {
	address  Address
	cluster  string
	openRoot func(context.Context) (root *os.File, smb bool, err error)
	// claimMount serves the calls that vote.ClaimIfFree makes, and maintenanceMount serves the others. The others
	// remove names, which an NFSv4 server blocks during its grace period after a restart, and they must not
	// delay a claim.
	claimMount, maintenanceMount *mount
}

// mount is one independent mount of the share. Only the call that occupies lane may access the other fields.
type mount struct {
	lane         kit.Lane
	root         *os.File
	keeper       *os.File // returned by startMountKeeper
	smb          bool
	failed       bool
	checkedAt    time.Time
	flushedEpoch vote.Epoch // the latest epoch whose claim was flushed
}

// New returns the store for a cluster at an address. It performs no I/O.
func New(a Address, cluster string) vote.Store {
	return &store{a, cluster, a.openRoot, &mount{lane: kit.NewLane()}, &mount{lane: kit.NewLane()}}
}

func (m *mount) close() {
	m.root.Close() // Close is safe on a nil *os.File.
	m.keeper.Close()
	m.root, m.keeper, m.checkedAt, m.flushedEpoch = nil, nil, time.Time{}, 0
}

// withDir runs f on the cluster's directory, in m's lane. After a failure, the next call mounts the share
// again, because the server's address, the password or the export may have changed.
func withDir[T any](ctx context.Context, s *store, m *mount, f func(clusterDir) (T, error)) (T, error) {
	result, err := kit.Run(ctx, m.lane, func() (result T, err error) {
		defer func() { m.failed = err != nil }()
		if m.failed {
			m.close()
		}
		if m.root == nil {
			if m.root, m.smb, err = s.openRoot(ctx); err != nil {
				return result, err
			}
		}
		if s.address.host == "" {
			// An open descriptor would prevent the machine's own mount from being unmounted.
			defer func() { m.root.Close(); m.root = nil }()
		} else if m.keeper == nil {
			if m.keeper, err = startMountKeeper(m.root); err != nil {
				return result, err
			}
		}
		return f(clusterDir{fmt.Sprintf("/proc/self/fd/%d/%s", m.root.Fd(), kit.DirName(s.cluster)), m.smb})
	})
	if m == s.maintenanceMount && !s.address.smb && errors.Is(err, context.DeadlineExceeded) {
		return result, fmt.Errorf("%w: %s; if the server has just started, wait until its grace period ends (90 s on Linux)", err, remedyUnreachable)
	}
	return result, s.withAdvice(err)
}

// run is withDir for a function that returns only an error.
func (s *store) run(ctx context.Context, m *mount, f func(clusterDir) error) error {
	_, err := withDir(ctx, s, m, func(d clusterDir) (struct{}, error) { return struct{}{}, f(d) })
	return err
}

func (s *store) Offer(ctx context.Context, e vote.Epoch) error {
	return s.run(ctx, s.maintenanceMount, func(d clusterDir) error {
		if err := d.checkWriteOnce(); err != nil {
			return err
		}
		return ensureDir(d.join(kit.OfferName(e)))
	})
}

func (s *store) Offered(ctx context.Context, e vote.Epoch) (bool, error) {
	names, err := withDir(ctx, s, s.claimMount, clusterDir.listOrCreate)
	return slices.Contains(names, kit.OfferName(e)), err
}

func (s *store) Claim(ctx context.Context, e vote.Epoch, c vote.Claim) error {
	return s.run(ctx, s.claimMount, func(d clusterDir) error { return d.putIfAbsent(kit.ClaimName(e), kit.FormatClaim(c)) })
}

func (s *store) Claimed(ctx context.Context, e vote.Epoch) (vote.Claim, error) {
	return withDir(ctx, s, s.claimMount, func(d clusterDir) (none vote.Claim, err error) {
		name := kit.ClaimName(e)
		value, found, err := d.lookUp(name)
		if err != nil || !found {
			return none, err
		}
		c, ok := kit.ParseClaim(value)
		if !ok {
			return none, fmt.Errorf("%s is not in the format that picket writes: make sure that nothing else writes to %s",
				name, kit.DirName(s.cluster))
		}
		if s.claimMount.flushedEpoch != e {
			if err := d.makeDurable(name, value); err != nil {
				return none, err
			}
			s.claimMount.flushedEpoch = e
		}
		return c, nil
	})
}

func (s *store) Withdraw(ctx context.Context, e vote.Epoch) error {
	return s.run(ctx, s.maintenanceMount, func(d clusterDir) error {
		// If the kernel has cached that the name does not exist, it does not send the removal to the server.
		// Listing the directory refreshes that cache.
		if names, err := d.listOrCreate(); err != nil || !slices.Contains(names, kit.OfferName(e)) {
			return err
		}
		return unix.Rmdir(d.join(kit.OfferName(e)))
	})
}

func (s *store) Check(ctx context.Context) error {
	return s.run(ctx, s.maintenanceMount, func(d clusterDir) error {
		if _, err := d.listOrCreate(); err != nil || time.Since(s.maintenanceMount.checkedAt) < writeCheckTTL {
			return err
		}
		s.maintenanceMount.checkedAt = time.Now() // After a failure, mount.close resets this.
		return d.checkWriteOnce()
	})
}

func (s *store) Close() {
	for _, m := range []*mount{s.claimMount, s.maintenanceMount} {
		go func() {
			m.lane <- struct{}{}
			m.close()
			<-m.lane
		}()
	}
}

// withAdvice appends advice to a system error or a timeout. It omits the store's address, which the code that
// displays the error adds.
func (s *store) withAdvice(err error) error {
	if err == nil {
		return nil
	}
	var errno unix.Errno
	if !errors.As(err, &errno) && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	_, mounting := errors.AsType[*os.SyscallError](err)
	if errno != 0 && !mounting {
		err = errno // The path in the error is under /proc/self/fd and would only confuse.
	}
	remedy := remedyUnreachable + "; see dmesg for details"
	switch denied := errno == unix.EACCES || errno == unix.EPERM || errno == unix.EROFS; {
	case denied && mounting && s.address.smb:
		remedy = "check that the share accepts the user name and password in " + s.address.credentialsFile()
	case denied && mounting:
		remedy = "check that the directory exists on the file server and is exported to this node"
	case denied && s.address.smb:
		remedy = "give the user who mounts the share write access to the directory"
	case denied:
		remedy = "export the directory with rw, and make it owned by the user that the file server maps root to (on the server: " +
			"chown -R 65534 DIRECTORY)"
	case errno == unix.ENOENT, errno == unix.ENOTDIR:
		remedy = "check that the file server shares the directory, and create the directory there if it is missing"
	case errno == unix.ENOSPC, errno == unix.EDQUOT:
		remedy = "free up space on the share"
	}
	return fmt.Errorf("%w: %s", err, remedy)
}
