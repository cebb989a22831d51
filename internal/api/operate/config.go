package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/examine"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/status"
)

// Kinds of operation for a configuration that is rolled back unless it is confirmed.
const (
	// ApplyUnconfirmed is like Apply, or like Rollback if the operation has no text, but the new revision must be
	// confirmed within Operation.For. It is a kind of its own so that an older leader refuses it, instead of
	// ignoring the time limit.
	ApplyUnconfirmed = "apply-unconfirmed"
	// ConfigConfirm confirms the revision Operation.Target, or the current one if that is 0.
	ConfigConfirm = "config-confirm"
)

var (
	applyUnconfirmed = Verb{Kind: ApplyUnconfirmed, MayExpire: true, Check: checkApplyUnconfirmed, Run: runApplyUnconfirmed}
	configConfirm    = Verb{Kind: ConfigConfirm, Run: runConfigConfirm}
)

const nothingUnconfirmedText = "nothing to change: no configuration is waiting for a confirmation"

func checkApplyUnconfirmed(op control.Operation) *control.Error {
	switch {
	case op.For < state.MinConfirmWithin || op.For > state.MaxConfirmWithin:
		return control.Usage("invalid time %v for --rollback-after: use a time from %v to %vh, such as 5m", op.For, state.MinConfirmWithin, state.MaxConfirmWithin.Hours())
	case (op.Text == "") == (op.Target == 0):
		return control.Usage("operation %s requires either a configuration or a target revision", op.Kind)
	}
	return nil
}

func runApplyUnconfirmed(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	if op.Text == "" {
		return runRollback(ctx, r, op)
	}
	return runApply(ctx, r, op)
}

// addTimeLimit makes set subject to confirmation if op requests that. It refuses a change whose rollback an
// operator could not run in the same way. The state machine checks everything that depends only on the state.
func (r *Operations) addTimeLimit(set *state.ConfigSet, s state.State, op control.Operation, exam examine.Examination) error {
	if p := s.Confirmation; op.For == 0 || p != nil && p.Previous.Source == set.Config.Source {
		return nil // The last confirmed configuration needs no second confirmation.
	}
	set.ConfirmWithin = op.For
	previous, _ := s.RollbackTarget(&set.Config)
	if e := new(control.Error); errors.As(r.checkAgainstCluster(previous, s), &e) {
		return cluster.RefusalError(reason.New(reason.RefusedIrreversible, "why", "the previous configuration would be refused: "+e.Text))
	}
	for _, id := range slices.Sorted(maps.Keys(exam.Adopted)) {
		runsIt := func(g state.GroupConfig) bool { return g.Resource(id) != nil && previous.StartDisabledBy(g.Name) == "" }
		if !slices.ContainsFunc(previous.Groups, runsIt) && !op.Force {
			why := fmt.Sprintf("%s is already running on %s, and a rollback would stop it", id, exam.Adopted[id])
			return cluster.RefusalError(reason.New(reason.RefusedIrreversible, "why", why, "do", "apply the file without --rollback-after, or add --force to accept that"))
		}
	}
	return nil
}

// withConfirmation adds to a the confirmation that the active revision is waiting for, if any.
func (r *Operations) withConfirmation(ctx context.Context, a control.Answer) control.Answer {
	v, _ := r.View(ctx) // Without a view, the remaining time is the one that the Raft log records.
	s := r.State()
	if p := status.RenderConfirmation(&s, v.Facts); p != nil && p.Revision == a.Revision {
		a.PendingConfirmation = p
	}
	return a
}

// runConfigConfirm confirms a revision. Without a target it refers to the operator's latest change, so it fails if
// that change has just been rolled back.
func runConfigConfirm(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	revision := cmp.Or(op.Target, s.Revision)
	if op.Target == 0 && s.RolledBack.Entry == s.Revision {
		revision = s.RolledBack.Revision
	}
	if why := s.ConfirmRefusal(revision); !why.IsZero() {
		return control.Answer{}, cluster.RefusalError(why)
	}
	if s.Confirmation != nil {
		i, err := r.ProposeOnce(ctx, op.ID, state.ConfigConfirm{Revision: revision, Operator: op.Operator})
		if err == nil {
			return control.Answer{Index: i, Revision: revision, Text: fmt.Sprintf("confirmed: revision %d stays active", revision)}, nil
		}
		if s = r.State(); s.Revision != revision || s.Confirmation != nil { // Otherwise another confirmation was faster.
			return control.Answer{}, err
		}
	}
	return control.Answer{Revision: revision, Text: nothingUnconfirmedText}, nil
}

// ConfigCancel is the kind of operation that rolls an unconfirmed configuration back at once.
const ConfigCancel = "config-cancel"

var configCancel = Verb{Kind: ConfigCancel, Run: runConfigCancel}

// runConfigCancel restores the last confirmed configuration in the same way as a manual rollback. The rollback of
// a first configuration has no text to apply, and no groups for which the nodes would have to be examined.
func runConfigCancel(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	p := s.Confirmation
	if p == nil {
		return control.Answer{Text: nothingUnconfirmedText, Revision: s.Revision}, nil
	}
	if op.Target, op.Revision = p.PreviousRevision, p.Revision; p.Previous.Source != "" {
		return runRollback(ctx, r, op)
	}
	a := control.Answer{Changed: true, Revision: s.Revision, Changes: s.DescribeChanges(&p.Previous)}
	set := state.ConfigSet{Base: p.Revision, Config: p.Previous, Operator: state.RollbackOperatorLabel(op.Operator, op.Target), Summary: a.Changes}
	if err := r.forecastApply(ctx, s, set, examine.Examination{}, op.Force, &a); err != nil {
		return a, err
	}
	if op.DryRun {
		a.Text = "the rollback is possible; nothing was changed"
		return a, nil
	}
	i, err := r.ProposeOnce(ctx, op.ID, set)
	a.Index, a.Revision, a.Text = i, i, fmt.Sprintf("applied: revision %d is active", i)
	return a, err
}

var configRollback = Verb{
	Kind: Rollback,
	Check: func(op control.Operation) *control.Error {
		if op.Target == 0 {
			return control.Usage("operation %s requires a target revision", op.Kind)
		}
		return nil
	},
	Run: runRollback,
}

// runRollback applies a stored revision of the cluster configuration like any other file. It is validated
// against the current cluster and becomes a new revision.
func runRollback(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	old, err := status.StoredRevision(s, op.Target)
	// A rollback to the oldest stored revision drops that revision from the history.
	if active, _ := s.FindRevision(s.Revision); err != nil && strings.HasSuffix(active.Operator, state.RollbackOperatorLabel("", op.Target)) {
		old, err = active, nil
	}
	if err != nil {
		return control.Answer{}, err
	}
	if old.Source == "" {
		return control.Answer{}, control.Refused(string(reason.RefusedConfig),
			fmt.Sprintf("the text of revision %d is no longer stored", op.Target), "apply your own copy of the file: picket apply FILE")
	}
	op.File, op.Text = fmt.Sprintf("revision %d", op.Target), old.Source
	op.Operator = state.RollbackOperatorLabel(op.Operator, op.Target)
	return runApply(ctx, r, op)
}
