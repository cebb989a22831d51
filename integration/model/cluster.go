// Package model is a bounded model checker for group ownership. It explores every schedule of a small cluster
// up to a given depth: every entry that a leader may propose, interleaved with everything that machines,
// daemons and fence devices may do. Entries are applied by the real state.Apply. A schedule after which a
// machine runs a group that the log does not assign to it is a counterexample to the safety argument in
// consensus/DESIGN.md.
package model

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// The modeled cluster has three nodes and two groups. The first node has two power supplies and no watchdog.
// Each of the others has one fence device and a hardware watchdog that is accepted as proof.
const (
	nodes  = 3
	groups = 2
	db     = 0 // freed only when its owner releases it or is confirmed down
	web    = 1 // a virtual IP that can also be freed by address expiry
)

var (
	nodeNames  = [nodes]ids.Node{"n1", "n2", "n3"}
	groupNames = [groups]ids.Group{"db", "web"}
	outlets    = [nodes][]string{{"left", "right"}, {"bmc"}, {"bmc"}}
)

// nodeIndex returns the index of n in nodeNames, or -1 if n is not a node.
func nodeIndex(n ids.Node) int { return slices.Index(nodeNames[:], n) }

// uuids holds the UUID that the firmware and the fence devices report for each machine. The last one belongs to
// a spare machine.
var uuids = [nodes + 1]string{"8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a61", "8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a62",
	"8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a63", "8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a64"}

// bootIDs holds the boot IDs of each node. No schedule boots a node more often than this allows.
var bootIDs = func() (all [nodes][32]ids.Boot) {
	for i, name := range nodeNames {
		for boot := range all[i] {
			all[i][boot] = ids.Boot(fmt.Sprintf("%s-%d", name, boot))
		}
	}
	return all
}()

func clusterConfig() state.Config {
	timing, _ := state.Profile("default")
	c := state.Config{Cluster: "model", Timing: timing}
	for i, name := range nodeNames {
		n := state.NodeConfig{Name: name}
		for _, o := range outlets[i] {
			n.Fence = append(n.Fence, state.FenceDevice{ID: o, Level: 1, IPMI: &state.IPMIOpts{Host: o + "-" + string(name)}})
		}
		if hasWatchdog(i) {
			n.Watchdog = &state.WatchdogConfig{}
		}
		c.Nodes = append(c.Nodes, n)
	}
	address := &state.IPResource{
		Prefix:    netip.MustParsePrefix("192.168.60.200/24"),
		Interface: "eth0",
		Lifetime:  timing.AddressLifetime(),
	}
	for i, r := range [groups]state.ResourceConfig{
		db:  {ID: "systemd:postgresql", Systemd: &state.SystemdResource{Unit: "postgresql.service"}},
		web: {ID: "ip:192.168.60.200", IP: address},
	} {
		c.Groups = append(c.Groups, state.GroupConfig{
			Name:         groupNames[i],
			Nodes:        nodeNames[:],
			StartTimeout: time.Second,
			StopTimeout:  time.Second,
			Resources:    []state.ResourceConfig{r},
		})
	}
	return c
}

// hasWatchdog reports whether a node has a hardware watchdog.
func hasWatchdog(node int) bool { return node > 0 }

func declaredWatchdog(node int) *state.Watchdog {
	if !hasWatchdog(node) {
		return nil
	}
	return &state.Watchdog{
		Device:   "/dev/watchdog0",
		Identity: "model",
		Timeout:  5 * time.Second,
		Longest:  6 * time.Second,
		Held:     true,
	}
}

// bootstrapState returns the replicated state in which all nodes are up and no group has an owner.
func bootstrapState() (state.State, error) {
	var s state.State
	add := func(cmd state.Command) error {
		next, r := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
		if s = next; !r.OK() {
			return fmt.Errorf("the beginning of the log: %s", r.Refused.Text())
		}
		return nil
	}
	var cmds []state.Command
	for i, name := range nodeNames {
		admit := state.NodeAdmit{
			Name:  name,
			Role:  state.Member,
			Links: []state.LinkAddr{{Interface: "eth0", Addr: fmt.Sprintf("10.0.0.%d", i+1)}},
		}
		if i > 0 {
			admit.TokenHash = strings.Repeat(fmt.Sprintf("%02x", i), 32)
			cmds = append(cmds, state.TokenMint{Hash: admit.TokenHash, Expires: 1, By: "model"})
		}
		cmds = append(cmds, admit)
	}
	for i := range nodeNames {
		cmds = append(cmds, announcement(i, processID{1, 1}, i))
	}
	cmds = append(cmds, state.Raise{To: state.Format}, state.ConfigSet{Config: clusterConfig(), Operator: "model"})
	for _, cmd := range cmds {
		if err := add(cmd); err != nil {
			return s, err
		}
	}
	return s, nil
}

// announcement returns the NodeUp entry of process p of a node that runs on the given machine. The process
// number serves as the start counter of the node's disk.
func announcement(node int, p processID, machine int) state.NodeUp {
	return state.NodeUp{
		Node:     nodeNames[node],
		Boot:     bootIDs[node][p.boot],
		Session:  sessionID(node, p.process),
		Start:    uint64(p.process),
		UUID:     uuids[machine],
		Version:  state.VersionWithFormat("model"),
		Watchdog: declaredWatchdog(node),
	}
}

// sessionID returns the session ID of a process. Its upper half identifies the node, so that the canonicalizer
// can distinguish it from a log index.
func sessionID(node int, process uint32) uint64 { return uint64(node+1)<<32 | uint64(process) }
