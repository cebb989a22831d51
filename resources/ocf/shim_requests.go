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

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	metaPrefix = "OCF_RESKEY_CRM_meta_"
	// codeNoSuchObject is the exit code of Pacemaker's tools for what is not there.
	codeNoSuchObject = 105
	// A number that monitors keep changing is written maxChangesPerWindow times in a dampingWindow.
	maxChangesPerWindow, dampingWindow = 2, time.Minute
	// bestEffortWriteTimeout is how long the log is waited for while a copy is taken down.
	bestEffortWriteTimeout = 2 * time.Second
)

// shimState is what the stand-ins of Pacemaker's tools remember.
type shimState struct {
	// tearingDown is set while the copy is demoted or stopped, and logUnavailable once the log has not answered then.
	tearingDown, logUnavailable atomic.Bool

	mu                 sync.Mutex
	inRecurringMonitor bool
	damped             map[attributeKey]dampedValue // since the window began
	windowStart        time.Time
}

// attributeKey names an attribute.
type attributeKey struct {
	node    ids.Node
	name    string
	forever bool
}

// dampedValue is the newest value of an attribute that keeps changing.
type dampedValue struct {
	value   string
	changes int
}

// cloneEnvironment tells an agent of its copies (Pacemaker Administration, "Clone Resource Agent Requirements"), and its
// tools where to ask.
func (a *Agent) cloneEnvironment() (env []string) {
	if a.opt.Copies == "" {
		return nil
	}
	nodes, number := 2, 0 // for a look that knows no cluster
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

// Answer answers shim.sh, which has read the options of the tools for attributes.
func (a *Agent) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	if a.opt.Cluster == nil || from != "" || len(args) == 0 {
		return "", 0, fmt.Errorf("%s accepts requests only from its agent's helper programs", a.Describe())
	}
	b := a.clusterView()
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
			return "corosync", 0, nil // SAPHana chooses by this how to read crm_node, whose answers have Corosync's form
		}
		return "", codeNoSuchObject, nil
	}
	hasOption := func(options ...string) bool {
		return slices.ContainsFunc(args[1:], func(s string) bool { return slices.Contains(options, s) })
	}
	switch {
	case args[0] == "crm_node" && hasOption("-i", "--cluster-id"):
		id, err := a.ownNodeID(ctx, b)
		return id + "\n", 0, err
	case args[0] == "crm_node":
		return b.crmNodeOutput(hasOption), 0, nil
	case args[0] == "crm_mon":
		return b.crmMonXML(), 0, nil
	case args[0] == "cibadmin" && hasOption("-Q", "--query"):
		return b.cibQueryXML(args[len(args)-1]), 0, nil
	case args[0] == "crm_resource" && hasOption("-W", "--locate"):
		return b.locateOutput(), 0, nil
	case args[0] == "crm_resource" && hasOption("-B", "--ban"): // pgsql, of a copy that is ahead of the next primary
		banned := "-INFINITY"
		return "", 0, a.setAttribute(ctx, attributeKey{b.Self, scorePrefix + b.instance, false}, &banned)
	}
	return "", 0, errors.New(args[0] + ": picket decides where resources run; use the picket command instead")
}

// ownNodeID returns this node's ID, and records it in the log and in a file. The file serves a restarted daemon that has not
// read the log. If a write fails, the next call tries again.
func (a *Agent) ownNodeID(ctx context.Context, b clusterView) (string, error) {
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

// setAttribute writes an attribute, or deletes it for nil. A node whose score the owner's agent takes away leaves the set first:
// next the agent lets writes go on without it.
func (a *Agent) setAttribute(ctx context.Context, k attributeKey, value *string) error {
	t, b := &a.shimState, a.clusterView()
	old, had := b.attribute(k.node, k.name, k.forever)
	if t.tearingDown.Load() {
		// A node without a majority has to get its primary down, and agents try for ever.
		if !t.logUnavailable.Load() {
			ctx, cancel := context.WithTimeout(ctx, bestEffortWriteTimeout)
			defer cancel()
			t.logUnavailable.Store(a.opt.Cluster.SetAttribute(ctx, k.node, k.name, k.forever, value) != nil)
		}
		return nil
	}
	if t.dampWrite(k, old, value) {
		return nil
	}
	revokesScore := k.name == scorePrefix+b.instance && (value == nil || parseScore(*value) <= 0)
	// An Include that has ended in an error may still be on its way.
	mayBeInSync := b.Node(k.node).Complete || had && parseScore(old) > 0
	if revokesScore && mayBeInSync && b.Owner == b.Self && k.node != b.Self && b.Node(k.node).Name != "" {
		if err := a.opt.Cluster.Exclude(ctx, k.node, noScoreReason, 0); err != nil {
			return err
		}
	}
	return a.opt.Cluster.SetAttribute(ctx, k.node, k.name, k.forever, value)
}

// setRecurringMonitor says whether a recurring monitor beside a primary is under way. A window does not end within one: PAF waits
// until it reads what it has set.
func (t *shimState) setRecurringMonitor(active bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.inRecurringMonitor = active; time.Since(t.windowStart) > dampingWindow {
		t.damped, t.windowStart = map[attributeKey]dampedValue{}, time.Now()
	}
}

// dampWrite reports whether a value is kept here in the place of the log: a lag or a time, which changes at every monitor.
// Only a number above 0 that follows another is, so it decides nothing about the set.
func (t *shimState) dampWrite(k attributeKey, old string, value *string) bool {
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

// latestValue is the value that was kept from the log, or else that of the log.
func (t *shimState) latestValue(k attributeKey, logged string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.damped[k]; n.value != "" && t.inRecurringMonitor && parseScore(logged) > 0 {
		return n.value
	}
	return logged
}

func (b clusterView) crmNodeOutput(hasOption func(...string) bool) string {
	var list, members []string
	for _, p := range b.Nodes {
		membership := "lost"
		if b.isOnline(p) {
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

// roleName is Pacemaker's word for the role of a copy that runs.
func (b clusterView) roleName(n ids.Node) string {
	switch primary, _ := b.primary(); {
	case b.Config.Copies == state.Cloned:
		return "Started"
	case n == primary:
		return "Promoted"
	}
	return "Unpromoted"
}

// crmMonXML is the XML of crm_mon. Agents search it with grep, so lines and the order of attributes count.
func (b clusterView) crmMonXML() string {
	var s strings.Builder
	s.WriteString("<pacemaker-result>\n<nodes>\n")
	for _, p := range b.Nodes {
		fmt.Fprintf(&s, `<node name="%s" id="%d" online="%t" standby="false" unclean="false" type="member"/>`+"\n",
			p.Name, b.nodeID(p.Name), b.isOnline(p))
	}
	s.WriteString("</nodes>\n<resources>\n")
	for _, p := range b.Nodes { // a primary whose daemon is away is one still
		if role := b.roleName(p.Name); role == "Promoted" || slices.Contains(b.activeNodes(), p.Name) {
			fmt.Fprintf(&s, `<resource id="%s" resource_agent="%s" role="%s" active="true" orphaned="false" managed="true" failed="false">`+
				"\n"+`<node name="%s"/>`+"\n</resource>\n", b.instance, b.Config.ID, role, p.Name)
		}
	}
	return s.String() + "</resources>\n</pacemaker-result>\n"
}

func (b clusterView) locateOutput() (lines string) {
	for _, n := range b.activeNodes() {
		lines += fmt.Sprintf("resource %s is running on: %s %s\n", b.instance, n, b.roleName(n))
	}
	return lines
}

// cibQueryXML answers the one XPath that agents ask: for the attributes of a name on the nodes that are online.
func (b clusterView) cibQueryXML(xpath string) string {
	pairs := ""
	for _, a := range b.Attributes {
		if b.Node(a.Node).Up && strings.HasSuffix(xpath, "nvpair[@name='"+a.Name+"']") {
			pairs += fmt.Sprintf(`<nvpair name="%s" value="%s"/>`+"\n", html.EscapeString(a.Name), html.EscapeString(a.Value))
		}
	}
	return "<cib>\n" + pairs + "</cib>\n"
}
