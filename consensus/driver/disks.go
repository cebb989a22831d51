package driver

import (
	"context"
	"errors"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Claim asks the cluster to assign a disk to the owner of a resource group, which must happen before the disk
// is mounted. It returns nil once the Raft log records the assignment. Otherwise the error explains why not,
// for example by naming the disk's current holder.
type Claim func(ctx context.Context, d state.Disk) error

// keyReceiver is the context key under which Claim.Key passes the place for the answer.
type keyReceiver struct{}

// Key is like calling c, but also returns the log index from which to derive the disk's reservation key, or 0 if the
// epoch applies. The index travels through the context, because the signature of Claim has been released.
func (c Claim) Key(ctx context.Context, d state.Disk) (key ids.Epoch, err error) {
	err = c(context.WithValue(ctx, keyReceiver{}, &key), d)
	return key, err
}

// newDiskClaim returns the Claim for a resource operation. The Claim asks the core for the disk and waits until
// the Raft log has assigned it.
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
					if key, ok := ctx.Value(keyReceiver{}).(*ids.Epoch); ok {
						*key = ans.Key
					}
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

// answerDiskClaim passes the core's answer to the waiting Claim. It replaces an earlier answer that has not been
// read yet.
func (d *Driver) answerDiskClaim(a core.DiskAnswer) {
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
	ch <- a // This cannot block, because only the event loop sends on the channel.
}
