package node

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/machine"
	"github.com/picket-ha/picket/cmd/picket/shadow"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
)

// becomeShadow gives the node a boot of its own, which a reset ends in the place of the machine's, and a watchdog that is
// never armed.
func (n *Node) becomeShadow() error {
	n.machineBoot = n.host.Boot
	var err error
	if n.host.Boot, err = shadow.LoadBootID(n.runDir(), n.machineBoot); err != nil {
		return err
	}
	if dog := n.opt.Watchdog; dog != nil {
		n.opt.Watchdog = &machine.Watchdog{Device: dog.Device.DryRun(), Systemd: dog.Systemd}
	}
	return nil
}

// openComparison compares what really runs on the machines with what picket would do.
func (n *Node) openComparison() error {
	var past []control.ShadowRecord
	if err := readStateFile(n.opt.StateDir, shadow.RecordsFile, &past); err != nil {
		return err
	}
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
		Tell:    n.tellEvent,
		Log:     n.log,
		Keep: func(list []control.ShadowRecord) {
			n.files.Write(shadow.RecordsFile, "the shadow mode differences", list)
		},
	}, past, n.answers)
	return nil
}

// resetShadow begins the next life of a machine that is not touched.
func (n *Node) resetShadow(why reason.Reason) {
	n.tell(reason.New(reason.ShadowReset, "node", string(n.self), "why", why.Text(), "after", shadow.RestartDelay.String()))
	if _, err := shadow.ResetBootID(n.runDir(), n.machineBoot); err != nil {
		n.Fatal(err)
		return
	}
	n.opt.Again()
}

// Touches reports whether this node may change anything on its machine.
func (n *Node) Touches() bool { return !n.ca.Shadow }

// shadowSummary answers `picket shadow`.
type shadowSummary struct{ of *shadow.Comparison }

// Shadow sums up what a shadow cluster has seen.
func (s shadowSummary) Shadow(ctx context.Context) (control.Shadow, error) {
	if s.of == nil {
		return control.Shadow{}, control.Refused("", "this is not a shadow cluster: picket manages the services itself",
			"to create a shadow cluster, run 'picket init --shadow' (see docs/how-to/migrate.md)")
	}
	return s.of.Shadow(ctx)
}
