// Package keepalived converts the keepalived.conf files of all nodes of a cluster into one picket cluster
// configuration.
//
// The result also reports what was unsafe, what has no equivalent in picket, and how to migrate. The package
// performs no I/O: the caller supplies the contents of the files.
package keepalived

import (
	"net/netip"
	"slices"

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
