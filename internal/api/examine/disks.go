package examine

import (
	"context"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/reservation"
)

// diskRequest asks a node for one step of the test of whether a disk enforces reservations.
type diskRequest struct {
	Device string                `json:"device"`
	Step   reservation.TrialStep `json:"step"`
}

// diskResponse answers a diskRequest.
type diskResponse struct {
	reservation.Observation
	Error string `json:"error,omitempty"`
}

// diskViews holds the responses of the nodes that have answered.
type diskViews map[ids.Node]diskResponse

// diskVerdict is the result of the test of one disk. It is zero if the disk has passed.
type diskVerdict struct {
	unsafe, untested string
	untestable       bool     // the disk supports no command that would show whether it rejects a node
	unreleased       bool     // the trial reservation may still exist
	user             ids.Node // a node that uses the disk and is not the group's owner
}

// tryLocalDisk answers q, which may be nil.
func (r *Examiner) tryLocalDisk(ctx context.Context, q *diskRequest) *diskResponse {
	if q == nil || r.TryDisk == nil || r.Shadow {
		return nil
	}
	seen, err := r.TryDisk(ctx, q.Device, q.Step)
	if err != nil {
		if ctx.Err() != nil {
			return nil // A slow disk is not a faulty one.
		}
		return &diskResponse{Error: err.Error()}
	}
	return &diskResponse{Observation: seen}
}

// testDisks tests the disks that c adds or gives to further nodes or, for a dry run, all disks. It must be the last
// examination, because a trial reservation is justified only if the group is about to reserve the disk anyway.
func (r *Examiner) testDisks(ctx context.Context, c config.Cluster, s state.State, dry bool, v *examineReport) {
	for _, g := range c.Config.Groups {
		for _, res := range g.Resources {
			if !res.IsDisk() || len(g.Nodes) < 2 || r.Shadow {
				continue
			}
			hadDisk := func(n ids.Node) bool { return hadResource(enabledGroup(s.Config, g.Name), n, res) }
			isNew := slices.ContainsFunc(g.Nodes, func(n ids.Node) bool { return !hadDisk(n) })
			if !isNew && !dry {
				continue
			}
			var owner ids.Node
			current := s.Group(g.Name)
			if current != nil && current.Epoch != 0 {
				owner = current.Owner.Node
			}
			enabled := enabledGroup(c.Config, g.Name) != nil
			mayReserve := !dry && len(v.refusals)+len(v.dangers) == 0 && enabled
			verdict := testDisk(g.Nodes, otherMembers(s, g.Nodes), owner, mayReserve, func(nodes []ids.Node, step reservation.TrialStep) diskViews {
				return r.queryDisk(ctx, s, nodes, diskRequest{res.Device(), step})
			})
			d := c.DiagAtResource(res.ID)
			if verdict.unreleased {
				v.warnings = append(v.warnings, res.Device()+" may still have picket's trial reservation: if the group will not reserve the disk, "+
					"clear it as docs/reference/resources.md describes")
			}
			switch {
			case verdict.user != "" && isNew && enabled:
				d.Text = fmt.Sprintf("%s is in use on %s, whose writes would fail when group %s reserves it", res.Device(), verdict.user, g.Name)
				d.Fix = "name another disk, or first stop whatever uses this one"
				v.refusals, v.warnings = append(v.refusals, d.OneLine()), append(v.warnings, d.OneLine())
			case verdict.unsafe != "":
				d.Text = fmt.Sprintf("%s does not enforce reservations: %s", res.Device(), verdict.unsafe)
				d.Fix = "attach the disk to each node directly, for example with iSCSI, or use fencing instead"
				if isNew && g.Proof().NeedsFencing() {
					v.refusals = append(v.refusals, d.OneLine())
				} else if isNew { // Nothing else would keep a former owner off the disk.
					v.dangers = append(v.dangers, d.OneLine())
				}
				v.warnings = append(v.warnings, d.OneLine())
			case verdict.untestable && !g.Proof().NeedsFencing():
				d.Text = fmt.Sprintf("picket cannot verify that %s enforces reservations: %s", res.Device(), verdict.untested)
				d.Fix = "remove 'proof' from the group, and configure fencing"
				if !slices.ContainsFunc(g.Nodes, hadDisk) {
					v.refusals = append(v.refusals, d.OneLine())
				}
				v.warnings = append(v.warnings, d.OneLine())
			case verdict.untested != "": // Either fencing protects the data, or testActiveDisks completes the test.
				d.Text = fmt.Sprintf("picket has not verified that %s enforces reservations: %s", res.Device(), verdict.untested)
				if !g.Proof().NeedsFencing() {
					d.Fix = "the nodes repeat the test while the group is running"
				}
				v.notes = append(v.notes, d.OneLine())
			default:
				d.Text = res.Device() + " enforces reservations: it has rejected a test write from each node that does not hold it"
				v.notes = append(v.notes, d.OneLine())
			}
		}
	}
}

func (r *Examiner) queryDisk(ctx context.Context, s state.State, nodes []ids.Node, q diskRequest) diskViews {
	if q.Step == reservation.TrialRelease { // An interrupted command must not leave the disk reserved.
		ctx = context.WithoutCancel(ctx)
	}
	requests, views := map[ids.Node]examineRequest{}, diskViews{}
	for _, n := range nodes {
		requests[n] = examineRequest{Disk: &q}
	}
	for n, a := range r.queryNodes(ctx, s, requests).responses {
		if a.Disk != nil {
			views[n] = *a.Disk
		}
	}
	return views
}

// otherMembers returns the nodes that can run resources and are not in nodes.
func otherMembers(s state.State, nodes []ids.Node) (others []ids.Node) {
	for _, n := range s.Nodes {
		if n.Role == state.Member && !slices.Contains(nodes, n.Name) {
			others = append(others, n.Name)
		}
	}
	return others
}

// testDisk tests one disk against its current reservation. If it has none, and neither the group's nodes nor the others use it,
// the first node reserves it for the duration of the test.
func testDisk(nodes, others []ids.Node, owner ids.Node, mayReserve bool, query func([]ids.Node, reservation.TrialStep) diskViews) (v diskVerdict) {
	all := slices.Concat(nodes, others)
	views := query(all, reservation.TrialObserve)
	// A node without this path may know the disk by another, and an owner may use it in a way that the kernel does not reveal.
	mayUse := func(n ids.Node) bool { return !views[n].Free }
	if !mayReserve || owner != "" || slices.ContainsFunc(all, mayUse) {
		v = judgeDisk(nodes, views)
		i := slices.IndexFunc(all, func(n ids.Node) bool { return n != owner && views[n].InUse })
		if i >= 0 {
			v.user = all[i]
		}
		return v
	}
	holder, answered := query(nodes[:1], reservation.TrialReserve)[nodes[0]]
	switch {
	case !answered:
		v.untested = fmt.Sprintf("%s did not respond", nodes[0])
	case holder.Error != "":
		v.unsafe = fmt.Sprintf("%s cannot reserve it (%s)", nodes[0], holder.Error)
	case holder.Free:
		v.unsafe = fmt.Sprintf("it has accepted a reservation from %s, but does not record it", nodes[0])
	default:
		v = judgeDisk(nodes, query(nodes, reservation.TrialObserve))
	}
	holder, answered = query(nodes[:1], reservation.TrialRelease)[nodes[0]]
	v.unreleased = !answered || holder.Error != "" || holder.Holder == reservation.TrialKey
	return v
}

// judgeDisk compares what the nodes have observed at about the same time.
func judgeDisk(nodes []ids.Node, views diskViews) (v diskVerdict) {
	reserved := slices.IndexFunc(nodes, func(n ids.Node) bool { return views[n].Holder != 0 })
	holders := map[reservation.Key]ids.Node{}
	var unprobed ids.Node
	for _, n := range nodes {
		seen, answered := views[n]
		switch {
		case !answered:
			v.untested = fmt.Sprintf("%s did not respond", n)
		case seen.Error != "":
			v.untested = fmt.Sprintf("the test failed on %s (%s)", n, seen.Error)
		case reserved < 0:
			v.untested = "it is not reserved yet"
		case seen.Holder == 0:
			return diskVerdict{unsafe: fmt.Sprintf("%s does not see the reservation that %s sees", n, nodes[reserved])}
		case seen.Access == reservation.AccessUnenforced:
			return diskVerdict{unsafe: fmt.Sprintf("it accepts writes from %s, which is not registered", n)}
		case seen.Holds && holders[seen.Holder] != "":
			return diskVerdict{unsafe: fmt.Sprintf("it takes %s and %s for the same machine", holders[seen.Holder], n)}
		case seen.Holder != views[nodes[reserved]].Holder:
			v.untested = fmt.Sprintf("%s and %s see different reservations", nodes[reserved], n)
		case seen.Holds:
			holders[seen.Holder] = n
		case seen.Access != reservation.AccessRejected:
			unprobed = n
		}
	}
	if unprobed != "" {
		v.untested, v.untestable = fmt.Sprintf("%s has found no harmless way to test a write", unprobed), true
	}
	return v
}

// findUnreservedUse returns a conflict if something that the cluster has not started is using the disks of a group without an
// owner. No node can reserve a disk that it is using, so the group would start elsewhere and cut that user off.
func (e examineResults) findUnreservedUse(gc state.GroupConfig, owner ids.Node, list []state.ResourceConfig) *placementConflict {
	if owner != "" || !slices.ContainsFunc(gc.Resources, state.ResourceConfig.IsDisk) {
		return nil
	}
	users := slices.DeleteFunc(slices.Clone(list), func(r state.ResourceConfig) bool {
		return r.Filesystem == nil && (r.OCF == nil || r.Disks == nil)
	})
	instances := slices.DeleteFunc(e.runningInstances(gc, users), func(x runningInstance) bool { return !x.inGroupNodes })
	if len(instances) == 0 {
		return nil
	}
	return &placementConflict{fmt.Sprintf("group %s cannot reserve disks that are already in use: %s", gc.Name, describeInstances(instances)),
		"stop the services and unmount the file systems first"}
}

// examineCoverage adds to an obstacle, which may be nil, that this node cannot apply the deadline that service x needs.
func (r *Examiner) examineCoverage(x state.ResourceConfig, o *resources.Obstacle) *resources.Obstacle {
	if r.Deadline == nil {
		return o
	}
	err := r.Deadline(x)
	if err == nil {
		return o
	}
	text := fmt.Sprintf("the deadline cannot cut %s off from the network (%v), so it could serve outdated data after a failover; "+
		"remove 'proof' from the group and configure fencing, or accept that with 'may_run_twice: true'", x.ID, err)
	if o == nil {
		return &resources.Obstacle{Text: text, Works: true, Unsafe: true}
	}
	o.Text, o.Unsafe = o.Text+"; "+text, true
	return o
}

// beginsToNeedCoverage reports whether service r of group g needs coverage, did not in old, which may be nil, and keeps running.
func beginsToNeedCoverage(old *state.GroupConfig, g state.GroupConfig, r state.ResourceConfig) bool {
	if old == nil || !state.NeedsCoverage(g.Resources, &r) {
		return false
	}
	i := slices.IndexFunc(state.WithGainedDeadlines(old.Resources, g.Resources), func(o state.ResourceConfig) bool { return state.SameParameters(o, r) })
	return i >= 0 && !state.NeedsCoverage(old.Resources, &old.Resources[i])
}
