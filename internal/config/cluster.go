package config

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/internal/redact"
)

// Limits on the size of a cluster configuration.
const (
	MaxNodes     = state.MaxNodes
	MaxGroups    = 256
	MaxResources = 64 // per group
	// MaxTotalResources is the maximum number of resources in all groups together, and MaxConstraintRefs is the
	// maximum number of group names in all constraints together. They reflect the load that three machines can
	// handle when all groups start at once (docs/benchmarks.md). The Raft log accepts more, because older
	// versions wrote larger configurations.
	MaxTotalResources = 1024
	MaxConstraintRefs = 16384
	MaxDevices        = 8 // fence devices per node
	MaxLevel          = 8
)

// Cluster is a parsed cluster configuration.
type Cluster struct {
	// Config is the configuration in the form that the Raft log stores.
	Config state.Config
	// Secrets are the passwords written inline in the file (ipmitool -P, or a "password" key). The parsed
	// fields of Config omit them, but Config.Source contains them, so Config must not leave this process while
	// Secrets is not empty. See [ExternalizePasswords].
	Secrets []Secret
	// Warnings are the findings that do not make the file invalid, each in the form "FILE:LINE:COLUMN: text".
	Warnings []string
	// Unsafe holds the findings for which a stored configuration would be refused as a new file.
	Unsafe []Diag
	// GroupsOmitted is true if "groups" is missing or has no value, which also happens if a file is cut off. It is
	// false for "groups: {}".
	GroupsOmitted bool

	fileName      string
	positions     map[string]position // keyed like clusterReader.nodeAt
	unsetTimeouts map[ids.Group]unsetTimeouts
	declarations  map[ids.Resource]declarations
}

// Secret is a password written inline in a cluster configuration. Its formatting, logging and encoding methods
// omit the password.
type Secret struct {
	Node     ids.Node
	Device   string // a state.FenceDevice.ID
	Password string
	// Line and Column give the start of the YAML value that contains the password.
	Line, Column int
	inline       device.InlineSecret
}

// String describes the secret without the password, for the %v and %s verbs.
func (s Secret) String() string { return fmt.Sprintf("inline password of %s of %s", s.Device, s.Node) }

// GoString describes the secret without the password, for the %#v verb.
func (s Secret) GoString() string { return s.String() }

// LogValue describes the secret without the password, for package slog.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// MarshalText describes the secret without the password, for encoders.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

var (
	topKeyAdvice = keySet{
		planned: []string{"port"},
		hints:   map[string]string{"watchdog": "a watchdog is a fencing method, so write 'fence: [{watchdog: {}}]' under the node"},
	}
	nodeKeyAdvice = keySet{
		planned: []string{"role", "mode"},
		hints:   map[string]string{"watchdog": "write 'fence: [{watchdog: {}}]'", "ipmitool": "write 'fence: [{ipmitool: ...}]'"},
	}
)

// ParseCluster parses a cluster configuration. name identifies the file in messages. If the file is invalid,
// the error is an [*Errors] with all findings. ParseCluster does not panic on any input.
func ParseCluster(name string, data []byte) (Cluster, error) {
	return parseCluster(name, data, false, nil)
}

// ParseClusterUpdate is like [ParseCluster], but for a file that replaces the given stored revisions. A line that
// looks like part of a template causes only a warning if one of them has the same line, because older versions
// accepted such lines.
func ParseClusterUpdate(name string, data []byte, revisions ...string) (Cluster, error) {
	c, err := ParseCluster(name, data)
	if IsTemplateError(err) || err != nil && slices.Contains(revisions, string(data)) {
		return parseCluster(name, data, false, lineSet(revisions...))
	}
	return c, err
}

// ParseStoredCluster is like [ParseCluster], but for a configuration that is or was active in the cluster. It also
// accepts what older versions allowed: unsafe settings, more resources, more group names in constraints, and
// values that look like part of a template.
func ParseStoredCluster(name string, data []byte) (Cluster, error) {
	return parseCluster(name, data, true, nil)
}

func parseCluster(name string, data []byte, stored bool, storedLines map[string]bool) (Cluster, error) {
	r := readCluster(document{file: name, wasInUse: stored, storedLines: storedLines}, data)
	if len(r.errs) > 0 && r.isStored() {
		lenient := readCluster(document{file: name, wasInUse: stored, storedLines: storedLines, isLenient: true}, data)
		if len(lenient.errs) == 0 {
			r = lenient
		}
	}
	if len(r.errs) > 0 {
		r.maskQuotedSecrets(r.errs)
		return Cluster{}, r.err()
	}
	r.maskQuotedSecrets(r.unsafes)
	r.maskQuotedSecrets(r.warns)
	sortByPosition(r.unsafes)
	if len(r.unsafes) > 0 && !stored {
		return Cluster{}, &Errors{Diags: r.unsafes}
	}
	out := Cluster{Config: r.cfg, Secrets: r.secrets, Unsafe: r.unsafes, fileName: name, positions: r.collectPositions(), unsetTimeouts: r.unsetTimeouts}
	out.GroupsOmitted, out.declarations = !r.hasGroupsValue, r.declarations
	sortByPosition(r.warns)
	for _, w := range r.warns {
		out.Warnings = append(out.Warnings, w.OneLine())
	}
	return out, nil
}

// readCluster reads a whole file and returns the reader, which holds the configuration or the errors.
func readCluster(d document, data []byte) *clusterReader {
	d.names, d.vocabulary = redact.Names{}, allKeys
	r := &clusterReader{
		document:          &d,
		nodeAt:            map[string]*yaml.Node{},
		unsetTimeouts:     map[ids.Group]unsetTimeouts{},
		declarations:      map[ids.Resource]declarations{},
		maxTotalResources: MaxTotalResources,
		maxConstraintRefs: MaxConstraintRefs,
	}
	if d.wasInUse {
		r.maxTotalResources, r.maxConstraintRefs = MaxGroups*MaxResources, 3*MaxGroups*MaxGroups
	}
	text, root := r.parse(data, state.MaxConfigSource)
	if len(r.errs) > 0 {
		return r
	}
	r.readTopLevel(root)
	if len(r.errs) == 0 {
		r.rejectUnwatchedInterfaces()
		r.applyExpiryProof()
		r.checkDiskEntries()
		r.rejectUnsafeKeep()
	}
	if len(r.errs) == 0 {
		r.crossCheck()
		r.refuseInlineSecrets(root)
	}
	if len(r.errs) == 0 {
		r.checkStateMachineAccepts()
	}
	r.cfg.Source = text
	return r
}

// checkStateMachineAccepts runs the validation that the state machine performs on apply, so that a file cannot
// be valid here and rejected there. An error is positioned at the longest resource or node name that its text
// mentions.
func (r *clusterReader) checkStateMachineAccepts() {
	err := state.CheckConfig(&r.cfg)
	if err == nil {
		return
	}
	var at *yaml.Node
	longest := ""
	for _, key := range slices.Sorted(maps.Keys(r.nodeAt)) {
		kind, name, _ := strings.Cut(key, "/")
		if (kind == "id" || kind == "node") && len(name) > len(longest) && strings.Contains(err.Error(), " "+name) {
			at, longest = r.nodeAt[key], name
		}
	}
	r.fail(at, "", "%s", err)
}

// clusterReader builds a state.Config from a document.
type clusterReader struct {
	*document
	cfg     state.Config
	secrets []Secret
	// nodeAt remembers syntax nodes so that later checks can position their messages. The keys have forms
	// such as "node/NAME" and "id/RESOURCE".
	nodeAt map[string]*yaml.Node
	// timingNodeAt holds the syntax nodes of the values under "timing" and "heartbeat", by key.
	timingNodeAt map[string]*yaml.Node
	// hasGroupsValue is the opposite of Cluster.GroupsOmitted.
	hasGroupsValue bool
	// nodeRefs lists the nodes that groups refer to, in file order.
	nodeRefs []nodeRef
	// unsetTimeouts records, for each group, the timeouts that the file does not specify.
	unsetTimeouts map[ids.Group]unsetTimeouts
	// totalResources counts the resources of all groups, and constraintRefs counts the group names in all
	// constraints. The other two fields are their limits.
	totalResources, constraintRefs, maxTotalResources, maxConstraintRefs int
	clientChecks                                                         int // number of groups with a client check
	// proofs holds the value of each group's "proof" key.
	proofs       map[ids.Group]string
	declarations map[ids.Resource]declarations
}

// nodeRef is one entry in a group's list of nodes.
type nodeRef struct {
	group ids.Group
	node  ids.Node
	at    *yaml.Node
}

func (r *clusterReader) readTopLevel(root *yaml.Node) {
	const subject = "the cluster configuration"
	names := topKeys.Names()
	fields := r.knownFields(r.readMapping(root, subject, "keys such as 'cluster: prod'"), subject, topKeyAdvice.with(names))
	slices.SortFunc(fields, func(a, b field) int { return slices.Index(names, a.name) - slices.Index(names, b.name) })
	byName := fieldsByName(fields)
	for _, need := range []string{"cluster", "nodes"} {
		if _, ok := byName[need]; !ok && len(r.errs) == 0 {
			r.failAt(1, 1, map[string]string{"cluster": "add a line such as 'cluster: prod'",
				"nodes": "add a section such as 'nodes: {node1: {}, node2: {}}'"}[need], "%s has no key '%s'", subject, need)
		}
	}
	r.readTiming(byName)
	readKeys(r.document, topKeys, "", fields, r)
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

// rejectOutdentedKeys records an error if a key of a node or group (one of inner) is indented like the name
// that it belongs under. It reports whether it found such a key.
func (r *clusterReader) rejectOutdentedKeys(fields []field, inner []string) bool {
	name := ""
	for _, f := range fields {
		_, text := scalarText(f.val)
		if name != "" && slices.Contains(inner, f.name) && (isList(f.val) || text && !isNull(f.val)) {
			r.fail(f.key, "indent it and its contents so that it is under "+clip(name),
				"'%s' is indented like a name, but belongs under one", f.name)
			return true
		}
		name = f.name
	}
	return false
}

// checkNameKey reports whether a mapping key is a valid node or group name. It also rejects a group that is
// listed under "nodes", and a node under "groups".
func (r *clusterReader) checkNameKey(f field, subject string) bool {
	if kind := guessKindFromKeys(f.val); kind != "" && !strings.HasPrefix(subject, kind) {
		r.fail(f.key, "indent it and its contents so that it is under '"+kind+"s:'",
			"%s has the keys of a %s", clip(f.name), kind)
		return false
	}
	return r.checkName(f.key, "", subject, f.name)
}

func (r *clusterReader) readNodes(f field) {
	const example = "one key per node, such as 'node1: {fence: [...]}'"
	var fields []field
	if isTextOrTextList(f.val) { // The value is a plain list of names, so the nodes have no settings.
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
	if r.rejectOutdentedKeys(fields, nodeKeys.Names()) {
		return
	}
	for _, n := range fields {
		if !r.checkNameKey(n, "node name") {
			continue
		}
		node := nodeReader{r, state.NodeConfig{Name: ids.Node(n.name)}}
		r.nodeAt["node/"+n.name] = n.key
		subject := "node " + n.name
		own := r.readMapping(n.val, subject, "{} or a mapping such as {max_groups: 2}")
		readKeys(r.document, nodeKeys, "%s of "+subject, r.knownFields(own, subject, nodeKeyAdvice.with(nodeKeys.Names())), &node)
		r.cfg.Nodes = append(r.cfg.Nodes, node.node)
	}
	sort.Slice(r.cfg.Nodes, func(i, j int) bool { return r.cfg.Nodes[i].Name < r.cfg.Nodes[j].Name })
}

// readQuarantine reads a limit of the form "3 in 1h", or "off". It returns nil on error.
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

// DiagAtResource returns a Diag that holds the file name and the position of a resource, for the caller to complete
// with a finding. Line and Column are 0 if the position is unknown.
func (c Cluster) DiagAtResource(r ids.Resource) Diag { return c.diagAt("id/" + string(r)) }

// DiagAtFenceDevice returns a Diag that holds the position of a node's fence device. See [Cluster.DiagAtResource].
func (c Cluster) DiagAtFenceDevice(n ids.Node, device string) Diag {
	return c.diagAt("fence/" + string(n) + "/" + device)
}

// DiagAtWatchdog returns a Diag that holds the position of a node's watchdog entry. See [Cluster.DiagAtResource].
func (c Cluster) DiagAtWatchdog(n ids.Node) Diag { return c.diagAt("watchdog/" + string(n)) }

func (c Cluster) diagAt(key string) Diag {
	s := c.positions[key]
	return Diag{File: c.fileName, Line: s.line, Column: s.column}
}

func (r *clusterReader) collectPositions() map[string]position {
	out := make(map[string]position, len(r.nodeAt))
	for k, n := range r.nodeAt {
		line, column := positionOf(n)
		out[k] = position{line, column}
	}
	return out
}

// rejectUnsafeKeep rejects each group that cannot keep running without quorum. The proofs must have been applied.
func (r *clusterReader) rejectUnsafeKeep() {
	for i := range r.cfg.Groups {
		g := &r.cfg.Groups[i]
		if !g.KeepWithoutQuorum {
			continue
		}
		if why, fix := r.cfg.KeepObstacle(g); why != "" {
			r.fail(r.nodeAt["on_quorum_loss/"+string(g.Name)], fix, "group %s cannot keep running without quorum: %s", g.Name, why)
		}
	}
}

// rejectUnwatchedInterfaces refuses virtual IPs on more interfaces than a node can report on. A node watches the
// first ones in the order of their names.
func (r *clusterReader) rejectUnwatchedInterfaces() {
	firstUser := map[string]ids.Resource{}
	for _, g := range r.cfg.Groups {
		for _, res := range g.Resources {
			if res.IP != nil && firstUser[res.IP.Interface] == "" {
				firstUser[res.IP.Interface] = res.ID
			}
		}
	}
	if len(firstUser) <= linkmon.MaxInterfaces {
		return
	}
	unwatched := slices.Sorted(maps.Keys(firstUser))[linkmon.MaxInterfaces]
	r.unsafe(r.nodeAt["id/"+string(firstUser[unwatched])], "move this virtual IP to another cluster, or use fewer interfaces",
		"the virtual IPs use %d interfaces, but picket watches only %d, so a group does not move if %s or an interface "+
			"whose name sorts after it loses its carrier", len(firstUser), linkmon.MaxInterfaces, unwatched)
}
