// Package pacemaker converts the configuration of a Pacemaker cluster into a picket cluster configuration.
//
// It accepts the CIB as XML, or the output of pcs or crm. The result also reports what was unsafe, what has no
// equivalent in picket, and how to migrate. The package performs no I/O: the caller supplies the text.
// DESIGN.md in the parent directory describes the stages of the conversion.
package pacemaker

import (
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/cmd/picket/plaintext"
	"github.com/picket-ha/picket/consensus/state"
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

func (im *importer) lost(line int, fix, format string, args ...any) {
	im.Lost("", line, fix, format, args...)
}

func (im *importer) unsafe(line int, fix, format string, args ...any) {
	im.Unsafe("", line, fix, format, args...)
}

func (im *importer) todo(line int, fix, format string, args ...any) {
	im.Todo("", line, fix, format, args...)
}

func (im *importer) mapped(line int, fix, format string, args ...any) {
	im.Mapped("", line, fix, format, args...)
}

func (im *importer) dropped(line int, fix, format string, args ...any) {
	im.Dropped("", line, fix, format, args...)
}

// Import converts a Pacemaker configuration. A non-nil error is a [convert.Errors]. Import never panics, and
// neither findings nor errors contain a password from the input.
func Import(text []byte, o Options) (convert.Result, error) {
	im := &importer{
		Log: convert.Log{Files: []string{""}}, opts: o, byID: map[string]*resource{}, cib: cib{tags: map[string][]string{}},
	}
	if len(text) > MaxFile {
		im.fail(0, "import only the 'configuration' element", "the input is larger than %d bytes", MaxFile)
		return convert.Result{}, im.Errors()
	}
	file, ok := im.Read("", "", text)
	if !ok {
		return convert.Result{}, im.Errors()
	}
	root, unknown := im.parse(file)
	if root == nil {
		return convert.Result{}, im.Errors()
	}
	im.trackTree(root)
	modernize(root)
	resolveRefs(root)
	im.readElement(root)
	im.reportUnknownLines(file.Lines, unknown)
	im.inheritSettings()
	im.findMembers()
	im.findPings()
	if im.buildGraph(); im.Failed() {
		return convert.Result{}, im.Errors()
	}

	im.findAllowedNodes()
	im.markStopped()
	im.classifyPrimitives()
	im.markHeld()
	im.collapseBoundClones()
	im.convertPrimitives()

	im.makeUnits()
	im.mergeUnits()
	im.linkClones()
	im.linkUnits()
	for _, u := range im.units {
		im.orderMembers(u)
	}
	im.nameUnits()
	im.narrowUnits()
	im.dropInvalidLinks()
	im.scoreUnits()
	im.separateUnits()
	im.choosePings()

	im.verifyResources()
	im.verifyReplicas()
	im.verifyConstraints()
	im.audit()
	r := im.buildResult()
	im.reportUnused(root)
	r.Findings = im.Sorted()
	return r, nil
}

// parse detects the format of the input and parses it into an element tree. unknown lists the numbers of the
// lines that were not recognized. If parsing fails, it records an error and returns a nil root.
func (im *importer) parse(file convert.Text) (root *elem, unknown []int) {
	lines := file.Lines
	all := strings.Join(lines, "\n")
	var bad *plaintext.Error
	form := detectFormat(lines)
	switch form {
	case "xml":
		if root, bad = parseXML(file.Exact); bad != nil {
			if plainRoot, plainErr := parseXML(all); plainErr == nil { // a word processor may have replaced the quotes
				root, bad = plainRoot, nil
			}
		}
	case "pcs":
		root, unknown = im.parsePCS(lines)
	case "crm":
		if slices.ContainsFunc(lines, haCFDirective.MatchString) && !strings.Contains(all, "primitive") {
			im.fail(0, "if it contains 'crm on', import /var/lib/heartbeat/crm/cib.xml; otherwise run 'picket import "+
				"heartbeat' on its directory",
				"this is Heartbeat's ha.cf, which does not define resources")
			return nil, nil
		}
		root, unknown, bad = im.parseCRM(lines)
	default:
		im.fail(0, "import the output of 'cibadmin -Q', 'pcs config' or 'crm configure show'", "%s", describeUnknownInput(all))
		return nil, nil
	}
	if bad != nil {
		im.Unreadable("", bad)
		return nil, nil
	}
	if form != "crm" && !root.hasConstraintsSection() {
		im.lost(0, "import the complete output of 'cibadmin -Q' or 'pcs config'",
			"the input has no constraints section ('pcs resource' and 'cibadmin -o resources' do not print one), so "+
				"resources that ran together can now run on different nodes and start in any order")
	}
	return root, unknown
}

// haCFDirective matches lines that identify Heartbeat's ha.cf, whose 'node' lines could be mistaken for crm
// syntax.
var haCFDirective = regexp.MustCompile(`^\s*((crm|pacemaker)\s+(on|yes|true|respawn)\b|([bum]cast|deadtime|auto_failback)\s)`)

// showCommand matches a command that prints the configuration, including its prompt.
var showCommand = regexp.MustCompile(
	`^([^=]*[#$>])?\s*(sudo )?(pcs|crm|cd|configure)( +(config|configure|resource|constraint|stonith|property|show|--\w+))*\s*$`)

// looksLikeConfig reports whether a line contains a setting, an agent, or the name of a resource or node, or
// begins like a crm statement.
func (im *importer) looksLikeConfig(line string) bool {
	all := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\"'`*>()[]{},:;", r) })
	for i, w := range all {
		if strings.Index(w, "=") > 0 || im.byID[w] != nil || im.findNode(w) != nil ||
			i+1 < len(all) && (slices.Contains(agentClasses, w) && strings.Contains(line, w+":") ||
				i < 2 && slices.Contains(statementStarters, w)) {
			return true
		}
	}
	return false
}

const unknownLineRemedy = "if it is part of the configuration, correct it or import the output of 'cibadmin -Q'; otherwise remove it"

// reportUnknownLines reports the lines that the parser did not recognize. A line that looks like configuration
// is a loss. The other lines are assumed to be text around the configuration.
func (im *importer) reportUnknownLines(lines []string, unknown []int) {
	var others []int
	for _, l := range unknown {
		switch {
		case showCommand.MatchString(lines[l-1]):
		case im.looksLikeConfig(lines[l-1]):
			im.lost(l, unknownLineRemedy,
				"this line was not recognized, so a node, resource, setting or constraint may be missing")
		default:
			others = append(others, l)
		}
	}
	for i, l := range others {
		if i == 3 && len(others) > 4 {
			im.dropped(l, "", "this line and %d later lines were not recognized and were ignored", len(others)-4)
			break
		}
		im.dropped(l, "", "this line was not recognized and was ignored")
	}
}

// detectFormat returns "xml", "pcs" or "crm", or "" if the input is in none of these formats.
func detectFormat(lines []string) string {
	crm := 0
	for _, l := range lines {
		t := strings.TrimSpace(l)
		label, _, colon := strings.Cut(t, ":")
		label = strings.ToLower(label)
		switch {
		case strings.HasPrefix(t, "<") && crm == 0:
			return "xml"
		case strings.HasPrefix(t, "Resource: ") || colon && pcsResourceKinds[label] != "" && strings.Contains(t, ": "):
			return "pcs"
		case colon && slices.Contains([]string{
			"cluster name", "resources", "stonith devices", "corosync nodes", "fencing levels", "location constraints",
			"cluster properties",
		}, label):
			return "pcs"
		}
		if cut := crmPrompt.FindString(t); cut != t {
			t = t[len(cut):]
		}
		if w := strings.Fields(t); len(w) > 1 && slices.Contains(crmKeywords, strings.ToLower(w[0])) {
			crm++
		}
	}
	if crm > 0 {
		return "crm"
	}
	return ""
}

// describeUnknownInput returns an error message that says what the input appears to be, given that it is not a
// configuration.
func describeUnknownInput(s string) string {
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(s, w) })
	}
	switch {
	case strings.TrimSpace(s) == "":
		return "the input is empty"
	case has("pcs resource create", "pcs constraint", "pcs stonith create", "pcs property"):
		return "the input contains pcs commands, not the resulting configuration"
	case has("Full List of Resources", "Current DC", "Full list of resources"):
		return "the input is the status of a cluster, not its configuration"
	case has("totem {", "totem{"):
		return "the input is corosync.conf, but the resources are defined in Pacemaker's configuration"
	}
	return "the input is not a Pacemaker configuration"
}

// findMembers determines the cluster members, assigns their names in picket, and reports their attributes.
func (im *importer) findMembers() {
	if im.noNodeList = len(im.cib.nodes) == 0; im.noNodeList {
		for _, n := range im.opts.Nodes {
			im.cib.nodes = append(im.cib.nodes, &node{host: n})
		}
	}
	if len(im.cib.nodes) == 0 {
		im.guessNodes()
	}
	var hosts []string
	slices.SortStableFunc(im.cib.nodes, func(a, b *node) int { return strings.Compare(a.host, b.host) })
	for _, n := range im.cib.nodes {
		if strings.EqualFold(n.kind, "remote") || strings.EqualFold(n.kind, "ping") {
			im.todo(n.line, "install picket on it and add it as a regular node, or manage it with another tool",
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
		im.fail(0, "", "the configuration has %d nodes, but picket supports at most %d", len(im.nodes), state.MaxNodes)
		return
	}
	for i, name := range convert.NodeNames(hosts) {
		n := im.nodes[i]
		n.name = name
		im.NoteRenamedNode("", n.line, n.host, name)
		if isTrue(n.attrs.takeIf(isBoolean, "standby")) {
			im.todo(n.line, "run 'picket node standby "+n.name+"' before you apply the configuration",
				"%s is in standby mode", n.name)
		}
		if isTrue(n.attrs.takeIf(isBoolean, "maintenance")) {
			im.todo(n.line, "run 'picket node maintenance "+n.name+"' before you apply the configuration",
				"%s is in maintenance mode", n.name)
		}
		for _, a := range n.attrs {
			switch {
			case strings.HasSuffix(a.name, "-data-status") && a.value != "LATEST" && a.value != "STREAMING|SYNC":
				im.todo(a.line, "make sure that it has caught up before you apply the configuration",
					"the database replica on %s may be behind, because its %s is %s", n.name, printable(a.name), printable(a.value))
				pairs{a}.markUsed()
			case agentStateAttr.MatchString(a.name):
				im.drop(pairs{a}, reasonReplicationState)
			case a.name != "standby" && a.name != "maintenance":
				im.drop(pairs{a}, "picket has no node attributes; the importer evaluated location rules with the current values")
			}
		}
		im.drop(n.utilization, reasonUtilization)
	}
}

// guessNodes infers the nodes from location constraints and fence devices, for input that has no node list.
func (im *importer) guessNodes() {
	add := func(host string, line int) {
		if host != "" && im.findNode(host) == nil {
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
		im.todo(0, "if there are more nodes, list all of them with --nodes node1,node2",
			"the input has no node list, so the importer uses the nodes that it mentions: %s", convert.JoinAnd(names))
	}
}
