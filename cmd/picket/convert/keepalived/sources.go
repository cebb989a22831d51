package keepalived

import (
	"path"
	"regexp"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/consensus/state"
)

// loadSources parses the sources into entries and creates their nodes. A single file with '@NODE' conditions
// serves as the file of every node that it names.
func (im *importer) loadSources(sources []Source) {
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
			im.Fail(label, 0, "", "%s is larger than %d bytes", printable(s.Path), MaxFile)
			continue
		}
		file, ok := im.ExtractConfigText(label, confName, s.Text)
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
