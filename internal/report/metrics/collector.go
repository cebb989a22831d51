package metrics

import (
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/redact"
)

// scrapeCollector is the Prometheus collector for the metrics that are read at each scrape, from one view of
// the core, the socket counters and the Raft files. Label values are node names (at most 16), group names and
// values from fixed sets.
type scrapeCollector struct{ MetricsSource }

// MetricsSource gives access to the parts of a node that are read at each scrape.
type MetricsSource struct {
	Context  context.Context // canceled when the node stops
	Observer cluster.Observer
	Status   Renderer
	UDP      *udp.Service
	Raft     *raftnode.Node
	RaftDir  string
	Lost     func() uint64 // number of heartbeats dropped because the core's queue was full
	Watchdog func() control.LocalWatchdog
}

// Renderer is the part of *status.Status that a scrape uses. Sharing it ensures that the metrics and the status never
// disagree.
type Renderer interface {
	Render(core.View) control.Status
	RecentIncidents() []control.Happening
	AddReplicaProgress(context.Context, []control.GroupStatus)
}

// RegisterSource adds the metrics that are read from s at each scrape.
func (m *Meters) RegisterSource(s MetricsSource) { m.reg.MustRegister(scrapeCollector{s}) }

// metricFamily describes a metric that scrapeCollector emits.
type metricFamily struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func newGauge(name, help string, labels ...string) metricFamily {
	return metricFamily{prometheus.NewDesc(name, help, labels, nil), prometheus.GaugeValue}
}

func newCounter(name, help string, labels ...string) metricFamily {
	return metricFamily{prometheus.NewDesc(name, help, labels, nil), prometheus.CounterValue}
}

var (
	metricCoreAnswers = newGauge("picket_core_answers", "1 if the daemon's event loop responded to this scrape in time. Otherwise, the metrics that depend on it are absent.")
	metricSent        = newCounter("picket_heartbeats_sent_total", "Heartbeats sent, by local link.", "link")
	metricSendErrors  = newCounter("picket_heartbeat_send_errors_total", "Heartbeats that the kernel refused to send, by local link.", "link")
	metricSocketOpen  = newGauge("picket_link_socket_open", "1 if the heartbeat socket of the local link is open.", "link")
	metricAccepted    = newCounter("picket_heartbeats_accepted_total", "Valid heartbeats received.")
	metricDropped     = newCounter("picket_heartbeats_dropped_total", "Packets received on the heartbeat port and dropped, by cause.", "cause")
	metricQueueFull   = newCounter("picket_heartbeats_queue_full_total", "Valid heartbeats that were lost because the event loop's queue was full.")
	metricLinkState   = newGauge("picket_link_state", "1 for the current state of the link to the peer, 0 for the other states.", "peer", "link", "state")
	metricLinkAge     = newGauge("picket_link_heartbeat_age_seconds", "Age of the most recent heartbeat from the peer on the link, in seconds. Absent if none has been received.", "peer", "link")
	metricNodeState   = newGauge("picket_node_state", "1 for the current state of the node, 0 for the other states. The leader has the most accurate view.", "node", "state")
	metricNodeDrain   = newGauge("picket_node_drain_seconds", "Time for which the node has held the drain lock, in seconds. Absent if no node holds it. Exported by the leader only.", "node", "state")
	metricSafeToStop  = newGauge("picket_node_safe_to_stop", "1 if the node could be shut down now without an outage, 0 if it could not. Exported by the leader only.", "node")
	metricGroupState  = newGauge("picket_group_state", "1 for the current state of the resource group, 0 for the other states. The leader has the most accurate view.", "group", "state")
	metricService     = newGauge("picket_group_service",
		"1 for the answer to whether the clients of the group are served (served, not-served or unknown), 0 for the other answers. Exported by the leader only.", "group", "state")
	metricGroupOwner = newGauge("picket_group_owner", "Always 1. The node label is the group's active node according to the Raft log. Absent if the group has none.", "group", "node")
	metricTrouble    = newGauge("picket_group_trouble",
		"1 if a group that should be running is down (down), is not responding to health checks (unknown), or would not survive another failure (danger). Exported by the leader only.", "group", "state")
	metricTroubleCause = newGauge("picket_group_trouble_cause",
		"Always 1. The node label is a node that causes the group to be down or at risk, because it is unavailable or cannot be fenced. Exported by the leader only.", "group", "node")
	metricCondition        = newGauge("picket_condition", "Always 1. The labels give the reason code and subject of a current warning or critical problem. Exported by the leader only.", "code", "subject")
	metricElections        = newCounter("picket_leader_elections_total", "Elections that this daemon has won without a handover from the previous leader.")
	metricDownTime         = newGauge("picket_group_down_seconds", "Time for which a group that should be running has been down or unresponsive to health checks, in seconds; 0 while it is available. Exported by the leader only.", "group")
	metricLastOutage       = newGauge("picket_group_last_outage_seconds", "Duration of the group's most recent unplanned outage known to this node, in seconds. Absent if there was none in the last day.", "group")
	metricClusterState     = newGauge("picket_cluster_state", "1 for the current state of the cluster as this node sees it, 0 for the other states.", "state")
	metricConditionCount   = newGauge("picket_conditions", "Number of current problems that this node sees, by severity.", "severity")
	metricLeaseRemaining   = newGauge("picket_lease_remaining_seconds", "Time until this node's lease expires, in seconds; negative after it has expired. Absent if the node holds no lease.")
	metricLeaseAge         = newGauge("picket_lease_age_seconds", "Time since this node's lease was renewed, in seconds. Absent if the node holds no lease.")
	metricRenewalAge       = newGauge("picket_lease_tick_age_seconds", "Age of a node's most recent lease, in seconds. The leader reports it for all active nodes, and other nodes report their own.", "node")
	metricFencesOpen       = newGauge("picket_fences_open", "Number of fencing operations that are not yet confirmed.")
	metricFenceDeviceOK    = newGauge("picket_fence_device_ok", "1 if the fence device passed its most recent check, 0 if the check failed or was inconclusive. Exported by the leader only.", "node", "device")
	metricVoters           = newGauge("picket_quorum_voters", "Number of voters in the cluster.")
	metricVotersReachable  = newGauge("picket_quorum_voters_reachable", "Number of voters that this node can reach, including itself.")
	metricQuorum           = newGauge("picket_quorum", "1 if this node can reach a majority of the voters.")
	metricIsLeader         = newGauge("picket_leader", "1 if this node is the leader.")
	metricHasLeader        = newGauge("picket_leader_known", "1 if this node knows of a leader.")
	metricRevision         = newGauge("picket_config_revision", "Revision (Raft log index) of the active cluster configuration, or 0 if there is none.")
	metricConfirmLeft      = newGauge("picket_config_confirm_remaining_seconds", "Time until the active cluster configuration is rolled back unless it is confirmed. Absent if no confirmation is pending. Exported by the leader only.")
	metricRolledBack       = newGauge("picket_config_rolled_back", "1 if the active cluster configuration is the result of an automatic rollback.")
	metricTerm             = newGauge("picket_raft_term", "Current Raft term.")
	metricLastIndex        = newGauge("picket_raft_last_index", "Index of the last entry in this node's Raft log.")
	metricCommitIndex      = newGauge("picket_raft_commit_index", "Index of the last entry that this node knows to be committed.")
	metricAppliedIndex     = newGauge("picket_raft_applied_index", "Index of the last entry that this node has applied.")
	metricLogEntries       = newGauge("picket_raft_log_entries", "Number of entries in this node's Raft log since its last snapshot.")
	metricLogBytes         = newGauge("picket_raft_log_size_bytes", "Size of the Raft log file, in bytes. The file never shrinks.")
	metricSnapshotBytes    = newGauge("picket_raft_snapshots_size_bytes", "Total size of the stored Raft snapshots, in bytes.")
	metricStoreStall       = newGauge("picket_raft_store_stall_seconds", "Time for which the current write to the Raft log has been running, in seconds, or 0 if no write is in progress.")
	metricWatchdogArmed    = newGauge("picket_watchdog_armed", "1 if this node's watchdog is armed. An armed watchdog resets the machine unless it is fed.")
	metricWatchdogTimeout  = newGauge("picket_watchdog_timeout_seconds", "Timeout reported by this node's watchdog device, in seconds. Absent if the watchdog is not armed.")
	metricWatchdogFedAge   = newGauge("picket_watchdog_fed_age_seconds", "Time since this node's watchdog was last fed, in seconds. Absent if the watchdog is not armed.")
	metricWatchdogFeeds    = newCounter("picket_watchdog_feeds_total", "Times that this daemon has fed the watchdog, not counting opening the device.")
	metricWatchdogErrors   = newCounter("picket_watchdog_feed_failures_total", "Failed writes to this node's watchdog.")
	metricPingReached      = newGauge("picket_ping_reached", "1 if this node can reach the connectivity ping target, 0 if it cannot. Absent while the result is unknown.", "target")
	metricServiceNIC       = newGauge("picket_service_nic_carrier", "1 if a local interface that is used for virtual IPs has a carrier, 0 if it does not.", "interface")
	metricClientCheckState = newGauge("picket_client_check_state", "1 for the current result of the node's probes of the group's service address, 0 for the other results. Exported by the leader only.", "group", "node", "state")
	metricClientCheckMoves = newGauge("picket_client_check_moves", "Number of times that the client check has moved the group since that count was last reset.", "group")
	metricReplicaState     = newGauge("picket_copy_state", "1 for the current state of the node's replica of the resource, 0 for the other states. Exported by the leader only.", "group", "resource", "node", "state")
	metricReplicaInSync    = newGauge("picket_copy_complete", "1 if the node's replica of a promotable resource has every acknowledged write, 0 if it cannot take over. Exported by the leader only.", "group", "resource", "node")
	metricReplicaBehind    = newGauge("picket_copy_behind_seconds", "Time since the replica left the in-sync set, in seconds. Promoting it would lose the writes of that period. Absent during initial synchronization. Exported by the leader only.", "group", "resource", "node")
	metricReplicaLag       = newGauge("picket_copy_lag_bytes", "Replication lag of the replica, in bytes. Absent if the primary does not report it. Exported by the leader only.", "group", "resource", "node")
	allMetricFamilies      = []metricFamily{metricPingReached, metricServiceNIC, metricWatchdogArmed, metricWatchdogTimeout, metricWatchdogFedAge, metricWatchdogFeeds, metricWatchdogErrors, metricCoreAnswers, metricSent,
		metricSendErrors, metricSocketOpen, metricAccepted, metricDropped, metricQueueFull, metricLinkState, metricLinkAge, metricNodeState, metricGroupState, metricGroupOwner, metricTrouble, metricDownTime, metricLastOutage, metricClusterState, metricConditionCount,
		metricLeaseRemaining, metricLeaseAge, metricRenewalAge, metricFencesOpen, metricFenceDeviceOK, metricVoters, metricVotersReachable, metricQuorum, metricIsLeader, metricHasLeader, metricRevision,
		metricTerm, metricLastIndex, metricCommitIndex, metricAppliedIndex, metricLogEntries, metricLogBytes, metricSnapshotBytes, metricStoreStall, metricTroubleCause, metricCondition, metricElections,
		metricService, metricClientCheckState, metricClientCheckMoves,
		metricReplicaState, metricReplicaInSync, metricReplicaBehind, metricReplicaLag, metricConfirmLeft, metricRolledBack, metricNodeDrain, metricSafeToStop}
	nodeStates    = ids.Strings(state.NodeStates())
	groupStates   = ids.Strings(state.GroupStates())
	replicaStates = []string{"ready", "busy", "failed", "lost", "stopped", "unknown"}
	serviceStates = []string{string(control.Served), string(control.NotServed), string(control.ServiceUnknown)}
	troubleStates = []string{control.TroubleDown, control.TroubleUnknown, control.TroubleDanger}
	clusterStates = []string{control.StateOK, control.StateDegraded, control.StateNoQuorum}
	linkStates    = []string{string(heartbeat.LinkUp), string(heartbeat.LinkLate), string(heartbeat.LinkDead)}
)

// Describe implements prometheus.Collector.
func (r scrapeCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, x := range allMetricFamilies {
		ch <- x.desc
	}
}

// metricSink receives the samples of one scrape.
type metricSink chan<- prometheus.Metric

func (s metricSink) put(r metricFamily, v float64, labels ...string) {
	s <- prometheus.MustNewConstMetric(r.desc, r.kind, v, labels...)
}

// putEnumSamples emits one sample per state, with the value 1 for the current state and 0 for the others.
func (s metricSink) putEnumSamples(r metricFamily, states []string, current string, labels ...string) {
	for _, x := range states {
		s.put(r, boolToFloat(x == current), append(labels[:len(labels):len(labels)], x)...)
	}
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Collect implements prometheus.Collector. If the core does not respond within scrapeTimeout, the metrics that
// depend on it are omitted.
func (r scrapeCollector) Collect(ch chan<- prometheus.Metric) {
	s := metricSink(ch)
	r.collectSockets(s)
	r.collectRaft(s)
	r.collectWatchdog(s)
	ctx, cancel := context.WithTimeout(r.Context, scrapeTimeout)
	defer cancel()
	v, err := r.Observer.View(ctx)
	s.put(metricCoreAnswers, boolToFloat(err == nil))
	if err == nil {
		r.collectView(s, v)
	}
}

func (r scrapeCollector) collectSockets(s metricSink) {
	for _, l := range r.UDP.Status() {
		s.put(metricSent, float64(l.Sent), l.Interface)
		s.put(metricSendErrors, float64(l.SendErrors), l.Interface)
		s.put(metricSocketOpen, boolToFloat(l.Open), l.Interface)
	}
	c := r.UDP.Counters()
	s.put(metricAccepted, float64(c.Accepted()))
	for _, d := range c.Dropped() {
		s.put(metricDropped, float64(d.Packets), string(d.Cause))
	}
	s.put(metricQueueFull, float64(r.Lost()))
}

// collectWatchdog emits the last known state of the watchdog. It never blocks on the device.
func (r scrapeCollector) collectWatchdog(s metricSink) {
	w := r.Watchdog()
	s.put(metricWatchdogArmed, boolToFloat(w.Open))
	s.put(metricWatchdogFeeds, float64(w.Feeds))
	s.put(metricWatchdogErrors, float64(w.Failures))
	if w.Open {
		s.put(metricWatchdogTimeout, float64(w.TimeoutMS)/1000)
		s.put(metricWatchdogFedAge, float64(w.FedMS)/1000)
	}
}

func (r scrapeCollector) collectRaft(s metricSink) {
	n := r.Raft
	s.put(metricTerm, float64(n.Term()))
	s.put(metricElections, float64(n.ElectionsWon()))
	s.put(metricLastIndex, float64(n.LastIndex()))
	s.put(metricCommitIndex, float64(n.CommitIndex()))
	s.put(metricAppliedIndex, float64(n.AppliedIndex()))
	if snap, err := strconv.ParseUint(n.Stats()["last_snapshot_index"], 10, 64); err == nil {
		s.put(metricLogEntries, float64(n.LastIndex()-min(snap, n.LastIndex())))
	}
	s.put(metricStoreStall, n.StoreStall().Seconds())
	s.put(metricLogBytes, float64(totalFileSize(filepath.Join(r.RaftDir, "raft.db"))))
	s.put(metricSnapshotBytes, float64(totalFileSize(filepath.Join(r.RaftDir, "snapshots"))))
}

// totalFileSize returns the total size of the files at or below path, ignoring files that disappear during the
// walk.
func totalFileSize(path string) int64 {
	var sum int64
	_ = filepath.WalkDir(path, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil
		}
		if fi, err := d.Info(); err == nil {
			sum += fi.Size()
		}
		return nil
	})
	return sum
}

// collectView emits the metrics that derive from the core's view. It uses the rendered status, so that the
// metrics and the status never disagree.
func (r scrapeCollector) collectView(s metricSink, v core.View) {
	for i, list := range [][]string{v.Reach.Missing, v.Reach.Reached} {
		for _, t := range list {
			s.put(metricPingReached, float64(i), t)
		}
	}
	for i, list := range [][]string{v.Reach.Down, v.Reach.Up} {
		for _, nic := range list {
			s.put(metricServiceNIC, float64(i), nic)
		}
	}
	for _, l := range v.Links {
		s.putEnumSamples(metricLinkState, linkStates, string(l.State), string(l.Peer), l.Interface)
		if l.Age >= 0 {
			s.put(metricLinkAge, l.Age.Seconds(), string(l.Peer), l.Interface)
		}
	}
	if v.Lease != nil {
		s.put(metricLeaseRemaining, v.Lease.Left.Seconds())
		s.put(metricLeaseAge, v.Lease.Age.Seconds())
	}
	open := 0
	for _, f := range v.State.Fences {
		if f.IsOpen() {
			open++
		}
	}
	s.put(metricFencesOpen, float64(open))
	s.put(metricIsLeader, boolToFloat(v.Leading))
	s.put(metricHasLeader, boolToFloat(v.Leader != ""))
	s.put(metricRevision, float64(v.State.Revision))
	for n, age := range v.Ticks {
		s.put(metricRenewalAge, age.Seconds(), string(n))
	}
	st := r.Status.Render(v)
	r.collectStatus(s, st)
	collectClientCheckMetrics(s, st)
	s.put(metricRolledBack, boolToFloat(st.RolledBack != nil))
	if p := st.PendingConfirmation; p != nil && v.Leading {
		s.put(metricConfirmLeft, float64(p.RemainingMS)/1000)
	}
	if v.Leading {
		collectTroubleCauseMetrics(s, v, st)
		r.Status.AddReplicaProgress(r.Context, st.Groups)
		collectReplicaMetrics(s, st)
		collectDrainMetrics(s, st)
	}
}

func collectDrainMetrics(s metricSink, st control.Status) {
	for _, n := range st.Nodes {
		s.put(metricSafeToStop, boolToFloat(n.SafeToStop), n.Name)
	}
	if d := st.Drain; d != nil {
		s.put(metricNodeDrain, max(0, st.AsOf.Sub(d.Since).Seconds()), d.Node, d.State)
	}
}

// displayNames returns the names under which the control API shows the resources in st.
func displayNames(st control.Status) redact.Names {
	groups := make([]state.GroupConfig, len(st.Groups))
	for i, g := range st.Groups {
		groups[i].Name = ids.Group(g.Name)
		for _, r := range g.Resources {
			groups[i].Resources = append(groups[i].Resources, state.ResourceConfig{ID: ids.Resource(r.ID)})
		}
	}
	return redact.Names{}.Add(groups)
}

func collectReplicaMetrics(s metricSink, st control.Status) {
	names := displayNames(st)
	for _, g := range st.Groups {
		for _, c := range g.Copies {
			labels := []string{g.Name, names.Hide(c.Resource), c.Node}
			s.putEnumSamples(metricReplicaState, replicaStates, c.State, labels...)
			if c.Kind == string(state.Promoted) && !c.Async {
				s.put(metricReplicaInSync, boolToFloat(c.Complete), labels...)
			}
			if !c.BehindSince.IsZero() {
				s.put(metricReplicaBehind, max(0, st.AsOf.Sub(c.BehindSince).Seconds()), labels...)
			}
			if c.LagBytes != nil {
				s.put(metricReplicaLag, float64(*c.LagBytes), labels...)
			}
		}
	}
}

func (r scrapeCollector) collectStatus(s metricSink, st control.Status) {
	s.putEnumSamples(metricClusterState, clusterStates, st.State)
	bySeverity := map[string]int{"info": 0, "warning": 0, "critical": 0}
	for _, c := range st.Conditions {
		bySeverity[c.Severity]++
	}
	for k, n := range bySeverity {
		s.put(metricConditionCount, float64(n), k)
	}
	s.put(metricVoters, float64(st.Quorum.Voters))
	s.put(metricVotersReachable, float64(st.Quorum.Reachable))
	s.put(metricQuorum, boolToFloat(st.Quorum.OK))
	for _, x := range st.Nodes {
		s.putEnumSamples(metricNodeState, nodeStates, x.State, x.Name)
		for _, f := range x.Fence {
			if st.Source == control.SourceLeader && f.AgeMS >= 0 {
				s.put(metricFenceDeviceOK, boolToFloat(f.State == "ok"), x.Name, f.Device)
			}
		}
	}
	trouble, down, outage := map[string]string{}, map[string]int64{}, map[string]int64{}
	// Iterate backward so that an outage, which is listed first, overrides a risk.
	for _, t := range slices.Backward(st.Troubles) {
		for _, g := range t.Groups {
			trouble[g], down[g] = t.State, t.ForMS
		}
	}
	for _, h := range slices.Backward(r.Status.RecentIncidents()) { // Iterate backward so that the newest incident, which is listed first, wins.
		if h = h.WithNewestOutage(); h.DownMS > 0 && !h.Planned {
			outage[h.Group] = h.DownMS
		}
	}
	for _, g := range st.Groups {
		s.putEnumSamples(metricGroupState, groupStates, g.State, g.Name)
		if st.Source == control.SourceLeader {
			s.putEnumSamples(metricTrouble, troubleStates, trouble[g.Name], g.Name)
			s.putEnumSamples(metricService, serviceStates, string(st.ServiceOf(g).State), g.Name)
			s.put(metricDownTime, float64(down[g.Name])/1000, g.Name)
		}
		if ms, ok := outage[g.Name]; ok {
			s.put(metricLastOutage, float64(ms)/1000, g.Name)
		}
		if g.Owner != "" && g.Epoch != 0 {
			s.put(metricGroupOwner, 1, g.Name, g.Owner)
		}
	}
}

func collectClientCheckMetrics(s metricSink, st control.Status) {
	for _, g := range st.Groups {
		if g.ClientCheck == nil {
			continue
		}
		s.put(metricClientCheckMoves, float64(g.ClientCheck.Moves), g.Name)
		for _, p := range g.ClientCheck.Probers {
			s.putEnumSamples(metricClientCheckState, proberStates, p.State, g.Name, p.Node)
		}
	}
}

var proberStates = []string{
	string(plan.ProbeReachable), string(plan.ProbeUnreachable), string(plan.ProbePending), string(plan.ProbeUnavailable), "unknown",
}
