package driver

import (
	"context"
	"errors"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// Claim has the cluster's log give a disk to the owner of a group before the disk is mounted. It returns when that
// has happened; an error says who has it.
type Claim func(ctx context.Context, d state.Disk) error

// newDiskClaim asks core for a disk that an operation is about to mount, and waits until the log has given it.
func (d *Driver) newDiskClaim(a core.Run) Claim {
	return func(ctx context.Context, disk state.Disk) error {
		ch := make(chan core.DiskAnswer, 1)
		d.mu.Lock()
		d.lastToken++
		t := d.lastToken
		d.diskWaiters[t] = ch
		d.mu.Unlock()
		defer func() {
			d.mu.Lock()
			delete(d.diskWaiters, t)
			d.mu.Unlock()
		}()
		d.post(core.DiskFound{Serial: a.Serial, Seq: a.Request.Seq, Token: t, Group: a.Request.Group, Disk: disk})
		why := "the disk claim was not committed to the Raft log in time"
		for {
			select {
			case ans := <-ch:
				if ans.OK {
					return nil
				}
				if why = ans.Why; ans.Final {
					return errors.New(why)
				}
			case <-ctx.Done():
				return errors.New(why)
			case <-d.ctx.Done():
				return d.ctx.Err()
			}
		}
	}
}

// answerDisk passes an answer on. The newest counts: one that nobody has read yet is replaced.
func (d *Driver) answerDisk(a core.DiskAnswer) {
	d.mu.Lock()
	ch := d.diskWaiters[a.Token]
	d.mu.Unlock()
	if ch == nil {
		return
	}
	select {
	case <-ch:
	default:
	}
	ch <- a // there is room: only this loop writes
}
