package operate

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/examine"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/internal/report/status"
)

// Kinds of operation whose command line is in package cli, which reads the configuration file and moves any
// passwords out of it before it sends the operation.
const (
	// Apply applies a cluster configuration.
	Apply      = "apply"
	ApplyCheck = "apply-check" // like Apply, but changes nothing
	// Rollback applies an earlier revision of the cluster configuration again.
	Rollback = "config-rollback"
)

var (
	applyFile  = Verb{Kind: Apply, Object: "text", Run: runApply}
	applyCheck = Verb{Kind: ApplyCheck, Object: "text", Run: runApply}
)

// runApply validates the cluster configuration in op.Text, examines the nodes and forecasts the effects. Unless
// op is a dry run, it then commits the configuration as a new revision.
func runApply(ctx context.Context, r *Operations, op control.Operation) (answer control.Answer, err error) {
	file := op.File
	if file == "" {
		file = "cluster configuration"
	}
	c, err := config.ParseClusterUpdate(file, []byte(op.Text), storedSources(r.State())...)
	if err != nil {
		return control.Answer{}, control.Usage("%s", err.Error())
	}
	s := r.State()
	names := redact.NamesIn(&s).Add(c.Config.Groups)
	defer func() { answer, err = hideArguments(names, answer, err) }()
	if op.IfUnconfigured && s.Revision != 0 { // Otherwise, the entry is based on revision 0, which the state machine enforces.
		return control.Answer{Text: unchangedText(op, "the cluster already has a configuration"), Revision: s.Revision}, nil
	}
	if len(c.Secrets) > 0 {
		return control.Answer{}, control.Usage("%s contains a password: move it to a separate file and refer to that file (-f FILE or password_file: FILE)", file)
	}
	if !s.Has(state.RuleStandbyByDefault) {
		c.Config.MayCommitAlone = nil // There is no default to give up yet, and the upgrade restores the list from the text.
	}
	if err := refuseUnlessFormatEnabled(&s, &c.Config); err != nil {
		return control.Answer{}, err
	}
	if err := r.checkAgainstCluster(c.Config, s); err != nil {
		return control.Answer{}, err
	}
	if err := refuseOmittedGroups(&s, c, op); err != nil {
		return control.Answer{}, err
	}
	if err := refuseReplacedDatabase(&s, &c.Config); err != nil {
		return control.Answer{}, err
	}
	if err := r.checkAgentParams(ctx, c.Config, s); err != nil {
		return control.Answer{}, err
	}
	if err := refuseSecondInstance(&s, &c.Config, op.Force); err != nil {
		return control.Answer{}, err
	}
	base := op.Revision
	if base == 0 {
		base = s.Revision
	}
	a := control.Answer{Warnings: c.Warnings, Revision: s.Revision}
	op.DryRun = op.DryRun || op.Kind == ApplyCheck
	exam, err := r.Examine(ctx, &c, s, op, &a)
	a.Changes = append(examine.WithRestarts(s.DescribeChanges(&c.Config), exam.Restarts), describeReplicaChanges(&s, &c.Config)...)
	a.Warnings = append(a.Warnings, minStandbysWarnings(&s, &c.Config)...)
	a.Warnings = append(a.Warnings, droppedReplicaWarnings(&s, &c.Config)...)
	a.Warnings = append(a.Warnings, slowerTimingWarnings(&s, c.Config.Timing)...)
	if err != nil {
		return a, err
	}
	isActive := func(s state.State) bool {
		return isAtOrJustAfter(&s, base) && s.Config.Source == c.Config.Source &&
			(s.Confirmation != nil || sameTimeouts(s.Config, c.Config) && len(config.OutdatedGroups(&s.Config, &c.Config)) == 0)
	}
	if isActive(s) {
		a.Text = alreadyActiveText
		return r.withConfirmation(ctx, a), nil
	}
	set := state.ConfigSet{Base: base, Config: c.Config, Operator: op.Operator, Summary: a.Changes, Running: exam.Running}
	if err := r.addTimeLimit(&set, s, op, exam); err != nil {
		return a, err
	}
	if err := r.forecastApply(ctx, s, set, exam, op.Force, &a); err != nil {
		return a, err
	}
	a.Steps = examine.WithRestartSteps(a.Steps, exam.Restarts)
	if err := r.refuseLossySwitchover(ctx, op, set); err != nil {
		return a, err
	}
	if op.DryRun {
		a.Changed, a.Text = true, "the file is valid; nothing was changed"
		return a, nil
	}
	i, err := r.proposeUnless(ctx, op, set, isActive)
	current := r.State()
	if err == nil && i == 0 { // An identical command was faster.
		a.Text, a.Revision, a.Changes, a.Steps = alreadyActiveText, current.Revision, nil, nil
		return r.withConfirmation(ctx, a), nil
	}
	if err != nil && op.Revision == 0 && current.Revision > s.Revision && current.Config.Source == c.Config.Source {
		// The same configuration is now active, so this command was sent before and its response was lost.
		i, err = current.Revision, nil
	}
	if err != nil {
		return a, err
	}
	a.Index, a.Revision, a.Text = i, i, fmt.Sprintf("applied: revision %d is active", i)
	return r.withConfirmation(ctx, a), nil
}

// alreadyActiveText is the answer if the configuration is already active.
const alreadyActiveText = "nothing to change: this configuration is already active"

// isAtOrJustAfter reports whether the active revision is base or its direct successor. A command that was
// conditional on base finds the successor active when it is repeated.
func isAtOrJustAfter(s *state.State, base uint64) bool {
	var previous uint64
	if n := len(s.History); n > 1 {
		previous = s.History[n-2].Revision
	}
	return s.Revision != 0 && (base == s.Revision || base == previous)
}

// storedSources returns the texts of the active configuration and of the earlier revisions that s still has.
func storedSources(s state.State) []string {
	sources := []string{s.Config.Source}
	for _, revision := range s.History {
		sources = append(sources, revision.Source)
	}
	return sources
}

// applyForecastTimeout bounds the forecast for a new configuration. The state machine validates the
// configuration again, so a timeout prevents the change only if one of its groups is already running.
const applyForecastTimeout = 10 * time.Second

// forecastApply adds to a the groups that a configuration would start, stop and move, based on the leader's own
// facts. It returns an error if the state machine refuses the configuration or, unless force is set, if a
// running group would be started a second time.
func (r *Operations) forecastApply(ctx context.Context, s state.State, cmd state.ConfigSet, exam examine.Examination, force bool, a *control.Answer) error {
	v, err := r.View(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, applyForecastTimeout)
	defer cancel()
	var forecast plan.Forecast
	var res state.Result
	timeoutErr := status.RunForecastExclusively(ctx, func(keepGoing func() bool) {
		forecast, res = plan.SimulateEntry(withOverdueStopsFailed(s, v.Plan), v.Facts, state.Entry{At: time.Now().UnixMilli(), Cmd: cmd},
			plan.Assumptions{Cannot: exam.Cannot, Watchdogs: exam.Watchdogs, Goes: keepGoing})
	})
	needsForecast := len(exam.Running) > 0 && !force
	switch {
	case !res.OK():
		return cluster.RefusalError(res.Refused)
	case v.Facts.Self == "" && needsForecast:
		return cluster.NoLeaderError() // The leadership has just changed, and Operate repeats the command.
	case timeoutErr != nil && needsForecast:
		return refuseUnpredictedStart(exam.Running)
	case timeoutErr != nil:
		a.Notes = append(a.Notes, "picket could not predict which groups will start, stop or move, because the prediction timed out")
		return nil
	case v.Facts.Self == "":
		return nil // the leader has no facts yet
	}
	if err := checkNoSecondInstance(forecast, exam.Running); err != nil && !force {
		return err
	}
	if a.Steps = status.ForecastSteps(forecast); len(a.Steps) == 0 {
		a.Changes = append(a.Changes, "nothing starts, stops or moves")
	}
	if forecast.Settled && forecast.Quorum {
		addApplyWaits(a, &prediction{before: s, plan: v.Plan, forecast: forecast})
	}
	return nil
}

// addApplyWaits adds to a the groups for which a new configuration cannot take effect yet. A group also gets a
// note unless a step of the forecast already shows it as waiting.
func addApplyWaits(a *control.Answer, o *prediction) {
	mentioned := map[ids.Group]plan.Step{}
	for _, s := range o.forecast.Steps {
		if s.Kind == plan.StepHeld || s.Kind == plan.StepLater {
			mentioned[s.Group] = s
		}
	}
	var all, others []wait
	for _, g := range o.forecast.State.Groups {
		if reflect.DeepEqual(o.before.Config.Group(g.Name), o.forecast.State.Config.Group(g.Name)) {
			continue
		}
		a.Notes = append(a.Notes, postponedDelayNotes(&o.before, &o.forecast.State, &g)...)
		if step, ok := mentioned[g.Name]; ok {
			all = append(all, wait{group: g.Name, cause: step.Reason})
			continue
		}
		waits := o.settleWaits(g.Name)
		if conf := o.forecast.State.Config.Group(g.Name); waits == nil && g.Epoch != 0 && o.forecast.State.IsUnmanaged(&g) &&
			(!slices.Contains(conf.Nodes, g.Owner.Node) || !state.SameResources(g.Held, conf.Resources)) {
			waits = o.groupWait(g.Name, "keeps running with its old configuration")
		}
		all, others = append(all, waits...), append(others, waits...)
	}
	a.Waiting = toControlWaits(all)
	a.Notes = append(a.Notes, waitLines("waiting: ", others)...)
}

// postponedDelayNotes warns about the replay delays of g that have changed, but that picket may not apply yet. Someone who raises a delay
// relies on it to keep a mistake from the replica.
func postponedDelayNotes(before, after *state.State, g *state.Group) (notes []string) {
	old, conf := before.Config.Group(g.Name), after.Config.Group(g.Name)
	if old == nil || conf == nil {
		return nil
	}
	for _, a := range conf.Async {
		was, n := old.AsyncNode(a.Node), after.Node(a.Node)
		if was != nil && was.Delay != a.Delay && n != nil && after.Restrictions(n, g).Forbids(state.ActManage) {
			notes = append(notes, fmt.Sprintf("waiting: the replica of %s on %s keeps its previous replay delay while the group is unmanaged "+
				"or the node is in maintenance mode; to stop its replay now, run there: select pg_wal_replay_pause()", g.Name, a.Node))
		}
	}
	return notes
}

// refuseUnpredictedStart returns the refusal for a configuration with groups that are already running, when no
// forecast is available to show that picket would adopt them where they are.
func refuseUnpredictedStart(running map[ids.Group]ids.Node) error {
	group := slices.Min(slices.Collect(maps.Keys(running)))
	return control.Refused(string(reason.RefusedConfig),
		fmt.Sprintf("group %s is already running on %s, and picket could not predict on which node it would start the group", group, running[group]),
		"try again in a moment, stop the group there, or add --force to apply the file anyway")
}

// checkNoSecondInstance returns a refusal if the forecast starts a group on a node other than the one where it
// is already running.
func checkNoSecondInstance(forecast plan.Forecast, running map[ids.Group]ids.Node) error {
	for _, step := range forecast.Steps {
		runningOn := running[step.Group]
		if step.Kind != plan.StepGrant || runningOn == "" || step.Node == runningOn {
			continue
		}
		text := fmt.Sprintf("group %s is already running on %s, but picket would start it on %s", step.Group, runningOn, step.Node)
		action := fmt.Sprintf("list %s first in the group's nodes", runningOn)
		if why := exclusionReason(plan.Plan{Groups: forecast.Groups}, step.Group, runningOn); !why.IsZero() {
			text, action = text+": "+why.Text(), "fix that first"
		}
		return control.Refused(string(reason.RefusedConfig), text, action+", stop the group there, or add --force to apply the file anyway")
	}
	return nil
}

// sameTimeouts reports whether two configurations that were parsed from the same text have the same timeouts.
// They can differ, because timeouts that the text does not set come from the agents on the nodes.
func sameTimeouts(a, b state.Config) bool {
	return slices.EqualFunc(a.Groups, b.Groups, func(x, y state.GroupConfig) bool {
		return x.StartTimeout == y.StartTimeout && x.StopTimeout == y.StopTimeout &&
			slices.EqualFunc(x.Resources, y.Resources, func(r, s state.ResourceConfig) bool {
				return r.StartTimeout == s.StartTimeout && r.StopTimeout == s.StopTimeout
			})
	})
}

// checkAgainstCluster refuses errors that only a running cluster can detect: a configuration for a different
// cluster, timeouts that do not fit the watchdogs that the nodes have declared, or a virtual IP that is a
// node's own address.
func (r *Operations) checkAgainstCluster(c state.Config, s state.State) error {
	if c.Cluster != r.Name {
		return control.Refused(string(reason.RefusedConfig),
			fmt.Sprintf("the file is for cluster %q, but this is cluster %q", c.Cluster, r.Name),
			"correct 'cluster:' in the file, or apply the file to the right cluster")
	}
	if roles := s.CheckRoles(&c); !roles.OK() { // Otherwise the node's missing requirements would be reported instead.
		return cluster.RefusalError(roles.Refused)
	}
	if err := status.CheckWatchdogTimeouts(c, s); err != nil {
		return control.Refused(string(reason.RefusedConfig), err.Error(), "set another timeout for that node (watchdog: {timeout: ...}) or change the timing; for details, run picket doctor on the node")
	}
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.IP == nil {
				continue
			}
			for _, x := range s.Nodes {
				if slices.ContainsFunc(x.Links, func(l state.LinkAddr) bool { return l.Addr == r.IP.Prefix.Addr().String() }) {
					return control.Refused(string(reason.RefusedConfig),
						fmt.Sprintf("group %s: %s is the address of node %s", g.Name, r.IP.Prefix.Addr(), x.Name),
						"choose a virtual IP that is not the permanent address of a node")
				}
			}
		}
	}
	return nil
}

// checkAgentParams refuses a configuration that lacks parameters which the OCF agents on this machine require,
// because the start would fail on every node. It checks only the resources that c adds or changes. Agents that
// are not installed here are checked by the group's nodes (see examine.go).
func (r *Operations) checkAgentParams(ctx context.Context, c state.Config, s state.State) error {
	var problems []string
	for _, g := range c.Groups {
		old := s.Config.Group(g.Name)
		for _, x := range g.Resources {
			same := func(o state.ResourceConfig) bool { return o.ID == x.ID && reflect.DeepEqual(o.OCF, x.OCF) }
			if x.OCF == nil || (old != nil && slices.ContainsFunc(old.Resources, same)) {
				continue
			}
			what := fmt.Sprintf("group %s: agent ocf:%s:%s", g.Name, x.OCF.Provider, x.OCF.Agent)
			m, err := r.Agent(ctx, x)
			if err != nil {
				continue
			}
			if err := m.Check(x.OCF.Params); err != nil {
				problems = append(problems, fmt.Sprintf("%s: %v", what, err))
			}
		}
	}
	if len(problems) > 0 {
		return control.Refused(string(reason.RefusedConfig), strings.Join(problems, "; "),
			"correct 'params:' in the file; for the agent's parameters, see: man ocf_heartbeat_AGENT")
	}
	return nil
}

// slowerTimingWarnings returns a warning if next lengthens the leader lease, a setting that Raft reads only at
// startup.
func slowerTimingWarnings(s *state.State, next state.Timing) []string {
	current := s.Config.Timing
	if s.Revision == 0 {
		current, _ = state.Profile("default")
	}
	if next.LeaderLease() <= current.LeaderLease() {
		return nil
	}
	return []string{"the slower timing takes full effect only after you run picket reload on each node, one at a time"}
}
