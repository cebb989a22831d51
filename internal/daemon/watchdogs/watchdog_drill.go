package watchdogs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources"
)

// rpcDrill asks another node to run a drill of its watchdog. The request body names the operator.
const rpcDrill = "drill"

// drillStartTimeout limits the wait for the watchdog to be armed for a drill.
const drillStartTimeout = 5 * time.Second

// WatchdogDrills runs watchdog drills, which test a watchdog by letting it reset its machine. The leader
// requests a drill, and the target node runs it.
type WatchdogDrills struct {
	cluster.Cluster
	Guard  *WatchdogGuard // nil if this node uses no watchdog
	Feeder WatchdogFeeder
	View   func(ctx context.Context) (core.View, error)
	// Quorum counts the voters, and Stores reports whether a given voter is reachable.
	Quorum func(core.View) control.Quorum
	Stores func(core.View, ids.Node) bool
	// HandOver transfers leadership to another node. The node that sent the request finds the new leader
	// automatically.
	HandOver func(context.Context) error
	// Go runs f in the background until the node stops.
	Go  func(what string, f func(context.Context) error)
	Log *slog.Logger
}

// Register installs the handler for the leader's drill requests.
func (d *WatchdogDrills) Register(t cluster.CallMux) {
	t.Handle(rpcDrill, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		a, err := d.handleDrillRequest(ctx, string(c.Body), c.From)
		if err != nil {
			return nil, cluster.EncodeRemoteError(err)
		}
		return json.Marshal(a)
	})
}

// RequestDrill runs on the leader and starts a watchdog drill on the node that op names. The leader verifies
// that nothing depends on that node, and the node verifies it again.
func (d *WatchdogDrills) RequestDrill(ctx context.Context, op control.Operation) (control.Answer, error) {
	name := ids.Node(op.Node)
	if err := checkDrillAllowed(d.State(), name); err != nil {
		return control.Answer{}, err
	}
	if err := d.PrepareDrill(ctx, name); err != nil {
		return control.Answer{}, err
	}
	note := state.NoteCmd{Operator: op.Operator, Text: "watchdog drill on " + op.Node}
	if _, err := d.Propose(ctx, note); err != nil {
		return control.Answer{}, err
	}
	b, err := d.Call(ctx, name, rpcDrill, []byte(op.Operator))
	var re *mesh.RemoteError
	switch {
	case errors.As(err, &re):
		return control.Answer{}, cluster.DecodeRemoteError(re)
	case err != nil:
		return control.Answer{}, &control.Error{
			Class:  control.ClassUnknown,
			Text:   op.Node + " did not respond: " + err.Error(),
			Action: "the drill may have started; check picket status, and after the node is back, picket fence devices",
		}
	}
	var a control.Answer
	return a, json.Unmarshal(b, &a)
}

// PrepareDrill returns an error if anything, including quorum, depends on the named node. If the node is this
// leader, PrepareDrill transfers leadership to another node.
func (d *WatchdogDrills) PrepareDrill(ctx context.Context, name ids.Node) error {
	v, err := d.View(ctx)
	if err != nil {
		return err
	}
	if err := checkNodeIdle(v.State, name); err != nil {
		return err
	}
	if err := d.checkQuorumWithout(v, name); err != nil {
		return err
	}
	if name == d.Self() {
		return d.HandOver(ctx) // A drill should not force an election.
	}
	return nil
}

// checkQuorumWithout returns an error if quorum depends on the named node. Like the planner, it does not count on a voter
// that a pending command may still power off. The planner would otherwise withhold the drill's own command, and the drill
// would blame the device.
func (d *WatchdogDrills) checkQuorumWithout(v core.View, name ids.Node) error {
	if !d.isReachableVoter(v, name) {
		return nil
	}
	q := d.Quorum(v)
	left := q.Reachable - 1
	if 2*left <= q.Voters {
		return control.Refused(string(reason.NoQuorum),
			fmt.Sprintf("without %s, only %d of %d voters would be reachable and the cluster would lose quorum", name, left, q.Voters),
			"restore the other voters first; to find them, run: picket status")
	}
	var atRisk []string
	for _, s := range v.Servers {
		if s.Name != name && d.isReachableVoter(v, s.Name) && v.State.HasPendingPowerOff(s.Name) {
			atRisk = append(atRisk, string(s.Name))
		}
	}
	if 2*(left-len(atRisk)) <= q.Voters {
		return control.Refused(string(reason.RefusedOpen),
			fmt.Sprintf("without %s, the cluster could lose quorum, because a pending power command may still take effect on %s",
				name, strings.Join(atRisk, " and ")),
			"repeat the drill after two minutes")
	}
	return nil
}

// isReachableVoter reports whether the named node is a voter that currently counts toward quorum.
func (d *WatchdogDrills) isReachableVoter(v core.View, name ids.Node) bool {
	for _, s := range v.Servers {
		if s.Name == name && s.Voter {
			return d.Stores(v, name) || name == d.Self()
		}
	}
	return false
}

// checkDrillAllowed returns an error if the named node has no watchdog, or if anything depends on the node.
func checkDrillAllowed(s state.State, name ids.Node) error {
	x := s.Node(name)
	if x != nil && x.Role == state.Member && !x.Up.IsZero() && !x.Left && !s.IsMarkedForFencing(name, x.Up.Boot) &&
		x.Watchdog == nil {
		return control.Refused(string(reason.WatchdogMissing),
			fmt.Sprintf("%s has no watchdog to test", name),
			"on "+string(name)+", run: picket doctor")
	}
	return checkNodeIdle(s, name)
}

// isOnlyNode reports whether name is the group's only node, in which case there can never be another replica.
func isOnlyNode(g *state.GroupConfig, name ids.Node) bool {
	return g != nil && len(g.Nodes) == 1 && g.Nodes[0] == name
}

// checkNodeIdle returns an error unless the named node can be reset without harm. The node must be an online
// member on standby that owns no group and does not hold the only in-sync replica of a group with other nodes.
// In addition, no fence may be open.
func checkNodeIdle(s state.State, name ids.Node) error {
	x := s.Node(name)
	refuse := func(code reason.Code, action, format string, a ...any) error {
		return control.Refused(string(code), fmt.Sprintf(format, a...), action)
	}
	switch {
	case x == nil:
		return cluster.RefusalError(reason.New(reason.RefusedUnknown, "what", "node", "name", string(name)))
	case x.Role == state.Witness:
		return refuse(reason.NodeWitness, "", "%s is a witness node, which runs no groups and is never fenced", name)
	case x.Up.IsZero() || x.Left:
		return refuse(reason.NodeNotUp, "start picket on "+string(name)+": systemctl start picket", "%s is not online", name)
	case s.IsMarkedForFencing(name, x.Up.Boot):
		return refuse(reason.RefusedFenced, "", "%s is being fenced", name)
	case !s.Drain.IsZero() && s.Drain.Node != name:
		return cluster.RefusalError(s.Drain.HeldReason())
	case !x.Standby:
		return refuse(reason.RefusedOpen, "picket node standby "+string(name), "%s must be in standby, because the drill resets it", name)
	}
	if owned := s.OwnedGroups(name, x.Up.Boot); len(owned) > 0 {
		return refuse(reason.RefusedOpen, "wait until the groups have moved; to check, run: picket status", "%s is still the active node for %s", name, strings.Join(ids.Strings(owned), ", "))
	}
	if g, last := plan.SoleInSyncReplica(&s, name); last != "" && !isOnlyNode(s.Config.Group(g), name) {
		return refuse(reason.RefusedOpen, fmt.Sprintf("wait for another replica to catch up while %s runs on %s; for details, run: picket why %[1]s", g, name),
			"%s has the only in-sync replica of %s", name, last)
	}
	for i := range s.Fences {
		if f := &s.Fences[i]; f.IsOpen() {
			return refuse(reason.RefusedOpen, "wait for it to finish; to check, run: picket fence history", "cannot start a drill while %s is being fenced", f.Target.Node)
		}
	}
	return nil
}

// handleDrillRequest starts a drill of this node's watchdog, and responds once the watchdog is armed and no
// longer being fed.
func (d *WatchdogDrills) handleDrillRequest(ctx context.Context, operator string, leader ids.Node) (control.Answer, error) {
	if d.Guard == nil {
		return control.Answer{}, control.Refused(string(reason.WatchdogMissing), "this daemon does not use a watchdog", "")
	}
	v, err := d.View(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	self := d.Self()
	if err := checkDrillAllowed(d.State(), self); err != nil {
		return control.Answer{}, err
	}
	refuse := func(code reason.Code, text, action string) (control.Answer, error) {
		return control.Answer{}, control.Refused(string(code), text, action)
	}
	for _, l := range v.Local {
		if l.Phase != resources.PhaseStopped {
			return refuse(reason.RefusedOpen, fmt.Sprintf("group %s has not stopped on %s", l.Name, self), "for details, run: picket status")
		}
	}
	if !d.Guard.drilling.CompareAndSwap(false, true) {
		return refuse(reason.RefusedOpen, "a watchdog drill on "+string(self)+" is already in progress", "wait for it to finish; to check, run: picket events")
	}
	d.Log.Warn("a watchdog test was requested; this machine is about to be reset", "code", reason.WatchdogDrill, "operator", operator, "leader", leader)
	begun, ended := d.startDrill()
	wait := time.NewTimer(drillStartTimeout)
	defer wait.Stop()
	select {
	case what := <-begun:
		return control.Answer{
			Text: fmt.Sprintf("%s on %s is armed and is no longer being fed, so it should reset the machine now. After %s has restarted, run 'picket fence devices', then 'picket node online %s'", what, self, self, self),
		}, nil
	case err := <-ended:
		if err == nil { // The drill ran and failed. That took three timeouts, so the caller is no longer waiting.
			err = errors.New("it has already ended")
		}
		return refuse(reason.WatchdogDrillVoid, "the drill did not start: "+err.Error(), "on "+string(self)+", run: picket doctor")
	case <-wait.C:
		return control.Answer{}, &control.Error{
			Class:  control.ClassUnknown,
			Text:   "the watchdog is not armed yet",
			Action: "the drill may still start; check picket events on " + string(self),
		}
	}
}

// startDrill starts the drill in the background. begun receives a description of the watchdog once it is armed,
// and ended receives the result when the drill is over.
func (d *WatchdogDrills) startDrill() (begun chan string, ended chan error) {
	begun, ended = make(chan string, 1), make(chan error, 1)
	d.Go("watchdog drill", func(ctx context.Context) error {
		err := d.Feeder.Drill(func() error { return d.Guard.runDrill(ctx, begun) })
		d.Guard.drilling.Store(false)
		if err != nil {
			d.Log.Error("the watchdog test was interrupted; the watchdog is disarmed again",
				"code", reason.WatchdogDrillVoid, "err", err)
		}
		ended <- err
		return nil
	})
	return begun, ended
}

// runDrill arms the watchdog, feeds it one last time, and then writes timestamps until the machine is reset. It
// must run in the watchdog loop, so that no resource can be started in the meantime. It returns only if the
// machine was not reset.
func (g *WatchdogGuard) runDrill(ctx context.Context, begun chan<- string) error {
	if err := g.Hold(true); err != nil {
		return err
	}
	s, err := newStampWriter(g.dir)
	if err != nil {
		return fmt.Errorf("cannot write the drill's timestamps: %w", err)
	}
	defer s.f.Close()
	h := g.watchdog.Device.Status()
	head := stampHeader{
		Boot:       g.boot,
		Device:     h.Candidate.Path,
		Identity:   h.Candidate.Identity,
		Timeout:    h.Timeout,
		Pretimeout: h.Pretimeout,
		Fed:        g.clock(),
		At:         time.Now().UnixMilli(),
	}
	if err := errors.Join(g.watchdog.Device.Feed(), s.writeHeader(head)); err != nil {
		return errors.Join(err, removeDrillStamps(g.dir))
	}
	g.report(reason.New(reason.WatchdogDrill, "node", string(g.self), "device", head.Device, "timeout", head.Timeout.String()))
	begun <- fmt.Sprintf("watchdog %s (%s, timeout %v)", head.Device, head.Identity, head.Timeout)
	t := time.NewTicker(drillStampInterval)
	defer t.Stop()
	for {
		at := g.clock()
		if at-head.Fed > drillMaxTimeouts*head.Timeout {
			break
		}
		if err := s.writeStamp(at); err != nil {
			return errors.Join(fmt.Errorf("cannot write the drill's timestamps: %w", err), removeDrillStamps(g.dir))
		}
		select {
		case <-t.C:
		case <-ctx.Done(): // The daemon is shutting down. The watchdog is disarmed after this function returns.
			return errors.Join(ctx.Err(), removeDrillStamps(g.dir))
		}
	}
	d := drillResult{Device: head.Device, Identity: head.Identity, Timeout: head.Timeout, At: head.At, Failed: true}
	g.report(reason.New(reason.WatchdogDrillFailed,
		"node", string(g.self),
		"device", head.Device,
		"limit", (drillMaxTimeouts * head.Timeout).String(),
	))
	g.setDrillResult(d)
	return errors.Join(writeDrillResult(g.dir, d), removeDrillStamps(g.dir))
}

func (g *WatchdogGuard) setDrillResult(d drillResult) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.drill = d
}

// LastDrillTime returns the wall-clock time of the last known drill in Unix milliseconds. It returns 0 if there
// is none, or if the receiver is nil.
func (g *WatchdogGuard) LastDrillTime() int64 {
	if g == nil {
		return 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.drill.At
}

// recoverDrillResult runs at startup. If a drill has left timestamps behind, it derives the result from them,
// stores and reports it, and removes the timestamps.
func (g *WatchdogGuard) recoverDrillResult() {
	d, found, why := drillResultFromStamps(g.dir, g.boot)
	switch {
	case found:
		if err := writeDrillResult(g.dir, d); err != nil {
			why = "cannot write the drill's result: " + err.Error()
			break
		}
		g.report(reason.New(reason.WatchdogDrilled,
			"node", string(g.self),
			"device", d.Device,
			"measured", d.Measured.Round(time.Millisecond).String(),
			"error", d.Error.Round(time.Millisecond).String(),
			"timeout", d.Timeout.String(),
		))
	case why == "":
		return
	}
	if why != "" {
		g.report(reason.New(reason.WatchdogDrillVoid, "node", string(g.self), "why", why))
	}
	_ = removeDrillStamps(g.dir) // If the removal fails, the next start tries again.
}
