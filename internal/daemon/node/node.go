// Package node assembles a picket node from its components and manages their lifecycle.
//
// [New] reads the node's files, [Node.Start] creates and runs the components, [Node.Shutdown] hands over the
// node's groups, and [Node.Close] stops the components. The package keeps no per-node state in globals, so
// several nodes can run in one process.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/internal/api/examine"
	"github.com/picket-ha/picket/internal/api/logins"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/backlog"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/finalize"
	"github.com/picket-ha/picket/internal/daemon/links"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/daemon/replicas"
	"github.com/picket-ha/picket/internal/daemon/shadow"
	"github.com/picket-ha/picket/internal/daemon/watchdogs"
	"github.com/picket-ha/picket/internal/report/alerts"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/metrics"
	"github.com/picket-ha/picket/internal/report/status"
	"github.com/picket-ha/picket/resources/kinds"
	"github.com/picket-ha/picket/resources/process"
)

// Options configures a Node.
type Options struct {
	config.Paths
	// Logger is required. It may be slow or block, because no component of the node waits for it.
	Logger *slog.Logger
	// Host overrides the identity of the machine. If it is nil, New calls ReadHost.
	Host *Host
	// Bits is the prefix length of the links' subnets. If it is 0, the node queries the kernel. Tests on the
	// loopback interface set it.
	Bits int
	// Reset resets the machine, and Fatal ends the process. Both are required and have no default, because a
	// test must never reset its host.
	Reset func(why reason.Reason)
	Fatal func(err error)
	// Again asks the process to restart the node after shadow.Rebirth. Only a node of a shadow cluster calls
	// it, instead of Reset. If it is nil, the node calls Fatal.
	Again func()
	// Turns is a liveness callback, which the node's event loop calls several times per period of length
	// within. If no call arrives for that long, the process should be restarted (see core.MaxStall). Turns must
	// not block. It may be nil.
	Turns func(within time.Duration)
	// Watchdog is the machine's watchdog. If it is nil, the node uses no watchdog, regardless of the cluster
	// configuration. A test must never open the watchdog of its host.
	Watchdog *watchdogs.Watchdog
	// HealthSocket is the result of the previous process's Node.HealthSocketForReload, or nil. The node closes it.
	HealthSocket *os.File
	// Trial tests the binary that a reload would start. If it is nil, this process cannot be reloaded.
	Trial ReloadTrial
	// CheckDevices is the interval between two checks of a fence device. See machine.FenceOptions.Every.
	CheckDevices time.Duration
	// CheckCertificate is the interval between two checks of the node's certificate. The default is one hour.
	CheckCertificate time.Duration
	// Now returns the wall clock time, which is used for certificates, tokens, log entries and events. The
	// default is time.Now.
	Now func() time.Time
}

// Node is one node of a cluster. It cannot be started again after Close.
//
// New initializes the first fields, and Start initializes the others from top to bottom. Each component is
// built from those above it.
type Node struct {
	opt   Options
	names *displayNames
	log   *slog.Logger
	host  Host
	// machineBoot is the machine's real boot ID in a shadow cluster, where host contains a simulated one.
	machineBoot ids.Boot
	conf        config.Node
	ca          pki.CA // value at startup, like identity; trust has the current ones
	identity    *pki.Identity
	self        ids.Node
	startedAt   time.Time
	savedTiming state.Timing // timing that was active when the previous process ended
	loaded      startFiles   // what New has read; the components have the current values

	events        *events.EventLog
	runRecord     runRecordWriter
	resets        *resetRecord
	resetEvents   *status.ResetEvents
	eventsFile    *events.EventsFile
	decisions     *decisionLog
	meters        *metrics.Meters
	files         *stateFiles
	peerStores    *peerStoreTracker
	lifecycle     *cluster.Lifecycle
	exited        chan bool
	stateChanged  chan struct{} // signals that the nodes, configuration or keys in the Raft log may have changed
	rollbackReset sync.Once     // resets the machine once after a rollback to a snapshot

	replica  *cluster.StateMachine
	peers    *members.Peers
	handlers cluster.CallMux // for RPCs from other nodes

	linkRanks        *links.LinkRanks
	strangers        *members.ForeignHostTracker
	listenerFailures listenerFailures
	mesh             *mesh.Mesh
	caller           *mesh.Caller

	session       uint64                   // random ID of this process
	watchdogGuard *watchdogs.WatchdogGuard // nil if there is no watchdog
	heldVotes     core.Hold                // witness votes that the previous process held
	driver        *driver.Driver
	health        healthParts
	missedEvents  *events.MissedEvents
	raft          *raftnode.Node
	cluster       *cluster.Member
	lastKnown     *cluster.Past
	migration     *cluster.Migration

	machineParts
	resourceReplicas *replicas.Replicas
	poolGuard        *kinds.PoolGuard

	earlyElection *cluster.EarlyElection
	udp           *udp.Service
	savedPaths    []udp.RoutedPath // the contents of routedPathsFile
	trust         *members.Trust
	locator       *members.Locator

	conditions *status.Conditions
	defects    *status.Defects
	reports    *status.Reports
	observer   *status.Observer
	leaderless *status.Leaderless
	examiner   *examine.Examiner
	finalizer  *finalize.Timer
	status     *status.Status
	alerts     *alerts.Notifier
	admission  *members.Admission
	// Reload prepares this node to be replaced in place. It is set by Start.
	Reload       *Reloader
	fileRestorer *fileRestorer
	logins       *logins.Registry
	operations   *operate.Operations
	shadow       *shadow.Comparison // nil unless this is a shadow cluster
}

// New reads the node's files and returns a node that is not running yet.
func New(o Options) (n *Node, err error) {
	defer func() {
		if err != nil {
			o.recordStartResult(err)
		}
	}()
	if o.Reset == nil || o.Fatal == nil || o.Logger == nil {
		return nil, errors.New("node: Reset, Fatal and Logger are required")
	}
	replica := &cluster.StateMachine{}
	names := &displayNames{state: replica.State}
	o.Logger = backlog.Wrap(backlog.NonBlockingLogger(o.Logger), func(h slog.Handler) slog.Handler { return hidingHandler{h, names.hide} })
	if o.Again == nil {
		o.Again = func() { o.Fatal(errors.New("no restart handler is configured")) }
	}
	if o.CheckCertificate <= 0 {
		o.CheckCertificate = members.CertCheckInterval
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	f, err := loadStartFiles(o.Paths)
	if err != nil {
		return nil, err
	}
	if err := process.MarkCloseOnExec(); err != nil {
		o.Logger.Warn("failed to mark inherited file descriptors close-on-exec; services may inherit them",
			"code", reason.DescriptorsInherited, "err", err)
	}
	replica.Self = f.ID.Node
	n = &Node{
		opt:          o,
		log:          o.Logger,
		conf:         f.Conf,
		ca:           f.CA,
		identity:     f.ID,
		self:         f.ID.Node,
		startedAt:    time.Now(),
		savedTiming:  f.timing,
		loaded:       f,
		events:       events.NewEventLog(events.DefaultEvents),
		exited:       make(chan bool, 1),
		stateChanged: make(chan struct{}, 1),
		replica:      replica,
		names:        names,
		handlers:     cluster.CallMux{},
		meters:       metrics.NewMeters(Version),
	}
	n.events.OfShadow = n.ca.Shadow
	n.lifecycle = cluster.NewLifecycle(n.Fatal)
	n.defects = &status.Defects{Self: n.self, Log: n.log, Clock: BootClock}
	n.decisions = newDecisionLog(o.StateDir, n.self, Version, n.log)
	n.eventsFile = &events.EventsFile{Dir: o.StateDir, Log: n.log, Node: n}
	n.eventsFile.Load(n.events.AppendHistory)
	n.events.MergeIntoHistory() // Sort the history by time, because events that were missed at first are stored after later ones.
	if o.Host != nil {
		n.host = *o.Host
	} else if n.host, err = ReadHost(); err != nil {
		return nil, err
	}
	if n.ca.Shadow {
		if err := n.initShadow(); err != nil {
			return nil, err
		}
	}
	n.resets, n.resetEvents = loadResetRecord(o.StateDir, n.host.Boot), status.NewResetEvents(n.events, n.handlers)
	n.peers = members.NewPeers(n.self, f.peers, n.replica.State)
	if err := members.RemovePendingJoin(o.StateDir); err != nil {
		return nil, err
	}
	n.files = newStateFiles(o.StateDir, n.log)
	n.peerStores = newPeerStoreTracker(n.files, f.peerProgress)
	return n, nil
}

// Start creates and starts the node's components. It returns once all of them are running. The node then
// catches up with the Raft log and announces itself in the background. If Start returns an error, nothing is
// left running.
func (n *Node) Start() (err error) {
	defer func() {
		if n.opt.recordStartResult(err); err != nil {
			n.sendStartErrorToPeers(err)
			err = errors.Join(err, n.Close())
		}
	}()
	if n.host.UUID == "" {
		n.log.Warn("cannot read this machine's DMI UUID, so only a fence drill can prove the identity of its fence devices",
			"code", reason.MachineUUIDUnknown)
	}
	// The driver writes the run record into this directory, and it starts before the control socket is opened.
	if err := os.MkdirAll(filepath.Dir(n.opt.Socket), 0o755); err != nil {
		return fmt.Errorf("create the directory for the control socket: %w", err)
	}
	events := n.events.Subscribe()
	// This hook is registered first so that it runs last, and nothing else has to wait for the sessions.
	n.lifecycle.OnStop("fence device sessions", func() error { return n.fences.WaitForSessionsClosed() })
	if err := n.openMesh(); err != nil {
		return err
	}
	if err := n.loaded.lateErr; err != nil {
		return err
	}
	if err := n.openCore(); err != nil {
		return err
	}
	if err := n.openRaftLog(); err != nil {
		return err
	}
	n.createMachineComponents()
	if err := n.openHeartbeats(); err != nil {
		return err
	}
	if err := n.createStatusComponents(); err != nil {
		return err
	}
	n.createOperationHandlers()
	n.log.Info("starting picket", "node", n.self, "cluster", n.conf.Cluster, "boot", n.host.Boot, "start", n.raft.StartCounter(), "version", Version, "shadow", n.ca.Shadow)
	n.refreshPeers()
	// Listen only now, because opening the Raft log may take longer than a node may go without sending
	// heartbeats. A node whose kernel refuses connections is given restart_grace, whereas one that accepts
	// connections but sends no heartbeats is fenced.
	n.mesh.Listen()
	n.lifecycle.Go("heartbeats", n.udp.Run)
	n.lifecycle.Go("link monitor", func(ctx context.Context) error {
		return linkmon.Run(ctx, linkmon.Options{Interfaces: n.links.NICs(), Logger: n.log, OnEvent: n.handleLinkEvent})
	})
	n.startDriver()
	if err := n.servePeerRPCs(); err != nil {
		return err
	}
	n.watchReplicaHealth()
	n.serveHealth()
	n.startBackgroundTasks(events)
	n.serveMetrics()
	n.serveWebUI()
	return n.serveControl()
}

// startBackgroundTasks starts the monitoring and periodic tasks, each of which runs until the node stops.
func (n *Node) startBackgroundTasks(events <-chan *control.Event) {
	run := n.lifecycle.Go
	runReporter := func(name string, f func(context.Context) error) { run(name, n.defects.Restarting(name, f)) }
	n.reportAndReserveDiskSpace()
	run("disk space monitor", func(ctx context.Context) error {
		return cluster.Every(ctx, diskCheckInterval, n.reportAndReserveDiskSpace)
	})
	run("state file monitor", n.fileRestorer.Run)
	run("probes of unresponsive nodes", n.kernelProber.Run)
	run("peers", n.syncSettingsFromState)
	run("peer discovery", n.locator.Run)
	run("address swap detection", n.locator.RunAddressSwapRecorder)
	run("peer log positions", n.peerStores.Run)
	run("migration", n.migration.Run)
	run("founding", n.admission.BootstrapCluster)
	if n.watchdogGuard != nil {
		run("watchdog", func(ctx context.Context) error { return n.watchdogGuard.RunInspections(ctx, n.driver) })
		run("watchdog expiry", func(ctx context.Context) error { return n.recordWatchdogExpiry(ctx, n.watchdogGuard.Expiry) })
	}
	run("reset reports", n.reportResets)
	run("client network monitor", n.clientNetwork.MonitorConnectivity)
	run("event log writer", func(ctx context.Context) error { return n.eventsFile.Run(ctx, events) })
	run("missed event retrieval", func(ctx context.Context) error { return n.missedEvents.Run(ctx, n.cluster) })
	run("saved decisions", n.decisions.Run)
	run("key rotation", func(ctx context.Context) error { return n.trust.Keys.Run(ctx, n.queryHeartbeatKeys) })
	runReporter("collection of node reports", n.reports.Run)
	run("certificate", func(ctx context.Context) error { return n.trust.Certificate.Run(ctx, n.opt.CheckCertificate) })
	run("CA", n.trust.Authority.Run)
	run("standing", n.trust.Standing.Run)
	run("web UI logins", n.logins.Run)
	run("votes", n.trust.Votes.VerifyStoreAndAllowVoting)
	runReporter("diagnosis of elections", n.leaderless.Run)
	runReporter("tracking of outages", n.status.Run)
	if n.shadow != nil {
		runReporter("shadow comparison", n.shadow.Run)
	} else { // A shadow cluster sends no alerts, because its Raft log records fencing that did not happen.
		run("alerts", n.alerts.Run)
		runReporter("connections of clients", func(ctx context.Context) error { return n.connections.Run(ctx, n.cluster) })
		runReporter("notification of status scripts", n.alerts.RunStatusScripts)
	}
	run("fence device checks", n.fences.RunHealthChecks)
	run("resource replicas", n.resourceReplicas.RunReconcilers)
	run("connection pools", n.poolGuard.Run)
	run("duplicate resource detection", n.duplicates.RunChecks)
	run("reports of repairs", func(ctx context.Context) error { return n.repairs.Run(ctx, n.cluster) })
	run("output of failed actions", n.failedActions.Run)
	run("address deadlines", n.deadlines.Run)
	run("service deadlines", n.serviceDeadlines.Run)
	run("silenced primaries", n.silenced.Run)
	run("removed resources", n.realResources.RunRemovedResourceCleanup)
	run("node prerequisite checks", n.examiner.Run)
	run("checks before the end of maintenance", n.operations.RunSuspensionChecks)
	runReporter("finalization of upgrades", n.finalizer.Run)
	run("TCP link checks", func(ctx context.Context) error { n.caller.RunLinkChecks(ctx, nil); return nil })
	run("link diagnosis", n.links.RunDiagnostics)
	run("link MTU checks", n.links.MonitorMTU)
	for _, nic := range n.links.NICs() {
		run("address conflict detection on "+nic, func(ctx context.Context) error { return n.links.WatchAddressConflicts(ctx, nic) })
	}
}

// syncSettingsFromState keeps the settings that derive from the Raft log up to date: peer addresses, timing,
// watchdog and keys. It runs until ctx is done.
func (n *Node) syncSettingsFromState(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.stateChanged:
			n.refreshPeers()
			n.savePeers()
			n.saveRoutedPaths()
			n.refreshTiming()
			n.clientNetwork.NotifyConfigChanged()
			n.watchdogGuard.NotifyConfigChanged()
			n.trust.Authority.NotifyStateChanged()
			n.trust.Keys.NotifyStateChanged()
		}
	}
}

// refreshPeers passes the current peer addresses to the mesh and the heartbeat service.
func (n *Node) refreshPeers() {
	others := n.peers.Others()
	n.mesh.SetPeers(members.MeshPeers(others))
	if err := n.udp.SetPeers(members.HeartbeatPeers(others)); err != nil {
		n.log.Error("failed to apply the addresses of the peers", "code", reason.SettingsNotApplied, "err", err)
	}
	n.refreshMeshPaths()
}

// savePeers writes the addresses of the other nodes to the state directory for the next start.
func (n *Node) savePeers() {
	if list, ok := n.peers.PeersToSave(); ok {
		n.files.Write(members.PeersFile, "the peers' addresses", list)
	}
}

// diskCheckInterval is the time between two checks of the disk that holds the Raft log.
const diskCheckInterval = 10 * time.Second

// reportAndReserveDiskSpace reports to the core whether the Raft log's disk is low on space or full, and reserves space for the
// log while there is some.
func (n *Node) reportAndReserveDiskSpace() {
	d := core.DiskSpace{}
	d.Short, d.Full = n.files.CheckDiskSpace()
	n.driver.Post(d)
	if err := n.raft.ReserveDiskSpace(); err != nil && !d.Short {
		n.log.Warn("failed to reserve disk space for the Raft log", "code", reason.RaftReserveFailed, "err", err)
	}
}

// Shutdown requests a graceful stop and waits until the node has handed over all its groups or ctx is done. It
// reports whether the node left cleanly. The caller must call Close afterward.
func (n *Node) Shutdown(ctx context.Context) (isClean bool) {
	defer func() {
		if !isClean {
			n.recordAbandonedWatchdog()
		}
	}()
	n.fileRestorer.RestoreIfMissing(true)
	n.driver.Post(core.Shutdown{})
	resumePools := func() { n.poolGuard.ResumeUnwatched(context.WithoutCancel(ctx), n.unreachablePeers()) }
	defer resumePools() // The shutdown may be cut short, and other nodes may leave while the replicas stop.
	select {
	case clean := <-n.exited:
		if n.raft.IsLeader() {
			ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
			defer cancel()
			if err := stepDownWithRetries(ctx, n.cluster, n.raftLog().StepDown); err != nil {
				n.log.Info("leadership was not transferred", "err", err)
			}
		}
		resumePools()
		// Stop the replicas last, because that may take a long time.
		n.resourceReplicas.StopForShutdown(ctx)
		return clean
	case <-ctx.Done():
		return false
	}
}

// View returns this node's current view of the cluster.
func (n *Node) View(ctx context.Context) (core.View, error) { return n.observer.View(ctx) }

// Close stops the node immediately, without handing anything over. Running resources are left as they are.
func (n *Node) Close() error { return n.lifecycle.Stop() }

// recordStartResult saves startErr so that the command line can explain why no daemon is running. If startErr
// is nil, it removes the saved error.
func (o Options) recordStartResult(startErr error) {
	if o.Socket == "" {
		return
	}
	if err := control.RecordStartError(o.Socket, startErr); err != nil && o.Logger != nil {
		o.Logger.Warn("failed to save the startup error for picket status", "code", reason.StateFileNotSaved, "err", err)
	}
}

// sendStartErrorToPeers sends the reason why this node cannot start to the other nodes.
func (n *Node) sendStartErrorToPeers(startErr error) {
	if n.caller == nil {
		return
	}
	n.mesh.SetPeers(members.MeshPeers(n.peers.Saved()))
	var others []ids.Node
	for _, p := range n.peers.Saved() {
		if p.Name != n.self {
			others = append(others, p.Name)
		}
	}
	status.ReportFailedStart(n.caller.CallIdempotent, others, startErr)
}

func (n *Node) pkiDir() string { return filepath.Join(n.opt.StateDir, members.PKIDir) }

func (n *Node) raftDir() string { return filepath.Join(n.opt.StateDir, members.RaftDir) }

// runDir returns the runtime directory, which a reboot clears.
func (n *Node) runDir() string { return filepath.Dir(n.opt.Socket) }
