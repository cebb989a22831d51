package status

import (
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/udp"
)

// readings are the metrics that are read at each scrape: one look at the core, the counters of the sockets, and
// the files of the log. Labels are names of nodes (16 at most) and groups, and words of closed sets.
type readings struct{ MetricsSource }

// MetricsSource is the node that is read.
type MetricsSource struct {
	Context context.Context // ends with the node
	Look    func(context.Context) (core.View, error)
	// Render makes of it what status shows: the two never disagree.
	Render   func(core.View) control.Status
	Lately   func() []control.Happening
	Looks    func(context.Context) Looks
	UDP      *udp.Service
	Raft     *raftnode.Node
	RaftDir  string
	Lost     func() uint64 // heartbeats that the core's queue had no place for
	Watchdog func() control.LocalWatchdog
}

// Read adds what is read off a node when somebody asks.
func (m *Meters) Read(s MetricsSource) { m.reg.MustRegister(readings{s}) }

// reading is a metric family.
type reading struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func gauge(name, help string, labels ...string) reading {
	return reading{prometheus.NewDesc(name, help, labels, nil), prometheus.GaugeValue}
}

func counter(name, help string, labels ...string) reading {
	return reading{prometheus.NewDesc(name, help, labels, nil), prometheus.CounterValue}
}

var (
	rUp         = gauge("picket_core_answers", "1 when the node's core answered this scrape in time; then and only then what it knows is here.")
	rSent       = counter("picket_heartbeats_sent_total", "Heartbeats handed to the kernel, by own link.", "link")
	rSendErrors = counter("picket_heartbeat_send_errors_total", "Heartbeats that the kernel did not take, by own link.", "link")
	rOpen       = gauge("picket_link_socket_open", "1 while the heartbeat socket of an own link is open.", "link")
	rAccepted   = counter("picket_heartbeats_accepted_total", "Heartbeats received that proved their sender alive.")
	rDropped    = counter("picket_heartbeats_dropped_total", "Packets received on the heartbeat port and dropped, by cause.", "cause")
	rQueueFull  = counter("picket_heartbeats_queue_full_total", "Heartbeats accepted and then lost because the core's queue was full.")
	rLink       = gauge("picket_link_state", "1 for the state a link to a peer is in, 0 for the others.", "peer", "link", "state")
	rLinkAge    = gauge("picket_link_heartbeat_age_seconds", "Age of the newest heartbeat of a peer on a link, in seconds; absent while none was heard.", "peer", "link")
	rNode       = gauge("picket_node_state", "1 for the state of a node, 0 for the others, as this node sees it (the leader sees best).", "node", "state")
	rGroup      = gauge("picket_group_state", "1 for the state of a group, 0 for the others, as this node sees it (the leader sees best).", "group", "state")
	rOwner      = gauge("picket_group_owner", "Always 1; names the owner of a group that has one, by the log.", "group", "node")
	rTrouble    = gauge("picket_group_trouble",
		"1 while a group that should run is down, does not answer its check (unknown), or is in danger: it runs, and would not survive the next fault; known to the leader only, absent elsewhere.", "group", "state")
	rCause = gauge("picket_group_trouble_cause",
		"Always 1; names a node for whose sake a group is down or in danger: it is away, or cannot be proven off; known to the leader only, absent elsewhere.", "group", "node")
	rCondition   = gauge("picket_condition", "Always 1; names a condition that is a warning or critical, and what it is about; known to the leader only, absent elsewhere.", "code", "subject")
	rElections   = counter("picket_leader_elections_total", "Times that this process became the leader without a leader handing over to it.")
	rDown        = gauge("picket_group_down_seconds", "For how long a group that should run has been down, or has not answered its check, in seconds, 0 while it is served; known to the leader only, absent elsewhere.", "group")
	rOutage      = gauge("picket_group_last_outage_seconds", "How long a group was not served when it last failed or lost its node, in seconds, as this node remembers it; absent where that is a day ago.", "group")
	rState       = gauge("picket_cluster_state", "1 for the state of the cluster, 0 for the others, as this node sees it.", "state")
	rConditions  = gauge("picket_conditions", "Conditions that hold, by severity, as this node sees them.", "severity")
	rLeaseLeft   = gauge("picket_lease_remaining_seconds", "Time until this node's own lease ends, in seconds, below zero when it has; absent while it holds none.")
	rLeaseAge    = gauge("picket_lease_age_seconds", "Age of the renewal on which this node's own lease rests, in seconds; absent while it holds none.")
	rTick        = gauge("picket_lease_tick_age_seconds", "Age of the newest lease of a node, in seconds, as this node knows it: the leader that of every owner, others their own.", "node")
	rFencesOpen  = gauge("picket_fences_open", "Fences that are not proven yet.")
	rDevice      = gauge("picket_fence_device_ok", "1 when the newest check of a fence device was good, 0 when it failed or proved nothing; known to the leader only, absent elsewhere.", "node", "device")
	rVoters      = gauge("picket_quorum_voters", "Voters of the cluster.")
	rReachable   = gauge("picket_quorum_voters_reachable", "Voters that this node hears, itself included.")
	rQuorum      = gauge("picket_quorum", "1 while this node hears a majority of the voters.")
	rLeads       = gauge("picket_leader", "1 while this node leads.")
	rHasLeader   = gauge("picket_leader_known", "1 while this node knows of a leader.")
	rRevision    = gauge("picket_config_revision", "Revision of the cluster file in force, a log index; 0 while there is none.")
	rTerm        = gauge("picket_raft_term", "Raft term.")
	rLast        = gauge("picket_raft_last_index", "Index of the newest entry in this node's log.")
	rCommit      = gauge("picket_raft_commit_index", "Index of the newest entry that this node knows to be committed.")
	rApplied     = gauge("picket_raft_applied_index", "Index of the newest entry that this node has applied.")
	rEntries     = gauge("picket_raft_log_entries", "Entries in this node's log that its newest snapshot does not hold.")
	rLogBytes    = gauge("picket_raft_log_size_bytes", "Size of the log's file in bytes; it never shrinks.")
	rSnapBytes   = gauge("picket_raft_snapshots_size_bytes", "Size of all kept snapshots in bytes.")
	rStall       = gauge("picket_raft_store_stall_seconds", "Time that the write to the log under way has taken so far, in seconds; 0 when none is.")
	rDogArmed    = gauge("picket_watchdog_armed", "1 while this node's watchdog is armed: unless it is fed it resets the machine.")
	rDogTimeout  = gauge("picket_watchdog_timeout_seconds", "Timeout of this node's watchdog as it was read back, in seconds; absent while it is not armed.")
	rDogFed      = gauge("picket_watchdog_fed_age_seconds", "Time since this node's watchdog was last fed, in seconds; absent while it is not armed.")
	rDogFeeds    = counter("picket_watchdog_feeds_total", "Times that this process fed this node's watchdog, openings left out.")
	rDogFailures = counter("picket_watchdog_feed_failures_total", "Writes to this node's watchdog that failed.")
	rPing        = gauge("picket_ping_reached", "1 while this node reaches a ping node of connectivity, 0 while it does not; absent while that is not known.", "target")
	rServiceNIC  = gauge("picket_service_nic_carrier", "1 while a NIC of this node that service addresses are on has a carrier, 0 while it has none.", "interface")
	rCopy        = gauge("picket_copy_state", "1 for the state of a node's copy of a resource, 0 for the others; known to the leader only, absent elsewhere.", "group", "resource", "node", "state")
	rComplete    = gauge("picket_copy_complete", "1 while a node has every acknowledged write of a resource that is promoted, 0 while it cannot take over; known to the leader only, absent elsewhere.", "group", "resource", "node")
	rBehind      = gauge("picket_copy_behind_seconds", "Time since a copy ceased to be complete, in seconds: what was written since is lost if the group goes on with it; absent for a first copy, and on all but the leader.", "group", "resource", "node")
	rLag         = gauge("picket_copy_lag_bytes", "How much a copy lacks of the primary's, in bytes; absent where the primary does not tell, and on all but the leader.", "group", "resource", "node")
	allReadings  = []reading{rPing, rServiceNIC, rDogArmed, rDogTimeout, rDogFed, rDogFeeds, rDogFailures, rUp, rSent,
		rSendErrors, rOpen, rAccepted, rDropped, rQueueFull, rLink, rLinkAge, rNode, rGroup, rOwner, rTrouble, rDown, rOutage, rState, rConditions,
		rLeaseLeft, rLeaseAge, rTick, rFencesOpen, rDevice, rVoters, rReachable, rQuorum, rLeads, rHasLeader, rRevision,
		rTerm, rLast, rCommit, rApplied, rEntries, rLogBytes, rSnapBytes, rStall, rCause, rCondition, rElections,
		rCopy, rComplete, rBehind, rLag}
	nodeStates    = []string{"online", "joining", "lost", "fencing", "fenced", "left"}
	groupStates   = []string{"running", "starting", "stopping", "stopped", "held", "failed", "unmanaged"}
	copyStates    = []string{"ready", "busy", "failed", "lost", "stopped", copyUnknown}
	troubleStates = []string{control.TroubleDown, control.TroubleUnknown, control.TroubleDanger}
	clusterStates = []string{control.StateOK, control.StateDegraded, control.StateNoQuorum}
	linkStates    = []string{string(heartbeat.LinkUp), string(heartbeat.LinkLate), string(heartbeat.LinkDead)}
)

// Describe names every family.
func (r readings) Describe(ch chan<- *prometheus.Desc) {
	for _, x := range allReadings {
		ch <- x.desc
	}
}

// sink receives the readings of one scrape.
type sink chan<- prometheus.Metric

func (s sink) put(r reading, v float64, labels ...string) {
	s <- prometheus.MustNewConstMetric(r.desc, r.kind, v, labels...)
}

// oneOf writes 1 for the current state and 0 for the others.
func (s sink) oneOf(r reading, states []string, is string, labels ...string) {
	for _, x := range states {
		s.put(r, flag(x == is), append(labels[:len(labels):len(labels)], x)...)
	}
}

func flag(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Collect reads everything once.
func (r readings) Collect(ch chan<- prometheus.Metric) {
	s := sink(ch)
	r.sockets(s)
	r.log(s)
	r.watchdog(s)
	ctx, cancel := context.WithTimeout(r.Context, scrapeTimeout)
	defer cancel()
	v, err := r.Look(ctx)
	s.put(rUp, flag(err == nil))
	if err == nil {
		r.view(s, v)
	}
}

func (r readings) sockets(s sink) {
	for _, l := range r.UDP.Status() {
		s.put(rSent, float64(l.Sent), l.Interface)
		s.put(rSendErrors, float64(l.SendErrors), l.Interface)
		s.put(rOpen, flag(l.Open), l.Interface)
	}
	c := r.UDP.Counters()
	s.put(rAccepted, float64(c.Accepted()))
	for _, d := range c.Dropped() {
		s.put(rDropped, float64(d.Packets), string(d.Cause))
	}
	s.put(rQueueFull, float64(r.Lost()))
}

// watchdog writes what is known of the device. It never waits for it.
func (r readings) watchdog(s sink) {
	w := r.Watchdog()
	s.put(rDogArmed, flag(w.Open))
	s.put(rDogFeeds, float64(w.Feeds))
	s.put(rDogFailures, float64(w.Failures))
	if w.Open {
		s.put(rDogTimeout, float64(w.TimeoutMS)/1000)
		s.put(rDogFed, float64(w.FedMS)/1000)
	}
}

func (r readings) log(s sink) {
	n := r.Raft
	s.put(rTerm, float64(n.Term()))
	s.put(rElections, float64(n.Elections()))
	s.put(rLast, float64(n.LastIndex()))
	s.put(rCommit, float64(n.CommitIndex()))
	s.put(rApplied, float64(n.AppliedIndex()))
	if snap, err := strconv.ParseUint(n.Stats()["last_snapshot_index"], 10, 64); err == nil {
		s.put(rEntries, float64(n.LastIndex()-min(snap, n.LastIndex())))
	}
	s.put(rStall, n.StoreStall().Seconds())
	s.put(rLogBytes, float64(sizeOf(filepath.Join(r.RaftDir, "raft.db"))))
	s.put(rSnapBytes, float64(sizeOf(filepath.Join(r.RaftDir, "snapshots"))))
}

// sizeOf adds up the sizes of the files at or below path, except those that disappear meanwhile.
func sizeOf(path string) int64 {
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

// view writes what the core knows. It uses the rendering of status, so that the two never disagree.
func (r readings) view(s sink, v core.View) {
	for i, list := range [][]string{v.Reach.Missing, v.Reach.Reached} {
		for _, t := range list {
			s.put(rPing, float64(i), t)
		}
	}
	for i, list := range [][]string{v.Reach.Down, v.Reach.Up} {
		for _, nic := range list {
			s.put(rServiceNIC, float64(i), nic)
		}
	}
	for _, l := range v.Links {
		s.oneOf(rLink, linkStates, string(l.State), string(l.Peer), l.Interface)
		if l.Age >= 0 {
			s.put(rLinkAge, l.Age.Seconds(), string(l.Peer), l.Interface)
		}
	}
	if v.Lease != nil {
		s.put(rLeaseLeft, v.Lease.Left.Seconds())
		s.put(rLeaseAge, v.Lease.Age.Seconds())
	}
	open := 0
	for _, f := range v.State.Fences {
		if f.Open() {
			open++
		}
	}
	s.put(rFencesOpen, float64(open))
	s.put(rLeads, flag(v.Leading))
	s.put(rHasLeader, flag(v.Leader != ""))
	s.put(rRevision, float64(v.State.Revision))
	for n, age := range v.Ticks {
		s.put(rTick, age.Seconds(), string(n))
	}
	st := r.Render(v)
	r.status(s, st)
	if v.Leading {
		causes(s, v, st)
		r.Looks(r.Context).addToAll(st.Groups)
		copies(s, st)
	}
}

func copies(s sink, st control.Status) {
	for _, g := range st.Groups {
		for _, c := range g.Copies {
			labels := []string{g.Name, c.Resource, c.Node}
			s.oneOf(rCopy, copyStates, c.State, labels...)
			if c.Kind == string(state.Promoted) {
				s.put(rComplete, flag(c.Complete), labels...)
			}
			if !c.BehindSince.IsZero() {
				s.put(rBehind, max(0, st.AsOf.Sub(c.BehindSince).Seconds()), labels...)
			}
			if c.LagBytes != nil {
				s.put(rLag, float64(*c.LagBytes), labels...)
			}
		}
	}
}

func (r readings) status(s sink, st control.Status) {
	s.oneOf(rState, clusterStates, st.State)
	by := map[string]int{"info": 0, "warning": 0, "critical": 0}
	for _, c := range st.Conditions {
		by[c.Severity]++
	}
	for k, n := range by {
		s.put(rConditions, float64(n), k)
	}
	s.put(rVoters, float64(st.Quorum.Voters))
	s.put(rReachable, float64(st.Quorum.Reachable))
	s.put(rQuorum, flag(st.Quorum.OK))
	for _, x := range st.Nodes {
		s.oneOf(rNode, nodeStates, x.State, x.Name)
		for _, f := range x.Fence {
			if st.Source == control.SourceLeader && f.AgeMS >= 0 {
				s.put(rDevice, flag(f.State == "ok"), x.Name, f.Device)
			}
		}
	}
	trouble, down, outage := map[string]string{}, map[string]int64{}, map[string]int64{}
	for _, t := range slices.Backward(st.Troubles) { // a service that is down takes precedence over one in danger
		for _, g := range t.Groups {
			trouble[g], down[g] = t.State, t.ForMS
		}
	}
	for _, h := range slices.Backward(r.Lately()) { // the newest comes first
		if h.DownMS > 0 && !h.Planned {
			outage[h.Group] = h.DownMS
		}
	}
	for _, g := range st.Groups {
		s.oneOf(rGroup, groupStates, g.State, g.Name)
		if st.Source == control.SourceLeader {
			s.oneOf(rTrouble, troubleStates, trouble[g.Name], g.Name)
			s.put(rDown, float64(down[g.Name])/1000, g.Name)
		}
		if ms, ok := outage[g.Name]; ok {
			s.put(rOutage, float64(ms)/1000, g.Name)
		}
		if g.Owner != "" && g.Epoch != 0 {
			s.put(rOwner, 1, g.Name, g.Owner)
		}
	}
}
