package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
)

// parse detects the format of the input and parses it into an element tree. unknown lists the numbers of the
// lines that were not recognized. If parsing fails, it records an error and returns a nil root.
func (im *importer) parse(lines []string) (root *elem, unknown []int) {
	all := func() string { return strings.Join(lines, "\n") }
	var bad *plaintext.Error
	form := detectFormat(lines)
	if form != "xml" && !im.checkTextSize(lines) {
		return nil, nil
	}
	switch form {
	case "xml":
		text := all()
		if !im.within(strings.Count(text, "="), maxAttributes, 0, toolOutputRemedy, "the XML has more than %d attributes") {
			return nil, nil
		}
		root, bad = parseXML(text)
	case "pcs":
		if root, unknown = im.parsePCS(lines); root == nil {
			return nil, nil
		}
	case "crm":
		if !strings.Contains(all(), "primitive") && slices.ContainsFunc(lines, haCFDirective.MatchString) {
			im.fail(0, "if it contains 'crm on', import /var/lib/heartbeat/crm/cib.xml; otherwise run 'picket import "+
				"heartbeat' on its directory",
				"this is Heartbeat's ha.cf, which does not define resources")
			return nil, nil
		}
		root, unknown, bad = im.parseCRM(lines)
	default:
		im.fail(0, "import the output of 'cibadmin -Q', 'pcs config' or 'crm configure show'", "%s", describeUnknownInput(all()))
		return nil, nil
	}
	if bad != nil {
		im.FailUnreadable("", bad)
		return nil, nil
	}
	if form != "crm" && !root.hasConstraintsSection() {
		im.noteLost(0, "import the complete output of 'cibadmin -Q' or 'pcs config'",
			"the input has no constraints section ('pcs resource' and 'cibadmin -o resources' do not print one), so "+
				"resources that ran together can now run on different nodes and start in any order")
	}
	return root, unknown
}

// haCFDirective matches lines that identify Heartbeat's ha.cf, whose 'node' lines could be mistaken for crm
// syntax.
var haCFDirective = lazyregexp.New(`^\s*((crm|pacemaker)\s+(on|yes|true|respawn)\b|([bum]cast|deadtime|auto_failback)\s)`)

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
		if im.looksLikeConfig(lines[l-1]) {
			im.noteLost(l, unknownLineRemedy,
				"this line was not recognized, so a node, resource, setting or constraint may be missing")
		} else {
			others = append(others, l)
		}
	}
	for i, l := range others {
		if i == 3 && len(others) > 4 {
			im.noteDropped(l, "", "this line and %d later lines were not recognized and were ignored", len(others)-4)
			break
		}
		im.noteDropped(l, "", "this line was not recognized and was ignored")
	}
}

// detectFormat returns "xml", "pcs" or "crm", or "" if the input is in none of these formats.
func detectFormat(lines []string) string {
	crm := 0
	for _, l := range lines {
		t := strings.TrimSpace(l)
		t = t[:min(len(t), 1024)] // The start of a line identifies it.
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
		if crm > 0 {
			continue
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
	has := func(words ...string) bool { return containsAny(s, words...) }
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

// containsAny reports whether s contains one of the words. It spares most lines a regular expression.
func containsAny(s string, words ...string) bool {
	return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(s, w) })
}
