package postgresql

import (
	"context"
	"errors"
	"time"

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
	return outsideCgroup + "; use 'picket group restart'", nil
}

const outsideCgroup = "picket did not start this server, so it runs outside picket's cgroup"

// withEscape adds to an obstacle, which may be nil, that the deadline cannot cover the primary. A first adoption restarts it anyway.
func (d *Database) withEscape(o *resources.Obstacle) *resources.Obstacle {
	if d.rec.System == "" || !d.mustRestartToBeCovered() || !d.isRunningPrimary() {
		return o
	}
	if o == nil {
		return &resources.Obstacle{Text: outsideCgroup, Works: true, Escapes: true}
	}
	o.Text, o.Escapes = o.Text+"; "+outsideCgroup, true
	return o
}

// mustRestartToBeCovered reports whether the running server needs its deadline, and only a restart can give it one. Moving its processes
// would not, because each connection inherits the cgroup in which the listening socket was created.
func (d *Database) mustRestartToBeCovered() bool {
	programs, err := d.node.Programs()
	return d.needsCoverage && err == nil && programs.CheckCgroups() == nil && !programs.IsInServiceCgroup(d.id, postmasterPID(d.processes()))
}

// leftoverTimeout limits the wait for the processes that outlive a server.
const leftoverTimeout = 2 * time.Second

// unconfine removes the cgroup of a stopped primary. If the next server shared it, lifting the deadline would release the closed sockets
// of the former one, and whatever its archive_command has left running.
func (d *Database) unconfine(ctx context.Context) {
	programs, err := d.node.Programs()
	if err != nil || !d.hasServiceDeadline {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leftoverTimeout)
	defer cancel()
	_ = programs.TerminateAll(ctx, d.id) // The server itself has stopped, so this must not get the node fenced.
}
