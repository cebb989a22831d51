package state

import (
	"fmt"
	"slices"
	"strings"
)

// Limits on the configuration history, which is part of every snapshot.
const (
	MaxHistory = 10 // revisions kept, including the current one
	// MaxHistoryBytes limits the total size of the source texts of past revisions. It allows two files of the
	// maximum size, or nine of a typical size.
	MaxHistoryBytes = 2 * MaxConfigSource
	// maxSummary limits the number of sentences in Revision.Summary. Each is truncated to MaxReason bytes.
	maxSummary = 8
)

// Revision records one applied cluster configuration.
type Revision struct {
	// Revision is the log index of the entry that installed it.
	Revision uint64 `json:"revision"`
	// At is the proposer's wall-clock time in Unix milliseconds, and Operator names who applied the
	// configuration. Both are for display only, and are zero for a revision that predates the history.
	At       int64  `json:"at"`
	Operator string `json:"operator,omitempty"`
	// Summary describes the changes from the previous revision in sentences.
	Summary []string `json:"summary,omitempty"`
	// Source is the text of the cluster file. It is "" for the current revision, whose text is in
	// State.Config.Source.
	Source string `json:"source,omitempty"`
	// Unconfirmed is set if the revision needed a confirmation and has not received one.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// FindRevision returns the given revision, including its source text. It returns false if the revision is
// neither in the history nor the target of a pending rollback.
func (s *State) FindRevision(revision uint64) (Revision, bool) {
	for _, r := range s.History {
		if r.Revision == revision {
			if revision == s.Revision {
				r.Source = s.Config.Source
			}
			return r, true
		}
	}
	if revision != 0 && revision == s.Revision { // The revision predates the history.
		return Revision{Revision: revision, Source: s.Config.Source}, true
	}
	if p := s.Confirmation; p != nil && revision != 0 && revision == p.PreviousRevision {
		return Revision{Revision: revision, Source: p.Previous.Source}, true
	}
	return Revision{}, false
}

// appendHistory returns a copy of the history with the new configuration appended. It drops the oldest
// revisions to stay within MaxHistory and MaxHistoryBytes.
func (s *State) appendHistory(cmd ConfigSet, index uint64, at int64) []Revision {
	h := slices.Clone(s.History)
	if s.Revision != 0 {
		if len(h) == 0 || h[len(h)-1].Revision != s.Revision {
			h = append(h, Revision{Revision: s.Revision})
		}
		h[len(h)-1].Source = s.Config.Source
	}
	h = append(h, Revision{Revision: index, At: at, Operator: clip(cmd.Operator), Summary: limitSummary(cmd.Summary), Unconfirmed: cmd.ConfirmWithin != 0})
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

// rollbackMarker follows the operator's name in a revision that restores an earlier configuration.
const rollbackMarker = ", back to revision "

// RollbackOperatorLabel returns the value of ConfigSet.Operator for an operator who restores the given revision.
func RollbackOperatorLabel(operator string, revision uint64) string {
	return fmt.Sprint(operator, rollbackMarker, revision)
}

// IsRollback reports whether r restored an earlier revision.
func (r *Revision) IsRollback() bool { return strings.Contains(r.Operator, rollbackMarker) }
