package heartbeat

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// group is a line of haresources, together with any lines that were merged into it.
type group struct {
	name          string
	preferredNode *node
	line          int
	sourceLines   []string // original lines, with their numbers
	resources     []resource
	mailEntries   []mailEntry
	// follows is the group on whose node this group must run, or nil. after lists the groups that must start
	// before it.
	follows *group
	after   []*group
}

// resource is one converted resource of a haresources line. spec is its original text, without secrets.
type resource struct {
	convert.Resource
	spec   string
	claims []state.Claim // those of Conf
	// findings holds the findings about this resource. They are reported only if the resource stays in its
	// group.
	findings []convert.Finding
}

// parseHAResources parses haresources. Each logical line, which may be continued with backslashes, names a node
// followed by its resources.
func (im *importer) parseHAResources() {
	lines, ok := im.ReadConfig("haresources", im.files.Resources, fileSyntax)
	if !ok {
		return
	}
	all, listed, unparsed := lines, 0, 0
	for i := 0; i < len(all); i++ {
		first := i + 1
		var text strings.Builder
		for ; i < len(all); i++ {
			l := withoutComment(all[i])
			more := strings.HasSuffix(l, `\`)
			text.WriteString(" " + strings.TrimSuffix(l, `\`))
			if !more {
				break
			}
		}
		words := strings.Fields(text.String())
		for i, w := range words {
			if n := len(w); n > 2 && w[0] == w[n-1] && strings.ContainsRune(`"'`, rune(w[0])) {
				words[i] = w[1 : n-1]
			}
		}
		if len(words) == 0 {
			continue
		}
		if len(im.groups)+unparsed >= maxGroups {
			im.FailOversized("haresources", first, convert.SplitClusterRemedy, "the file has more than %d resource lines", maxGroups)
			return
		}
		if im.IsOversized() { // Keep counting, because too many lines have another exit code.
			unparsed++
			continue
		}
		im.parseResourceLine(first, words)
		if listed += max(len(words)-1, 1); listed > maxListedResources {
			im.FailTooCostly("haresources", first, convert.SplitClusterRemedy, "the file lists more than %d resources", maxListedResources)
		}
	}
	if len(im.groups) == 0 && !im.Failed() {
		im.NoteLost("haresources", 0, "if Pacemaker manages the resources, "+importCIBRemedy+"; otherwise add groups to the "+
			"cluster configuration",
			"the file does not define any resources")
	}
}

// maskSpec returns a resource of haresources without the arguments that contain a secret.
func maskSpec(w string) string {
	return strings.Join(convert.MaskArguments(strings.Split(w, "::")), "::")
}

// parseResourceLine adds a group for one logical line of haresources.
func (im *importer) parseResourceLine(line int, words []string) {
	shown := make([]string, len(words))
	for i, w := range words {
		shown[i] = maskSpec(w)
	}
	text := fmt.Sprintf("haresources:%d: %s", line, convert.PrintableN(strings.Join(shown, " "), 200))
	g := &group{line: line, sourceLines: []string{text}, preferredNode: im.findNode(words[0])}
	if c := firstInvalidRune(strings.Join(words, "")); c != "" {
		im.Fail("haresources", line, "use only ASCII characters", "the line contains the invalid character %s", c)
		return
	}
	switch {
	case g.preferredNode == nil:
		im.failUnknownNode(line, words)
		return
	case len(words) == 1:
		im.Fail("haresources", line, "remove the line, or list resources after the node name",
			"%s has no resources", printable(words[0]))
		return
	case len(words)-1 > maxGroupResources:
		im.FailOversized("haresources", line, "split it into two lines",
			"the line has %d resources, but at most %d are supported", len(words)-1, maxGroupResources)
		return
	}
	if !strings.EqualFold(g.preferredNode.host, words[0]) {
		im.NoteMapped("haresources", line, "",
			"%s is treated as the node %s in ha.cf, although Heartbeat required an exact match", printable(words[0]), printable(g.preferredNode.host))
	}
	im.servesNFS = slices.ContainsFunc(words[1:], func(w string) bool {
		return slices.Contains(nfsServers, strings.TrimSuffix(w, ".service"))
	})
	for _, w := range words[1:] {
		if im.recordMailTo(g, w) {
			continue
		}
		before := len(im.Findings)
		r := im.convertResource(line, w)
		r.spec, r.findings = maskSpec(w), slices.Clone(im.Findings[before:])
		im.Findings = im.Findings[:before]
		g.resources = append(g.resources, r)
	}
	im.groups = append(im.groups, g)
}

// failUnknownNode records an error for a line that does not begin with a node. The usual cause is a missing
// backslash on the previous line.
func (im *importer) failUnknownNode(line int, words []string) {
	w := words[0]
	script, args := im.splitResourceSpec(w)
	resource := len(words) == 1 || len(args) > 0 || im.inResourceDir(script, false)
	if n := len(im.groups); resource && n > 0 {
		im.Fail("haresources", line, fmt.Sprintf(`end line %d with a backslash if this line continues it`, line-1),
			"the line begins with %s, which is not a node in ha.cf", printable(w))
		return
	}
	var nodes []string
	for _, n := range im.cf.nodes {
		nodes = append(nodes, printable(n.host))
	}
	fix := "use a name from the 'node' lines of ha.cf"
	if len(nodes) > 0 && len(nodes) <= 4 {
		fix += ": " + display.And(nodes)
	}
	im.Fail("haresources", line, fix, "%s is not a node in ha.cf", printable(w))
}

// nameGroups names each group after its last service (a systemd unit or a non-standard script), or else after
// its last file system, or else by its position.
func (im *importer) nameGroups() {
	used := map[string]bool{}
	for i, g := range im.groups {
		rank, best := 0, ""
		for _, r := range g.resources {
			if !r.IsImported() {
				continue
			}
			k, v := r.Keys[0].Key, strings.TrimSuffix(path.Base(r.Keys[0].Value), ".service")
			at := map[string]int{"filesystem": 1, "script": 2, "systemd": 2}[k]
			if at >= rank && at > 0 && convert.SanitizeName(v) != "" && !slices.Contains(shippedScripts, v) {
				rank, best = at, convert.SanitizeName(v)
			}
		}
		if best == "" {
			best = fmt.Sprintf("group%d", i+1)
		}
		g.name = convert.ReserveUniqueName(best, used)
		im.NoteMapped("haresources", g.line, "", "this line for %s becomes group %s", printable(g.preferredNode.host), g.name)
	}
}
