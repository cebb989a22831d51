package postgresql

import (
	"encoding/json"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// After the loss of the main site, only an asynchronous replica itself can say how much it lacks.

const (
	// asyncRecordFile holds the asyncRecord. It is in picketDir, because the state directory is replaced together with the cluster.
	asyncRecordFile = "picket-async.json"
	// asyncInfoInterval replaces primaryInfoInterval, and determines the precision of AsyncProgress.CompleteAt.
	asyncInfoInterval = time.Second
	// asyncSaveInterval applies while WAL arrives. An outdated record only overstates the loss.
	asyncSaveInterval = time.Minute
	// asyncStallDelay is how long a replica may receive nothing before that is a condition.
	asyncStallDelay = 10 * time.Second
)

// asyncRecord marks the database System as an asynchronous replica, until its node joins the in-sync set.
type asyncRecord struct {
	System   string         `json:"system"`
	Received state.Position `json:"received"`
	state.AsyncProgress
}

// walMark states that the primary's WAL ended at or before Position at the time At, in Unix milliseconds.
type walMark struct {
	Position int64 `json:"position"`
	At       int64 `json:"at"`
}

// asyncTracker derives the asyncRecord from the primary's responses.
type asyncTracker struct {
	record asyncRecord
	// oldest and newest are marks of the primary of epoch. oldest is kept until the replica reaches it, because a replica that always
	// lags never reaches the newest one.
	epoch          ids.Epoch
	oldest, newest walMark

	savedAt time.Time
}

// update returns the tracker after a poll of a replica that is attached to the primary of epoch. o may be nil.
func (t asyncTracker) update(epoch ids.Epoch, received state.Position, o *primaryInfo) asyncTracker {
	if t.epoch != epoch {
		t.epoch, t.oldest, t.newest = epoch, walMark{}, walMark{}
	}
	if o != nil && o.Epoch == epoch {
		t.newest = o.End
	}
	if received.Offset > t.record.Received.Offset { // A restarted server reports only what it has replayed.
		t.record.Received = received
	}
	for _, m := range []walMark{t.oldest, t.newest} {
		if m.Position <= t.record.Received.Offset {
			t.record.CompleteAt, t.oldest = max(t.record.CompleteAt, m.At), t.newest
		}
	}
	if t.newest.At != 0 {
		t.record.Lacks = max(t.newest.Position-t.record.Received.Offset, 0)
	}
	return t
}

// readAsyncRecord returns the record of the database in the data directory, and whether it has one.
func (s *diskState) readAsyncRecord() (asyncRecord, bool) {
	text, readErr := readFileIn(s.picketDir, asyncRecordFile)
	r, err := decodeJSON[asyncRecord]([]byte(text))
	if err != nil || r.System != s.control.system {
		return asyncRecord{System: s.control.system}, err != nil && (text != "" || readErr != nil) // A damaged file still marks the data.
	}
	return r, true
}

func (s *diskState) writeAsyncRecord(r asyncRecord) error {
	b, err := json.Marshal(r)
	if err == nil {
		_, err = writeFileIn(s.picketDir, asyncRecordFile, string(b), 0o640)
	}
	return err
}

// asyncConditions reports an asynchronous replica that receives no WAL, including one that has no data yet.
func (sb *standby) asyncConditions(v resources.View, now time.Time) []reason.Reason {
	if !v.Founded || !isAsync(v.Node(v.Self)) || sb.node.Shadow || sb.receivingAt.IsZero() {
		sb.receivingAt = now
	}
	if now.Sub(sb.receivingAt) <= asyncStallDelay {
		return nil
	}
	return []reason.Reason{sb.newReason(v, reason.DatabaseAsyncStalled, "cost", sb.async.record.DescribeLoss(v.Self))}
}

// trackAsyncProgress maintains the asyncRecord, and adds what follows from it to c.
func (sb *standby) trackAsyncProgress(v resources.View, st serverStatus, c *resources.ReplicaStatus, now time.Time) error {
	self, t := v.Node(v.Self), &sb.async
	if sb.node.Shadow || sb.resync != nil {
		return nil
	}
	saved, isMarked := sb.readAsyncRecord()
	if self.Complete || !self.Async && !isMarked {
		*t = asyncTracker{}
		if isMarked {
			return removeFileIn(sb.picketDir, asyncRecordFile)
		}
		return nil
	}
	if t.record.System != saved.System {
		*t = asyncTracker{record: saved}
	}
	if st.isResponsive() && !st.primary {
		*t = t.update(sb.rec.Epoch, sb.positionAt(st.received), sb.link.info)
	}
	c.Async = t.record.AsyncProgress
	// A delayed server reconnects only when it has replayed its WAL, which is no fault while the primary is there.
	if st.streaming || st.delayed && sb.facts(v).reachesPrimary() && v.Node(v.Owner).Up {
		sb.receivingAt = now
	}
	isUrgent := !isMarked || saved.CompleteAt != t.record.CompleteAt && (saved.CompleteAt == 0 || !st.streaming || !v.Node(v.Owner).Up)
	if !isUrgent && now.Sub(t.savedAt) < asyncSaveInterval {
		return nil
	}
	t.savedAt = now
	return sb.writeAsyncRecord(t.record)
}
