package node

import (
	"cmp"
	"context"
	"net"
	"os"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/machine"
	"github.com/picket-ha/picket/cmd/picket/operate"
	"github.com/picket-ha/picket/cmd/picket/status"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
)

// serveCalls answers other nodes, and machines that want to join.
func (n *Node) serveCalls() error {
	n.handlers.Handle(rpcWebAddrs, n.handleWebAddrs)
	srv, err := mesh.ServeCalls(n.mesh, n.handlers.Dispatch)
	if err != nil {
		return err
	}
	n.lifecycle.OnStop("call server", srv.Close)
	join, err := mesh.ServeJoin(n.mesh, n.admission.HandleJoin)
	if err != nil {
		return err
	}
	n.lifecycle.OnStop("join server", join.Close)
	return nil
}

// The embedded types of backend, by names that hide none of their methods.
type (
	statusBackend     = status.Status
	operationsBackend = operate.Operations
	localBackend      = status.Local
	alertsBackend     = alerts.Notifier
)

// backend is what the control socket asks: each part answers its questions.
type backend struct {
	*statusBackend
	*operationsBackend
	*localBackend
	*status.Meters
	*alertsBackend
	shadowBackend
}

var _ control.Backend = backend{}

func (n *Node) backend() backend {
	local := &status.Local{LocalOptions: status.LocalOptions{
		Cluster:  n.cluster,
		Version:  Version,
		UUID:     n.host.UUID != "",
		Links:    n.links.NICs(),
		Identity: n.trust.Certificate.Identity,
		UDP:      n.udp,
		Reports:  n.reports,
		Log:      n.log,
		Look:     n.observer.View,
		Realtime: n.realtimeStatus,
		Watchdog: n.localWatchdog,
		Twins:    n.examiner.FindIdentityConflicts,
	}}
	return backend{n.status, n.operations, local, n.meters, n.alerts, shadowBackend{n.shadow}}
}

// realtimeStatus is what this process has of what it wants against others on its machine.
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

// serveControl serves the control socket.
func (n *Node) serveControl() error {
	group := cmp.Or(n.conf.Group, config.DefaultGroup)
	operators := cmp.Or(n.conf.Operators, config.DefaultOperators)
	ln, err := control.Listen(n.opt.Socket, group, n.log)
	if err != nil {
		return err
	}
	if err := control.LetIn(n.opt.Socket, operators); err != nil {
		n.log.Warn("failed to give the operators group access to the control socket; operators must also belong to the socket's group",
			"code", reason.SocketPermissions, "operators", operators, "group", group, "err", err)
	}
	srv := control.NewServer(n.backend(), n.log, control.Options{Operators: operators})
	n.lifecycle.Go("control socket", func(context.Context) error { return srv.Serve(ln) })
	n.lifecycle.OnStop("control socket", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		return srv.Close(ctx)
	})
	return nil
}

// serveMetrics serves the metrics to the network where node.yaml asks for it.
func (n *Node) serveMetrics() {
	if n.conf.Metrics.IsValid() {
		n.keepListening("metrics", n.conf.Metrics, func(ctx context.Context, ln net.Listener) error { return n.meters.Serve(ctx, ln, n.log) })
	}
}
