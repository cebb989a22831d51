package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hbollon/go-edlib"
	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/schema"
)

const (
	// defaultMaxLag is the size of one WAL segment.
	defaultMaxLag = 16 << 20
	// maxLagSyntax requires a unit, because a bare number is likely to be meant as seconds.
	maxLagSyntax = `^([1-9][0-9]{0,8}) ?([kKMG])i?B?$`

	replicaOfExample = "'replica_of: {group: db, max_lag: 16MB, fallback: primary}'"
	replicaOfHint    = "it belongs under 'replica_of', as in " + replicaOfExample
)

var maxLagPattern = lazyregexp.New(maxLagSyntax)

type replicaOfReader struct {
	*clusterReader
	group string
	of    state.ReplicaOf
}

var replicaOfKeys = clusterfile.Keys[replicaOfReader]{
	{
		Name: "group", Default: clusterfile.Required,
		Doc:   "A group with a `postgresql` resource or a promotable OCF agent. It must list every node of the read group.",
		Value: custom(schema.Name, (*replicaOfReader).readSource),
	},
	{
		Name: "max_lag", Default: "`16MB` for PostgreSQL",
		Doc: "The amount of WAL by which a standby may lag, in `kB`, `MB` or `GB`, which are multiples of 1024. OCF agents " +
			"report no lag, so it cannot be set for them.",
		Value: custom(schema.Pattern(maxLagSyntax, "a size such as 16MB"),
			func(r *replicaOfReader, f field) {
				r.of.MaxLag, r.nodeAt["max_lag/"+r.group] = r.readMaxLag(f, "max_lag of group "+r.group), f.key
			}),
	},
	{
		Name:  "fallback",
		Doc:   "What happens while no replica qualifies. `primary` runs the group on the primary, and `none` stops it.",
		Value: custom(schema.Enum("primary", "none").WithDefault("none"), (*replicaOfReader).readFallback),
	},
	{
		Name:  "spread",
		Doc:   "`true` keeps the read groups of one database that have this setting on different replicas whenever possible.",
		Value: clusterfile.Bool(false, func(r *replicaOfReader, v bool) { r.of.Spread = v }),
	},
}

func (r *replicaOfReader) readSource(f field) {
	subject := "replica_of of group " + r.group
	if s, ok := r.readText(f, subject, "the name of the database's group"); ok && r.checkName(f.val, subject+": ", "group name", s) {
		r.of.Group, r.nodeAt["replica_of/"+r.group] = ids.Group(s), f.val
	}
}

func (r *replicaOfReader) readFallback(f field) {
	subject := "fallback of group " + r.group
	s, ok := r.readText(f, subject, "primary or none")
	r.of.Fallback = s == "primary"
	if ok && s != "primary" && s != "none" {
		r.fail(f.val, "write 'fallback: primary' to use the primary while no replica qualifies, or 'fallback: none' to stop the group",
			"%s is '%s', but must be primary or none", subject, clip(s))
	}
}

// readReplicaOf reads a group's "replica_of", which is a group's name or a mapping. It returns nil if that is invalid.
func (r *clusterReader) readReplicaOf(group string, f field) *state.ReplicaOf {
	subject, errsBefore := "replica_of of group "+group, len(r.errs)+r.omittedErrs
	reader := replicaOfReader{clusterReader: r, group: group}
	if isMapping(f.val) || isList(f.val) {
		readMappingKeys(r.document, replicaOfKeys, f.val, subject, replicaOfExample, "%s of group "+group, &reader)
	} else {
		reader.readSource(f)
	}
	of := &reader.of
	if len(r.errs)+r.omittedErrs > errsBefore {
		return nil
	}
	if of.Group == "" {
		r.fail(f.key, "name the database's group, as in "+replicaOfExample, "%s has no key 'group'", subject)
		return nil
	}
	return of
}

func (r *clusterReader) readMaxLag(f field, subject string) int64 {
	s, ok := r.readText(f, subject, "16MB")
	m := maxLagPattern.FindStringSubmatch(s)
	if m == nil {
		if ok {
			r.fail(f.val, "write a size such as 512kB, 16MB or 1GB", "%s is '%s', but must be an amount of WAL above zero, with a unit", subject, clip(s))
		}
		return 0
	}
	n, _ := strconv.ParseInt(m[1], 10, 64)
	return n << (10 * (1 + strings.Index("KMG", strings.ToUpper(m[2]))))
}

// checkReplicaOf checks a read group against its source group, and sets the default lag limit.
func (r *clusterReader) checkReplicaOf(g *state.GroupConfig) {
	of := g.ReplicaOf
	if of == nil {
		return
	}
	at, source := r.nodeAt["replica_of/"+string(g.Name)], r.cfg.Group(of.Group)
	if source == nil {
		var known []string
		for i := range r.cfg.Groups {
			if o := &r.cfg.Groups[i]; o.HasPromotable() {
				known = append(known, string(o.Name))
			}
		}
		r.failMisspelled(at, string(of.Group), known, "name the group that has the database",
			"group %s follows a replica of '%s', which is not defined under 'groups:'", g.Name, of.Group)
		return
	}
	if problem, fix := r.cfg.CheckReplicaOf(g); problem != "" {
		r.fail(at, fix, "%s", problem)
		return
	}
	unmeasured := slices.IndexFunc(source.Resources, func(res state.ResourceConfig) bool { return res.Copies == state.Promoted && res.Kind() != "postgresql" })
	switch {
	case slices.ContainsFunc(source.Resources, func(res state.ResourceConfig) bool { return res.Kind() == "drbd" }):
		r.fail(at, "to keep the group off the primary, replace 'replica_of' with 'apart: "+string(of.Group)+"'",
			"group %s follows a replica of %s, but a DRBD secondary cannot be read", g.Name, of.Group)
	case unmeasured >= 0 && of.MaxLag != 0:
		r.fail(r.nodeAt["max_lag/"+string(g.Name)], "remove 'max_lag' to accept every working replica",
			"max_lag of group %s cannot be enforced, because %s does not report its lag", g.Name, source.Resources[unmeasured].ID)
	case unmeasured < 0 && of.MaxLag == 0:
		of.MaxLag = defaultMaxLag
	}
	if slices.Contains(g.After, of.Group) {
		r.warn(r.nodeAt["after/"+string(g.Name)], "take it out of 'after'; the group waits for a replica anyway",
			"group %s starts after %s, so it stops during every switchover and failover", g.Name, of.Group)
	}
	if len(source.Nodes) <= 2 && !of.Fallback {
		r.warn(at, "add 'fallback: primary' to 'replica_of', unless reads must never reach the primary",
			"group %s is down whenever a node of %s is, because no replica is left", g.Name, of.Group)
	}
}

// closestWord returns the word in known that is most similar to got, or "" if none is close enough to suggest.
func closestWord(got string, known []string) string {
	best, score := "", 3
	if len(got) <= 4 {
		score = 2
	}
	for _, k := range known {
		if len(got) >= len(k)+score { // This spares a long word the quadratic comparison.
			continue
		}
		if d := edlib.OSADamerauLevenshteinDistance(strings.ToLower(got), k); d < score {
			best, score = k, d
		}
	}
	return best
}

const didYouMean = "did you mean '%s'?"

// failMisspelled records an error for a word that is not in known. The advice proposes the closest known word,
// or is fix if no word is close enough.
func (d *document) failMisspelled(n *yaml.Node, word string, known []string, fix, format string, args ...any) {
	if intended := closestWord(word, known); intended != "" {
		fix = fmt.Sprintf(didYouMean, intended)
	}
	d.fail(n, fix, format, args...)
}
