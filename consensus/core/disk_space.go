package core

import "github.com/picket-ha/picket/consensus/ids"

// DiskSpace is how much room the log of this node has on its disk: little, or none but its own reserve. Full is never without
// Short.
type DiskSpace struct{ Short, Full bool }

func (DiskSpace) event() {}

// handleDiskSpace takes in how much room there is. The leader is told at once.
func (c *Core) handleDiskSpace(d DiskSpace) {
	if c.disk != d {
		c.disk = d
		c.emit(SendHeartbeat{})
		c.requestReplan()
	}
}

// diskOf is what a node says of its disk.
func (p *peers) diskOf(n ids.Node) DiskSpace {
	if n == p.opt.Self {
		return p.disk
	}
	b := p.view(n).Beat
	return DiskSpace{b.DiskShort, b.DiskFull}
}
