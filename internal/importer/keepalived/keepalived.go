// Package keepalived converts the keepalived.conf files of all nodes of a cluster into one picket cluster
// configuration.
//
// The result also reports what was unsafe, what has no equivalent in picket, and how to migrate. The package
// performs no I/O: the caller supplies the contents of the files.
package keepalived

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// Limits on the input.
const (
	MaxFile           = 1 << 20 // maximum size of one file in bytes
	maxGroups         = 256
	maxGroupResources = 64
)

// confName is the name of the configuration file on the nodes.
const confName = "keepalived.conf"

// Source is the keepalived configuration of one node.
type Source struct {
	Node string // node name, if the administrator specified one
	Path string
	Text []byte
	// Beside holds the files in or below the directory of Path that the configuration includes or calls, keyed
	// by their paths relative to that directory. See [ReferencedFiles].
	Beside map[string][]byte

	analyzed map[string]bool // the scripts in Beside that the import has read
}

// Options supplies values that the files do not specify.
type Options struct {
	// Cluster is the name of the cluster, or "" for the default.
	Cluster string
	// Interface is the network interface for virtual IPs that have none in the files.
	Interface string
	// Host is the name of the local machine. It becomes the node name of a single file whose node is not
	// otherwise known.
	Host string
}

// importer holds the state of one import.
type importer struct {
	convert.Log
	opts  Options
	nodes []*node
	// singleFile is true if only one node's file was given, so that the other nodes are inferred from it.
	singleFile      bool
	services        []*service
	groups          []*group
	pings           []convert.Ping
	droppedByReason []*droppedSettings
	lvsBlocks       []*entry
	director        *group // the group that has the addresses of all virtual servers, or nil
	mail            mailSettings
	alerts          convert.Mail

	vips           map[netip.Addr]vipAssignment
	runsEverywhere map[string]bool // proxy units that must keep running on every node
	adapterNames   map[string]bool // names of the resources that the adapter script runs
	followedURLs   []string        // URLs of the 'follow' resources
	startedUnits   []string        // proxy units that picket starts
	clonedChecks   int             // number of checks that run on every node
	timing         string
}

// Import converts the keepalived configurations of a cluster's nodes. A non-nil error is a [convert.Errors].
// Import never panics, and neither findings nor errors contain a password from the files.
func Import(sources []Source, o Options) (convert.Result, error) {
	im := &importer{opts: o, vips: map[netip.Addr]vipAssignment{}, adapterNames: map[string]bool{}}
	im.loadSources(sources)
	if im.Failed() {
		return convert.Result{}, im.Errors()
	}
	for _, n := range im.nodes {
		im.parseNode(n)
	}
	if !im.Failed() {
		im.groupInstancesIntoServices()
	}
	if im.Failed() {
		return convert.Result{}, im.Errors()
	}
	if im.addInferredNodes(); im.Failed() {
		return convert.Result{}, im.Errors()
	}
	im.buildGroups()
	im.audit()
	for _, n := range im.nodes {
		if n.parsed != nil {
			im.reportUnused(&n.parsed.root, false)
		}
	}
	result := im.buildResult()
	if im.checkScriptsFinished(); im.Failed() {
		return convert.Result{}, im.Errors()
	}
	return result, nil
}

func (im *importer) fail(at position, fix, format string, args ...any) {
	im.Fail(at.file, at.line, fix, format, args...)
}

func (im *importer) noteLost(at position, fix, format string, args ...any) {
	im.NoteLost(at.file, at.line, fix, format, args...)
}

func (im *importer) noteUnsafe(at position, fix, format string, args ...any) {
	im.NoteUnsafe(at.file, at.line, fix, format, args...)
}

func (im *importer) noteTodo(at position, fix, format string, args ...any) {
	im.NoteTodo(at.file, at.line, fix, format, args...)
}

func (im *importer) moveToFile(at position, owner, what, value string) string {
	return im.MoveToFile(at.file, at.line, owner, what, value)
}

func (im *importer) noteMapped(at position, format string, args ...any) {
	im.NoteMapped(at.file, at.line, "", format, args...)
}

func (im *importer) noteDropped(at position, fix, format string, args ...any) {
	im.NoteDropped(at.file, at.line, fix, format, args...)
}

// uniqueFindings returns the sorted findings. It keeps only the first of those that have the same grade and
// text, because the files of a cluster's nodes are nearly identical.
func (im *importer) uniqueFindings() []convert.Finding {
	seen := map[string]bool{}
	return slices.DeleteFunc(im.SortedFindings(), func(f convert.Finding) bool {
		key := string(f.Grade) + f.Text
		twice := seen[key]
		seen[key] = true
		return twice
	})
}

// buildResult assembles the result of the import.
func (im *importer) buildResult() convert.Result {
	r := convert.Result{
		Manager:  "keepalived",
		Cluster:  convert.ClusterName(im.opts.Cluster),
		Timing:   im.timing,
		Fencing:  slices.ContainsFunc(im.groups, func(g *group) bool { return g.hasData }),
		Pings:    im.pings,
		Stop:     im.stopKeepalivedStep(),
		Disable:  im.startedUnits,
		Findings: im.uniqueFindings(),
	}
	var read []string
	for _, n := range im.nodes {
		r.Nodes = append(r.Nodes, convert.Node{Host: n.host, Name: n.name})
		if n.parsed != nil {
			read = append(read, n.name)
		}
	}
	r.Source = "the keepalived.conf of " + display.And(read)
	for _, i := range im.nodes[0].instances {
		if convert.IsPlainWord(i.nic) && !slices.Contains(r.Links, i.nic) {
			r.Links = append(r.Links, i.nic)
		}
	}
	for _, g := range im.groups {
		r.Groups = append(r.Groups, g.convertGroup())
	}
	if len(im.alerts.To) > 0 {
		r.Alerts = [][]convert.Pair{im.alerts.Keys()}
	}
	return r
}

// stopKeepalivedStep returns the migration step that stops keepalived or restricts it to LVS. It returns "" if there are
// no groups.
func (im *importer) stopKeepalivedStep() string {
	switch {
	case len(im.groups) == 0:
		return ""
	case len(im.lvsBlocks) == 0:
		return "on every node, starting with the backups, run 'systemctl disable --now keepalived'. The virtual IPs " +
			"are down until you apply the cluster configuration"
	}
	verb := "restart"
	if im.director != nil {
		verb = "disable --now"
	}
	return "on every node, starting with the backups, set keepalived's --check option as described above and run 'systemctl " +
		verb + " keepalived'. The virtual IPs are down until you apply the cluster configuration"
}

func (g *group) convertGroup() convert.Group {
	out := convert.Group{Name: g.name, Failback: g.failback, Resources: g.resources, Checks: g.checks}
	var was []string
	for _, s := range g.services {
		i := s.firstInstance(g.nodes)
		was = append(was, fmt.Sprintf("%s, virtual_router_id %d", printable(s.name), i.vrid))
	}
	out.Was = []string{convert.PrintableN(strings.Join(was, "; "), 110)}
	for _, n := range g.nodes {
		out.Nodes = append(out.Nodes, n.name)
	}
	if g.with != nil {
		out.With = []string{g.with.name}
	}
	if !g.hasData {
		out.Settings = append(out.Settings, convert.Pair{Key: "proof", Value: "expiry"})
	}
	return out
}

// loadSources parses the sources into entries and creates their nodes. A single file with '@NODE' conditions
// serves as the file of every node that it names.
func (im *importer) loadSources(sources []Source) {
	if !im.checkNodeCount("", len(sources)) {
		return
	}
	names, guessed := nodeNames(sources, im.opts.Host)
	for i, s := range sources {
		if guessed {
			im.noteTodo(allNodes, "specify the node names as NODE=FILE",
				"%s is assumed to belong to a node named %s", printable(parentAndBaseName(s.Path)), names[i])
		}
		label, _, _ := strings.Cut(names[i], ".")
		if len(sources) == 1 {
			label = "" // with a single file, findings need only a line number
		}
		im.Files = append(im.Files, label)
		if len(s.Text) > MaxFile {
			im.FailOversized(label, 0, "check that it is the right file, or move parts of it into included files",
				"%s is larger than %d bytes", printable(s.Path), MaxFile)
			return
		}
		syntax := s.syntax()
		lines, ok := im.ReadConfig(label, s.Text, syntax)
		if !ok {
			continue
		}
		s.analyzed = map[string]bool{}
		n := &node{host: names[i], source: s, file: configFile{label, lines}, syntax: syntax, log: &im.Log, nic: im.opts.Interface}
		n.included = map[string]configFile{}
		if n.parse(n.host); im.IsOversized() {
			return
		}
		if len(n.parsed.root.block)+len(n.parsed.mentionedIDs)+len(n.parsed.problems) == 0 {
			im.Fail(label, 0, "specify the node's keepalived.conf",
				"%s contains no configuration", printable(path.Base(s.Path)))
		}
		if ids := n.parsed.mentionedIDs; len(ids) > 1 && len(sources) == 1 && !containsFold(ids, n.host) {
			if !im.checkNodeCount(printable(s.Path), len(ids)) {
				return
			}
			for _, id := range ids {
				m := *n
				m.host = id
				m.parse(id)
				im.checkObjectCounts(&m)
				im.nodes = append(im.nodes, &m)
			}
			continue
		}
		if im.checkObjectCounts(n); im.IsOversized() {
			return
		}
		im.nodes = append(im.nodes, n)
	}
	var hosts []string
	for _, n := range im.nodes {
		hosts = append(hosts, n.host)
	}
	for _, n := range im.nodes {
		if len(sources) == 1 && containsFold(n.parsed.mentionedIDs, n.host) {
			continue
		}
		for _, id := range n.parsed.mentionedIDs {
			if !containsFold(hosts, id) {
				im.noteLost(allNodes, "specify the file once for each node, using the names in the file: "+printable(id)+"=FILE",
					"the lines that begin with @%s were not imported, because no node has that name", printable(id))
			}
		}
	}
	for i, name := range convert.NodeNames(hosts) {
		im.nodes[i].name = name
	}
}

// parentAndBaseName returns the file name together with its parent directory, which often distinguishes the files of
// different nodes.
func parentAndBaseName(p string) string { return path.Join(path.Base(path.Dir(p)), path.Base(p)) }
