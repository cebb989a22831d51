package node

import (
	"cmp"
	"context"
	"net"
	"os"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/api/server"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap"
	"github.com/picket-ha/picket/internal/daemon/inbound"
	"github.com/picket-ha/picket/internal/daemon/machine"
	"github.com/picket-ha/picket/internal/report/alerts"
	"github.com/picket-ha/picket/internal/report/metrics"
	"github.com/picket-ha/picket/internal/report/status"
)

// servePeerRPCs starts serving RPCs from other nodes and join requests from new machines.
func (n *Node) servePeerRPCs() error {
	n.handlers.Handle(rpcWebAddrs, n.handleWebAddrs)
	inbound.Register(n.handlers)
	responder := bootstrap.NewResponder(n.cluster, n.conf, n.opt.Now, n.handlers)
	srv, err := mesh.ServeCalls(n.mesh, n.handlers.Dispatch)
	if err != nil {
		return err
	}
	n.lifecycle.OnStop("call server", srv.Close)
	join, err := mesh.ServeJoin(n.mesh, responder.Intercept(n.admission.HandleJoin))
	if err != nil {
		return err
	}
	n.lifecycle.OnStop("join server", join.Close)
	return nil
}

// These aliases name the embedded fields of backend, so that no field hides a promoted method such as Status.
type (
	statusBackend     = status.Status
	operationsBackend = operate.Operations
	localBackend      = status.Local
	alertsBackend     = alerts.Notifier
)

// backend implements control.Backend by combining the components that answer requests on the control socket.
type backend struct {
	*statusBackend
	*operationsBackend
	*localBackend
	*metrics.Meters
	*alertsBackend
	shadowBackend
	*inbound.Tester
}

var (
	_ server.Backend        = backend{}
	_ server.InboundBackend = backend{}
	_ server.HistoryBackend = backend{}
)

func (n *Node) backend() backend {
	local := &status.Local{LocalOptions: status.LocalOptions{
		Cluster:        n.cluster,
		Version:        Version,
		UUID:           n.host.UUID != "",
		Links:          n.links.NICs(),
		Identity:       n.trust.Certificate.Identity,
		UDP:            n.udp,
		Reports:        n.reports,
		Log:            n.log,
		Observer:       n.observer,
		Realtime:       n.realtimeStatus,
		Watchdog:       n.localWatchdog,
		HealthEndpoint: n.localHealthEndpoint,
		Twins:          n.examiner.FindIdentityConflicts,
	}}
	tester := &inbound.Tester{Cluster: n.cluster, UDP: n.udp, Port: uint16(n.conf.Port), Health: n.conf.Health}
	return backend{n.status, n.operations, local, n.meters, n.alerts, shadowBackend{n.shadow}, tester}
}

// realtimeStatus returns the scheduling priority and memory locking that this process has, and whether the node
// configuration requests them.
func (n *Node) realtimeStatus() control.LocalRealtime {
	r, err := machine.ReadScheduling(os.Getpid())
	if err != nil {
		return control.LocalRealtime{}
	}
	return control.LocalRealtime{
		Wanted:       n.conf.Realtime != config.RealtimeOff,
		Threads:      r.Threads,
		Urgent:       r.Urgent,
		Nice:         r.Nice,
		Locked:       r.Locked,
		RTPrioLimit:  r.RTPrioLimit,
		MemlockLimit: r.MemlockLimit,
	}
}

// serveControl starts serving the control socket.
func (n *Node) serveControl() error {
	group := cmp.Or(n.conf.Group, config.DefaultGroup)
	operators := cmp.Or(n.conf.Operators, config.DefaultOperators)
	ln, err := server.Listen(n.opt.Socket, group, n.log)
	if err != nil {
		return err
	}
	if err := server.GrantGroupAccess(n.opt.Socket, operators); err != nil {
		n.log.Warn("failed to give the operators group access to the control socket; operators must also belong to the socket's group",
			"code", reason.SocketPermissions, "operators", operators, "group", group, "err", err)
	}
	srv := server.NewServer(n.backend(), n.log, server.Options{Operators: operators, Hide: n.names.hide, MaskConfig: status.MaskForReaders})
	n.lifecycle.Go("control socket", func(context.Context) error { return srv.Serve(ln) })
	n.lifecycle.OnStop("control socket", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		return srv.Close(ctx)
	})
	return nil
}

// serveMetrics serves the metrics over the network if the node configuration enables that.
func (n *Node) serveMetrics() {
	if n.conf.Metrics.IsValid() {
		n.serveWithRetry("metrics", n.conf.Metrics, func(ctx context.Context, ln net.Listener) error { return n.meters.Serve(ctx, ln, n.log) })
	}
}
