// Package stores parses witness addresses and creates the matching kind of vote.Store.
package stores

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/disk"
	"github.com/picket-ha/picket/consensus/vote/s3"
	"github.com/picket-ha/picket/consensus/vote/sel"
	"github.com/picket-ha/picket/consensus/vote/share"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/fencing/device"
)

// Options describes the node and the cluster for which a store is created.
type Options struct {
	Self ids.Node
	// Witness configures the client of a witness server. Its Cluster field is the cluster ID for every kind of
	// store.
	Witness witness.Options
	// Pair lists the two nodes, sorted by name, and State provides the addresses of their BMCs. Patience is
	// passed on as sel.Options.Patience.
	Pair     []ids.Node
	State    state.State
	Patience time.Duration
	Log      *slog.Logger
}

// CanonicalAddress validates a witness address and returns the canonical form that is stored in the Raft log.
func CanonicalAddress(address string) (string, error) {
	text, _, err := parseAddress(address, Options{})
	return text, err
}

// New returns the store for a place. It performs no I/O.
func New(p vote.Place, opts Options) (vote.Store, error) {
	if p.BMCNode() == "" {
		_, s, err := parseAddress(string(p), opts)
		return s, err
	}
	o, err := selOptions(p.BMCNode(), opts)
	if err != nil {
		return nil, err
	}
	return sel.New(o), nil
}

// parseAddress returns the canonical form of an address and a store for it. The store is nil for vote.BMC,
// which does not identify a single BMC.
func parseAddress(address string, opts Options) (text string, s vote.Store, err error) {
	address = strings.Trim(address, " \t\r\n\"'")
	kind, _, _ := strings.Cut(address, ":")
	switch strings.ToLower(kind) {
	case vote.BMC, "ipmi":
		if kind != address {
			return "", nil, errors.New("the BMC witness uses the BMCs in the cluster configuration and accepts no address: write only bmc")
		}
		return vote.BMC, nil, nil
	case "picket":
		a, err := witness.Parse(address)
		return a.StringWithSecret(), witness.New(a, opts.Witness), err
	case "nfs", "nfs4", "smb", "cifs":
		a, err := share.Parse(address)
		return a.String(), share.New(a, opts.Witness.Cluster), err
	case "s3":
		a, err := s3.Parse(address)
		return a.String(), s3.New(a, opts.Witness.Cluster), err
	case "disk":
		a, err := disk.Parse(address)
		return a.String(), disk.New(a, opts.Witness.Cluster), err
	}
	return "", nil, fmt.Errorf("'%.60s' is not a witness address: use bmc, nfs:FILER:/DIR, smb://FILER/SHARE, "+
		"s3:https://HOST/BUCKET, disk:/dev/disk/by-id/NAME, or the picket:... address that 'picket witness add' prints", address)
}

// selOptions returns the options of the store in a node's BMC, which is the node's first IPMI fence device.
func selOptions(host ids.Node, opts Options) (sel.Options, error) {
	find := func(n ids.Node) *state.IPMIOpts {
		if nc := opts.State.Config.Node(n); nc != nil {
			if i := slices.IndexFunc(nc.Fence, func(d state.FenceDevice) bool { return d.IPMI != nil }); i >= 0 {
				return nc.Fence[i].IPMI
			}
		}
		return nil
	}
	bmc, hostIndex, node := find(host), slices.Index(opts.Pair, host), opts.State.Node(host)
	if bmc == nil || node == nil || hostIndex < 0 || len(opts.Pair) != 2 {
		return sel.Options{}, fmt.Errorf("the cluster configuration has no BMC for %s: give the node a fence device with 'ipmitool:'", host)
	}
	return sel.Options{
		Cluster:  opts.Witness.Cluster,
		Nodes:    [2]ids.Node(opts.Pair),
		Self:     opts.Self,
		Host:     host,
		UUID:     node.UUID,
		BMC:      *bmc,
		Other:    find(opts.Pair[1-hostIndex]),
		Patience: opts.Patience,
		Use: device.Params{Node: host, Log: opts.Log, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, _, err := opts.Witness.Names.Dial(ctx, network, addr) // The checks of the fence device already cache its address.
			return c, err
		}},
	}, nil
}

// SettingsFingerprint returns a string that summarizes the settings of a place's store other than its address. When the
// key changes, the caller must create the store again.
func SettingsFingerprint(p vote.Place, opts Options) string {
	if p.BMCNode() == "" {
		return ""
	}
	o, err := selOptions(p.BMCNode(), opts)
	return fmt.Sprint(o.Nodes, o.UUID, o.BMC, o.Other, o.Patience, err)
}

// DescribeTolerance returns a message that explains which failures a two-node cluster with the given witness
// address tolerates.
func DescribeTolerance(address string) string {
	switch address {
	case "":
		return "Without a witness, a two-node cluster cannot tolerate the failure of either node."
	case vote.BMC:
		return "With only the BMCs as a witness, a two-node cluster tolerates the failure of either node or of the network between " +
			"them. If the active node and its BMC lose power together, the other node waits until they return or you intervene. " +
			"The BMC witness has been tested only with simulated BMCs."
	}
	return "With this witness, a two-node cluster tolerates the failure of either node, of the network between them, " +
		"or of the witness. If a node fails while the witness is unreachable, " +
		"the other node waits until one of the two returns or you intervene."
}
