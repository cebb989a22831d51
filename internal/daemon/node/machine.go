package node

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/fencing/names"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/fencers"
	"github.com/picket-ha/picket/internal/daemon/links"
	"github.com/picket-ha/picket/internal/daemon/machine"
	"github.com/picket-ha/picket/internal/daemon/replicas"
	"github.com/picket-ha/picket/internal/daemon/shadow"
	"github.com/picket-ha/picket/internal/report/status"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/deadline"
	"github.com/picket-ha/picket/resources/kinds"
	"github.com/picket-ha/picket/resources/ocf"
	"github.com/picket-ha/picket/resources/process"
)

// resourceRunner acts on the resources of this machine.
type resourceRunner interface {
	RunResource(ctx context.Context, c state.ResourceConfig, req resources.Request, claim driver.Claim) (resources.StartInfo, error)
	Look(ctx context.Context, list []state.ResourceConfig) []state.Disk
	Prepare(ctx context.Context, c state.ResourceConfig, former ids.Node)
	Extend(until time.Duration, groups []ids.Group)
	Announce(iface string)
	PlacesTaken() []reason.Reason
	Register(cluster.CallMux)
	Close() error
}

// resourceInspector inspects the resources of this machine without changing anything.
type resourceInspector interface {
	Probe(ctx context.Context, c state.ResourceConfig) string
	Examine(ctx context.Context, c state.ResourceConfig) *resources.Obstacle
	Twin(ctx context.Context, c state.ResourceConfig) string
	Running(ctx context.Context, c state.ResourceConfig) (bool, error)
	LeastTimes(ctx context.Context, c state.ResourceConfig) (config.RequiredTimes, bool)
	Agent(ctx context.Context, c state.ResourceConfig) (ocf.Metadata, error)
	Containment() string
	CheckServiceDeadline(c state.ResourceConfig) error
	ProbeService(ctx context.Context, a core.ProbeService) core.ServiceProbed
	Replica(c state.ResourceConfig, cluster resources.Cluster) (resources.Replica, error)
}

// machineParts holds the components through which a node uses its machine.
type machineParts struct {
	resources resourceRunner
	inspector resourceInspector
	// runProgram runs programs that do not belong to a resource. It is nil in a shadow cluster.
	runProgram       func(context.Context, process.Job) (process.Outcome, error)
	duplicates       *machine.DuplicateDetector // finds local duplicates of resources that other nodes own; nil in a shadow cluster
	serviceDeadlines *machine.ServiceDeadlines  // nil in a shadow cluster
	deadlines        *machine.AddressDeadlines  // nil in a shadow cluster
	silenced         *machine.SilencedPrimaries // nil in a shadow cluster
	realResources    *machine.Resources         // nil in a shadow cluster
	failedActions    *machine.FailedActions     // nil in a shadow cluster
	connections      *machine.Connections       // nil in a shadow cluster
	inherited        []core.RunEntry            // the groups that an earlier process may have left running
	wasKilled        bool                       // whether a deadline has killed the previous process
	repairs          *status.Repairs
	clientNetwork    *links.ClientNetwork
	links            *links.Links
	fences           *fencers.FenceDevices
	voteStores       *fencers.VoteStores
	kernelProber     *cluster.KernelProber
}

// createMachineComponents creates the components that act on this machine. It chooses between them and their shadow
// mode replacements, as openCore does for the address filter, so a node of a shadow cluster never has a component that could
// modify the machine.
func (n *Node) createMachineComponents() {
	n.repairs = status.NewRepairs(n.events, n.handlers)
	o := machine.ResourceOptions{
		Self:    n.self,
		Boot:    n.host.Boot,
		State:   n.replica.State,
		Log:     n.log,
		OnEvent: n.repairs.RecordEvent,
		Run:     n.runDir(),
		Kept:    n.opt.StateDir,
		Ask:     n.caller.CallIdempotent,
		Shadow:  n.ca.Shadow,
	}
	device := names.Maker(devices.New)
	if n.ca.Shadow {
		inspector := machine.NewInspector(o)
		n.resources, n.inspector = shadow.NoResources{Done: inspector.Close}, shadow.Inspector{Inspector: inspector}
		device = shadow.NewDryRunDevice
	} else {
		n.wasKilled = deadline.TrackKills(o.Run)
		if n.wasKilled {
			n.log.Warn("the previous daemon ended during an operation that its lease limits; the kernel kills a daemon that stalls there",
				"code", reason.EventLoopStalled)
		}
		o.Deadlines, o.ServiceDeadlines, o.Silenced = n.deadlines, n.serviceDeadlines, n.silenced
		r := machine.NewResources(o)
		n.failedActions, n.connections = r.FailedActions, machine.NewConnections(n.handlers, n.log)
		r.Inherit(n.inherited)
		r.Lend = n.resourceReplicas.OwnerResource
		n.resources, n.inspector, n.runProgram, n.duplicates, n.realResources = r, r, r.RunProgram, r.Copies, r
	}
	n.resources.Register(n.handlers)
	n.lifecycle.OnStop("resources", n.resources.Close)

	linkOptions := links.LinkOptions{
		Self:     n.self,
		Links:    n.conf.Links,
		Port:     n.conf.Port,
		State:    n.replica.State,
		Clock:    BootClock,
		Content:  n.driver.HeartbeatContent,
		Announce: n.resources.Announce,
		Tell:     n.writeJournal,
		Mesh:     n.mesh,
		Ranks:    n.linkRanks,
		Log:      n.log,
	}
	n.clientNetwork = links.NewClientNetwork(linkOptions, func(r core.Connectivity) { n.driver.Post(r) })
	linkOptions.Walled = n.clientNetwork.SetHeartbeatBlockedNICs
	n.links = links.NewLinks(linkOptions)

	nameCache := names.Open(filepath.Join(n.opt.StateDir, "devices.json"), n.log)
	n.fences = fencers.NewFenceDevices(fencers.FenceOptions{
		Context: n.lifecycle.Context,
		Self:    n.self,
		State:   n.replica.State,
		Every:   n.opt.CheckDevices,
		Device:  nameCache.WrapMaker(device, devices.InfoOf),
		Fenced:  n.meters.CountFenceAttempt,
		Heard:   n.heartbeatAge,
		Ask:     n.caller.CallIdempotent,
		Checked: func(f plan.DeviceFact) { n.driver.Post(core.DeviceChecked{Fact: f}) },
		Log:     n.log,
	})
	n.fences.Register(n.handlers)
	n.openVoteStores(nameCache)
	n.kernelProber = cluster.NewKernelProber(cluster.KernelProberOptions{
		Refused: n.mesh.Refused,
		Answers: n.mesh.ProbeLinks,
		Within:  func() time.Duration { return n.timing(n.replica.State()).Interval },
		Tell:    func(e core.ConnectionRefused) { n.driver.Post(e) },
	})
}

// emitGroupEvent emits and logs an event about a resource of group g.
func (n *Node) emitGroupEvent(g ids.Group, why reason.Reason) {
	ev := control.NewEvent("resource", why)
	ev.Node, ev.Group = string(n.self), string(g)
	n.events.Append(ev)
	level := slog.LevelInfo
	if why.Code.Severity() >= reason.Warning {
		level = slog.LevelWarn
	}
	n.log.Log(n.lifecycle.Context, level, why.Text(), "code", why.Code, "group", g)
}

// createReplicaManager creates the component that manages this node's replicas of replicated resources. That component
// creates no replica before createMachineComponents has run.
func (n *Node) createReplicaManager() {
	program, err := os.Executable()
	if err != nil {
		program = "picket"
	}
	n.resourceReplicas = replicas.New(replicas.Options{
		Cluster: n.cluster,
		Log:     n.log,
		Session: n.session,
		Commit: func(ctx context.Context, cmd state.Command) error {
			return n.driver.CommitReplicaCommand(ctx, cmd, n.replica.State().Index)
		},
		TryCommit: func(ctx context.Context, cmd state.Command) error {
			return n.driver.TryReplicaCommand(ctx, cmd, n.replica.State().Index)
		},
		Restart: func(ctx context.Context, g ids.Group, r ids.Resource, why string) error {
			_, err := n.operations.Operate(ctx, control.Operation{Kind: "group-restart", Group: string(g), Resource: string(r), Operator: "picket", Reason: why})
			return err
		},
		Make: func(c state.ResourceConfig, in resources.Cluster) (resources.Replica, error) {
			return n.inspector.Replica(c, in)
		},
		Watch: func(ctx context.Context, c state.ResourceConfig) (context.Context, func(bool)) {
			return n.failedActions.WatchReplica(ctx, c)
		},
		Silent:  n.unreachablePeers,
		Clock:   BootClock,
		Serving: n.health.endpoint.Serving,
		Tell:    n.emitGroupEvent,
		Command: []string{program, "--socket", n.opt.Socket},
		Shadow:  n.ca.Shadow,
	}, n.handlers)
}

// heartbeatAge returns the time since this process last received a heartbeat from the named node, or a negative
// duration if it has received none.
func (n *Node) heartbeatAge(ctx context.Context, name ids.Node) (time.Duration, error) {
	v, err := n.driver.View(ctx)
	for _, p := range v.Peers {
		if p.Peer == name && p.Ever {
			return p.Age, err
		}
	}
	return -1, err
}

// driverMachine implements driver.Machine by combining the components that carry out the core's actions on this
// machine.
type driverMachine struct {
	resourceRunner
	*fencers.FenceDevices
	*fencers.VoteStores
	*links.Links
	*Node
}

var _ driver.Machine = driverMachine{}

// LinkChanged updates everything that uses a link after its state has changed. If a peer's heartbeats are late,
// it also probes whether the peer's kernel responds and logs in to the peer's fence device in advance.
func (m driverMachine) LinkChanged(l core.LinkChanged) {
	m.Links.LinkChanged(l)
	if l.Peer == m.self {
		return
	}
	m.kernelProber.LinkChanged(l)
	if l.State == heartbeat.LinkLate {
		leader, _ := m.raft.Leader()
		m.FenceDevices.LogInEarly(l.Peer, leader)
	}
}

// Record stores which resources may be running during this boot. It implements driver.Machine.
func (n *Node) Record(entries []core.RunEntry) error {
	return n.runRecord.write(runRecordPath(n.opt.Paths), n.host.Boot, entries)
}

// logFlushTimeout is how long a machine reset or a fatal exit waits for pending log lines to be written. It is
// shorter than the heartbeat interval of most timing profiles. Lines that are still pending afterward are lost.
const logFlushTimeout = 50 * time.Millisecond

// Reset resets the machine. In a shadow cluster it only ends the simulated boot. It implements driver.Machine.
func (n *Node) Reset(why reason.Reason) {
	if n.ca.Shadow {
		n.simulateMachineReset(why)
		return
	}
	n.log.Error("this machine is reset now: "+why.Text(), "code", why.Code)
	text := why.Text()
	if why.Code == reason.RefusedFenced {
		text = "the node had been marked for fencing"
	}
	n.recordAndFlushLog(status.Reset{At: n.opt.Now(), Cause: why.Code, Why: text})
	n.opt.Reset(why)
}

// Fatal logs err and ends the process. It implements driver.Machine.
func (n *Node) Fatal(err error) {
	n.log.Error("the daemon is exiting because it cannot continue safely", "code", reason.DaemonFatal, "err", err)
	n.recordAndFlushLog(status.Reset{At: n.opt.Now(), DaemonOnly: true, Cause: reason.DaemonFatal, Why: err.Error()})
	n.opt.Fatal(err)
}

// Exit signals to Shutdown that the shutdown is complete, and whether it was clean. It implements
// driver.Machine.
func (n *Node) Exit(clean bool) {
	select {
	case n.exited <- clean:
	default:
	}
}

// newPoolGuard creates the component that keeps connection pools from staying paused. It sees no configuration in shadow
// mode, or before the log has been replayed up to this process's announcement.
func (n *Node) newPoolGuard() *kinds.PoolGuard {
	return &kinds.PoolGuard{Self: n.self, Tell: n.emitGroupEvent, State: func() state.State {
		s := n.replica.State()
		self := s.Node(n.self)
		if n.ca.Shadow || self == nil || self.Session != n.session {
			return state.State{}
		}
		return s
	}}
}

// poolConditions reports the connection pools that this node cannot control.
func (n *Node) poolConditions() (out []plan.Condition) {
	for _, why := range n.poolGuard.Conditions() {
		out = append(out, plan.Condition{Subject: why.Get("group"), Reason: why})
	}
	return out
}
