// Package keepalived reads the keepalived.conf of all nodes of a pair or a cluster and says them as one cluster file,
// with findings on what was unsafe there and on what has no counterpart, and with what is to be done next. It is pure:
// it is given the texts of the files and touches nothing.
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

// Bounds on what is read.
const (
	MaxFile           = 1 << 20 // bytes of one file
	maxGroups         = 256
	maxGroupResources = 64 // resources of one group
)

// confName is what the file is called on the nodes.
const confName = "keepalived.conf"

// Source is the configuration of a node.
type Source struct {
	Node string // its name, where somebody said it
	Path string
	Text []byte
	// Beside are the files in the directory of Path and below it that the configuration includes or calls, by their paths
	// from there.
	Beside map[string][]byte
}

// Options are what the files do not say.
type Options struct {
	// Cluster is the name of the cluster, "" for the default.
	Cluster string
	// Interface is the NIC of the addresses for which the files name none.
	Interface string
	// Host is the name of this machine. A file alone gets it if nothing else tells whose it is.
	Host string
}

// importer is the state of an import.
type importer struct {
	convert.Log
	opts  Options
	nodes []*node
	// singleFile says that only one file was given. The other nodes are guessed from it.
	singleFile      bool
	services        []*service
	groups          []*group
	pings           []convert.Ping
	droppedByReason []*droppedSettings
	lvsBlocks       []*entry // blocks of LVS
	director        *group   // the one that has the addresses of all virtual servers
	mail            mailSettings
	alerts          convert.Mail

	vips           map[netip.Addr]vipAssignment
	runsEverywhere map[string]bool // servers that have to run on all nodes
	adapterNames   map[string]bool // the names of the resources that the script adapter runs
	followedURLs   []string        // the URLs of resources that follow a leader
	startedUnits   []string        // the units of the proxies that picket starts
	timing         string
}

// Import reads the files. The error is convert.Errors. It never panics, and neither findings nor errors hold a
// password of the files.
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

// loadSources reads the files into entries, and finds out which nodes they belong to. One file with '@NODE' lines is that of
// all nodes that they name.
func (im *importer) loadSources(sources []Source) {
	names, guessed := nodeNames(sources, im.opts.Host)
	for i, s := range sources {
		if guessed {
			im.todo(allNodes, "specify the node names as NODE=FILE",
				"%s is assumed to belong to a node named %s", printable(shortPath(s.Path)), names[i])
		}
		label, _, _ := strings.Cut(names[i], ".")
		if len(sources) == 1 {
			label = "" // places are lines of the one file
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

// shortPath is the name of a file with that of its directory, which is what tells the files of nodes apart.
func shortPath(p string) string { return path.Join(path.Base(path.Dir(p)), path.Base(p)) }

// shellVariable matches what envsubst and the shell replace. keepalived replaces only what the file defines.
var shellVariable = regexp.MustCompile(`\$\{([A-Za-z]\w*)\}|\{\$([A-Za-z][\w-]*)\}`)

// firstTemplateLine is the first line that only a template program can read, 0 for none.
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

// Each of these notes something about a place.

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

// uniqueFindings are the sorted findings. Those that differ in their place only are there once, since the files of a cluster
// are much the same.
func (im *importer) uniqueFindings() []convert.Finding {
	seen := map[string]bool{}
	return slices.DeleteFunc(im.Sorted(), func(f convert.Finding) bool {
		key := string(f.Grade) + f.Text
		twice := seen[key]
		seen[key] = true
		return twice
	})
}
