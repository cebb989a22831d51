package config

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Version is a cluster file that was in force.
type Version struct {
	Revision uint64
	At       time.Time // zero where that is not known
	By       string
	Source   string
}

// Thing is a group of a cluster file, or one resource of it.
type Thing struct {
	Group    ids.Group
	Resource ids.Resource // "" for the whole group
}

func (t Thing) String() string {
	if t.Resource == "" {
		return "group " + string(t.Group)
	}
	return fmt.Sprintf("resource %s of group %s", t.Resource, t.Group)
}

// MissingItems lists the groups that from has and to lacks, and the resources of groups that both have. A resource in whose
// place there is another of its kind was changed, and is not missing.
func MissingItems(from, to *state.Config) (out []Thing) {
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

// MissedAddition is something that a file removes because it was copied before that was added.
type MissedAddition struct {
	Thing
	Added Version // that brought it
}

// FindMissedAdditions finds what a file lacks only because it was copied from an old version: things that were added later, while the
// file has none of the lines that were added with them or since. versions has the oldest first; the last one is in
// force.
func FindMissedAdditions(versions []Version, c Cluster) (out []MissedAddition) {
	if len(versions) < 2 {
		return nil
	}
	parse := func(v Version) *state.Config {
		x, err := ParseStored("", []byte(v.Source))
		if err != nil {
			return &state.Config{}
		}
		return &x.Config
	}
	current := versions[len(versions)-1]
	missing := MissingItems(parse(current), &c.Config)
	for i := len(versions) - 2; i >= 0 && len(missing) > 0; i-- {
		if versions[i].Source == "" {
			break // its text is not kept
		}
		before := parse(versions[i])
		sawChanges := !lacksNewLines(versions[i].Source, current.Source, c.Config.Source)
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

// lacksNewLines reports whether text has none of the lines that came between the versions before and now.
func lacksNewLines(before, current, text string) bool {
	lines := func(s string) map[string]bool {
		out := map[string]bool{}
		for l := range strings.Lines(s) {
			out[strings.TrimSpace(l)] = true
		}
		return out
	}
	old, present := lines(before), lines(text)
	for l := range lines(current) {
		if !old[l] && present[l] {
			return false
		}
	}
	return true
}
