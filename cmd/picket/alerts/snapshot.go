package alerts

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// unredactedTargetID returns the ID of the target that the status shows as redacted. The state needs the real
// ID to avoid notifying a target of its own failure.
func unredactedTargetID(c *state.Config, redacted string) string {
	for _, t := range c.Alerts {
		if state.RedactTargets(t.ID) == redacted {
			return t.ID
		}
	}
	return redacted
}

// newSnapshot converts a status, and the fences and recoveries up to log index upTo, to the input of the
// composer. The alert items use the wording of the status.
func newSnapshot(v core.View, st control.Status, recoveries []status.Recovery, upTo uint64) compose.Snapshot {
	snap := compose.Snapshot{Upto: upTo, For: map[string]time.Duration{}}
	down := map[string]bool{}
	for _, t := range headline.MergeSimilarTroubles(st.Troubles) {
		if t.State != control.TroubleDown || headline.IsRoutineTransition(t) {
			continue
		}
		for _, g := range t.Groups {
			down[g] = true
		}
		age, h := time.Duration(t.ForMS)*time.Millisecond, headline.ForTrouble(&st, t)
		i := state.AlertItem{
			Kind:     state.AlertDown,
			Code:     reason.Code(t.Code),
			Severity: reason.Critical,
			Text:     reason.WithoutDuration(h.Sentence(), age),
			Action:   cmp.Or(t.Action, h.Action),
			Node:     ids.Node(h.Node),
			Groups:   groupIDs(t.Groups...),
		}
		snap.For[i.Text] = age
		if t.Ordered { // The operator who ordered the operation already knows about it.
			i.Severity = reason.Warning
		}
		snap.Wrong = append(snap.Wrong, i)
	}
	for _, c := range st.Conditions {
		i := state.AlertItem{
			Kind:     state.AlertProblem,
			Code:     reason.Code(c.Code),
			Severity: reason.Code(c.Code).Severity(),
			Text:     headline.ConditionText(&st, c),
			Action:   c.Action,
			Subject:  c.Subject,
		}
		if i.Code == reason.ConfigUnconfirmed && isConfirmationLate(st.PendingConfirmation) {
			i.Severity = reason.Warning
		}
		if i.Code == reason.AlertsFail {
			i.Subject = unredactedTargetID(&v.State.Config, c.Subject)
		}
		if compose.IsAboutLostNode(&v.State, i) {
			i.Text = headline.LostNodeText(&st, c)
		}
		if v.State.Group(ids.Group(c.Subject)) != nil {
			i.Groups = groupIDs(c.Subject)
		}
		if deservesReplicaGracePeriod(&st, c) && !compose.HasOpenTopic(&v.State, i) {
			continue
		}
		// A stray instance is not a consequence of the outage, and it endangers the group's data.
		if !down[c.Subject] || i.Code == reason.SecondCopy {
			snap.Wrong = append(snap.Wrong, i)
		}
	}
	for i := range v.State.Fences {
		f := &v.State.Fences[i]
		if f.IsOpen() {
			snap.Moving = true
		} else if f.Confirmed > v.State.Alerts.Told && f.Confirmed <= upTo && f.Drill == "" {
			snap.Happened = append(snap.Happened, fenceItem(f))
		}
	}
	snap.Happened = append(snap.Happened, rollbackItems(&v.State, upTo)...)
	for _, g := range st.Groups {
		snap.Moving = snap.Moving || g.Is(state.GroupStarting)
	}
	var list []compose.Recovery
	for _, b := range recoveries {
		if b.Failed {
			if b.Moved {
				snap.FailedOver = append(snap.FailedOver, ids.Group(b.Group))
			}
			list = append(list, compose.Recovery{
				Group: ids.Group(b.Group),
				Node:  ids.Node(b.Node),
				How:   strings.TrimPrefix(b.Text, b.Group+" "),
				Down:  time.Duration(b.DownMS) * time.Millisecond,
				Most:  time.Duration(b.MostMS) * time.Millisecond,
			})
		}
	}
	snap.Happened = append(snap.Happened, compose.RecoveryItems(list)...)
	return snap
}

// catchUpGracePeriod is how long a replica may be out of sync before an alert is sent, and
// initialSyncGracePeriod is how long its initial synchronization may take.
const catchUpGracePeriod, initialSyncGracePeriod = 30 * time.Second, 12 * time.Hour

// deservesReplicaGracePeriod reports whether c is a replica condition that routine work causes for a while, such as a
// switchover, a reboot or a new replica. There is no grace period for an out-of-sync replica while a node is
// lost, so that both are reported together.
func deservesReplicaGracePeriod(st *control.Status, c control.Condition) bool {
	switch age := st.AsOf.Sub(c.Since); reason.Code(c.Code) {
	case reason.CopyFirst:
		return age < initialSyncGracePeriod
	case reason.CopyBehind:
		if slices.ContainsFunc(st.Nodes, func(n control.NodeStatus) bool { return n.Is(state.NodeLost, state.NodeFenced) }) {
			return false
		}
		return age < catchUpGracePeriod ||
			slices.ContainsFunc(st.Conditions, func(o control.Condition) bool { return o.Code == string(reason.NodeAway) })
	}
	return false
}

// fenceItem returns the alert item for a completed fence.
func fenceItem(f *state.Fence) state.AlertItem {
	node := string(f.Target.Node)
	return state.AlertItem{
		Kind:     state.AlertFence,
		Code:     f.Reason.Code,
		Severity: reason.Warning,
		Text:     node + " went down: " + f.Reason.BriefPast(node) + "; " + state.ConfirmationReason(f).Text(),
		Action:   "check " + node + "; to see the fencing attempts, run: picket fence history",
		Subject:  node,
		Node:     f.Target.Node,
		Groups:   slices.Clone(f.Groups),
	}
}

func groupIDs(names ...string) (out []ids.Group) {
	for _, n := range names {
		out = append(out, ids.Group(n))
	}
	return out
}
