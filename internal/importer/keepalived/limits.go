package keepalived

import (
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// Limits on the expanded configuration of one node, which docs/reference/limits.md lists. They are needed because a
// definition can be used, a sequence repeated, and a file included thousands of times.
const (
	maxLines      = 50000
	maxBytes      = 8 << 20
	maxWords      = 250_000 // including braces
	maxLineLength = 16 << 10
	maxDepth      = 24 // nesting of definitions, sequences and included files
	maxBlockDepth = 1024
	maxPeers      = 256 // nodes that are inferred from unicast_peer
	// maxObjects applies to each kind of object that the importer compares pairwise. It is well above the number of
	// resources in a cluster, because duplicates and unused objects do not become resources.
	maxObjects = 4096
)

const expansionRemedy = "remove any recursive definitions and includes, or import a smaller file"

// within reports whether n is at most limit and expansion may continue. It records an error in which what has a verb
// for limit.
func (r *expander) within(n, limit int, at position, what string) bool {
	if n > limit && !r.isStopped {
		r.log.FailOversized(at.file, at.line, expansionRemedy, what, limit)
		r.isStopped = true
	}
	return !r.isStopped
}

// countBytes adds n bytes to the text that has been expanded, and reports whether expansion may continue.
func (r *expander) countBytes(at position, n int) bool {
	if r.byteCount += n; r.byteCount > maxBytes {
		r.log.FailTooCostly(at.file, at.line, expansionRemedy, "the configuration expands to more than %d bytes", maxBytes)
		r.isStopped = true
	}
	return !r.isStopped
}

// countLine counts a line at the given depth of expansion, and reports whether expansion may continue.
func (r *expander) countLine(at position, s string, depth int) bool {
	r.lineCount++
	return r.within(r.lineCount, maxLines, at, "the configuration expands to more than %d lines") &&
		r.within(depth, maxDepth, at, "definitions, sequences and included files are nested more than %d deep") &&
		r.within(len(s), maxLineLength, at, "the line expands to more than %d bytes") &&
		r.countBytes(at, len(s))
}

// checkTree checks the size of the tree after a line was added to it.
func (r *expander) checkTree(at position) {
	if r.wordCount > maxWords {
		r.log.FailTooCostly(at.file, at.line, expansionRemedy, "the configuration expands to more than %d words", maxWords)
	}
	if len(r.stack) > maxBlockDepth {
		r.log.FailTooCostly(at.file, at.line, "add the missing '}'", "blocks are nested more than %d deep", maxBlockDepth)
	}
}

// checkObjectCounts records an error if the file of n has too many objects of one kind.
func (im *importer) checkObjectCounts(n *node) {
	counts, instances := map[string]int{}, 0
	count := func(e *entry, kind string, n int) {
		if counts[kind] += n; counts[kind] > maxObjects {
			im.FailTooCostly(e.at.file, e.at.line, convert.SplitClusterRemedy, "the configuration has more than %d %s", maxObjects, kind)
		}
	}
	for _, top := range n.parsed.root.block {
		switch top.key() {
		case "vrrp_instance":
			if instances++; instances > maxGroups {
				im.FailOversized(top.at.file, top.at.line, convert.SplitClusterRemedy, "the configuration has more than %d instances", maxGroups)
				return
			}
		case "vrrp_sync_group":
			count(top, "sync groups", 1)
		case "vrrp_script", "vrrp_track_process", "track_file", "vrrp_track_file", "bfd_instance":
			count(top, "checks", 1)
		}
		const listed = "peers, tracked objects, members or recipients in one block"
		counts[listed] = 0
		for _, e := range top.block {
			for _, item := range e.block {
				switch e.key() {
				case "virtual_ipaddress", "virtual_ipaddress_excluded", "virtual_routes":
					count(item, "virtual IPs and routes", 1)
				case "unicast_peer", "group", "notification_email", "track_script", "track_interface", "track_process", "track_file", "track_bfd":
					count(item, listed, len(item.words))
				}
			}
		}
	}
}

// checkNodeCount reports whether picket supports n nodes, and records an error if it does not.
func (im *importer) checkNodeCount(file string, n int) bool {
	if n > state.MaxNodes {
		im.FailOversized(file, 0, convert.SplitClusterRemedy, "the configuration has %d nodes, but picket supports at most %d", n, state.MaxNodes)
	}
	return n <= state.MaxNodes
}
