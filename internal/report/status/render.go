package status

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// Render converts a view to the status that cmd/picket/control/README.md describes.
func (r *Status) Render(v core.View) control.Status {
	now := time.Now()
	s := control.Status{
		Cluster:    r.Name,
		Shadow:     r.Shadow,
		Node:       string(r.node().Self()),
		Leader:     string(v.Leader),
		Term:       v.Term,
		Index:      v.State.Index,
		ClusterID:  r.ID,
		Revision:   v.State.Revision,
		Version:    r.Version,
		Started:    r.Began,
		Agents:     r.Agents(),
		AsOf:       now,
		Source:     control.SourceLog,
		Drain:      RenderDrain(&v.State),
		Upgrade:    renderUpgrade(&v.State, r.finalizeDue(&v.State)),
		Conditions: []control.Condition{},
		Nodes:      []control.NodeStatus{},
		Groups:     []control.GroupStatus{},
	}
	if v.Leading {
		s.Source = control.SourceLeader
	} else {
		v.Plan, v.Facts = plan.Plan{Nodes: localNodeViews(v)}, plan.Facts{}
		s.Source, s.AgeMS = r.followerStateSourceAndAge(v)
	}
	s.RotatingKey = v.State.Keys.IsRotationDue || v.State.Keys.Rotating()
	s.PendingConfirmation, s.RolledBack = RenderConfirmation(&v.State, v.Facts), renderRollback(&v.State)
	s.Quorum, s.Witness = r.reportedQuorum(v), renderWitness(v)
	for _, x := range v.State.Nodes {
		s.Nodes = append(s.Nodes, r.renderNode(v, x, s.Source))
	}
	if r.Shadow {
		clearPowerCutHistory(s.Nodes)
	}
	for i := range v.State.Groups {
		g := renderGroup(v, &v.State.Groups[i], s.Source)
		g.AgeMS = s.AgeMS
		s.Groups = append(s.Groups, g)
	}
	conditions := r.currentConditions(v, s.Quorum, now)
	for _, c := range conditions {
		s.Conditions = append(s.Conditions, c.render())
	}
	s.Survives = r.survival.getSummary(v)
	r.addStopSafety(s.Nodes, v)
	s.Troubles = r.listTroubles(v, s.Quorum, conditions)
	s.Brief = newBrief(s.Troubles, conditions, s.Survives)
	s.State = control.StateOK
	for _, c := range s.Conditions {
		if c.Severity != "info" {
			s.State = control.StateDegraded
		}
	}
	if s.HasServiceOutage() {
		s.State = control.StateDegraded
	}
	if !s.Quorum.OK {
		s.State = control.StateNoQuorum
	}
	addServices(&s)
	return s
}

// addServices records for each group whether its clients are served.
func addServices(s *control.Status) {
	for i, g := range s.Groups {
		s.Groups[i].Service = s.ServiceOf(g)
	}
}

// localNodeViews returns the states of the nodes as a node other than the leader can determine them, from the
// heartbeats that it receives itself.
func localNodeViews(v core.View) []plan.NodeView {
	var out []plan.NodeView
	for _, x := range v.State.Nodes {
		out = append(out, plan.NodeView{Name: x.Name, State: string(localNodeState(v, &x))})
	}
	return out
}

func localNodeState(v core.View, n *state.Node) state.NodeState {
	peer := slices.IndexFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Peer == n.Name && p.Ever })
	switch {
	case n.Name == v.Inc.Node:
		return state.NodeOnline
	case n.Left:
		return state.NodeLeft
	case peer < 0 && n.Up.Gen == 0:
		return state.NodeJoining
	case peer < 0, v.Peers[peer].Silent:
		return state.NodeLost
	}
	return state.NodeOnline
}

// followerStateSourceAndAge returns the source of the state on a node that is not the leader, and the age of the leader's
// last message or log entry in milliseconds (-1 if unknown).
func (r *Status) followerStateSourceAndAge(v core.View) (string, int64) {
	if _, at := r.node().Known(); !at.IsZero() {
		return control.SourceStale, time.Since(at).Milliseconds()
	}
	return control.SourceLog, leaderHeartbeatAgeMS(v)
}

func leaderHeartbeatAgeMS(v core.View) int64 {
	for _, p := range v.Peers {
		if p.Peer == v.Leader && p.Ever {
			return p.Age.Milliseconds()
		}
	}
	return -1
}

// ReasonText converts a reason to its control API form.
func ReasonText(r reason.Reason) control.ReasonText {
	return control.ReasonText{Code: string(r.Code), Text: r.Text()}.WithRemedy(r.Remedy())
}

// TimeFromLogMillis converts a Raft log timestamp, in Unix milliseconds, to a time. It maps 0 to the zero time.
func TimeFromLogMillis(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

// clearPowerCutHistory removes the power cut history of the fence devices, because a shadow cluster never operates
// them.
func clearPowerCutHistory(nodes []control.NodeStatus) {
	for _, n := range nodes {
		for i := range n.Fence {
			f := &n.Fence[i]
			f.Cut, f.CutMS, f.Untested = time.Time{}, 0, false
		}
	}
}

// nodeMode returns the value of control.NodeStatus.Mode.
func nodeMode(s *state.State, n *state.Node) string {
	mode := control.ModeOf(s.NodeRestrictions(n).Forbidding(state.ActGrant).Dominant())
	if mode == control.ModeDraining && s.IsDrained(n.Name) {
		return control.ModeDrained
	}
	return mode
}

func (r *Status) renderNode(v core.View, x state.Node, source string) control.NodeStatus {
	out := control.NodeStatus{
		Name:        string(x.Name),
		Role:        string(x.Role),
		State:       string(state.NodeJoining),
		Mode:        nodeMode(&v.State, &x),
		Incarnation: x.Up.String(),
		BootID:      string(x.Up.Boot),
		Links:       []control.LinkStatus{},
		Fence:       []control.FenceStatus{},
		Source:      source,
		AgeMS:       -1,
		Version:     x.ProductVersion(),
		Since:       TimeFromLogMillis(x.UpAt),
		Drained:     v.State.IsDrained(x.Name),
	}
	if !r.Shadow {
		out.AddressDeadline = renderAddressDeadline(&v.State, &x)
	}
	for _, p := range v.Plan.Nodes {
		if p.Name == x.Name {
			out.State = p.State
		}
	}
	out.Behind = entriesBehind(v, x.Name)
	out.Voter = slices.ContainsFunc(v.Servers, func(s core.Server) bool { return s.Name == x.Name && s.Voter })
	for _, p := range v.Peers {
		if p.Peer == x.Name && p.Ever {
			out.AgeMS = p.Age.Milliseconds()
		}
	}
	if x.Name == r.node().Self() {
		out.AgeMS = 0
	}
	for _, l := range v.Links {
		if l.Peer == x.Name || x.Name == r.node().Self() {
			out.Links = append(out.Links, renderLink(v.State, l))
		}
	}
	for _, f := range v.Facts.Nodes {
		if f.Name == x.Name && f.TickAge >= 0 && len(v.State.OwnedGroups(x.Name, x.Up.Boot)) > 0 {
			ms := f.TickAge.Milliseconds()
			out.TickAgeMS = &ms
		}
	}
	out.Watchdog = renderWatchdog(v.State, x)
	if out.Watchdog != nil && out.Watchdog.MeasuredS > 0 {
		out.Watchdog.Drilled = TimeFromLogMillis(r.lastWatchdogDrillMS(x.Name))
	}
	out.Ping = renderPing(v, x)
	if nc := v.State.Config.Node(x.Name); nc != nil {
		for _, d := range nc.Fence {
			f := renderFenceDevice(v, x.Name, d)
			markIfAttemptFailed(&f, v.State.OpenFence(x.Name, x.Up.Boot))
			fillLastPowerCut(&f, x)
			out.Fence = append(out.Fence, f)
		}
	}
	return out
}

func renderLink(s state.State, l heartbeat.LinkView) control.LinkStatus {
	out := control.LinkStatus{Peer: string(l.Peer), Interface: l.Interface, State: string(l.State), AgeMS: -1}
	if l.Age >= 0 {
		out.AgeMS = l.Age.Milliseconds()
	}
	if p := s.Node(l.Peer); p != nil {
		for _, a := range p.Links {
			if a.Interface == l.Interface {
				out.Addr = a.Addr
			}
		}
	}
	return out
}

// renderFenceDevice returns the status of a fence device according to its latest checks. A failure seen by any node
// outweighs a success.
func renderFenceDevice(v core.View, node ids.Node, d state.FenceDevice) control.FenceStatus {
	out := control.FenceStatus{
		Device: d.ID,
		Level:  d.Level,
		State:  "unproven",
		AgeMS:  -1,
		Text:   "the device has not been checked yet",
	}
	isOnline := func(n ids.Node) bool {
		return slices.ContainsFunc(v.Plan.Nodes, func(x plan.NodeView) bool { return x.Name == n && x.Is(state.NodeOnline) })
	}
	for _, f := range v.Facts.Devices {
		if f.Node != node || f.Device != d.ID || f.Executor == node || (out.State == "failed" && f.OK) ||
			plan.IsExcusedCheckFailure(v.State, v.Facts.Devices, f, isOnline) {
			continue
		}
		out.AgeMS, out.By, out.Text = f.Age.Milliseconds(), string(f.Executor), f.Why()
		out.Checked, out.NoAnswer = time.Now().Add(-f.Age), f.NoAnswer && f.Wait == 0
		switch {
		case f.OK:
			out.State = "ok"
		case f.Identity == "unproven":
			out.State = "unproven"
		default:
			out.State = "failed"
		}
	}
	return out
}

// renderPing returns how many ping targets node x can reach, or nil if that is unknown.
func renderPing(v core.View, x state.Node) *control.PingStatus {
	c := v.State.Config.Connectivity
	i := slices.IndexFunc(v.Facts.Reach, func(r plan.ReachFact) bool { return r.Node == x.Name })
	if c == nil || i < 0 || v.Facts.Reach[i].Pending || v.Facts.Reach[i].Err != "" {
		return nil
	}
	r := v.Facts.Reach[i]
	out := &control.PingStatus{Total: len(c.Targets), SinceMS: r.Since.Milliseconds()}
	for _, t := range c.Targets {
		switch {
		case slices.Contains(r.Reached, t.Name):
			out.Reachable++
		case slices.Contains(r.Missing, t.Name):
			out.Missing = append(out.Missing, t.Name)
		default:
			return nil // The target has not had time to respond.
		}
	}
	return out
}

// lastWatchdogDrillMS returns the time of the last watchdog drill of node n, in Unix milliseconds on that
// node's clock, or 0 if it is unknown.
func (r *Status) lastWatchdogDrillMS(n ids.Node) int64 {
	if n == r.node().Self() {
		return r.Drilled()
	}
	return r.Reports.Latest(n).DrilledMS
}

func renderGroup(v core.View, g *state.Group, source string) control.GroupStatus {
	out := control.GroupStatus{
		Name:      string(g.Name),
		Wanted:    control.WantedStarted,
		State:     string(loggedGroupState(g)),
		Owner:     string(g.Owner.Node),
		Epoch:     uint64(g.Epoch),
		Resources: []control.ResourceStatus{},
		Since:     TimeFromLogMillis(g.Since),
		Source:    source,
		Reason:    ReasonText(g.Why),
	}
	if g.Stopped || v.State.Config.Group(g.Name) == nil {
		out.Wanted = control.WantedStopped
	}
	conf := v.State.Config.Group(g.Name)
	if conf != nil {
		out.Proof, out.Deadline = proofName(conf.Proof().Kind), renderDeadlineCoverage(g, conf)
	}
	if v.Leader == "" && g.Epoch != 0 {
		st, why := groupStateWithoutLeader(v, g)
		out.State, out.Reason = string(st), why
	}
	for _, p := range v.Plan.Groups {
		if p.Name == g.Name {
			out.State, out.Reason, out.TimeoutInMS = p.State, ReasonText(p.Reason), p.TimeoutIn.Milliseconds()
		}
	}
	out.ClientCheck = renderClientCheck(v, g)
	out.Pending, out.MoveTo = pendingChange(v, g), string(g.MoveTo)
	out.Copies, out.RunsOn = renderReplicas(v, conf), ids.Strings(plan.NodesRunningClones(&v.State, g.Name, v.Plan.Nodes))
	list := g.Held
	if c := v.State.Config.Group(g.Name); g.Epoch == 0 && c != nil {
		list = c.Resources
	}
	out.Addresses = virtualIPs(list)
	failing, failure := failingResource(v, g, out.TypedState())
	for _, r := range list {
		x := renderResource(v, g.Name, r, out.TypedState())
		if r.ID == failing {
			x.Failure = failure
		}
		out.Resources = append(out.Resources, x)
	}
	return out
}

// loggedGroupState returns the state of a group according to the Raft log alone.
func loggedGroupState(g *state.Group) state.GroupState {
	switch g.Phase {
	case state.PhaseStarted:
		return state.GroupRunning
	case state.PhaseGranted:
		return state.GroupStarting
	case state.PhaseRevoked:
		return state.GroupStopping
	case state.PhaseStopFailed:
		return state.GroupHeld
	}
	return state.GroupStopped
}

// groupStateWithoutLeader returns the state and reason of an assigned group while there is no leader. If this node
// is the owner and has stopped the group, it reports that. Otherwise it returns the state in the Raft log as
// the last known one.
func groupStateWithoutLeader(v core.View, g *state.Group) (state.GroupState, control.ReasonText) {
	if g.Owner.Node != v.Inc.Node {
		return loggedGroupState(g), ReasonText(reason.New(reason.LastKnown))
	}
	for _, l := range v.Local {
		if l.Name == g.Name && l.Phase == resources.PhaseStartFailed {
			return state.GroupFailed, ReasonText(reason.New(reason.StartFailedHere, "node", string(v.Inc.Node), "group", string(g.Name), "why", l.Failure))
		}
		if l.Name == g.Name && l.Phase != resources.PhaseStopped {
			return loggedGroupState(g), ReasonText(reason.New(reason.LastKnown))
		}
	}
	if g.Owner.Boot != v.Inc.Boot {
		return state.GroupStopped, ReasonText(reason.New(reason.OwnerRebooted, "node", string(g.Owner.Node)))
	}
	return state.GroupStopped, ReasonText(reason.New(reason.LeaseLost, "node", string(g.Owner.Node)))
}

// renderResource returns the state of a resource as observed on this node, or else derives it from the state of
// its group.
func renderResource(v core.View, g ids.Group, r state.ResourceConfig, groupState state.GroupState) control.ResourceStatus {
	out := control.ResourceStatus{ID: string(r.ID), Kind: r.Kind(), State: string(groupState)}
	if groupState == state.GroupHeld || groupState == state.GroupFailed {
		out.State = "stopped"
		if groupState == state.GroupHeld && v.State.Group(g).Epoch != 0 {
			out.State, out.Text = "unknown", "the resource may still be running on its previous node"
		}
	}
	for _, l := range v.Local {
		if l.Name != g {
			continue
		}
		for _, x := range l.Resources {
			if x.ID == r.ID && x.State != resources.StateUnknown {
				out.State, out.Text = x.State, x.Err
			}
		}
	}
	return out
}

// movingGroupConditions returns a condition that names the groups that are starting or stopping, because the
// cluster is not healthy until they have finished.
func movingGroupConditions(p plan.Plan) []plan.Condition {
	var names []ids.Group
	for _, g := range p.Groups {
		if g.Is(state.GroupStarting, state.GroupStopping) {
			names = append(names, g.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []plan.Condition{{Reason: reason.New(reason.GroupsMove, "groups", plan.FormatGroups(names))}}
}
