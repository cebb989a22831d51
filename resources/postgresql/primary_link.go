package postgresql

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// primaryInfoInterval is how often a streaming standby requests the primary's settings.
const primaryInfoInterval = 5 * time.Second

// primaryLink keeps a standby's primaryInfo up to date.
type primaryLink struct {
	request     *task[*primaryInfo]
	requestedAt time.Time
	epoch       ids.Epoch    // of the latest poll
	info        *primaryInfo // the current primary's latest response, or nil
	err         error        // why the latest request failed
}

// poll reports whether a response has arrived since the last call. It sends requests in the background and never blocks,
// because the owner may be dead.
func (l *primaryLink) poll(d *dbServer, v resources.View, streaming bool) (fresh bool) {
	if l.epoch != v.Epoch { // Commits may be waiting, so neither a request to the former owner nor the interval may delay the next one.
		if l.request != nil {
			l.request.cancel()
		}
		*l = primaryLink{epoch: v.Epoch}
	}
	if l.request != nil && l.request.isDone() {
		if err := l.request.err; err != nil && l.err == nil {
			d.node.Log.Warn("the standby failed to query the primary", "code", reason.ReplicaActionFailed, "resource", d.id, "err", err)
		}
		l.info, l.err, l.request, fresh = l.request.value, l.request.err, nil, true
	}
	if l.info != nil && l.info.Epoch != v.Epoch {
		l.info = nil
	}
	owner, every := v.Node(v.Owner), defaultInterval
	if !owner.Up || !owner.Copy.Primary {
		l.err = nil
	}
	if streaming && l.info != nil {
		every = primaryInfoInterval
		if v.Node(v.Self).Async {
			every = asyncInfoInterval
		}
	}
	if l.request == nil && v.Owner != v.Self && owner.Up && owner.Copy.Primary && time.Since(l.requestedAt) >= every*4/5 {
		l.requestedAt = time.Now()
		self := v.Node(v.Self)
		mayNeedOtherLink := !streaming || len(owner.Addrs) > 1 && !self.Async && (self.Stalled || !self.Complete)
		l.request = startTask(d.cluster, func(ctx context.Context) (*primaryInfo, error) {
			return fetchPrimaryInfo(ctx, d.cluster, v, mayNeedOtherLink)
		})
	}
	return fresh && l.info != nil
}
