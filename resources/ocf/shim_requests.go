package ocf

import (
	"context"
	"errors"
	"fmt"
	"html"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/atomicfile"
)

const (
	metaPrefix = "OCF_RESKEY_CRM_meta_"
	// codeNoSuchObject is the exit code with which Pacemaker's tools report that something does not exist.
	codeNoSuchObject = 105
	// A number that recurring monitors keep changing is written to the Raft log at most maxChangesPerWindow
	// times per dampingWindow.
	maxChangesPerWindow, dampingWindow = 2, time.Minute
	// bestEffortWriteTimeout bounds the wait for a write to the Raft log that is allowed to fail, such as one
	// during a demotion or a stop.
	bestEffortWriteTimeout = 2 * time.Second
)

// shimState is the state that an Agent keeps between requests from the shims.
type shimState struct {
	// tearingDown is set while the replica is being demoted or stopped. logUnavailable is set once a write to
	// the Raft log has failed during that time.
	tearingDown, logUnavailable atomic.Bool

	mu                 sync.Mutex
	inRecurringMonitor bool
	damped             map[attributeKey]dampedValue // attributes that have changed since windowStart
	windowStart        time.Time
}

// attributeKey identifies an attribute. An empty node means a cluster-wide attribute.
type attributeKey struct {
	node    ids.Node
	name    string
	forever bool
}

// dampedValue tracks a numeric attribute that keeps changing. The value is the latest one that was withheld
// from the Raft log, or "" if there is none.
type dampedValue struct {
	value   string
	changes int
}

// cloneEnvironment returns the variables that describe a cloned or promotable resource to its agent (Pacemaker
// Administration, "Clone Resource Agent Requirements"), and the command through which the shims reach the
// daemon.
func (a *Agent) cloneEnvironment() (env []string) {
	if a.opt.Copies == "" {
		return nil
	}
	nodes, number := 2, 0 // defaults for a probe without a Cluster
	if a.opt.Cluster != nil {
		b, command := a.clusterView(), ""
		nodes, number = len(b.Nodes), b.cloneNumber(b.Self)
		for _, word := range a.opt.Cluster.Command() {
			command += " '" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		env = append(env, "PICKET_ASK="+command)
	}
	meta := fmt.Sprintf("clone=%d clone_max=%d clone_node_max=1 globally_unique=false notify=%t", number, nodes, a.opt.Copies == state.Promoted)
	if a.opt.Copies == state.Promoted {
		meta += " promotable=true promoted_max=1 promoted_node_max=1 master_max=1 master_node_max=1"
	}
	for m := range strings.FieldsSeq(meta) {
		env = append(env, metaPrefix+m)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return append(env, a.notifyEnv...)
}

// Answer implements [resources.Answerer] for requests from shim.sh. For the attribute tools, the script has
// already parsed the options, and args holds the operation (get, set or delete), node, name, lifetime and
// value, or else get-all and a name. For any other tool, args is the tool's command line.
func (a *Agent) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	if a.opt.Cluster == nil || from != "" || len(args) == 0 {
		return "", 0, fmt.Errorf("%s accepts requests only from its agent's helper programs", a.Describe())
	}
	b := a.clusterView()
	if len(args) == 2 && args[0] == "get-all" {
		lines, code := a.queryAllNodes(b, args[1])
		return lines, code, nil
	}
	if len(args) == 5 && slices.Contains([]string{"get", "set", "delete"}, args[0]) {
		k := attributeKey{ids.Node(strings.ToLower(args[1])), args[2], args[3] == "forever"}
		switch args[0] {
		case "set":
			return "", 0, a.setAttribute(ctx, k, &args[4])
		case "delete":
			return "", 0, a.setAttribute(ctx, k, nil)
		}
		if value, ok := b.attribute(k.node, k.name, k.forever); ok {
			return a.shimState.latestValue(k, value), 0, nil
		}
		if k == (attributeKey{name: "cluster-infrastructure", forever: true}) {
			// SAPHana uses this property to decide how to parse the output of crm_node, which has Corosync's
			// format.
			return "corosync", 0, nil
		}
		return "", codeNoSuchObject, nil
	}
	hasOption := func(options ...string) bool {
		return slices.ContainsFunc(args[1:], func(s string) bool { return slices.Contains(options, s) })
	}
	switch {
	case args[0] == "crm_node" && hasOption("-i", "--cluster-id"):
		id, err := a.ensureOwnNodeID(ctx, b)
		return id + "\n", 0, err
	case args[0] == "crm_node":
		return b.crmNodeOutput(hasOption), 0, nil
	case args[0] == "crm_mon":
		return b.crmMonXML(), 0, nil
	case args[0] == "cibadmin" && hasOption("-Q", "--query"):
		return b.cibQueryXML(args[len(args)-1]), 0, nil
	case args[0] == "crm_resource" && hasOption("-W", "--locate"):
		return b.crmResourceLocateOutput(), 0, nil
	case args[0] == "crm_resource" && hasOption("-B", "--ban"): // pgsql bans a replica that is ahead of the next primary.
		banned := "-INFINITY"
		return "", 0, a.setAttribute(ctx, attributeKey{b.Self, scorePrefix + b.instance, false}, &banned)
	}
	return "", 0, errors.New(args[0] + ": picket decides where resources run; use the picket command instead")
}

// queryAllNodes returns the output and the exit code of "attrd_updater --query --all". It omits unreachable nodes, because agents count
// the lines as votes, and the value of such a node may be outdated.
func (a *Agent) queryAllNodes(b clusterView, name string) (lines string, code int) {
	for _, p := range b.Nodes {
		value, exists := b.attribute(p.Name, name, false)
		if exists && (p.Up || p.Name == b.Self) {
			value = a.shimState.latestValue(attributeKey{node: p.Name, name: name}, value)
			lines += `name="` + name + `" host="` + string(p.Name) + `" value="` + value + "\"\n"
		}
	}
	if lines == "" {
		return "", codeNoSuchObject
	}
	return lines, 0
}

// ensureOwnNodeID returns this node's ID, and records it both in the Raft log and in a file. The file serves a
// restarted daemon that has not read the log yet. If a write fails, the next call tries again.
func (a *Agent) ensureOwnNodeID(ctx context.Context, b clusterView) (string, error) {
	k := attributeKey{b.Self, nodeIDPrefix + b.instance, true}
	file := filepath.Join(a.opt.Places.Tmp, k.name)
	saved, err := os.ReadFile(file)
	if b.Node(b.Self).Name == "" {
		return string(saved), err
	}
	id := strconv.Itoa(b.nodeID(b.Self))
	if string(saved) != id {
		_ = atomicfile.WriteUnsynced(file, []byte(id), 0o644)
	}
	if _, recorded := b.attribute(k.node, k.name, k.forever); !recorded {
		ctx, cancel := context.WithTimeout(ctx, bestEffortWriteTimeout)
		defer cancel()
		_ = a.setAttribute(ctx, k, &id)
	}
	return id, nil
}

// setAttribute writes an attribute to the Raft log, or deletes it if value is nil. If the owner's agent revokes
// the score of another node, setAttribute first removes that node from the in-sync set, because the agent will
// next let writes proceed without it.
func (a *Agent) setAttribute(ctx context.Context, k attributeKey, value *string) error {
	t, b := &a.shimState, a.clusterView()
	old, had := b.attribute(k.node, k.name, k.forever)
	if t.tearingDown.Load() {
		// A node without quorum must still be able to take its primary down, and agents retry a failed write
		// indefinitely, so report success.
		if !t.logUnavailable.Load() {
			ctx, cancel := context.WithTimeout(ctx, bestEffortWriteTimeout)
			defer cancel()
			t.logUnavailable.Store(a.opt.Cluster.SetAttribute(ctx, k.node, k.name, k.forever, value) != nil)
		}
		return nil
	}
	if t.tryWithholdWrite(k, old, value) {
		return nil
	}
	revokesScore := k.name == scorePrefix+b.instance && (value == nil || parseScore(*value) <= 0)
	// A node with a positive score may have an Include in flight, which can still commit even though it
	// returned an error.
	mayBeInSync := b.Node(k.node).Complete || had && parseScore(old) > 0
	if revokesScore && mayBeInSync && b.Owner == b.Self && k.node != b.Self && b.Node(k.node).Name != "" {
		if err := a.opt.Cluster.Exclude(ctx, k.node, noScoreReason, 0); err != nil {
			return err
		}
	}
	return a.opt.Cluster.SetAttribute(ctx, k.node, k.name, k.forever, value)
}

// setRecurringMonitor records whether a recurring monitor is in progress while the cluster has a primary. A new
// damping window starts only here and never during a monitor, because PAF waits until it reads back the value
// that it has set.
func (t *shimState) setRecurringMonitor(active bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.inRecurringMonitor = active; time.Since(t.windowStart) > dampingWindow {
		t.damped, t.windowStart = map[attributeKey]dampedValue{}, time.Now()
	}
}

// tryWithholdWrite reports whether a new value should be kept in memory instead of being written to the Raft log, and
// keeps it if so. This is meant for values such as a lag or a timestamp, which change at every monitor. Only a
// change from one positive number to another is damped, so damping never affects the in-sync set.
func (t *shimState) tryWithholdWrite(k attributeKey, old string, value *string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if value == nil || *value == old || !t.inRecurringMonitor || parseScore(old) <= 0 || parseScore(*value) <= 0 {
		if n, ok := t.damped[k]; ok {
			t.damped[k] = dampedValue{changes: n.changes}
		}
		return false
	}
	n := dampedValue{changes: t.damped[k].changes + 1}
	if n.changes > maxChangesPerWindow {
		n.value = *value
	}
	t.damped[k] = n
	return n.value != ""
}

// latestValue returns the value that tryWithholdWrite has withheld for k, or the logged value if there is none.
func (t *shimState) latestValue(k attributeKey, logged string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.damped[k]; n.value != "" && t.inRecurringMonitor && parseScore(logged) > 0 {
		return n.value
	}
	return logged
}

// crmNodeOutput returns what crm_node prints for the options that hasOption reports.
func (b clusterView) crmNodeOutput(hasOption func(...string) bool) string {
	var list, members []string
	for _, p := range b.Nodes {
		membership := "lost"
		if b.appearsOnlineToAgents(p) {
			membership, members = "member", append(members, string(p.Name))
		}
		list = append(list, fmt.Sprintf("%d %s %s\n", b.nodeID(p.Name), p.Name, membership))
	}
	switch {
	case hasOption("-p", "--partition"):
		return strings.Join(members, " ") + "\n"
	case hasOption("-l", "--list"):
		return strings.Join(list, "")
	case hasOption("-q", "--quorum"):
		return "1\n"
	}
	return fmt.Sprintln(b.Self)
}

// roleName returns Pacemaker's name for the role of the running replica on node n.
func (b clusterView) roleName(n ids.Node) string {
	switch primary, _ := b.primary(); {
	case b.Config.Copies == state.Cloned:
		return "Started"
	case n == primary:
		return "Promoted"
	}
	return "Unpromoted"
}

// crmMonXML returns the XML output of crm_mon. Agents search it with grep, so the line breaks and the order of
// attributes matter.
func (b clusterView) crmMonXML() string {
	var s strings.Builder
	s.WriteString("<pacemaker-result>\n<nodes>\n")
	for _, p := range b.Nodes {
		fmt.Fprintf(&s, `<node name="%s" id="%d" online="%t" standby="false" unclean="false" type="member"/>`+"\n",
			p.Name, b.nodeID(p.Name), b.appearsOnlineToAgents(p))
	}
	s.WriteString("</nodes>\n<resources>\n")
	for _, p := range b.Nodes { // A primary is listed even if its daemon is unreachable.
		if role := b.roleName(p.Name); role == "Promoted" || slices.Contains(b.reachableReplicaNodes(), p.Name) {
			fmt.Fprintf(&s, `<resource id="%s" resource_agent="%s" role="%s" active="true" orphaned="false" managed="true" failed="false">`+
				"\n"+`<node name="%s"/>`+"\n</resource>\n", b.instance, b.Config.ID, role, p.Name)
		}
	}
	return s.String() + "</resources>\n</pacemaker-result>\n"
}

// crmResourceLocateOutput returns what "crm_resource --locate" prints.
func (b clusterView) crmResourceLocateOutput() (lines string) {
	for _, n := range b.reachableReplicaNodes() {
		lines += fmt.Sprintf("resource %s is running on: %s %s\n", b.instance, n, b.roleName(n))
	}
	return lines
}

// cibQueryXML answers the only XPath query that agents send to cibadmin, which selects the attributes with a
// given name on all online nodes.
func (b clusterView) cibQueryXML(xpath string) string {
	pairs := ""
	for _, a := range b.Attributes {
		if b.Node(a.Node).Up && strings.HasSuffix(xpath, "nvpair[@name='"+a.Name+"']") {
			pairs += fmt.Sprintf(`<nvpair name="%s" value="%s"/>`+"\n", html.EscapeString(a.Name), html.EscapeString(a.Value))
		}
	}
	return "<cib>\n" + pairs + "</cib>\n"
}
