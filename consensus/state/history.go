package state

import (
	"fmt"
	"slices"
	"strings"
)

// Bounds on the cluster files that are remembered. They travel in every snapshot.
const (
	MaxHistory = 10 // applied cluster files, the one in force included
	// MaxHistoryBytes bounds the texts of those that are no longer in force, all together: two of the
	// largest size, or nine of a normal one.
	MaxHistoryBytes = 2 * MaxConfigSource
	// maxSummary bounds Revision.Summary, in sentences; each is cut to MaxReason bytes.
	maxSummary = 8
)

// Revision is one applied cluster file.
type Revision struct {
	// Revision is the log index of its ConfigSet.
	Revision uint64 `json:"revision"`
	// At is the proposer's wall clock (ms since 1970), Operator who applied it; both are for display only,
	// and zero for one that was applied before they were kept.
	At       int64  `json:"at"`
	Operator string `json:"operator,omitempty"`
	// Summary says in sentences what it changed against the one before.
	Summary []string `json:"summary,omitempty"`
	// Source is its text; "" for the one in force, whose text is State.Config.Source.
	Source string `json:"source,omitempty"`
}

// FindRevision returns the cluster file of a revision that is still remembered. It reports false where it is not.
func (s *State) FindRevision(revision uint64) (Revision, bool) {
	for _, r := range s.History {
		if r.Revision == revision {
			if revision == s.Revision {
				r.Source = s.Config.Source
			}
			return r, true
		}
	}
	if revision != 0 && revision == s.Revision { // applied before a history was kept
		return Revision{Revision: revision, Source: s.Config.Source}, true
	}
	return Revision{}, false
}

// appendHistory returns the history with a new configuration at its end. The oldest ones go when there are
// too many, or when their texts together are too long.
func (s *State) appendHistory(cmd ConfigSet, index uint64, at int64) []Revision {
	h := slices.Clone(s.History)
	if s.Revision != 0 {
		if len(h) == 0 || h[len(h)-1].Revision != s.Revision {
			h = append(h, Revision{Revision: s.Revision})
		}
		h[len(h)-1].Source = s.Config.Source
	}
	h = append(h, Revision{Revision: index, At: at, Operator: clip(cmd.Operator), Summary: limitSummary(cmd.Summary)})
	h = keepLast(h, MaxHistory)
	size := 0
	for i := len(h) - 2; i >= 0; i-- {
		if size += len(h[i].Source); size > MaxHistoryBytes {
			return slices.Clone(h[i+1:])
		}
	}
	return h
}

func limitSummary(all []string) []string {
	var out []string
	for i, c := range all {
		if i == maxSummary-1 && len(all) > maxSummary {
			return append(out, fmt.Sprintf("and %d more changes", len(all)-i))
		}
		out = append(out, clip(c))
	}
	return out
}

// rollbackMarker stands in the name of who applied a former cluster file again.
const rollbackMarker = ", back to revision "

// RollbackOperator is how an operator is named who goes back to a former revision.
func RollbackOperator(operator string, revision uint64) string {
	return fmt.Sprint(operator, rollbackMarker, revision)
}

// IsRollback reports whether a revision is a former one that was applied again.
func (r *Revision) IsRollback() bool { return strings.Contains(r.Operator, rollbackMarker) }
