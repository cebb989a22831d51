package config

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/redact"
)

// Version is one revision of the cluster configuration that is or was active.
type Version struct {
	Revision uint64
	At       time.Time // when it was applied; zero if unknown
	// who applied it
	By string
	// the file's text; empty if it is no longer stored
	Source string
}

// Thing identifies a group in a cluster configuration, or one resource in a group.
type Thing struct {
	Group    ids.Group
	Resource ids.Resource // empty for the whole group
}

// String returns "group G" or "resource R of group G".
func (t Thing) String() string {
	if t.Resource == "" {
		return "group " + string(t.Group)
	}
	name, _ := redact.WithoutArguments(t.Resource)
	return fmt.Sprintf("resource %s of group %s", name, t.Group)
}

// RemovedGroupsAndResources lists the groups that are in from but not in to, and the resources that are missing from groups
// that exist in both. A resource that was replaced by another of the same kind counts as changed, not as
// missing.
func RemovedGroupsAndResources(from, to *state.Config) (out []Thing) {
	for i := range from.Groups {
		g := &from.Groups[i]
		other := to.Group(g.Name)
		if other == nil {
			out = append(out, Thing{Group: g.Name})
			continue
		}
		for _, r := range g.Resources {
			countSameKind := func(list []state.ResourceConfig) (n int) {
				for _, o := range list {
					if o.Kind() == r.Kind() {
						n++
					}
				}
				return n
			}
			if countSameKind(other.Resources) < countSameKind(g.Resources) && !slices.ContainsFunc(other.Resources, func(o state.ResourceConfig) bool { return o.ID == r.ID }) {
				out = append(out, Thing{g.Name, r.ID})
			}
		}
	}
	return out
}

// MissedAddition is a group or resource that a file would remove only because the file was copied before the
// group or resource was added.
type MissedAddition struct {
	Thing
	Added Version // the revision that added it
}

// FindMissedAdditions returns the groups and resources that c lacks only because it is based on an outdated
// copy of the configuration. An item qualifies if a later revision added it and c has none of the lines that
// were added in that revision or since. versions is ordered oldest first, and its last element is the active
// configuration.
func FindMissedAdditions(versions []Version, c Cluster) (out []MissedAddition) {
	if len(versions) < 2 {
		return nil
	}
	parse := func(v Version) *state.Config {
		x, err := ParseStoredCluster("", []byte(v.Source))
		if err != nil {
			return &state.Config{}
		}
		return &x.Config
	}
	current := versions[len(versions)-1]
	missing := RemovedGroupsAndResources(parse(current), &c.Config)
	for i := len(versions) - 2; i >= 0 && len(missing) > 0; i-- {
		if versions[i].Source == "" {
			break // The text of this revision is no longer stored.
		}
		before := parse(versions[i])
		sawChanges := !lacksAllAddedLines(versions[i].Source, current.Source, c.Config.Source)
		missing = slices.DeleteFunc(missing, func(t Thing) bool {
			g := before.Group(t.Group)
			has := g != nil && (t.Resource == "" ||
				slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool { return r.ID == t.Resource }))
			if !has && !sawChanges {
				out = append(out, MissedAddition{t, versions[i+1]})
			}
			return !has
		})
	}
	return out
}

// lacksAllAddedLines reports whether text contains none of the lines that were added between before and current.
func lacksAllAddedLines(before, current, text string) bool {
	old, present := lineSet(before), lineSet(text)
	for l := range lineSet(current) {
		if !old[l] && present[l] {
			return false
		}
	}
	return true
}

// SuccessorOf returns the first group of next that has a resource of old, or "" if there is none or next still contains old.
func SuccessorOf(old *state.GroupConfig, next *state.Config) ids.Group {
	if next.Group(old.Name) != nil {
		return ""
	}
	for i := range next.Groups {
		g := &next.Groups[i]
		if slices.ContainsFunc(old.Resources, func(r state.ResourceConfig) bool { return g.Resource(r.ID) != nil }) {
			return g.Name
		}
	}
	return ""
}
