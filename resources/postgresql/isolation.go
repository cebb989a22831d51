package postgresql

import (
	"strings"

	"github.com/picket-ha/picket/resources"
)

var _ resources.ClientServer = (*Database)(nil)

// ClientPort implements resources.ClientServer.
func (d *Database) ClientPort() uint16 { return uint16(d.port.Load()) }

// guardServer prepares for the isolation of the running server, whatever its role, so that a promotion leaves no gap.
func (d *Database) guardServer() {
	const pidLine, portLine = 0, 3
	if lines := strings.Split(d.dataFile("postmaster.pid"), "\n"); len(lines) > portLine {
		d.port.Store(uint32(parseInt(lines[portLine])))
		d.commits.setTrap(int(parseInt(lines[pidLine])))
	}
}
