// Package pacemaker converts the configuration of a Pacemaker cluster into a picket cluster configuration.
//
// It accepts the CIB as XML, or the output of pcs or crm. The result also reports what was unsafe, what has no
// equivalent in picket, and how to migrate. The package performs no I/O: the caller supplies the text.
// DESIGN.md in the parent directory describes the stages of the conversion.
package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/plaintext"
)

// MaxFile is the maximum size of the input in bytes. The CIB of a large cluster, including its status section,
// is a few MiB.
const MaxFile = 16 << 20

// Options supplies values that the configuration does not specify.
type Options struct {
	// Cluster is the name of the cluster. If it is "", the name is taken from the configuration.
	Cluster string
	// Interface is the default network interface of virtual IPs, and Bits is the default prefix length of IPv4
	// ones.
	Interface string
	Bits      int
	// Nodes lists the cluster members. It is used only if the input has no node list.
	Nodes []string
}

// importer holds the state of one import.
type importer struct {
	convert.Log
	opts       Options
	cib        cib
	nodes      []*node // cluster members, excluding remote nodes
	noNodeList bool    // the input has no node list, so nodes may be incomplete

	// The graph of resources and relations.
	byID       map[string]*resource
	primitives []*resource
	relations  []*relation

	// The results derived from the graph.
	units []*unit
	paths unitPaths
	pings []pingAgent
	notes []note
	// usages has an entry for every attribute and nvpair of the source.
	usages []*usage
	// fenceResources holds the primitives of the class stonith.
	fenceResources []*resource
	alerts         [][]convert.Pair
}

func printable(s string) string { return convert.Printable(s) }

// The following methods record an error or a finding for a line of the input.

func (im *importer) fail(line int, fix, format string, args ...any) {
	im.Fail("", line, fix, format, args...)
}

func (im *importer) noteLost(line int, fix, format string, args ...any) {
	im.NoteLost("", line, fix, format, args...)
}

func (im *importer) noteUnsafe(line int, fix, format string, args ...any) {
	im.NoteUnsafe("", line, fix, format, args...)
}

func (im *importer) noteTodo(line int, fix, format string, args ...any) {
	im.NoteTodo("", line, fix, format, args...)
}

func (im *importer) noteMapped(line int, fix, format string, args ...any) {
	im.NoteMapped("", line, fix, format, args...)
}

func (im *importer) noteDropped(line int, fix, format string, args ...any) {
	im.NoteDropped("", line, fix, format, args...)
}

// Import converts a Pacemaker configuration. A non-nil error is a [convert.Errors]. Import never panics, and
// neither findings nor errors contain a password from the input.
func Import(text []byte, o Options) (convert.Result, error) {
	im := &importer{
		Log: convert.Log{Files: []string{""}}, opts: o, byID: map[string]*resource{}, cib: cib{tags: map[string][]string{}},
	}
	if len(text) > MaxFile {
		im.FailOversized("", 0, "import only the 'configuration' element", "the input is larger than %d bytes", MaxFile)
		return convert.Result{}, im.Errors()
	}
	lines, ok := im.ReadConfig("", text, newSyntax())
	if !ok {
		return convert.Result{}, im.Errors()
	}
	root, unknown := im.parse(lines)
	if root == nil || !im.checkTree(root) {
		return convert.Result{}, im.Errors()
	}
	im.trackTree(root)
	upgradeLegacyCIB(root)
	if resolveRefs(root); !im.checkTree(root) {
		return convert.Result{}, im.Errors()
	}
	if im.readElement(root); !im.checkInheritedSettings() {
		return convert.Result{}, im.Errors()
	}
	im.reportUnknownLines(lines, unknown)
	im.inheritSettings()
	if im.determineClusterNodes(); im.Failed() {
		return convert.Result{}, im.Errors()
	}
	im.collectPingAgents()
	if im.buildGraph(); im.Failed() {
		return convert.Result{}, im.Errors()
	}

	im.assignAllowedNodes()
	im.markStopped()
	im.classifyPrimitives()
	im.markHeld()
	im.uncloneSingleNodeClones()
	im.convertPrimitives()

	if im.makeUnits(); !im.checkUnits(maxResources) {
		return convert.Result{}, im.Errors()
	}
	if im.mergeColocatedUnits(); !im.checkUnits(maxGroups) {
		return convert.Result{}, im.Errors()
	}
	im.recordRequiredClones()
	im.deriveUnitConstraints()
	inner := im.relationsWithinUnits()
	for _, u := range im.units {
		u.orderMembers(inner[u])
	}
	im.nameUnits()
	im.restrictUnitsToCommonNodes()
	im.dropInvalidLinks()
	im.paths = newUnitPaths(im.units)
	im.scoreUnits()
	im.applyOptionalAntiColocations()
	im.choosePings()

	im.reportUnstartedResources()
	im.reportReplicaDifferences()
	im.reportLostNotifications()
	im.reportConstraintVerdicts()
	im.audit()
	r := im.buildResult()
	im.reportUnused(root)
	r.Findings = im.SortedFindings()
	return r, nil
}

// newSyntax returns the syntax of one input, which may be XML or the output of pcs or crm. A shell variable can be
// part of a command in an agent's parameter.
func newSyntax() convert.Syntax {
	inXMLComment := false
	return convert.Syntax{
		Owns: plaintext.Expression.IsVariableInText,
		StripComment: func(line string) string {
			if !inXMLComment && strings.HasPrefix(strings.TrimSpace(line), "#") {
				return ""
			}
			if !inXMLComment && !strings.Contains(line, "<!--") {
				return line
			}
			var code strings.Builder
			for {
				delimiter := "<!--"
				if inXMLComment {
					delimiter = "-->"
				}
				before, after, found := strings.Cut(line, delimiter)
				if !inXMLComment {
					code.WriteString(before)
				}
				if !found {
					return code.String()
				}
				line, inXMLComment = after, !inXMLComment
			}
		},
	}
}

// determineClusterNodes determines the cluster members, assigns their names in picket, and reports their attributes.
func (im *importer) determineClusterNodes() {
	if im.noNodeList = len(im.cib.nodes) == 0; im.noNodeList {
		for _, n := range im.opts.Nodes {
			im.cib.nodes = append(im.cib.nodes, &node{host: n})
		}
	}
	if len(im.cib.nodes) == 0 {
		im.addInferredNodes()
	}
	var hosts []string
	slices.SortStableFunc(im.cib.nodes, func(a, b *node) int { return strings.Compare(a.host, b.host) })
	for _, n := range im.cib.nodes {
		if strings.EqualFold(n.kind, "remote") || strings.EqualFold(n.kind, "ping") {
			im.noteTodo(n.line, "install picket on it and add it as a regular node, or manage it with another tool",
				"%s was not imported, because it is a pacemaker_remote node and picket manages only machines that run picket",
				printable(n.host))
			n.attrs.markUsed()
			continue
		}
		im.nodes = append(im.nodes, n)
		hosts = append(hosts, n.host)
	}
	if len(im.nodes) == 0 {
		im.fail(0, "list the nodes with --nodes node1,node2", "the input does not list any nodes")
		return
	}
	if len(im.nodes) > state.MaxNodes {
		im.FailOversized("", im.nodes[state.MaxNodes].line, convert.SplitClusterRemedy,
			"the configuration has %d nodes, but picket supports at most %d", len(im.nodes), state.MaxNodes)
		return
	}
	for i, name := range convert.NodeNames(hosts) {
		n := im.nodes[i]
		n.name = name
		im.NoteRenamedNode("", n.line, n.host, name)
		if isTrue(n.attrs.takeIf(isBoolean, "standby")) {
			im.noteTodo(n.line, "run 'picket node standby "+n.name+"' before you apply the configuration",
				"%s is in standby mode", n.name)
		}
		if isTrue(n.attrs.takeIf(isBoolean, "maintenance")) {
			im.noteTodo(n.line, "run 'picket node maintenance "+n.name+"' before you apply the configuration",
				"%s is in maintenance mode", n.name)
		}
		for _, a := range n.attrs {
			switch {
			case strings.HasSuffix(a.name, "-data-status") && a.value != "LATEST" && a.value != "STREAMING|SYNC":
				note := im.noteLost // This attribute is all that kept the agent from promoting a disconnected replica.
				if strings.HasPrefix(a.value, "STREAMING") {
					note = im.noteTodo
				}
				note(a.line, "make sure that it has caught up before you apply the configuration",
					"the database replica on %s may be behind, because its %s is %s", n.name, printable(a.name), printable(a.value))
				pairs{a}.markUsed()
			case agentStateAttr.MatchString(a.name):
				im.reportUnusedAsDropped(pairs{a}, reasonReplicationState)
			case a.name != "standby" && a.name != "maintenance":
				im.reportUnusedAsDropped(pairs{a}, "picket has no node attributes; the importer evaluated location rules with the current values")
			}
		}
		im.reportUnusedAsDropped(n.utilization, reasonUtilization)
	}
}

// addInferredNodes infers the nodes from location constraints and fence devices, for input that has no node list.
func (im *importer) addInferredNodes() {
	add := func(host string, line int) {
		if host != "" && len(im.cib.nodes) < maxNodeEntries && im.findNode(host) == nil {
			im.cib.nodes = append(im.cib.nodes, &node{host: host, line: line})
		}
	}
	for _, r := range im.cib.resources {
		for _, p := range r.primitives() {
			for _, h := range listedTargets(p.params) {
				add(h, p.line)
			}
		}
	}
	for _, c := range im.cib.constraints {
		add(c.e.get("node"), c.e.line)
	}
	if n := len(im.cib.nodes); n > 0 {
		var names []string
		for _, n := range im.cib.nodes {
			names = append(names, printable(n.host))
		}
		im.noteTodo(0, "if there are more nodes, list all of them with --nodes node1,node2",
			"the input has no node list, so the importer uses the nodes that it mentions: %s", display.And(names))
	}
}
