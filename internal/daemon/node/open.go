package node

import (
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/links"
	"github.com/picket-ha/picket/internal/daemon/machine"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/daemon/watchdogs"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/metrics"
	"github.com/picket-ha/picket/internal/report/status"
)

// openMesh creates the mesh of connections to the other nodes. The mesh does not listen yet.
func (n *Node) openMesh() error {
	n.linkRanks = links.NewLinkRanks()
	n.strangers = members.NewForeignHostTracker(n.self, n.report)
	var links []mesh.Link
	for _, l := range n.conf.Links {
		links = append(links, mesh.Link{Interface: l.Interface, Addr: l.Addr, Bits: n.opt.Bits})
	}
	m, err := mesh.New(mesh.Options{
		Self:        n.self,
		Identity:    n.identity,
		Links:       links,
		Port:        uint16(n.conf.Port),
		Logger:      n.log,
		LinkUp:      n.linkRanks.Rank,
		Admitted:    n.isAdmitted,
		MayAsk:      n.peers.MayConnect,
		AskMethod:   members.CallCheckStore,
		Known:       n.peers.MayConnectWithKnownKey,
		ListenLater: true,
		OnStranger:  func(at netip.AddrPort) { n.strangers.RecordTraffic(at.Addr(), "TCP") },
	})
	if err != nil {
		return err
	}
	n.mesh, n.caller = m, mesh.NewCaller(m)
	n.lifecycle.OnStop("mesh", m.Close)
	n.lifecycle.OnStop("calls", func() error { n.caller.Close(); return nil })
	return nil
}

// isAdmitted reports whether the node with the given name and key may communicate with this node.
func (n *Node) isAdmitted(name ids.Node, keyHash string) bool {
	return !n.peerStores.IsRolledBack(name) && n.peers.MayConnect(name, keyHash)
}

// openCore creates the driver and its core, which makes the decisions. Events are queued until startDriver is
// called.
func (n *Node) openCore() error {
	var err error
	if n.session, err = newSessionID(); err != nil {
		return err
	}
	entries, hasRecord := readRunRecord(runRecordPath(n.opt.Paths), n.host.Boot)
	n.inherited = entries
	if hasRecord {
		n.runRecord.inherit(n.host.Boot, entries)
	}
	n.heldVotes = readHeldVotes(n.heldVotesPath(), n.host.Boot, n.identity.KeyHash)
	n.createHealthEndpoint()
	o := driver.Options{
		Logger:  n.log,
		Clock:   BootClock,
		Wall:    func() int64 { return n.opt.Now().UnixMilli() },
		Raw:     rawClock,
		Decided: n.decisions.Offer,
		OnTurn:  n.meters.LatenessObserver(metrics.LoopCore),
		Turned:  n.livenessCallback(),
		Serve:   n.health.endpoint.Publish,
		Core: core.Options{
			Self:      n.self,
			Boot:      n.host.Boot,
			Session:   n.session,
			UUID:      n.host.UUID,
			Version:   state.VersionWithFormat(Version),
			Links:     members.LinkAddrs(n.conf.Links),
			Timing:    n.savedTiming,
			Now:       BootClock(),
			Away:      n.eventsFile.DaemonDowntime(),
			Record:    entries,
			HasRecord: hasRecord,
			Held:      n.heldVotes,
			Inspects:  !n.ca.Shadow,
		},
	}
	if n.opt.Watchdog != nil {
		n.watchdogGuard = watchdogs.NewWatchdogGuard(watchdogs.WatchdogOptions{
			Watchdog: *n.opt.Watchdog,
			Name:     n.conf.Watchdog,
			Self:     n.self,
			Boot:     n.host.Boot,
			State:    n.replica.State,
			Tell:     n.journalAboutSelf,
			Dir:      n.opt.StateDir,
			Clock:    BootClock,
		})
		o.Watchdog, o.Core.WatchdogOpen = n.watchdogGuard, n.opt.Watchdog.Device.Status().Open
	}
	if !n.ca.Shadow { // Another cluster manager places the service, so a probe would say nothing about picket's choice.
		o.ProbeService = func(ctx context.Context, a core.ProbeService) core.ServiceProbed {
			result := n.inspector.ProbeService(ctx, a)
			n.duplicates.NoteProbe(a.Group, result.OwnAddress)
			return result
		}
	}
	if !n.ca.Shadow {
		n.deadlines = machine.NewAddressDeadlines(n.opt.StateDir, n.host.Boot, n.log, func(e core.Event) { n.driver.Post(e) })
		o.AddressFilter, o.Core.InheritsAddressFilter = n.deadlines, n.deadlines.IsInherited()
		n.lifecycle.OnStop("address filter", n.deadlines.Close)
		n.serviceDeadlines = machine.NewServiceDeadlines(n.opt.StateDir, n.host.Boot)
		o.SetServiceDeadline, o.Core.InheritedServiceDeadlines = n.serviceDeadlines.Set, n.serviceDeadlines.Inherited()
		n.lifecycle.OnStop("service filters", n.serviceDeadlines.Close)
		n.silenced = machine.NewSilencedPrimaries(func(id ids.Resource) uint16 { return n.resourceReplicas.ClientPort(id) }, n.log)
		o.SilencePrimaries = n.silenced.Set
	}
	n.driver = driver.New(o)
	return nil
}

// openRaftLog opens the Raft log with this node's votes held back. The entries that it replays are passed to the
// core.
func (n *Node) openRaftLog() error {
	n.missedEvents = events.NewMissedEvents(n.events, n.handlers)
	n.cluster = &cluster.Member{Caller: n.caller, Name: n.self, Replica: n.replica, Now: n.opt.Now}
	n.createReplicaManager()
	n.poolGuard = n.newPoolGuard()
	var previous state.State // Raft makes one of these calls at a time.
	n.replica.AppliedBatch = func(a core.AppliedBatch) {
		n.driver.Post(a)
		n.resourceReplicas.NotifyClusterChanged()
		for _, j := range status.RemovedRunningGroups(&previous, a) {
			n.writeJournal(j)
		}
		previous = a.State
	}
	n.replica.Restored = func(s state.State) { previous = s; n.driver.Restored(s); n.resourceReplicas.NotifyClusterChanged() }
	n.replica.Refused = n.driver.ReportRefusedEntry
	n.replica.Changed = func() { cluster.Wake(n.stateChanged) }
	n.replica.Skipped = func(after, to uint64) { n.missedEvents.RecordGap(max(after, n.eventsFile.Known), to) }
	var err error
	n.raft, err = raftnode.Open(raftnode.Options{
		Name:        n.self,
		Dir:         n.raftDir(),
		Timing:      n.savedTiming,
		Mesh:        n.mesh,
		FSM:         n.replica,
		HoldVotes:   true,
		Anew:        n.opt.RejoinInstructions(string(n.self)),
		StandsStill: n.driver.IsStalled,
		Logger:      slog.New(cluster.WarnFilter{Handler: n.log.Handler()}),
		Fatal:       n.Fatal,
		OnLeader:    func(bool, uint64) { n.driver.RecheckLeader() },
	})
	if err != nil {
		return err
	}
	n.lifecycle.OnStop("raft", n.raft.Shutdown)
	n.raft.SetWitnessVotes(n.heldVotes.Votes, n.heldVotes.Term)
	n.peers.AttachLog(n.raft, n.stateOnDisk)
	n.driver.SetStartCounterAndIndex(n.raft.StartCounter(), n.raft.OpenedAt())
	n.cluster.Raft = n.raft
	n.migration = cluster.NewMigration(n.cluster, n.report, n.handlers)
	n.lastKnown = &cluster.Past{Member: n.cluster, Committed: func() uint64 { return max(n.eventsFile.Known, n.peerStores.MaxApplied()) }}
	return nil
}

// openHeartbeats creates the heartbeat service and the components that depend on it: early elections, key and
// certificate management, and peer discovery.
func (n *Node) openHeartbeats() error {
	ring := n.loaded.ring
	var err error
	n.earlyElection = &cluster.EarlyElection{Self: n.self, Raft: n.raft, State: n.replica.State, Beat: n.heartbeatContent, Dead: n.deadTimeout}
	var links []udp.Link
	for _, l := range n.conf.Links {
		links = append(links, udp.Link{Interface: l.Interface, Addr: l.Addr})
	}
	n.udp, err = udp.New(udp.Options{
		Self:       n.self,
		Links:      links,
		Port:       uint16(n.conf.Port),
		Interval:   n.savedTiming.Interval,
		Dead:       n.savedTiming.Dead,
		Keys:       members.ToWireKeys(ring),
		ClusterID:  n.conf.ClusterID,
		Session:    n.session,
		Logger:     n.log,
		Clock:      BootClock,
		Source:     n.heartbeatContent,
		Word:       n.raft.AdvertisedTerm,
		Deliver:    n.handleHeartbeat,
		OnStranger: func(iface string, from netip.Addr) { n.strangers.RecordTraffic(from, iface) },
		OnOffPath:  n.handleOffPathHeartbeat,
		OnSetBack:  n.handleRolledBackHeartbeat,
		OnLate:     func(by time.Duration) { n.driver.TryPost(core.ProcessDelayed{By: by}) },
		OnTurn:     n.meters.LatenessObserver(metrics.LoopHeartbeat),
		OnPaths:    n.handleNetworkPathsChange,

		OnDestinations: n.handleDestinationsChange,
		RoutedPaths:    n.loadRoutedPaths(),
	})
	if err != nil {
		return err
	}
	n.raft.SetHeartbeatService(n.udp)
	n.trust = members.NewTrust(&members.TrustOptions{
		Cluster:     n.cluster,
		Log:         n.log,
		Conf:        n.conf,
		Paths:       n.opt.Paths,
		Dir:         n.pkiDir(),
		CA:          n.ca,
		Identity:    n.identity,
		Ring:        ring,
		Now:         n.opt.Now,
		Peers:       n.peers,
		Tell:        n.report,
		UseKeys:     n.udp.SetKeys,
		UseIdentity: n.mesh.SetIdentity,
		Raft:        n.raft,
		Session:     n.session,
		Known:       n.peerStores.CheckStoreClaim,
		Patience:    n.deadTimeout,
	}, n.handlers)
	n.locator = members.NewLocator(members.LocatorOptions{
		Cluster:     n.cluster,
		Log:         n.log,
		Conf:        n.conf,
		Peers:       n.peers,
		CallAddress: n.caller.CallAddress,
		Silent:      n.unreachablePeers,
		Changed:     func() { cluster.Wake(n.stateChanged) },
	}, n.handlers)
	return nil
}

// createOperationHandlers creates the components that carry out operator commands.
func (n *Node) createOperationHandlers() {
	log := n.raftLog()
	n.Reload = newReloader(ReloadOptions{
		Cluster:  n.cluster,
		Log:      n.log,
		Conf:     n.conf,
		File:     n.opt.ConfigPath,
		Trial:    n.opt.Trial,
		Servers:  log.Servers,
		StepDown: log.StepDown,
		View:     n.observer.View,
		Post:     n.driver.Post,
		Clock:    BootClock,
		Turn:     newReloadLock(n.cluster, n.observer.View, n.handlers),
	})
	n.Reload.restoreRunRecord = n.restoreRunRecord
	n.admission = members.NewAdmission(members.AdmissionOptions{
		Context:  n.lifecycle.Context,
		Cluster:  n.cluster,
		Raft:     n.raft,
		Log:      n.log,
		Conf:     n.conf,
		StateDir: n.opt.StateDir,
		CA:       n.trust.Authority.CA,
		Identity: n.trust.Certificate.Identity,
		Ring:     n.trust.Keys.Ring,
		Now:      n.opt.Now,
		Timing:   n.timing,
		View:     n.observer.View,
		Answers:  n.mesh.ProbeLinks,
		TestEcho: n.udp.TestEcho,
	}, n.handlers)
	n.fileRestorer = &fileRestorer{
		Self:             n.self,
		Dir:              n.opt.StateDir,
		Log:              n.raftDir(),
		Raft:             n.raft,
		Tell:             n.report,
		RestoreRunRecord: n.restoreRunRecord,
		Files: []string{
			n.opt.ConfigPath,
			filepath.Join(n.opt.StateDir, members.TimingFile),
			filepath.Join(n.opt.StateDir, members.PeersFile),
		},
		Dirs:    []string{n.pkiDir()},
		Belongs: func() bool { return len(n.trust.Standing.Conditions()) == 0 },
	}
	signs := &links.LifeSigns{
		Cluster:    n.cluster,
		View:       n.observer.View,
		Timing:     n.timing,
		Answers:    n.mesh.ProbeLinks,
		LastAnswer: n.mesh.SinceKernelResponse,
	}
	signs.Register(n.handlers)
	stepDown := func(ctx context.Context) error { return stepDownWithRetries(ctx, n.cluster, log.StepDown) }
	drills := &watchdogs.WatchdogDrills{
		Cluster:  n.cluster,
		Guard:    n.watchdogGuard,
		Feeder:   n.driver,
		View:     n.observer.View,
		Quorum:   n.status.Quorum,
		Stores:   n.status.CanStoreEntries,
		Log:      n.log,
		HandOver: func(ctx context.Context) error { return operate.HandOverLeadership(ctx, n.cluster, stepDown) },
		Go:       n.lifecycle.Go,
	}
	drills.Register(n.handlers)
	n.createLoginRegistry()
	n.operations = operate.New(operate.Options{
		Cluster:      n.cluster,
		Log:          n.log,
		Name:         n.conf.Cluster,
		Shadow:       n.ca.Shadow,
		CA:           n.trust.Authority.CA,
		View:         n.observer.View,
		Render:       n.status.Render,
		QuickView:    n.driver.ViewWithCachedPlan,
		Founded:      n.admission.WaitBootstrapped,
		StepDown:     stepDown,
		Examine:      n.examiner.ExamineConfig,
		Lacks:        n.examiner.FindStartBlockers,
		FindRunning:  n.examiner.FindRunning,
		Agent:        n.inspector.Agent,
		AskCopy:      n.resourceReplicas.AnswerLocalQuery,
		AskReplicaOn: n.resourceReplicas.AskAsOperator,
		Alive:        signs.FindLifeSigns,
		Outlived:     signs.FindKernelResponses,
		CheckDevice: func(name ids.Node, d state.FenceDevice) plan.DeviceFact {
			return n.fences.Check(n.lifecycle.Context, name, d)
		},
		JoinCommand: func(token string) string {
			return members.JoinCommand(members.LinkAddrs(n.conf.Links), n.conf.Port, token)
		},
		Logins:               n.logins,
		PostponeFinalization: n.finalizer.Postpone,
		Drill:                drills.RequestDrill,
		PrepareDrill:         drills.PrepareDrill,
		RotateKey:            n.trust.Keys.Rotate,
		RotateCA:             n.trust.Authority.Rotate,
		Reload:               n.Reload.Prepare,
		TestAlerts:           n.alerts.SendTestAlerts,
		TryPlace:             n.checkWitnessStore,
		Post:                 n.driver.Post,
	}, n.handlers)
	n.registerConditionSources()
}

// startDriver connects the core to the Raft log, the network and the machine. From then on, the core acts.
func (n *Node) startDriver() {
	network := &cluster.Network{Caller: n.caller, Kernels: n.kernelProber, Beat: func() {
		n.udp.Kick() // A peer has become unreachable, or reachable again.
		n.driver.RecheckPeers()
		n.earlyElection.MaybeCampaign()
		n.resourceReplicas.NotifyClusterChanged()
	}}
	network.RegisterHandlers(n.handlers, n.driver.HandleMessage)
	log := metrics.MeteredLog{Log: n.raftLog(), Term: n.raft.Term, Meters: n.meters}
	n.driver.Start(log, network, driverMachine{n.resources, n.fences, n.voteStores, n.links, n})
	n.lifecycle.OnStop("driver", func() error { n.driver.Stop(); return nil })
	collector := &cluster.Collector{
		Network: network, Call: n.caller.Call, Deliver: n.driver.HandleMessage, Self: n.self, IsLeader: n.raft.IsLeader, State: n.replica.State,
		RenewInterval: func() time.Duration { return n.timing(n.replica.State()).Renew },
	}
	n.lifecycle.Go("collection of messages", collector.Run)
}

func (n *Node) raftLog() cluster.Log {
	return cluster.Log{Heirs: n.earlyElection, Node: n.raft, Replica: n.replica, Dead: n.deadTimeout, Migration: n.migration}
}

func (n *Node) stateOnDisk() state.State { return n.replica.StateOnDisk(n.raft) }

// unreachablePeers returns the nodes from which this node receives no heartbeats.
func (n *Node) unreachablePeers() []ids.Node { return n.driver.HeartbeatContent().Silent }

func (n *Node) localWatchdog() control.LocalWatchdog {
	return n.watchdogGuard.LocalStatus(n.replica.State())
}

// queryHeartbeatKeys asks every node which heartbeat keys it has.
func (n *Node) queryHeartbeatKeys(ctx context.Context) map[ids.Node]members.HeldKeys {
	out := map[ids.Node]members.HeldKeys{}
	for name, r := range n.reports.CollectAndStore(ctx) {
		out[name] = members.HeldKeys{Opens: r.Keys, Seals: r.Seals}
	}
	return out
}
