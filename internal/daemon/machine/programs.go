package machine

import (
	"context"
	"path/filepath"
	"slices"
	"sync"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/ocf"
	"github.com/picket-ha/picket/resources/process"
)

// RunKeeperIfRequested runs this process as a keeper, which is the parent of the processes that an agent
// starts, and returns its exit code. If args do not request a keeper, it does nothing and ok is false.
func RunKeeperIfRequested(args []string) (code int, ok bool) {
	if !process.IsKeeper(args) {
		return 0, false
	}
	return process.RunKeeper(), true
}

// lazySupervisor holds the supervisor that runs agents and scripts. Most clusters use neither, so the
// supervisor is created on first use.
type lazySupervisor struct {
	mu             sync.Mutex
	supervisor     *process.Supervisor
	shimsInstalled bool // whether this process has written the shims
}

// agentsDir is the name of the subdirectory for agents in both ResourceOptions.Run and ResourceOptions.Kept.
const agentsDir = "agents"

// get returns the supervisor, and creates it on first use.
func (p *lazySupervisor) get(o ResourceOptions) (*process.Supervisor, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.supervisor != nil {
		return p.supervisor, nil
	}
	h, err := process.NewSupervisor(process.Options{Dir: filepath.Join(o.Run, agentsDir), Space: string(o.Boot), Logger: o.Log, Killed: o.reportKilled})
	if err != nil {
		return nil, err
	}
	o.Log.Info("processes started by agents are tracked in control groups", "by", h.Containment())
	p.supervisor = h
	return h, nil
}

// RunProgram runs a program that does not belong to any resource. Processes that the program leaves behind are
// killed.
func (r *Resources) RunProgram(ctx context.Context, j process.Job) (process.Outcome, error) {
	h, err := r.programs.get(r.opts)
	if err != nil {
		return process.Outcome{}, err
	}
	j.Service = false
	return h.Run(ctx, j)
}

// containment implements Inspector.Containment.
func (p *lazySupervisor) containment() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.supervisor == nil {
		return ""
	}
	return p.supervisor.Containment()
}

// retain calls process.Supervisor.Retain if the supervisor exists.
func (p *lazySupervisor) retain(keep map[ids.Resource]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.supervisor != nil {
		p.supervisor.Retain(keep)
	}
}

func (p *lazySupervisor) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.supervisor == nil {
		return nil
	}
	return p.supervisor.Close()
}

// installShims writes the replacements for Pacemaker's tools to dir, and returns dir. It writes them once in
// each process, because an upgrade may have changed them.
func (p *lazySupervisor) installShims(dir string) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shimsInstalled {
		return dir, nil
	}
	if err := ocf.InstallShims(dir); err != nil {
		return "", err
	}
	p.shimsInstalled = true
	return dir, nil
}

// reportKilled reports that a service was killed. Operators need to know, because the service may have lost
// data or may need recovery at its next start.
func (o ResourceOptions) reportKilled(r ids.Resource, who string) {
	why := reason.New(reason.ResourceKilled, "resource", string(r), "node", string(o.Self), "who", who)
	ev := control.NewEvent("resource", why)
	ev.Node = string(o.Self)
	for _, g := range o.State().Config.Groups {
		if slices.ContainsFunc(g.Resources, func(c state.ResourceConfig) bool { return c.ID == r }) {
			ev.Group = string(g.Name)
		}
	}
	o.Log.Warn(why.Text(), "code", why.Code, "group", ev.Group)
	o.OnEvent(ev)
}
