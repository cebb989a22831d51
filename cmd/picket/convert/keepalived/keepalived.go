// Package keepalived converts the keepalived.conf files of all nodes of a cluster into one picket cluster
// configuration.
//
// The result also reports what was unsafe, what has no equivalent in picket, and how to migrate. The package
// performs no I/O: the caller supplies the contents of the files.
package keepalived

import (
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/consensus/state"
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
		im.matchInstances()
	}
	if im.Failed() {
		return convert.Result{}, im.Errors()
	}
	im.guessNodes()
	im.buildGroups()
	im.audit()
	for _, n := range im.nodes {
		if n.parsed != nil {
			im.reportUnused(&n.parsed.root, false)
		}
	}
	return im.buildResult(), nil
}

// loadSources parses the sources into entries and creates their nodes. A single file with '@NODE' conditions
// serves as the file of every node that it names.
func (im *importer) loadSources(sources []Source) {
	names, guessed := nodeNames(sources, im.opts.Host)
	for i, s := range sources {
		if guessed {
			im.todo(allNodes, "specify the node names as NODE=FILE",
				"%s is assumed to belong to a node named %s", printable(shortPath(s.Path)), names[i])
		}
		label, _, _ := strings.Cut(names[i], ".")
		if len(sources) == 1 {
			label = "" // with a single file, findings need only a line number
		}
		im.Files = append(im.Files, label)
		if len(s.Text) > MaxFile {
			im.Fail(label, 0, "", "%s is larger than %d bytes", printable(s.Path), MaxFile)
			continue
		}
		file, ok := im.Read(label, confName, s.Text)
		if !ok {
			continue
		}
		if l := firstTemplateLine(file.Lines); l > 0 {
			im.Fail(label, l, "import the rendered file, which is /etc/keepalived/keepalived.conf on a node",
				"%s is a template", printable(path.Base(s.Path)))
			continue
		}
		n := &node{host: names[i], source: s, file: configFile{label, file.Lines}, log: &im.Log, nic: im.opts.Interface}
		n.parse(n.host)
		if len(n.parsed.root.block)+len(n.parsed.mentionedIDs)+len(n.parsed.problems) == 0 {
			im.Fail(label, 0, "specify the node's keepalived.conf",
				"%s contains no configuration", printable(path.Base(s.Path)))
		}
		if ids := n.parsed.mentionedIDs; len(ids) > 1 && len(sources) == 1 && !containsFold(ids, n.host) {
			for _, id := range ids {
				m := *n
				m.host = id
				m.parse(id)
				im.nodes = append(im.nodes, &m)
			}
			continue
		}
		im.nodes = append(im.nodes, n)
	}
	if len(im.nodes) > state.MaxNodes {
		im.Fail("", 0, "", "the configuration has %d nodes, but picket supports at most %d", len(im.nodes), state.MaxNodes)
	}
	var hosts []string
	for _, n := range im.nodes {
		hosts = append(hosts, n.host)
	}
	for _, n := range im.nodes {
		for _, id := range n.parsed.mentionedIDs {
			if !containsFold(hosts, id) && !(len(sources) == 1 && containsFold(n.parsed.mentionedIDs, n.host)) {
				im.lost(allNodes, "specify the file once for each node, using the names in the file: "+printable(id)+"=FILE",
					"the lines that begin with @%s were not imported, because no node has that name", printable(id))
			}
		}
	}
	for i, name := range convert.NodeNames(hosts) {
		im.nodes[i].name = name
	}
}

// shortPath returns the file name together with its parent directory, which often distinguishes the files of
// different nodes.
func shortPath(p string) string { return path.Join(path.Base(path.Dir(p)), path.Base(p)) }

// shellVariable matches variables that envsubst or a shell would replace. keepalived replaces only the
// parameters that the file defines.
var shellVariable = regexp.MustCompile(`\$\{([A-Za-z]\w*)\}|\{\$([A-Za-z][\w-]*)\}`)

// firstTemplateLine returns the number of the first line that contains template syntax, or 0 if there is none.
func firstTemplateLine(lines []string) int {
	all := strings.Join(lines, "\n")
	for i, l := range lines {
		l, _ = stripComment(l)
		marks := []string{"{{", "{%", "<%"}
		if m := shellVariable.FindStringSubmatch(l); m != nil && !strings.Contains(all, "include") &&
			!strings.Contains(all, "$"+m[1]+m[2]+"=") && !strings.Contains(all, "~") {
			marks = append(marks, m[0])
		}
		for _, mark := range marks {
			if at := strings.Index(l, mark); at >= 0 && strings.Count(l[:at], `"`)%2 == 0 {
				return i + 1
			}
		}
	}
	return 0
}

// The following methods record an error or a finding at a position.

func (im *importer) fail(at position, fix, format string, args ...any) {
	im.Fail(at.file, at.line, fix, format, args...)
}

func (im *importer) lost(at position, fix, format string, args ...any) {
	im.Lost(at.file, at.line, fix, format, args...)
}

func (im *importer) unsafe(at position, fix, format string, args ...any) {
	im.Unsafe(at.file, at.line, fix, format, args...)
}

func (im *importer) todo(at position, fix, format string, args ...any) {
	im.Todo(at.file, at.line, fix, format, args...)
}

func (im *importer) mapped(at position, format string, args ...any) {
	im.Mapped(at.file, at.line, "", format, args...)
}

func (im *importer) dropped(at position, fix, format string, args ...any) {
	im.Dropped(at.file, at.line, fix, format, args...)
}

// uniqueFindings returns the sorted findings. It keeps only the first of those that have the same grade and
// text, because the files of a cluster's nodes are nearly identical.
func (im *importer) uniqueFindings() []convert.Finding {
	seen := map[string]bool{}
	return slices.DeleteFunc(im.Sorted(), func(f convert.Finding) bool {
		key := string(f.Grade) + f.Text
		twice := seen[key]
		seen[key] = true
		return twice
	})
}
