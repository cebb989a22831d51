package postgresql

import (
	"context"
	"errors"

	"github.com/picket-ha/picket/resources"
)

var _ resources.Confiner = (*Database)(nil)

// Confine implements resources.Confiner. The standby that is about to be promoted already runs in that cgroup.
func (d *Database) Confine(context.Context) (string, error) {
	programs, err := d.node.Programs()
	if err != nil {
		return "", err
	}
	return programs.Confine(d.id)
}

// Escape implements resources.Confiner.
func (d *Database) Escape(context.Context) (string, error) {
	programs, err := d.node.Programs()
	if err != nil {
		return "", err
	}
	pid := postmasterPID(d.processes())
	switch {
	case pid == 0:
		return "", errors.New("the server is not running")
	case programs.IsInServiceCgroup(d.id, pid):
		return "", nil
	}
	return "picket did not start this server, so it runs outside picket's cgroup; use 'picket group restart'", nil
}

// unconfine lets the next server start in a new cgroup, apart from the closed sockets of a former primary.
func (d *Database) unconfine() {
	if programs, err := d.node.Programs(); err == nil {
		programs.Unconfine(d.id)
	}
}
