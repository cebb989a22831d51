package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// Limits on the input, which docs/reference/limits.md lists. Each is checked before the stage whose cost it bounds.
const (
	// maxGroups and maxResources are the limits of a cluster configuration.
	maxGroups    = 256
	maxResources = 1024
	// maxClones limits the units of clones, each of which lists all the clones that it requires.
	maxClones = 512
	// maxDefinitions limits the primitives, groups, clones, bundles and templates. It is well above the limits of a
	// cluster configuration, because the administrator can trim or split a result that is too large.
	maxDefinitions = 4096
	// maxNodeEntries includes remote nodes, and the repeated entries of pcs output.
	maxNodeEntries = 4096
	// maxSettings limits the attributes of an element, and the elements within one object.
	maxSettings = 4096
	// maxElems limits the elements outside the status section, including the copies that references and templates
	// stand for.
	maxElems     = 400_000
	maxTreeDepth = 64
	// maxWords and maxLineLength apply to the output of pcs and crm.
	maxWords      = 500_000
	maxLineLength = 1 << 20
	// maxAttributes limits the equals signs in XML, because the decoder holds all attributes of an element at once.
	maxAttributes = 1_000_000
	// maxRelations limits the size of the graph, because sets and tags multiply the number of relations.
	maxRelations = 50_000
)

var (
	definitionNames = []string{"primitive", "group", "clone", "master", "master_slave", "bundle", "template"}
	constraintNames = []string{"rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket"}
)

// within reports whether n is at most limit. If it is not, it records an error in which what has a verb for limit.
func (im *importer) within(n, limit, line int, fix, what string) bool {
	if n > limit && !im.IsOversized() {
		im.FailTooCostly("", line, fix, what, limit)
	}
	return n <= limit
}

// withinHardLimit is like within for the limits that have exit code 2.
func (im *importer) withinHardLimit(n, limit, line int, fix, what string) bool {
	if n > limit {
		im.FailOversized("", line, fix, what, limit)
	}
	return n <= limit
}

const toolOutputRemedy = "import the unchanged output of 'cibadmin -Q'"

// census counts the elements of an input.
type census struct {
	*importer
	elems, definitions, nodeEntries, constraints int
}

// count adds an element, and reports whether the input is still within the hard limits.
func (c *census) count(name string, line int) bool {
	c.elems++
	switch {
	case name == "node":
		c.nodeEntries++
	case slices.Contains(definitionNames, name):
		c.definitions++
	case slices.Contains(constraintNames, name):
		c.constraints++
	}
	const fix = convert.SplitClusterRemedy
	c.checkElemCount(c.elems, line)
	c.within(c.definitions, maxDefinitions, line, fix, "the input defines more than %d resources")
	c.within(c.nodeEntries, maxNodeEntries, line, fix, "the input has more than %d node entries")
	return c.withinHardLimit(c.constraints, maxRelations, line, fix, "the input has more than %d constraints")
}

const (
	tooDeep      = "the input is nested more than %d levels deep"
	tooManyElems = "the configuration expands to more than %d elements"
)

func (im *importer) checkDepth(depth, line int) bool {
	return im.within(depth, maxTreeDepth, line, toolOutputRemedy, tooDeep)
}

func (im *importer) checkElemCount(n, line int) bool {
	return im.within(n, maxElems, line, convert.SplitClusterRemedy, tooManyElems)
}

func (im *importer) checkSettingCount(n, line int) bool {
	return im.within(n, maxSettings, line, "remove the settings that are not needed", "one object has more than %d settings")
}

// checkTextSize limits the output of pcs or crm before it is parsed. checkTree counts what it defines.
func (im *importer) checkTextSize(lines []string) bool {
	words := 0
	for i, l := range lines {
		for range strings.FieldsSeq(l) {
			words++
		}
		words += strings.Count(l, "<") // Inline XML needs no spaces.
		if !im.within(len(l), maxLineLength, i+1, toolOutputRemedy, "the line is longer than %d bytes") ||
			!im.within(words, maxWords, i+1, convert.SplitClusterRemedy, "the input has more than %d words") {
			return false
		}
	}
	return true
}

// checkOutlineDepth reports whether the rows below r, which is at the given depth, are within maxTreeDepth.
func (im *importer) checkOutlineDepth(r *row, depth int) bool {
	return im.checkDepth(depth, r.line) && !slices.ContainsFunc(r.children, func(k *row) bool { return !im.checkOutlineDepth(k, depth+1) })
}

// checkTree reports whether a tree is within the limits. An element that references share counts once for each.
func (im *importer) checkTree(root *elem) bool {
	c := census{importer: im}
	clusterWide := 0 // Properties and defaults can be spread over many elements.
	var walk func(e *elem, depth int, settings *int) bool
	walk = func(e *elem, depth int, settings *int) bool {
		switch {
		case e.name == "cluster_property_set", e.name == "rsc_defaults", e.name == "op_defaults":
			settings = &clusterWide
		case slices.Contains(definitionNames, e.name), settings == nil && (e.name == "node" || e.name == "alert" || e.name == "rule"):
			settings = new(int)
		}
		n := len(e.attrs)
		if settings != nil {
			*settings++
			n = max(n, *settings)
		}
		return c.count(e.name, e.line) && !im.IsOversized() && im.checkDepth(depth, e.line) && im.checkSettingCount(n, e.line) &&
			!slices.ContainsFunc(e.children, func(k *elem) bool { return !walk(k, depth+1, settings) })
	}
	return !slices.ContainsFunc(root.children, func(e *elem) bool { return !walk(e, 1, nil) })
}

// checkInheritedSettings limits the settings that primitives receive from templates, parents and defaults.
func (im *importer) checkInheritedSettings() bool {
	total := 0
	size := map[*resource]int{} // the settings that each resource passes on
	for _, p := range im.primitives {
		sources := []*resource{im.byID[p.template]}
		for o := p.parent; o != nil; o = o.parent {
			sources = append(sources, o)
		}
		size[p] = p.countSettings()
		for _, o := range sources {
			if o != nil {
				n := max(size[o], o.countSettings())
				size[p], total = size[p]+n, total+n
			}
		}
		if total += len(im.cib.rscDefaults) + len(im.cib.opDefaults); !im.checkElemCount(total, p.line) {
			return false
		}
	}
	return true
}

func (r *resource) countSettings() int {
	n := len(r.params) + len(r.meta) + len(r.utilization)
	for _, o := range r.ops {
		n += 1 + len(o.pairs)
	}
	return n
}

// checkRelationCount reports whether n relations, or n references to resources, are within the limit. It returns
// false once any limit has been exceeded.
func (im *importer) checkRelationCount(n, line int) bool {
	return !im.IsOversized() && im.withinHardLimit(n, maxRelations, line, convert.SplitClusterRemedy,
		"the constraints expand to more than %d relations between resources")
}

// checkUnits reports whether the units can be ordered and linked at a moderate cost. The links are limited only if
// there are more than validUnits units, in which case the result could not be applied.
func (im *importer) checkUnits(validUnits int) bool {
	const fix = convert.SplitClusterRemedy
	clones, links := 0, 0
	for _, u := range im.units {
		if u.isCloned() {
			clones++
		}
		if !im.within(clones, maxClones, u.firstLine(), fix, "the configuration has more than %d clones") ||
			!im.within(len(u.members), maxResources, u.firstLine(), fix, "one group has more than %d resources") {
			return false
		}
	}
	if len(im.units) <= validUnits {
		return true
	}
	for _, r := range im.relations {
		if r.b != nil {
			links += len(r.a.units()) * len(r.b.units())
		}
		if !im.within(links, maxRelations, r.a.line, fix, "the constraints relate more than %d pairs of groups") {
			return false
		}
	}
	return true
}
