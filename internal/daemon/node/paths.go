package node

import (
	"slices"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// routedPathsFile lists the routed paths that have worked. Without it, a daemon that starts while a path is down could not
// tell that path from one that has never existed.
const routedPathsFile = "paths.json"

// handleNetworkPathsChange handles a new list of the network paths to the other nodes.
func (n *Node) handleNetworkPathsChange(list []heartbeat.Path) {
	n.meters.RetainPaths(list)
	n.driver.Post(core.Paths{Paths: list})
}

// handleDestinationsChange tells the core which paths cross a router. It leaves the mesh and the state directory to
// syncSettingsFromState, because heartbeats must not wait for them.
func (n *Node) handleDestinationsChange(list []udp.Destination) {
	peerNICs := map[heartbeat.Path]string{}
	for _, d := range list {
		if d.Routed {
			peerNICs[d.Path] = d.Far.Interface
		}
	}
	n.driver.Post(core.RoutedPaths{PeerNICs: peerNICs})
	cluster.Wake(n.stateChanged)
}

// refreshMeshPaths passes the routed paths that heartbeats have found to the mesh.
func (n *Node) refreshMeshPaths() {
	paths := map[ids.Node][]mesh.RoutedPath{}
	for _, d := range n.udp.Destinations() {
		if d.Routed {
			paths[d.Peer] = append(paths[d.Peer], mesh.RoutedPath{Link: d.Interface, Addr: d.Far.Addr})
		}
	}
	n.mesh.SetRoutedPaths(paths)
}

// loadRoutedPaths returns the routed paths of the previous process. A damaged file is no reason not to start, because the
// node finds the working paths again.
func (n *Node) loadRoutedPaths() []udp.RoutedPath {
	if err := readStateFile(n.opt.StateDir, routedPathsFile, &n.savedPaths); err != nil {
		n.log.Info("ignoring the saved list of routed paths", "err", err)
		n.savedPaths = nil
	}
	return n.savedPaths
}

// saveRoutedPaths writes the routed paths to the state directory if they have changed.
func (n *Node) saveRoutedPaths() {
	if list := n.udp.RoutedPaths(); !slices.Equal(list, n.savedPaths) && n.files.Write(routedPathsFile, "the routed paths", list) {
		n.savedPaths = list
	}
}
