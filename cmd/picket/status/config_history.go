package status

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// removal is what an apply removed from the cluster file, and no later one has brought back.
type removal struct {
	by     state.Revision // the revision that removed it
	before uint64         // the last revision that had it
	things []config.Thing
}

// removals caches the removals until another revision is in force.
type removals struct {
	mu       sync.Mutex
	revision uint64
	list     []removal
}

func (r *removals) get(s *state.State) []removal {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.revision != s.Revision {
		r.revision, r.list = s.Revision, removed(s)
	}
	return r.list
}

// removed compares the remembered cluster files, and returns the removals, the newest first.
func removed(s *state.State) (out []removal) {
	for i := len(s.History) - 1; i > 0; i-- {
		was, _ := s.FindRevision(s.History[i-1].Revision)
		is, _ := s.FindRevision(s.History[i].Revision)
		from, err1 := config.ParseStored("", []byte(was.Source))
		to, err2 := config.ParseStored("", []byte(is.Source))
		if err1 != nil || err2 != nil {
			continue // its text is no longer kept
		}
		gone := slices.DeleteFunc(config.MissingItems(&from.Config, &to.Config), func(t config.Thing) bool {
			g := s.Config.Group(t.Group)
			back := g != nil && (t.Resource == "" ||
				slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool { return r.ID == t.Resource }))
			return back || slices.ContainsFunc(out, func(o removal) bool { return slices.Contains(o.things, t) })
		})
		if len(gone) > 0 {
			out = append(out, removal{by: is, before: was.Revision, things: gone})
		}
	}
	return out
}

// text says who removed it, and how to bring it back.
func (r removal) text(inForce uint64) string { return r.description() + "; " + r.wayBack(inForce) }

// description says what was removed, and by whom.
func (r removal) description() string {
	var groups []ids.Group
	var what []string
	for _, t := range r.things {
		if t.Resource == "" {
			groups = append(groups, t.Group)
		} else if len(what) < maxNamed {
			what = append(what, t.String())
		}
	}
	if len(groups) > 0 {
		what = append([]string{map[bool]string{true: "group ", false: "groups "}[len(groups) == 1] + plan.FormatGroups(groups)}, what...)
	}
	by := ""
	if r.by.Operator != "" {
		by = " by " + r.by.Operator
	}
	is := map[bool]string{true: " was", false: " were"}[len(r.things) == 1]
	return fmt.Sprintf("%s%s removed from the cluster configuration%s (revision %d)", strings.Join(what, ", "), is, by, r.by.Revision)
}

// wayBack is the command that brings it back.
func (r removal) wayBack(inForce uint64) string {
	back := fmt.Sprintf("to undo that, run: picket config rollback %d", r.before)
	if r.by.Revision != inForce {
		back = fmt.Sprintf("to see the previous configuration, run: picket config show %d", r.before)
	}
	return back
}

// removedLately reports removals for a day. Whoever made one may not know it.
func removedLately(list []removal, inForce uint64, now time.Time) (out []control.Happening) {
	for _, r := range list {
		if !isLately(At(r.by.At), now) {
			continue
		}
		h := control.Happening{Time: At(r.by.At), Text: r.text(inForce), Count: 1}
		if len(r.things) == 1 {
			h.Group = string(r.things[0].Group)
		}
		out = append(out, h)
	}
	return out
}

// removedOf reports for a day which resources were removed from a group that still exists.
func removedOf(list []removal, inForce uint64, group string, now time.Time) (out []control.WhyLine) {
	for _, r := range list {
		at := At(r.by.At)
		r.things = slices.DeleteFunc(slices.Clone(r.things), func(t config.Thing) bool { return string(t.Group) != group })
		if len(r.things) > 0 && isLately(at, now) {
			out = append(out, control.WhyLine{
				Name:    string(r.things[0].Resource),
				Verdict: "removed",
				Text:    r.text(inForce),
				Source:  control.SourceLog,
				AgeMS:   now.Sub(at).Milliseconds(),
			})
		}
	}
	return out
}

// explainRemoved says what happened to a group that no longer exists.
func explainRemoved(list []removal, inForce uint64, group string, now time.Time) (control.Explanation, bool) {
	i := slices.IndexFunc(list, func(r removal) bool { return slices.Contains(r.things, config.Thing{Group: ids.Group(group)}) })
	if i < 0 {
		return control.Explanation{}, false
	}
	r := list[i]
	r.things = []config.Thing{{Group: ids.Group(group)}}
	what := r.description()
	if at := At(r.by.At); !at.IsZero() {
		what += fmt.Sprintf(" %s ago", now.Sub(at).Round(time.Second))
	}
	return control.Explanation{
		Subject: group,
		Kind:    "group",
		Verdict: what,
		Action:  r.wayBack(inForce),
		Lines:   []control.WhyLine{},
		AsOf:    now,
		Source:  control.SourceLog,
	}, true
}
