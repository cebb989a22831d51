package driver

// RecheckPeers asks the event loop to refresh the list of responsive Raft peers. Call it when a node stops
// sending heartbeats, because the cached list may predate the failure. It never blocks.
func (d *Driver) RecheckPeers() {
	select {
	case d.queue <- d.pollResponsivePeers:
	default:
	}
}

// RecheckLeader asks the event loop to poll the leader and the Raft configuration immediately. It never blocks.
func (d *Driver) RecheckLeader() {
	select {
	case d.queue <- func() { d.pollLeader(); d.pollServers() }:
	default:
	}
}
