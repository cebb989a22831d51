package driver

// RecheckPeers has the loop look at once who answers raft: a node has fallen silent, and what was so at the last look may be
// as old as the silence. It never blocks.
func (d *Driver) RecheckPeers() {
	select {
	case d.queue <- d.pollResponsivePeers:
	default:
	}
}
