package alerts

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/headline"
	"github.com/picket-ha/picket/internal/report/status"
)

// An outage is critical at once, except in these cases.
const (
	// unsurePageDelay applies while picket is finding out whether a group is served.
	unsurePageDelay = 30 * time.Second
	// orderedPageDelay applies to a requested start, restart or switchover, whose operator is presumably watching.
	orderedPageDelay = 2 * time.Minute
	// maintenancePageDelay applies to a service that picket may not repair. It leaves time for a manual restart.
	maintenancePageDelay = time.Minute
	// plannedWorkPageDelay applies instead if the mode has a duration, because such a mode cannot have been forgotten.
	plannedWorkPageDelay = 15 * time.Minute
)

// pageDelay returns how long an outage may last before it is critical, and its severity until then.
func pageDelay(s *state.State, t control.Trouble) (time.Duration, reason.Severity) {
	var causes []reason.Cause
	if t.Problem != nil {
		causes = t.Problem.Causes
	}
	switch {
	case t.Ordered && len(causes) > 0 && isPlannedWork(s, causes[0]):
		return plannedWorkPageDelay, reason.Warning
	case t.Ordered && reason.Code(t.Code).Has(reason.Requested):
		return maintenancePageDelay, reason.Warning
	case headline.IsRoutineTransition(t):
		return orderedPageDelay, reason.Info
	case t.Ordered:
		return orderedPageDelay, reason.Warning
	case t.State == control.TroubleUnknown && headline.TroubleUrgency(t) == control.ActWait:
		if reason.Code(t.Code) == reason.MonitorUnsure { // Its condition would cause a warning anyway, without a word about the clients.
			return unsurePageDelay, reason.Warning
		}
		return unsurePageDelay, reason.Info
	}
	return 0, reason.Critical
}

// isPlannedWork reports whether a cause is an unmanaged state or a maintenance mode that ends automatically.
func isPlannedWork(s *state.State, c reason.Cause) bool {
	g, n := s.Group(ids.Group(c.Get("group"))), s.Node(ids.Node(c.Get("node")))
	return c.Code == reason.GroupUnmanaged && g != nil && g.UnmanagedTerm.For > 0 ||
		c.Code == reason.NodeMaintenance && n != nil && n.MaintenanceTerm.For > 0
}

// NewSnapshot converts a status, and the fences and recoveries up to log index upTo, to the input of the
// composer. The alert items use the wording of the status.
func NewSnapshot(v core.View, st control.Status, recoveries []status.Recovery, upTo uint64) compose.Snapshot {
	snap := compose.Snapshot{Upto: upTo, PageAfter: map[ids.Group]time.Duration{}}
	down := map[string]bool{}
	for _, t := range headline.MergeSimilarTroubles(st.Troubles) {
		if !t.IsOutage() {
			continue
		}
		i := outageItem(&st, t)
		delay, severity := pageDelay(&v.State, t)
		i.Severity = severity
		if compose.HasOpenTopic(&v.State, i) { // The outage must not be resolved before the groups are served.
			i.Severity = max(severity, reason.Warning)
		}
		for _, g := range t.Groups {
			down[g], snap.PageAfter[ids.Group(g)] = i.Severity > reason.Info, delay
			conf := v.State.Config.Group(ids.Group(g))
			if conf != nil && t.Ordered && !reason.Code(t.Code).Has(reason.Requested) {
				snap.PageAfter[conf.Name] += conf.ConnectionDrain // The duration of a switchover includes its drain.
			}
		}
		snap.Wrong = append(snap.Wrong, i)
	}
	snap.Wrong = append(snap.Wrong, repeatedFailureItems(&st)...)
	for _, c := range st.Conditions {
		i := conditionItem(&v.State, &st, c)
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
		// The alert about a network fault waits for the move that the fault causes, so that it names the group.
		isLeaving := g.Reason.Code == string(reason.ReachDamped) || g.Is(state.GroupStopping) && !down[g.Name]
		snap.Moving = snap.Moving || isLeaving || g.Is(state.GroupStarting)
		if awaitsFirstProbe(&st, g) { // This item is never sent, but keeps the outage from being reported as over.
			snap.Wrong = append(snap.Wrong, state.AlertItem{Kind: state.AlertDown, Severity: reason.Info, Groups: groupIDs(g.Name)})
			snap.Moving = true
		}
	}
	var list []compose.Recovery
	for _, b := range recoveries {
		if b.Failed {
			how := "failed and recovered on "
			if b.Moved {
				how = "failed over to "
				snap.FailedOver = append(snap.FailedOver, ids.Group(b.Group))
				b = withFailedRestart(&v.State, b)
			}
			list = append(list, compose.Recovery{
				Group:    ids.Group(b.Group),
				Node:     ids.Node(b.Node),
				How:      how + b.Node,
				Cause:    b.Cause,
				Text:     b.Text,
				CauseKey: b.Signature,
				Repair:   repairStep(v.Plan, b),
				Down:     time.Duration(b.DownMS) * time.Millisecond,
				Most:     time.Duration(b.MostMS) * time.Millisecond,
			})
		}
	}
	snap.Happened = append(snap.Happened, compose.RecoveryItems(list)...)
	return snap
}

// awaitsFirstProbe reports whether the client check has moved a group, and has yet to show whether that has helped.
func awaitsFirstProbe(st *control.Status, g control.GroupStatus) bool {
	service := st.ServiceOf(g)
	return !service.Outage && service.Code == string(reason.ClientCheckFailedHere) && g.ClientCheck != nil &&
		slices.ContainsFunc(g.ClientCheck.Probers, func(p control.ProberStatus) bool { return p.State == string(plan.ProbePending) })
}

// withFailedRestart adds to a failover the last error on the former node, such as that of the restart that was tried first.
func withFailedRestart(s *state.State, r status.Recovery) status.Recovery {
	g := s.Group(ids.Group(r.Group))
	if g == nil || r.Code != string(reason.MonitorFailed) {
		return r
	}
	for _, f := range g.Failures {
		why, _ := reason.ParseResourceError(f.Why)
		if f.Barred && string(f.Node) == r.From && !strings.Contains(r.Cause, why) {
			note := "; the last error on " + r.From + " was: " + why
			r.Cause, r.Text = r.Cause+note, r.Text+note
		}
	}
	return r
}

// repairStep returns the advice for the fault that made a group leave a node that is still online, or the zero Step.
func repairStep(p plan.Plan, r status.Recovery) reason.Step {
	var steps reason.Remedy
	if r.Code == string(reason.ClientCheckFailed) && r.From != "" {
		steps = reason.New(reason.ClientCheckFailedHere, "group", r.Group, "node", r.From).Remedy()
	}
	for _, g := range p.Groups {
		for _, x := range g.Nodes {
			if string(g.Name) == r.Group && string(x.Node) == r.From && x.Reason.Code.Has(reason.ServiceFailure) {
				steps = append(steps, x.Reason.Remedy()...)
			}
		}
	}
	return cmp.Or(steps...)
}

// catchUpGracePeriod is how long a replica may be out of sync before an alert is sent, and
// initialSyncGracePeriod is how long its initial synchronization may take.
const catchUpGracePeriod, initialSyncGracePeriod = 30 * time.Second, headline.MaxInitialSync

// deservesReplicaGracePeriod reports whether c is a replica condition that routine work causes for a while, such as a
// switchover, a reboot or a new replica. There is no grace period for an out-of-sync replica while a node is
// lost, so that both are reported together.
func deservesReplicaGracePeriod(st *control.Status, c control.Condition) bool {
	switch age := st.AsOf.Sub(c.Since); reason.Code(c.Code) {
	case reason.CopyFirst:
		return age < initialSyncGracePeriod
	case reason.CopyAils: // If a primary's disk is full, the first alert should be that about its clients.
		return age < catchUpGracePeriod
	case reason.CopyBehind:
		if slices.ContainsFunc(st.Nodes, func(n control.NodeStatus) bool { return n.Is(state.NodeLost, state.NodeFenced) }) {
			return false
		}
		return age < catchUpGracePeriod || concernsRebootingNode(st, c)
	}
	return false
}

// concernsRebootingNode reports whether a cause of c names a node that is away for a planned reboot.
func concernsRebootingNode(st *control.Status, c control.Condition) bool {
	return c.Problem != nil && slices.ContainsFunc(st.Conditions, func(away control.Condition) bool {
		namesNode := func(x reason.Cause) bool { return x.Get("node") == away.Subject }
		return away.Code == string(reason.NodeAway) && slices.ContainsFunc(c.Problem.Causes, namesNode)
	})
}
