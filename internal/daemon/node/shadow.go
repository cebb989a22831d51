package node

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/shadow"
	"github.com/picket-ha/picket/internal/daemon/watchdogs"
)

// initShadow sets up a node of a shadow cluster. It gives the node a simulated boot, which Reset ends instead
// of the machine's real boot, and a watchdog that is never armed.
func (n *Node) initShadow() error {
	n.machineBoot = n.host.Boot
	var err error
	if n.host.Boot, err = shadow.LoadOrCreateBootID(n.runDir(), n.machineBoot); err != nil {
		return err
	}
	if wd := n.opt.Watchdog; wd != nil {
		n.opt.Watchdog = &watchdogs.Watchdog{Device: wd.Device.DryRunCopy(), Systemd: wd.Systemd}
	}
	return nil
}

// openShadowComparison creates the component that compares what is really running on the machines with what
// picket would do.
func (n *Node) openShadowComparison() error {
	ca, err := pki.ParseCACert(n.ca.Cert)
	if err != nil {
		return err
	}
	n.shadow = shadow.New(shadow.Options{
		Cluster: n.cluster,
		Name:    n.conf.Cluster,
		Made:    pki.ClusterCreatedAt(ca),
		Machine: n.machineBoot,
		Here:    n.inspector.Running,
		View:    n.observer.View,
		Tell:    n.reportEvent,
		Log:     n.log,
		Keep: func(list []control.ShadowRecord) {
			n.files.Write(shadow.RecordsFile, "the shadow mode differences", list)
		},
	}, n.loaded.shadowRecords, n.handlers)
	return nil
}

// simulateMachineReset simulates a machine reset by beginning a new simulated boot and restarting the node.
func (n *Node) simulateMachineReset(why reason.Reason) {
	n.report(reason.New(reason.ShadowReset, "node", string(n.self), "why", why.Text(), "after", shadow.RestartDelay.String()))
	if _, err := shadow.ResetBootID(n.runDir(), n.machineBoot); err != nil {
		n.Fatal(err)
		return
	}
	n.opt.Again()
}

// CanModifyMachine reports whether this node may change anything on its machine. It is false in a shadow
// cluster.
func (n *Node) CanModifyMachine() bool { return !n.ca.Shadow }

// shadowBackend answers `picket shadow`. comparison is nil unless this is a shadow cluster.
type shadowBackend struct{ comparison *shadow.Comparison }

// Shadow returns a summary of what the shadow cluster has observed, or an error if this is not a shadow
// cluster.
func (s shadowBackend) Shadow(ctx context.Context) (control.Shadow, error) {
	if s.comparison == nil {
		return control.Shadow{}, control.Refused("", "this is not a shadow cluster: picket manages the services itself",
			"to create a shadow cluster, run 'picket init --shadow' (see docs/how-to/migrate.md)")
	}
	return s.comparison.Shadow(ctx)
}
