package node

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/internal/api/examine"
	"github.com/picket-ha/picket/internal/daemon/finalize"
	"github.com/picket-ha/picket/internal/daemon/inbound"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/report/alerts"
	"github.com/picket-ha/picket/internal/report/alerts/send"
	"github.com/picket-ha/picket/internal/report/metrics"
	"github.com/picket-ha/picket/internal/report/status"
	"github.com/picket-ha/picket/resources/ip"
	"github.com/picket-ha/picket/resources/kinds"
	"github.com/picket-ha/picket/resources/reservation"
)

// createStatusComponents creates the components that report the state of this node and the cluster to users.
func (n *Node) createStatusComponents() error {
	n.createReports()
	n.createLeaderless()
	sender := n.newAlertSender()
	n.createExaminer(sender)
	n.createStatus()
	n.createAlerts(sender)
	n.registerMetrics()
	if n.ca.Shadow {
		return n.openShadowComparison()
	}
	return nil
}

func (n *Node) createReports() {
	n.conditions = &status.Conditions{}
	n.finalizer = &finalize.Timer{
		Cluster: n.cluster,
		File:    filepath.Join(n.opt.StateDir, "upgrade.json"),
		Now:     n.opt.Now,
		Log:     n.log,
		DueOn:   func(name ids.Node) time.Time { return n.reports.FinalizeDueOn(name) },
	}
	n.reports = status.NewReports(status.ReportsOptions{
		FinalizeDue: n.finalizer.Due,
		Cluster:     n.cluster,
		Log:         n.log,
		Conditions:  n.conditions,
		Ring:        n.trust.Keys.Ring,
		NICs:        n.links.NICs(),
		Drilled:     n.watchdogGuard.LastDrillTime,
		Monitored:   func() bool { return n.conf.Metrics.IsValid() || n.meters.HasReader() },
		Mesh:        n.mesh,
		Skewed:      members.ClockSkewConditions,
		Now:         n.opt.Now,
	}, n.handlers)
	n.observer = &status.Observer{
		Driver:  n.driver,
		Reports: n.reports,
		ShutOut: func() []plan.Condition { return n.peerStores.Conditions(n.self) },
	}
}

func (n *Node) createLeaderless() {
	n.leaderless = status.NewLeaderless(status.LeaderlessOptions{
		Cluster:    n.cluster,
		Raft:       n.raft,
		Mesh:       n.mesh,
		Port:       n.conf.Port,
		View:       n.observer.View,
		Voters:     n.trust.Votes.OtherVoters,
		Silent:     n.unreachablePeers,
		Fails:      n.reports.FailedStarts.StartError,
		SetBack:    func() bool { return len(n.trust.Votes.Conditions()) > 0 },
		Tell:       n.report,
		IsRejected: inbound.IsRejected,

		FenceReadings: n.fences.LatestReadings,
		IsRenumbered: func() bool {
			s := n.lastKnown.State()
			self := s.Node(n.self)
			return self != nil && !slices.Equal(self.Links, members.LinkAddrs(n.conf.Links))
		},
	}, n.handlers)
}

func (n *Node) newAlertSender() send.Sender {
	host, err := os.Hostname()
	if err != nil {
		host = string(n.self)
	}
	return send.Sender{Host: host, Canonical: net.DefaultResolver.LookupCNAME, Page: n.conf.WebURL(), Run: n.runProgram, Now: time.Now}
}

func (n *Node) createExaminer(sender send.Sender) {
	n.examiner = examine.NewExaminer(examine.ExaminerOptions{
		Cluster:      n.cluster,
		Resources:    n.inspector,
		Probe:        n.inspector.Probe,
		ProbeService: n.inspector.ProbeService,
		Replica:      n.inspector.Replica,
		TryDisk: func(ctx context.Context, path string, step reservation.TrialStep) (reservation.Observation, error) {
			return kinds.TryDisk(ctx, path, step, reservation.KeyFileIn(n.opt.StateDir))
		},
		ObserveDisks: func(ctx context.Context, device string) ([]reservation.Observation, error) {
			return kinds.ObserveDisks(ctx, device, reservation.KeyFileIn(n.opt.StateDir))
		},
		Deadline:     n.inspector.CheckServiceDeadline,
		Alerts:       sender.CheckTargets,
		Watchdog:     n.watchdogGuard.CheckUsable,
		Attachment:   ip.AttachmentOf,
		FindNeighbor: ip.FindNeighbor,
		Shadow:       n.ca.Shadow,
		Observer:     n.observer,
		Post:         n.driver.Post,
		Log:          n.log,
	}, n.handlers)
}

func (n *Node) createStatus() {
	n.status = status.New(status.Options{
		Past:        n.lastKnown,
		Name:        n.conf.Cluster,
		ID:          n.conf.ClusterID,
		Version:     Version,
		Shadow:      n.ca.Shadow,
		Began:       n.startedAt,
		FinalizeDue: n.finalizer.DueInCluster,
		Observer:    n.observer,
		Mesh:        n.mesh,
		Raft:        n.raft,
		Timing:      n.timing,
		Silent:      n.unreachablePeers,
		Conditions:  n.conditions,
		Keys:        n.trust.Keys.Conditions,
		Drilled:     n.watchdogGuard.LastDrillTime,
		Agents:      n.inspector.Containment,
		Reports:     n.reports,
		Leaderless:  n.leaderless,
		Log:         n.events,
		Replicas:    n.resourceReplicas,

		FailedActions: n.failedActions.List,
		Defects:       n.defects,
	}, n.handlers)
}

func (n *Node) createAlerts(sender send.Sender) {
	n.alerts = alerts.New(alerts.Options{
		Cluster:      n.cluster,
		Log:          n.log,
		ID:           n.conf.ClusterID,
		Observer:     n.observer,
		Render:       n.status.Render,
		Returns:      n.status.Recoveries,
		Known:        n.lastKnown.State,
		LeaderStatus: n.status.Status,
		RaftTerm:     n.raft.Term,
		Events:       n.events.All,
		Repairs:      n.repairs.Warnings,
		Event:        func(e control.Event) { n.events.Append(e) },
		Clock:        BootClock,
		Sender:       sender,
		Defects:      n.defects,
	}, n.handlers)
}

func (n *Node) registerMetrics() {
	n.meters.RegisterSource(metrics.MetricsSource{
		Context:  n.lifecycle.Context,
		Observer: n.observer,
		Status:   n.status,
		UDP:      n.udp,
		Raft:     n.raft,
		RaftDir:  n.raftDir(),
		Lost:     n.driver.DroppedEventCount,
		Watchdog: n.localWatchdog,
	})
}
