// Package model walks every schedule of a small cluster up to a depth: whatever a leader may propose, and whatever
// machines, processes and fence devices may do meanwhile. The log is the real one (state.Apply). A schedule after
// which a machine runs a group that the log does not give it is a hole in the proof of consensus/DESIGN.md.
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

// The cluster: three nodes and two groups. The first node has two power supplies and no watchdog, the others have one
// fence device and a watchdog that counts.
const (
	nodes  = 3
	groups = 2
	db     = 0 // only the proven death of its owner, or its word, frees it
	web    = 1 // an address that expires
)

var (
	nodeNames  = [nodes]ids.Node{"n1", "n2", "n3"}
	groupNames = [groups]ids.Group{"db", "web"}
	outlets    = [nodes][]string{{"left", "right"}, {"bmc"}, {"bmc"}}
)

// nodeIndex is the place of a node in nodeNames; -1 for nobody.
func nodeIndex(n ids.Node) int { return slices.Index(nodeNames[:], n) }

// uuids are what the firmware of each machine and its fence devices call it. The last machine is a spare one.
var uuids = [nodes + 1]string{"8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a61", "8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a62",
	"8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a63", "8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a64"}

// bootIDs name the runs of each node's kernel: no schedule has more.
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

// bootstrapState is the log's state when all nodes are up and nobody owns anything.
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

// announcement is what a process says of itself. The start counter of its disk is its number.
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

// sessionID is the mark of a process. It names the node, so that the canonical form can tell it from a log index.
func sessionID(node int, process uint32) uint64 { return uint64(node+1)<<32 | uint64(process) }
