package keepalived

import (
	"path"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
)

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
