// Package examine checks the nodes for the prerequisites of a cluster configuration, before it is applied and
// periodically afterward.
package examine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/ip"
	"github.com/picket-ha/picket/resources/reservation"
)

// callExamine is the RPC method with which the leader checks whether a node can run the resources and use the
// fence devices of a cluster configuration.
const callExamine = "examine"

// ExaminerOptions holds the dependencies of an Examiner.
type ExaminerOptions struct {
	cluster.Cluster
	// Resources inspects resources on this machine without changing them.
	Resources interface {
		Examine(ctx context.Context, c state.ResourceConfig) *resources.Obstacle
		Twin(ctx context.Context, c state.ResourceConfig) string
		LeastTimes(ctx context.Context, c state.ResourceConfig) (config.RequiredTimes, bool)
		Running(ctx context.Context, c state.ResourceConfig) (bool, error)
	}
	// Probe tries a built-in health check once, and returns why it fails, or "". It may be nil.
	Probe func(context.Context, state.ResourceConfig) string
	// ProbeService makes one probe of a client check. It may be nil.
	ProbeService func(context.Context, core.ProbeService) core.ServiceProbed
	// Replica creates a replica without running anything. It may be nil.
	Replica func(state.ResourceConfig, resources.Cluster) (resources.Replica, error)
	// TryDisk takes one step of the test of whether a disk enforces reservations. It may be nil.
	TryDisk func(ctx context.Context, path string, step reservation.TrialStep) (reservation.Observation, error)
	// ObserveDisks tests what each disk under a device allows this node to do, without changing it. It may be nil.
	ObserveDisks func(ctx context.Context, device string) ([]reservation.Observation, error)
	// Deadline returns why this node cannot apply the service deadline to a resource. It may be nil.
	Deadline func(state.ResourceConfig) error
	// Alerts returns the problems that may keep this node's alerts from arriving, keyed by target ID.
	Alerts func(context.Context, []state.AlertTarget) map[string]string
	// Watchdog returns an error if this node cannot use the watchdog that a configuration assigns to it.
	Watchdog func(state.WatchdogConfig) error
	// Attachment and FindNeighbor inspect this machine's network, as ip.AttachmentOf and ip.FindNeighbor do. If either
	// is nil, the node reports nothing about its interfaces.
	Attachment   func(iface string) (ip.Attachment, error)
	FindNeighbor func(ctx context.Context, iface string, addr netip.Addr) (mac string, err error)
	// Shadow is true in shadow mode, where another cluster manager runs the services and their location does
	// not matter.
	Shadow   bool
	Observer cluster.Observer
	// Post sends an event to the consensus core.
	Post func(core.Event)
	Log  *slog.Logger
}

// Examiner checks whether the nodes have the prerequisites of a cluster configuration, both before the
// configuration is applied and periodically afterward.
type Examiner struct {
	ExaminerOptions
	dangers localDangers
}

// NewExaminer returns an Examiner and registers its RPC handlers with calls.
func NewExaminer(opts ExaminerOptions, calls cluster.CallMux) *Examiner {
	r := &Examiner{ExaminerOptions: opts, dangers: localDangers{found: map[ids.Resource]danger{}, disks: map[ids.Resource]diskTest{}}}
	calls.Handle(callExamine, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		var q examineRequest
		if err := json.Unmarshal(c.Body, &q); err != nil {
			return nil, fmt.Errorf("cannot decode the examination request: %w", err)
		}
		return json.Marshal(r.examineLocal(ctx, q))
	})
	calls.Handle(callShareBlockers, r.handleShareBlockers)
	return r
}

// examineResults holds the responses of the examined nodes, and the reason for each missing response.
type examineResults struct {
	responses  map[ids.Node]examineResponse
	unanswered map[ids.Node]string
}

// buildExamineRequests returns the request for each node. A request covers the resources of the groups that the
// node may own and the fence devices that it may have to use. Unless all is set, only those that c adds or
// changes relative to old are checked; required timeouts are requested in either case.
func buildExamineRequests(c, old state.Config, nodes []state.Node, all bool) map[ids.Node]examineRequest {
	out := map[ids.Node]examineRequest{}
	for _, g := range c.Groups {
		oldConf := enabledGroup(old, g.Name)
		if c.StartDisabledBy(g.Name) != "" {
			oldConf = old.Group(g.Name)
		}
		for _, r := range g.Resources {
			needsCheck := func(n ids.Node) bool { return all || !hadResource(oldConf, n, r) }
			checkIdentity := needsDistinctIdentity(r) && slices.ContainsFunc(g.Nodes, needsCheck)
			for _, name := range g.NodesFor(&r) {
				q := out[name]
				switch {
				case len(q.Resources) >= maxExaminedResources:
				case needsCheck(name):
					q.Resources = append(q.Resources, r)
					if state.NeedsCoverage(g.Resources, &r) {
						q.NeedCoverage = append(q.NeedCoverage, r.ID)
					}
				case checkIdentity:
					q.Twins = append(q.Twins, r)
				}
				if r.IP == nil && len(q.Times) < maxExaminedResources {
					q.Times = append(q.Times, r)
				}
				out[name] = q
			}
		}
	}
	for _, x := range c.Nodes {
		oldConf := old.Node(x.Name)
		for _, d := range x.Fence {
			if !all && oldConf != nil &&
				slices.ContainsFunc(oldConf.Fence, func(o state.FenceDevice) bool { return o.SameOptions(d) }) {
				continue
			}
			for _, executor := range nodes {
				if executor.Name != x.Name && executor.Role != state.ReplicaOnly {
					q := out[executor.Name]
					q.Fence = append(q.Fence, nodeFenceDevice{x.Name, d})
					out[executor.Name] = q
				}
			}
		}
	}
	for _, x := range nodes { // a witness runs no resources
		if q, ok := out[x.Name]; ok && x.Role == state.Witness {
			q.Resources, q.Twins, q.Times = nil, nil, nil
			out[x.Name] = q
		}
	}
	return out
}

// enabledGroup returns the configuration of group g, or nil if c keeps the group stopped. The prerequisites of
// such a group were never enforced, so it counts as new once it is enabled.
func enabledGroup(c state.Config, g ids.Group) *state.GroupConfig {
	if c.StartDisabledBy(g) != "" {
		return nil
	}
	return c.Group(g)
}

// hadResource reports whether the previous group configuration g, which may be nil, already included node n and
// exactly the resource r.
func hadResource(g *state.GroupConfig, n ids.Node, r state.ResourceConfig) bool {
	return g != nil && slices.Contains(g.NodesFor(&r), n) &&
		slices.ContainsFunc(g.Resources, func(o state.ResourceConfig) bool { return state.SameParameters(o, r) && o.Settings() == r.Settings() })
}

// queryNodes sends the requests to their nodes concurrently. A node that is not online, does not respond in
// time or does not support the RPC is recorded as unanswered, provided that its request has prerequisite
// checks.
func (r *Examiner) queryNodes(ctx context.Context, s state.State, requests map[ids.Node]examineRequest) examineResults {
	timeout := examineTimeout
	for _, q := range requests {
		timeout = max(timeout, examineTimeout+q.extraTime())
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out := examineResults{map[ids.Node]examineResponse{}, map[ids.Node]string{}}
	states := map[ids.Node]string{}
	if v, err := r.Observer.View(ctx); err == nil {
		for _, x := range v.Plan.Nodes {
			states[x.Name] = x.State
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for name, q := range requests {
		if len(q.Resources)+len(q.Twins)+len(q.Fence)+len(q.Times)+len(q.Running)+len(q.Names)+len(q.Alerts) == 0 &&
			len(q.Interfaces)+len(q.Neighbors)+len(q.ClientChecks)+len(q.Listeners) == 0 && q.Watchdog == nil && q.Disk == nil {
			continue
		}
		switch st := states[name]; {
		case s.Node(name) == nil:
			out.unanswered[name] = "it has not joined yet"
			continue
		case name != r.Self() && st != "" && state.NodeState(st) != state.NodeOnline:
			out.unanswered[name] = "it is " + st
			continue
		}
		wg.Go(func() {
			a, failure := r.queryNode(ctx, name, q)
			mu.Lock()
			defer mu.Unlock()
			if failure != "" {
				out.unanswered[name] = failure
			} else {
				out.responses[name] = a
			}
		})
	}
	wg.Wait()
	maps.DeleteFunc(out.unanswered, func(name ids.Node, _ string) bool { return !requests[name].hasPrerequisiteChecks() })
	return out
}

// hasPrerequisiteChecks reports whether the request checks resources or fence devices, as opposed to only
// collecting information such as timeouts. Only then is a missing response worth reporting.
func (q examineRequest) hasPrerequisiteChecks() bool {
	return len(q.Resources)+len(q.Twins)+len(q.Fence) > 0
}

// queryNode sends a request to one node. If there is no response, failure explains why.
func (r *Examiner) queryNode(ctx context.Context, name ids.Node, q examineRequest) (a examineResponse, failure string) {
	if name == r.Self() {
		return r.examineLocal(ctx, q), ""
	}
	body, err := json.Marshal(q)
	if err != nil {
		return a, err.Error()
	}
	b, err := r.CallIdempotent(ctx, name, callExamine, body)
	switch {
	case err != nil:
		return a, describeCallError(err)
	case json.Unmarshal(b, &a) != nil:
		return a, "its response could not be decoded"
	}
	return a, ""
}

// describeCallError explains to an operator why a node did not respond to callExamine.
func describeCallError(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "it did not respond in time"
	}
	return "the request failed: " + err.Error()
}

// ExamineConfig examines the nodes before configuration c is applied, and adds their missing prerequisites to
// a. It also updates c with the timeouts that the nodes require. Unless op.Force is set, it refuses a
// configuration with a group that none of its nodes can run, that is already running where the cluster must not
// run it, or whose virtual IP cannot be announced on all of its nodes.
func (r *Examiner) ExamineConfig(ctx context.Context, c *config.Cluster, s state.State, op control.Operation, a *control.Answer) (Examination, error) {
	dry := op.DryRun
	requests := buildExamineRequests(c.Config, s.Config, s.Nodes, dry)
	var unstarted map[ids.Group][]state.ResourceConfig
	if !r.Shadow {
		unstarted = resourcesNotStartedByCluster(c.Config, s)
		addWatchdogChecks(requests, c.Config, s.Nodes)
		addClientProbes(requests, c.Config, s)
		addListenChecks(requests, &c.Config, &s.Config)
	}
	addRunningChecks(requests, unstarted, s.Nodes)
	addCheckProbes(requests, c.Config, s)
	addDNSChecks(requests, c.Config, s.Nodes)
	addAlertChecks(requests, c.Config, s.Nodes)
	addInterfaceChecks(requests, c.Config)
	results := r.queryNodes(ctx, s, requests)
	v := results.buildReport(*c, s.Config)
	reportSegmentProblems(r.findSegmentProblems(ctx, c.Config, s, results), *c, s.Config, !op.Force && !r.Shadow, &v)
	v.warnings = append(v.warnings, results.prefixWarnings(*c, s.Config)...)
	noteUnprobedAddresses(*c, s.Config, &v)
	running := results.findExternallyStartedGroups(*c, s, unstarted, &v)
	results.reportFailedProbes(*c, s, running, &v)
	results.reportFailedClientProbes(*c, s, !op.Force, &v)
	restarts := results.reportListeners(&c.Config, &s, &v)
	r.applyRequiredTimes(ctx, c, s, results, op.Force, &v)
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		if len(requests[name].Resources) == maxExaminedResources {
			v.notes = append(v.notes, fmt.Sprintf("only the first %[2]d resources were checked on %[1]s", name, maxExaminedResources))
		}
	}
	r.testDisks(ctx, *c, s, dry, &v)
	a.Examined = true
	a.Warnings, a.Notes = append(a.Warnings, v.warnings...), append(a.Notes, v.notes...)
	a.Findings = append(a.Findings, v.findings...)
	if len(v.dangers) > 0 {
		return Examination{}, control.Refused(string(reason.RefusedConfig), strings.Join(v.dangers, "; "), "correct that, and apply the file again")
	}
	if len(v.refusals) > 0 && !op.Force {
		return Examination{}, control.Refused(string(reason.RefusedConfig), strings.Join(v.refusals, "; "),
			"fix the problem first, or add --force to apply the file anyway")
	}
	adopted := results.findAdoptedResources(&c.Config, unstarted)
	return Examination{Cannot: v.blockers, Watchdogs: results.watchdogAvailability(), Running: running, Adopted: adopted, Restarts: restarts}, nil
}

// Examination holds the results of examining the nodes on which applying a cluster configuration depends.
type Examination struct {
	// Cannot lists the resources that a node certainly cannot start.
	Cannot []plan.StartBlocker
	// Watchdogs records whether each node has the watchdog that the configuration assigns to it. Nodes that
	// could not tell are omitted.
	Watchdogs map[ids.Node]bool
	// Running maps each group that is already running, although the cluster has not started it, to its node.
	Running map[ids.Group]ids.Node
	// Adopted maps each resource that is already running, although the cluster has not started it, to its node.
	// Unlike Running, it covers the resources that are added to a running group.
	Adopted map[ids.Resource]ids.Node
	// Restarts describes, for each group, the restart that its database needs for a new virtual IP.
	Restarts map[ids.Group]string
}

// addCheckProbes asks the nodes to try the health checks that c adds or changes. Preconditions are omitted, because
// their examination includes a probe.
//
// A check of a service is tried only on the active node. If the group has none, it is tried on all its nodes,
// because someone else may have started the service on any of them.
func addCheckProbes(requests map[ids.Node]examineRequest, c state.Config, s state.State) {
	for _, gc := range c.Groups {
		old, g := enabledGroup(s.Config, gc.Name), s.Group(gc.Name)
		for _, r := range gc.Resources {
			if !r.IsCheck() || r.Check.Precondition || enabledGroup(c, gc.Name) == nil {
				continue
			}
			for _, n := range gc.Nodes {
				runsElsewhere := g != nil && g.Epoch != 0 && g.Owner.Node != n && !r.RunsEverywhere()
				if q := requests[n]; !hadResource(old, n, r) && !runsElsewhere && len(q.Probes) < maxExaminedResources {
					q.Probes = append(q.Probes, r)
					requests[n] = q
				}
			}
		}
	}
}

// reportFailedProbes adds a warning to v for each check that fails although its service should be up. running holds the
// groups that are running although the cluster has not started them.
func (e examineResults) reportFailedProbes(c config.Cluster, s state.State, running map[ids.Group]ids.Node, v *examineReport) {
	for _, gc := range c.Config.Groups {
		active, held := running[gc.Name], gc.Resources
		g := s.Group(gc.Name)
		started := g != nil && g.Phase == state.PhaseStarted
		if started {
			active, held = g.Owner.Node, g.Held
		}
		// A service that this configuration adds or changes is not running yet.
		if active == "" || slices.ContainsFunc(state.ResourcesToStop(gc.Resources, held), func(r state.ResourceConfig) bool { return !r.IsCheck() }) {
			continue
		}
		for _, r := range gc.Resources {
			for _, n := range gc.Nodes {
				why := e.responses[n].Probes[r.ID]
				if _, reported := e.responses[n].Resources[r.ID]; why == "" || reported || n != active && !r.RunsEverywhere() {
					continue
				}
				d := c.DiagAtResource(r.ID)
				d.Text, d.Fix = fmt.Sprintf("on %s: the check fails: %s", n, why), describeFailedProbe(gc.Name, r, started)
				v.warnings = append(v.warnings, d.OneLine())
			}
		}
	}
}

// describeFailedProbe returns the consequence of applying the failing check r to group g, which is running. started is
// set if the cluster has started the group.
func describeFailedProbe(g ids.Group, r state.ResourceConfig, started bool) string {
	switch {
	case r.RunsEverywhere():
		return fmt.Sprintf("group %s will avoid that node, and cannot start or move while the check fails on every node", g)
	case started || r.OnFail == state.OnFailIgnore:
		return fmt.Sprintf("group %s keeps running, but is not protected by this check until it passes", g)
	}
	return fmt.Sprintf("picket will treat the running group %s as failed, which interrupts its service; correct the check first", g)
}
