package keepalived

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
)

// node is a machine together with its keepalived configuration.
type node struct {
	host     string // host name in the original configuration
	name     string // node name in picket
	source   Source
	file     configFile
	parsed   *expander
	syntax   convert.Syntax
	log      *convert.Log          // used to decode included files
	included map[string]configFile // the included files that have been decoded

	nic        string // default_interface, or else Options.Interface
	nicEntry   *entry
	instances  []*instance
	syncGroups []*syncGroup
	checks     []*check
	lvsBlocks  []*entry
	scriptUser []string // the user and the optional group of script_user

	// checkIndex holds the first indexedChecks elements of checks.
	checkIndex    map[trackedObject]*check
	indexedChecks int
}

// findCheck returns the node's definition of the check for s, or nil.
func (n *node) findCheck(s trackedObject) *check {
	if n.checkIndex == nil {
		n.checkIndex = map[trackedObject]*check{}
	}
	for ; n.indexedChecks < len(n.checks); n.indexedChecks++ {
		if c := n.checks[n.indexedChecks]; n.checkIndex[c.trackedObject] == nil {
			n.checkIndex[c.trackedObject] = c
		}
	}
	return n.checkIndex[s]
}

// syncGroupOf returns the sync group of an instance, or nil. If several sync groups list the instance,
// keepalived uses the first.
func (n *node) syncGroupOf(i *instance) *syncGroup {
	for _, g := range n.syncGroups {
		if slices.Contains(g.members, i.name) {
			return g
		}
	}
	return nil
}

// parse parses the node's file as keepalived does when it is started with '-i ID'.
func (n *node) parse(id string) {
	n.parsed = &expander{nodeID: id, log: n.log, defs: map[string]definition{"_INSTANCE": {id}, "_PWD": {"/etc/keepalived"}}}
	n.parsed.include, n.parsed.isMentioned = n.readIncludes, map[string]bool{}
	n.parsed.expandFile(n.file, 0)
}

// readIncludes returns the files in Source.Beside that match an include pattern, sorted by name. It records a
// loss if none matches.
func (n *node) readIncludes(at position, pattern string) iter.Seq[configFile] {
	names := n.source.matchIncludes(pattern)
	if len(names) == 0 {
		n.parsed.addLoss(at, "copy it to the same relative location next to "+printable(path.Base(n.source.Path))+
			", or remove the line if the nodes do not have the file either",
			"the included file %s was not found", printable(pattern))
	}
	return func(yield func(configFile) bool) {
		for _, name := range names {
			if _, ok := n.included[name]; !ok && !n.parsed.isStopped {
				base := path.Base(name)
				lines, _ := n.log.ReadConfig(printable(base), n.source.Beside[name], n.syntax)
				n.included[name] = configFile{printable(base), lines}
			}
			if !yield(n.included[name]) {
				return
			}
		}
	}
}

// matchIncludes returns the sorted names of the files in Beside that match an include pattern.
func (s Source) matchIncludes(pattern string) (names []string) {
	pattern = relativePath(pattern)
	for name := range s.Beside {
		if ok, _ := path.Match(pattern, name); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// relativePath returns a path or pattern relative to the directory of keepalived.conf, which is /etc/keepalived
// on the nodes.
func relativePath(p string) string {
	if rest, ok := strings.CutPrefix(path.Clean(p), "/etc/keepalived/"); ok {
		return rest
	}
	return strings.TrimPrefix(path.Clean(p), "/")
}

// findScript returns the contents of the script at path p. It looks in Beside for the path relative to
// /etc/keepalived, and then for the base name.
func (s Source) findScript(p string) ([]byte, bool) {
	for _, name := range []string{relativePath(p), path.Base(p)} {
		if b, ok := s.Beside[name]; ok {
			s.analyzed[name] = true
			return b, true
		}
	}
	return nil, false
}

var includeDirective = lazyregexp.New(`(?m)^[ \t]*include[rmwba]?[ \t]+"?([^\s"#!]+)`)

// absolutePaths returns the distinct absolute paths in a configuration or a script. A path must begin a token.
func absolutePaths(text string) iter.Seq[string] {
	const pathBytes = "./-_0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	found := map[string]bool{}
	for i := range len(text) {
		if text[i] == '/' && (i == 0 || strings.IndexByte(" \t\n\f\r\"'=;&|(", text[i-1]) >= 0) {
			end := len(text) - len(strings.TrimLeft(text[i:], pathBytes))
			found[strings.TrimRight(text[i:end], "./-")] = true
		}
	}
	delete(found, "")
	return maps.Keys(found)
}

// findInLines returns the submatches of re in the lines of text. To save time, it skips the lines that lack hint.
func findInLines(re *lazyregexp.Regexp, text, hint string) (out [][]string) {
	if !strings.Contains(text, hint) {
		return nil
	}
	for line := range strings.Lines(text) {
		if strings.Contains(line, hint) {
			out = append(out, re.FindAllStringSubmatch(line, -1)...)
		}
	}
	return out
}

// ReferencedFiles returns the files that a configuration or script includes or calls, as glob patterns relative
// to the directory of keepalived.conf.
func ReferencedFiles(b []byte) []string {
	s := plaintext.Decode(b)
	var out []string
	for _, m := range findInLines(includeDirective, s, "include") {
		out = append(out, relativePath(m[1]))
	}
	for p := range absolutePaths(s) {
		out = append(out, relativePath(p), path.Base(p))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// commonWords matches the parts of a path that do not distinguish nodes. roleWord matches role names, which are
// unsuitable as node names because roles change.
var (
	commonWords = lazyregexp.New(
		`(?i)keepalived?|ke*palived|\.(conf|cfg|txt|orig|bak|old|sample)\b|\b(etc|conf|configs?|files|templates|src)\b`,
	)
	roleWord = lazyregexp.New(`(?i)^(master|main|primary|active|backup|slave|secondary|standby|passive)$`)
)

// nodeNames returns a node name for each source. It uses the name that the administrator specified, or else the
// part of the path that differs between the files, or host if there is only one file. guessed is true if one of
// several sources had to be given a generic name.
func nodeNames(sources []Source, host string) (out []string, guessed bool) {
	out = make([]string, len(sources))
	for depth := 0; depth < 3 && len(sources) > 1 && slices.Contains(out, ""); depth++ {
		for i, s := range sources {
			parts := strings.Split(path.Clean(s.Path), "/")
			out[i] = ""
			if k := len(parts) - 1 - depth; k >= 0 {
				out[i] = strings.Trim(commonWords.ReplaceAllString(parts[k], ""), "-_. ")
			}
			if roleWord.MatchString(out[i]) || slices.Contains(out[:i], out[i]) {
				out[i] = ""
			}
		}
	}
	if slices.Contains(out, "") {
		clear(out)
	}
	for i, s := range sources {
		if s.Node != "" {
			out[i] = s.Node
		} else if len(sources) == 1 {
			out[i] = host
		}
	}
	for i, n := range out {
		if n == "" || slices.Contains(out[:i], n) {
			out[i], guessed = fmt.Sprintf("node%d", i+1), len(sources) > 1
		}
	}
	return out, guessed
}

// addInferredNodes adds the missing nodes if only one node's file was given. It adds one node for each address that
// inferPeers selects, or one node if there are no peers.
func (im *importer) addInferredNodes() {
	if len(im.nodes) != 1 || len(im.services) == 0 {
		return
	}
	im.singleFile = true
	n := im.nodes[0]
	peers, others := n.inferPeers()
	if len(peers) > maxPeers {
		im.FailTooCostly(printable(n.source.Path), 0, convert.SplitClusterRemedy, "the configuration has more than %d peers", maxPeers)
		return
	}
	if len(others) > 0 {
		im.noteTodo(allNodes, "if there are more nodes, import the files of all nodes as NODE=FILE",
			"the importer assumes that the cluster has %d nodes, and that these unicast peers are their addresses on other networks: %s",
			1+len(peers), convert.PrintableN(display.And(others), 200))
	}
	for i := range max(len(peers), 1) {
		o := &node{name: fmt.Sprintf("node%d", i+2)}
		o.host = o.name
		if o.name == n.name {
			o.name = "node1"
		}
		if i < len(peers) {
			o.host = peers[i].String()
			im.noteTodo(allNodes, "import its file too, as NODE=FILE",
				"the node at %s is named %s, and its configuration is unknown", o.host, o.name)
		}
		im.nodes = append(im.nodes, o)
	}
	if len(peers) == 0 {
		im.noteTodo(allNodes, "import the files of all nodes: picket import keepalived NODE=FILE NODE=FILE",
			"only one file was given, so the other node is named node2 and is assumed to have the same configuration")
	}
}

// peerScope identifies a set of unicast peers in which each machine has only one address: those of one instance, or
// those on one network.
type peerScope struct {
	is4      bool
	instance *instance
	nic      string
	network  netip.Prefix
}

// peerScopes returns the scopes that contain the peer p of an instance. The file does not give the prefix length of
// a peer, so the source address identifies its network, or else the customary prefix length does.
func (n *node) peerScopes(i *instance, p netip.Addr) [2]peerScope {
	network := netip.PrefixFrom(p, 64)
	switch {
	case i.src.IsValid():
		network = netip.PrefixFrom(i.src, i.src.BitLen())
	case p.Is4():
		network = netip.PrefixFrom(p, 24)
	}
	return [2]peerScope{{is4: p.Is4(), instance: i}, {is4: p.Is4(), nic: cmp.Or(i.nic, n.nic), network: network.Masked()}}
}

// inferPeers returns one address for each other node, and the remaining unicast peers. A machine has a different
// address in each VLAN and address family, so the largest scope determines the nodes. The search ends as soon as
// there are more than maxPeers.
func (n *node) inferPeers() (peers []netip.Addr, others []string) {
	known := map[netip.Addr]bool{}
	for _, i := range n.instances {
		known[i.src] = true // A list that all nodes share includes the node itself.
	}
	byScope := map[peerScope][]netip.Addr{}
	for _, i := range n.instances {
		for _, p := range i.peers {
			for _, s := range n.peerScopes(i, p) {
				if known[p] || slices.Contains(byScope[s], p) {
					continue
				}
				if byScope[s] = append(byScope[s], p); len(byScope[s]) > len(peers) {
					peers = byScope[s]
				}
			}
			if len(peers) > maxPeers {
				return peers, nil
			}
		}
	}
	for _, p := range peers {
		known[p] = true
	}
	for _, i := range n.instances {
		for _, p := range i.peers {
			if !known[p] {
				others, known[p] = append(others, p.String()), true
			}
		}
	}
	return peers, others
}
