package status

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// removal describes the groups and resources that one revision removed from the cluster configuration and that
// no later revision has restored.
type removal struct {
	revision state.Revision // the revision that removed the items
	previous uint64         // the last revision that contained them
	items    []config.Thing
}

// removalCache caches the result of findRemovals until the active revision changes.
type removalCache struct {
	mu       sync.Mutex
	revision uint64
	list     []removal
}

func (r *removalCache) get(s *state.State) []removal {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.revision != s.Revision {
		r.revision, r.list = s.Revision, findRemovals(s)
	}
	return r.list
}

// findRemovals compares consecutive stored revisions and returns the removals, newest first.
func findRemovals(s *state.State) (out []removal) {
	configs := make([]*state.Config, len(s.History))
	for i, h := range s.History {
		stored, _ := s.FindRevision(h.Revision)
		if c, err := config.ParseStoredCluster("", []byte(stored.Source)); err == nil {
			configs[i] = &c.Config
		}
	}
	for i := len(s.History) - 1; i > 0; i-- {
		if configs[i-1] == nil || configs[i] == nil {
			continue // The text of the revision is no longer stored.
		}
		missing := slices.DeleteFunc(config.RemovedGroupsAndResources(configs[i-1], configs[i]), func(t config.Thing) bool {
			g := s.Config.Group(t.Group)
			restored := g != nil && (t.Resource == "" ||
				slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool { return r.ID == t.Resource }))
			return restored || slices.ContainsFunc(out, func(o removal) bool { return slices.Contains(o.items, t) })
		})
		if len(missing) > 0 {
			out = append(out, removal{revision: s.History[i], previous: s.History[i-1].Revision, items: missing})
		}
	}
	return out
}

// text returns the description of the removal followed by the action that undoes it.
func (r removal) text(activeRevision uint64) string {
	return r.description() + "; " + r.undoAction(activeRevision).String()
}

// description states what was removed and by whom.
func (r removal) description() string {
	var groups []ids.Group
	var what []string
	for _, t := range r.items {
		if t.Resource == "" {
			groups = append(groups, t.Group)
		} else if len(what) < maxNamedItems {
			what = append(what, t.String())
		}
	}
	if len(groups) > 0 {
		what = append([]string{map[bool]string{true: "group ", false: "groups "}[len(groups) == 1] + plan.FormatGroups(groups)}, what...)
	}
	by := ""
	if r.revision.Operator != "" {
		by = " by " + r.revision.Operator
	}
	verb := map[bool]string{true: " was", false: " were"}[len(r.items) == 1]
	return fmt.Sprintf("%s%s removed from the cluster configuration%s (revision %d)", strings.Join(what, ", "), verb, by, r.revision.Revision)
}

// undoAction returns the command that undoes the removal. If later revisions have been applied, it returns the
// command that shows the previous configuration instead.
func (r removal) undoAction(activeRevision uint64) reason.Step {
	if r.revision.Revision != activeRevision {
		return reason.Run("to see the previous configuration, run", fmt.Sprintf("picket config show %d", r.previous))
	}
	return reason.Run("to undo that, run", fmt.Sprintf("picket config rollback %d", r.previous))
}

// RemovedRunningGroups returns a journal entry for each running group that an operator's new configuration has removed. A
// group whose resources continue under another name is not included. before is the state before the batch.
func RemovedRunningGroups(before *state.State, a core.AppliedBatch) (out []core.Journal) {
	cmd, ok := a.Entries[0].Cmd.(state.ConfigSet)
	if !ok {
		return nil
	}
	for i := range before.Config.Groups {
		conf := &before.Config.Groups[i]
		g := before.Group(conf.Name)
		if a.State.Config.Group(conf.Name) != nil || g == nil || g.Epoch == 0 || g.Stopped || config.SuccessorOf(conf, &a.State.Config) != "" {
			continue
		}
		why := reason.New(reason.RunningGroupRemoved, "group", string(g.Name), "operator", cmd.Operator,
			"revision", fmt.Sprint(a.Index), "previous", fmt.Sprint(before.Revision))
		out = append(out, core.Journal{Kind: "group", Subject: string(g.Name), Index: a.Index, At: a.Entries[0].At, Reason: why, Text: why.Text()})
	}
	return out
}

// endedService reports whether one of the groups that are still missing was running when it was removed.
func (r removal) endedService(events []*control.Event) bool {
	return slices.ContainsFunc(events, func(e *control.Event) bool {
		return e.Index == r.revision.Revision && e.Code == string(reason.RunningGroupRemoved) && slices.Contains(r.items, config.Thing{Group: ids.Group(e.Group)})
	})
}

// recentRemovals returns an entry for each removal within recentWindow. Removals are shown because the operator
// who applied one may not have noticed it.
func recentRemovals(list []removal, s *state.State, events []*control.Event, now time.Time) (out []control.Happening) {
	for _, r := range list {
		if !isRecent(TimeFromLogMillis(r.revision.At), now) {
			continue
		}
		h := control.Happening{Time: TimeFromLogMillis(r.revision.At), Text: r.text(s.Revision), Count: 1}
		if r.endedService(events) {
			h.Code, h.Cause, h.Undo = string(reason.RunningGroupRemoved), r.description(), r.undoAction(s.Revision)
			if s.Confirmation != nil && r.revision.Revision == s.Revision {
				h.Undo.Command = "picket config cancel"
			}
		}
		if len(r.items) == 1 {
			h.Group = string(r.items[0].Group)
		}
		out = append(out, h)
	}
	return out
}

// removedResourceLines returns explanation lines for the resources that were removed from an existing group
// within recentWindow.
func removedResourceLines(list []removal, activeRevision uint64, group string, now time.Time) (out []control.WhyLine) {
	for _, r := range list {
		at := TimeFromLogMillis(r.revision.At)
		r.items = slices.DeleteFunc(slices.Clone(r.items), func(t config.Thing) bool { return string(t.Group) != group })
		if len(r.items) > 0 && isRecent(at, now) {
			out = append(out, control.WhyLine{
				Name:    string(r.items[0].Resource),
				Verdict: "removed",
				Text:    r.text(activeRevision),
				Source:  control.SourceLog,
				AgeMS:   now.Sub(at).Milliseconds(),
			})
		}
	}
	return out
}

// explainRemoved explains a group that has been removed from the configuration. It returns false if list has no
// removal of that group.
func explainRemoved(list []removal, activeRevision uint64, group string, now time.Time) (control.Explanation, bool) {
	i := slices.IndexFunc(list, func(r removal) bool { return slices.Contains(r.items, config.Thing{Group: ids.Group(group)}) })
	if i < 0 {
		return control.Explanation{}, false
	}
	r := list[i]
	r.items = []config.Thing{{Group: ids.Group(group)}}
	what := r.description()
	if at := TimeFromLogMillis(r.revision.At); !at.IsZero() {
		what += fmt.Sprintf(" %s ago", now.Sub(at).Round(time.Second))
	}
	return control.Explanation{
		Subject: group,
		Kind:    "group",
		Verdict: what,
		Action:  r.undoAction(activeRevision).String(),
		Lines:   []control.WhyLine{},
		AsOf:    now,
		Source:  control.SourceLog,
	}, true
}
