package core

import "github.com/picket-ha/picket/consensus/ids"

// DiskSpace is an event that reports the free space on the disk that holds this node's Raft log. Short means
// that space is low. Full means that only the log's own reserve is left, and implies Short.
type DiskSpace struct{ Short, Full bool }

func (DiskSpace) event() {}

// handleDiskSpace records the free disk space. A change is sent to the leader in an immediate heartbeat.
func (c *Core) handleDiskSpace(d DiskSpace) {
	if c.disk != d {
		c.disk = d
		c.emit(SendHeartbeat{})
		c.requestReplan()
	}
}

// diskSpaceOf returns the disk space that node n last reported.
func (p *peers) diskSpaceOf(n ids.Node) DiskSpace {
	if n == p.opt.Self {
		return p.disk
	}
	b := p.view(n).Beat
	return DiskSpace{b.DiskShort, b.DiskFull}
}
