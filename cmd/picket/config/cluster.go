package config

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
)

// Bounds on what one cluster file may hold.
const (
	MaxNodes     = state.MaxNodes
	MaxGroups    = 256
	MaxResources = 64 // of one group
	// MaxTotalResources is how many resources all groups together may have, and MaxConstraintRefs how many names stand in their policies:
	// what three machines carry while all groups start at once (docs/evidence/bench.md). The log takes more,
	// since older versions wrote it.
	MaxTotalResources = 1024
	MaxConstraintRefs = 16384
	MaxDevices        = 8 // fence devices of one node
	MaxLevel          = 8
)

// Cluster is what a cluster file says.
type Cluster struct {
	Config state.Config
	// Secrets are the passwords that the file holds inline (ipmitool -P, password:). They are not in Config, but
	// they are in Config.Source: Config must not leave this process while there are any. See Externalise.
	Secrets []Secret
	// Warnings are findings that do not refuse the file, FILE:LINE:COLUMN: text each.
	Warnings []string

	fileName      string              // of the file
	positions     map[string]position // by the keys of clusterReader.astNodes
	unsetTimeouts map[ids.Group]unsetTimeouts
}

// Secret is one inline password. It never prints.
type Secret struct {
	Node     ids.Node
	Device   string // state.FenceDevice.ID
	Password string
	// Line and Column are where the text begins that holds it.
	Line, Column int
	inline       device.InlineSecret
}

// String hides the password from %v and %s.
func (s Secret) String() string { return fmt.Sprintf("inline password of %s of %s", s.Device, s.Node) }

// GoString hides the password from %#v.
func (s Secret) GoString() string { return s.String() }

// LogValue hides the password from slog.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// MarshalText hides the password from encoders.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

var (
	topKeys = keySet{
		known:   []string{"cluster", "timing", "heartbeat", "single_node", "watchdog_evidence", "quarantine", "connectivity", "nodes", "groups", "alerts"},
		planned: []string{"port"},
		hints:   map[string]string{"watchdog": "a watchdog is a fencing method, so write 'fence: [{watchdog: {}}]' under the node"},
	}
	nodeKeys = keySet{
		known:   []string{"fence", "max_groups"},
		planned: []string{"role", "mode"},
		hints:   map[string]string{"watchdog": "write 'fence: [{watchdog: {}}]'", "ipmitool": "write 'fence: [{ipmitool: ...}]'"},
	}
)

// ParseCluster reads a cluster file. name is used in messages. On error it returns *Errors with
// everything found. It never panics, whatever data holds.
func ParseCluster(name string, data []byte) (Cluster, error) {
	return parseCluster(name, data, false)
}

// ParseStored reads a cluster file that is in force, or was: an older version may have taken more resources, and more
// names in policies, than are accepted now, and a secret header over plain http.
func ParseStored(name string, data []byte) (Cluster, error) {
	return parseCluster(name, data, true)
}

func parseCluster(name string, data []byte, stored bool) (Cluster, error) {
	r := readCluster(name, data, stored)
	if len(r.errs) > 0 {
		read := func(text string) *document { return readCluster(name, []byte(text), stored).document }
		r.explainLayoutErrors(clusterSchema, read)
		r.verifyCorrections(read)
		return Cluster{}, r.err()
	}
	out := Cluster{Config: r.cfg, Secrets: r.secrets, fileName: name, positions: r.collectPositions(), unsetTimeouts: r.unsetTimeouts}
	sortByPosition(r.warns)
	for _, w := range r.warns {
		out.Warnings = append(out.Warnings, w.Head())
	}
	return out, nil
}

// readCluster returns the reader of a file when it is done, with the configuration or the errors.
func readCluster(name string, data []byte, stored bool) *clusterReader {
	r := &clusterReader{
		document:          &document{file: name},
		astNodes:          map[string]ast.Node{},
		unsetTimeouts:     map[ids.Group]unsetTimeouts{},
		maxTotalResources: MaxTotalResources,
		maxConstraintRefs: MaxConstraintRefs,
		isStored:          stored,
	}
	if stored {
		r.maxTotalResources, r.maxConstraintRefs = MaxGroups*MaxResources, 3*MaxGroups*MaxGroups
	}
	text, root := r.parse(data, state.MaxConfigSource, func(text string) (any, error) {
		try := readCluster(name, []byte(text), stored)
		try.cfg.Source = ""
		return try.cfg, try.err()
	})
	if len(r.errs) > 0 {
		return r
	}
	r.readTopLevel(root)
	if len(r.errs) == 0 {
		r.applyExpiry()
	}
	if len(r.errs) == 0 {
		r.crossCheck()
		r.warnPasswordsInComments()
		r.warnInlineSecrets(root)
	}
	if len(r.errs) == 0 {
		r.checkStateMachineAccepts()
	}
	r.cfg.Source = text
	return r
}

// checkStateMachineAccepts runs the check that an apply has to pass, so that nothing is valid here and refused there.
func (r *clusterReader) checkStateMachineAccepts() {
	err := state.CheckConfig(&r.cfg)
	if err == nil {
		return
	}
	var at ast.Node
	longest := ""
	for _, key := range slices.Sorted(maps.Keys(r.astNodes)) {
		kind, name, _ := strings.Cut(key, "/")
		if (kind == "id" || kind == "node") && len(name) > len(longest) && strings.Contains(err.Error(), " "+name) {
			at, longest = r.astNodes[key], name
		}
	}
	r.fail(at, "", "%s", err)
}

// clusterReader gathers a state.Config from a document.
type clusterReader struct {
	*document
	cfg     state.Config
	secrets []Secret
	// astNodes are the nodes of the tree for later messages, by "node/NAME", "id/RESOURCE" and the like.
	astNodes map[string]ast.Node
	// timingASTNodes are the same for the values of timing and heartbeat, by key.
	timingASTNodes map[string]ast.Node
	// hasUnknownKey says that the resource has an unknown key. It may be a misspelt required one, so no missing key is
	// reported.
	hasUnknownKey bool
	// nodeRefs lists the nodes that groups name, in file order.
	nodeRefs []nodeRef
	// unsetTimeouts says which times the file leaves open.
	unsetTimeouts map[ids.Group]unsetTimeouts
	// totalResources counts the resources of all groups, named the groups that policies name. Both have a maximum.
	totalResources, constraintRefs, maxTotalResources, maxConstraintRefs int
	// isStored says that the file is in force, or was.
	isStored bool
}

type nodeRef struct {
	group ids.Group
	node  ids.Node
	at    ast.Node
}

func (r *clusterReader) readTopLevel(root ast.Node) {
	fields := r.readMapping(root, "the cluster configuration", "keys such as 'cluster: prod'")
	byName := map[string]field{}
	for _, f := range fields {
		if r.checkKey(f, "the cluster configuration", topKeys) {
			byName[f.name] = f
		}
	}
	for _, need := range []string{"cluster", "nodes"} {
		if _, ok := byName[need]; !ok && len(r.errs) == 0 {
			r.failAt(1, 1, map[string]string{"cluster": "add a line such as 'cluster: prod'",
				"nodes": "add a section such as 'nodes: {node1: {}, node2: {}}'"}[need], "the cluster configuration has no key '%s'", need)
		}
	}
	if f, ok := byName["cluster"]; ok {
		r.cfg.Cluster = r.readName(f, "the cluster's name", "a name such as prod")
	}
	if f, ok := byName["single_node"]; ok {
		if s, ok := r.readText(f, "single_node", "accepted"); ok && s != "accepted" {
			r.fail(f.val, "write 'single_node: accepted', or remove the line", "single_node is '%s', but the only valid value is accepted", clip(s))
		}
		r.cfg.SingleNode = true
	}
	if f, ok := byName["watchdog_evidence"]; ok {
		r.readWatchdogEvidence(f)
	}
	if f, ok := byName["connectivity"]; ok {
		r.readConnectivity(f)
	}
	if f, ok := byName["quarantine"]; ok {
		r.cfg.Quarantine = r.readQuarantine(f)
	}
	r.readTiming(byName)
	if f, ok := byName["nodes"]; ok {
		r.readNodes(f)
	}
	if f, ok := byName["groups"]; ok {
		r.readGroups(f)
	}
	if f, ok := byName["alerts"]; ok {
		r.readAlerts(f)
	}
}

func (r *clusterReader) readName(f field, subject, example string) string {
	s, ok := r.readText(f, subject, example)
	if !ok {
		return ""
	}
	if !r.checkName(f.valueOrKey(), "", subject, s) {
		return ""
	}
	return s
}

// rejectOutdentedKeys refuses keys of a node or group that stand beside its name and not below it.
func (r *clusterReader) rejectOutdentedKeys(fields []field, inner keySet) bool {
	name := ""
	for _, f := range fields {
		_, list := f.val.(*ast.SequenceNode)
		_, text := scalarText(f.val)
		if name != "" && slices.Contains(inner.known, f.name) && (list || text && !isNull(f.val)) {
			r.fail(f.key, "indent it and its contents so that it is under "+clip(name),
				"'%s' is indented like a name, but belongs under one", f.name)
			return true
		}
		name = f.name
	}
	return false
}

// checkNameKey checks a mapping key that is a name.
func (r *clusterReader) checkNameKey(f field, subject string) bool {
	if kind := guessKindFromKeys(f.val); kind != "" && !strings.HasPrefix(subject, kind) {
		r.fail(f.key, "indent it and its contents so that it is under '"+kind+"s:'",
			"%s has the keys of a %s", clip(f.name), kind)
		return false
	}
	return r.checkName(f.key, "", subject, f.name)
}

// timingKeys are the keys of `timing:` and `heartbeat:` and where their values go.
func timingKeys(t *state.Timing) (timing, heartbeat map[string]*time.Duration) {
	return map[string]*time.Duration{"renew": &t.Renew, "lease": &t.Lease, "stop_budget": &t.StopBudget,
			"restart_grace": &t.RestartGrace, "drain": &t.Drain, "raft_heartbeat": &t.RaftHeartbeat, "raft_election": &t.RaftElection,
			"raft_lease": &t.RaftLease, "disk_stall": &t.DiskStall, "grant_latency": &t.GrantLatency, "retry": &t.Retry,
			"watchdog": &t.Watchdog, "watchdog_margin": &t.WatchdogMargin},
		map[string]*time.Duration{"interval": &t.Interval, "warn": &t.Warn, "dead": &t.Dead, "initial_dead": &t.InitialDead}
}

func (r *clusterReader) readTiming(top map[string]field) {
	t, hasTiming := top["timing"]
	h, hasHeartbeat := top["heartbeat"]
	profile, fields := "default", []field(nil)
	at := map[string]ast.Node{}
	r.timingASTNodes = at
	errsBefore := len(r.errs)
	if hasTiming {
		at[""] = t.key
		if s, ok := scalarText(t.val); ok && !isNull(t.val) {
			profile, at["profile"] = s, t.val
		} else {
			fields = r.readMapping(t.valueOrKey(), "timing", "a profile ("+state.ProfileNames+"), or keys such as {profile: fast, drain: 2s}")
		}
		for _, f := range fields {
			if f.name == "profile" {
				profile, _ = r.readText(f, "the timing profile", state.ProfileNames)
				at["profile"] = f.valueOrKey()
			}
		}
	}
	base, err := state.Profile(profile)
	if err != nil {
		r.failMisspelled(at["profile"], "value", profile, state.Profiles, "", "unknown timing profile '%s': use %s", clip(profile), state.ProfileNames)
		base, _ = state.Profile("default")
	}
	r.cfg.Timing = base
	tk, hk := timingKeys(&r.cfg.Timing)
	r.readDurations(fields, "timing", tk, at)
	if hasHeartbeat {
		at["heartbeat"] = h.key
		r.readDurations(r.readMapping(h.val, "heartbeat", "keys such as {interval: 200ms, dead: 1s}"), "heartbeat", hk, at)
	}
	if r.cfg.Timing != base {
		r.cfg.Timing.Profile = "custom"
	}
	if len(r.errs) > errsBefore {
		return
	}
	if err := state.CheckTiming(r.cfg.Timing); err != nil {
		r.fail(findValueInMessage(err.Error(), at), "change one of the two values, or replace your custom values with a profile such as 'timing: fast'", "%s", err)
	}
}

// readDurations reads the keys of m from fields and notes their places in at.
func (r *clusterReader) readDurations(fields []field, subject string, m map[string]*time.Duration, at map[string]ast.Node) {
	names := []string{"profile"}
	if subject == "heartbeat" {
		names = nil
	}
	var rest []string
	for n := range m {
		rest = append(rest, n)
	}
	sort.Strings(rest)
	for _, f := range fields {
		if !r.checkKey(f, subject, keySet{known: append(names, rest...)}) || f.name == "profile" {
			continue
		}
		lo := time.Millisecond
		if f.name == "drain" {
			lo = 0
		}
		if f.name == "watchdog" {
			*m[f.name] = r.readWatchdogSeconds(f, "timing watchdog", *m[f.name])
		} else {
			*m[f.name] = r.readDuration(f, subject+" "+f.name, *m[f.name], lo, time.Hour)
		}
		at[f.name] = f.valueOrKey()
	}
}

// findValueInMessage is the place to show for an inequality that does not hold: a value that the message names and the file
// gives, or else the section.
func findValueInMessage(msg string, at map[string]ast.Node) ast.Node {
	spaced := strings.ReplaceAll(msg, "_", " ")
	var names []string
	for n := range at {
		if n != "" && n != "profile" && n != "heartbeat" {
			names = append(names, n)
		}
	}
	sort.Slice(names, func(i, j int) bool {
		return len(names[i]) > len(names[j]) || len(names[i]) == len(names[j]) && names[i] < names[j]
	})
	for _, n := range names {
		if strings.Contains(spaced, strings.ReplaceAll(n, "_", " ")) {
			return at[n]
		}
	}
	for _, n := range append(names, "heartbeat", "") {
		if at[n] != nil {
			return at[n]
		}
	}
	return nil
}

func (r *clusterReader) readNodes(f field) {
	const example = "one key per node, such as 'node1: {fence: [...]}'"
	var fields []field
	if isTextOrTextList(f.val) { // names alone: of nodes that have nothing
		for _, w := range r.readNames(f.val, "nodes", example, "a node's name") {
			fields = append(fields, field{name: w.text, key: w.at})
		}
	} else {
		fields = r.readMapping(f.val, "nodes", example)
	}
	if len(fields) == 0 && len(r.errs) == 0 {
		r.fail(f.key, "list every node that can run a group", "'nodes' is empty")
	}
	if len(fields) > MaxNodes {
		r.fail(f.key, "", "'nodes' lists %d nodes, but the maximum is %d", len(fields), MaxNodes)
		return
	}
	if r.rejectOutdentedKeys(fields, nodeKeys) {
		return
	}
	for _, n := range fields {
		if !r.checkNameKey(n, "node name") {
			continue
		}
		node := state.NodeConfig{Name: ids.Node(n.name)}
		r.astNodes["node/"+n.name] = n.key
		subject := "node " + n.name
		for _, k := range r.readMapping(n.val, subject, "{} or a mapping such as {max_groups: 2}") {
			switch {
			case !r.checkKey(k, subject, nodeKeys):
			case k.name == "fence":
				node.Fence, node.Watchdog = r.readFenceList(node.Name, k)
			case k.name == "max_groups":
				node.MaxGroups = r.readInt(k, "max_groups of "+subject, 1, MaxGroups)
			}
		}
		r.cfg.Nodes = append(r.cfg.Nodes, node)
	}
	sort.Slice(r.cfg.Nodes, func(i, j int) bool { return r.cfg.Nodes[i].Name < r.cfg.Nodes[j].Name })
}

// readQuarantine reads "3 in 1h", or off.
func (r *clusterReader) readQuarantine(f field) *state.Limit {
	const form = "'3 in 1h' (a number of fences within a period), or off"
	s, ok := r.readText(f, "quarantine", form)
	if !ok {
		return nil
	}
	if s == "off" {
		return &state.Limit{}
	}
	n, d, ok := parseRateLimit(s)
	if !ok || n < 1 || n > state.MaxQuarantineCount || d < time.Minute || d > 30*24*time.Hour {
		r.fail(f.val, "write "+form, "quarantine is '%s', but must be 1 to %d fences within 1m to 720h", clip(s), state.MaxQuarantineCount)
		return nil
	}
	return &state.Limit{Count: n, Window: d}
}

type position struct{ line, column int }

// AtResource is the place of a resource in the file, for a finding about it; without line and column where it is not
// known.
func (c Cluster) AtResource(r ids.Resource) Diag { return c.diagAt("id/" + string(r)) }

// AtFence is the place of a fence device of a node.
func (c Cluster) AtFence(n ids.Node, device string) Diag {
	return c.diagAt("fence/" + string(n) + "/" + device)
}

// AtWatchdog is the place of the watchdog of a node.
func (c Cluster) AtWatchdog(n ids.Node) Diag { return c.diagAt("watchdog/" + string(n)) }

func (c Cluster) diagAt(key string) Diag {
	s := c.positions[key]
	return Diag{File: c.fileName, Line: s.line, Column: s.column}
}

func (r *clusterReader) collectPositions() map[string]position {
	out := make(map[string]position, len(r.astNodes))
	for k, n := range r.astNodes {
		line, column := positionOf(n)
		out[k] = position{line, column}
	}
	return out
}
