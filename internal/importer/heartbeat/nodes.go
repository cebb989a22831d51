package heartbeat

import (
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// node is a member of the cluster.
type node struct {
	host string // output of 'uname -n', in lower case
	name string // node name in picket
	line int
	bmcs []bmcDevice
}

// addNode adds a host from a 'node' line of ha.cf. A host name with and without its domain denotes the same
// node.
func (im *importer) addNode(line int, host string) {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	if strings.Trim(host, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" || host == "" {
		im.Fail("ha.cf", line, "write the output of 'uname -n' on that node, and start any comment with '#'",
			"%s is not a valid host name", printable(host))
		return
	}
	if len(im.cf.nodes) > maxNodes {
		return // nameNodes reports the excess, unless Pacemaker manages the cluster.
	}
	n := im.findNode(host)
	if n == nil {
		im.cf.nodes = append(im.cf.nodes, node{host: host, line: line})
		return
	}
	if n.host != host {
		im.NoteMapped("ha.cf", line, "", "%s and %s are treated as the same node", printable(host), printable(n.host))
	}
}

// findNode returns the node with the given host name, or nil. The comparison ignores case, and either name may
// omit the domain if only one node matches.
func (im *importer) findNode(host string) *node {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	label, domain, _ := strings.Cut(host, ".")
	var found *node
	for i := range im.cf.nodes {
		n := &im.cf.nodes[i]
		if n.host == host {
			return n
		}
		l, d, _ := strings.Cut(n.host, ".")
		if l == label && (d == "" || domain == "") {
			if found != nil {
				return nil
			}
			found = n
		}
	}
	return found
}

// nameNodes checks the number of nodes and assigns each node its name in picket.
func (im *importer) nameNodes() {
	if len(im.cf.nodes) == 0 && !im.Failed() {
		im.Fail("ha.cf", 0, "add a 'node' line for each node", "the file does not define any nodes")
	}
	if len(im.cf.nodes) > maxNodes {
		im.FailOversized("ha.cf", im.cf.nodes[maxNodes].line, convert.SplitClusterRemedy,
			"the configuration has more than the %d nodes that picket supports", maxNodes)
		return
	}
	var hosts []string
	for _, n := range im.cf.nodes {
		hosts = append(hosts, n.host)
	}
	for i, name := range convert.NodeNames(hosts) {
		n := &im.cf.nodes[i]
		n.name = name
		im.NoteRenamedNode("ha.cf", n.line, n.host, name)
	}
}
