package driver

// RecheckPeers asks the event loop to refresh the list of responsive Raft peers. Call it when a node stops
// sending heartbeats, because the cached list may predate the failure. It never blocks.
func (d *Driver) RecheckPeers() {
	select {
	case d.queue <- d.pollResponsivePeers:
	default:
	}
}
