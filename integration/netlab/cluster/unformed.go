package cluster

import (
	"context"
	"net/netip"
	"slices"

	"github.com/picket-ha/picket/integration/netlab"
)

// StartUnformed starts a lab for a cluster that the caller forms, for example with "picket bootstrap". It uses only
// the fields Lab, Address and VIPs of o.
func StartUnformed(ctx context.Context, o Options) (*Cluster, error) {
	if len(o.Lab.Nodes) == 0 {
		o.Lab.Nodes = []string{"node1", "node2", "node3"}
	}
	if len(o.VIPs) == 0 {
		o.VIPs = []netip.Addr{netip.MustParseAddr(VIP)}
	}
	if o.Address == nil {
		o.Address = o.Lab.Addr
	}
	o.Lab.VIPs = o.VIPs
	lab, err := netlab.Start(ctx, o.Lab)
	if err != nil {
		return nil, err
	}
	return &Cluster{Lab: lab, Nodes: slices.Clone(o.Lab.Nodes), Witness: o.Lab.Witness, opt: o.Lab, address: o.Address, vips: o.VIPs}, nil
}
