package operate

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

const finalizeKind = "upgrade-finalize"

var upgradeFinalize = Verb{
	Kind: finalizeKind,
	Line: &Line{
		Parent: "upgrade",
		Use:    "finalize",
		Short:  "Finalize an upgrade; you cannot downgrade afterward",
		Long: `After a rolling upgrade, the cluster keeps behaving like the older version, so that every node
can be downgraded; "picket status" shows this. This command enables the features of the new
version, after which older versions can no longer read the Raft log. No group stops or moves.
The command is refused while any node runs an older version, and does nothing if no upgrade is
pending. picket does this automatically a week after the last node has been upgraded.`,
	},
	Run: runFinalize,
}

// The answer to "picket upgrade finalize" if there is nothing to do.
const (
	nothingToFinalize = "nothing to do: no upgrade is open"
	formatNote        = " (the log has format %d)"
)

// RefuseOutdatedFinalizeAnswer returns a refusal if a is an older daemon's answer to "picket upgrade finalize". Such a daemon
// reports that there is nothing to do, because it does not know this version's log format. daemon names it in
// the message.
func RefuseOutdatedFinalizeAnswer(a control.Answer, op control.Operation, daemon string) error {
	note, ok := strings.CutPrefix(a.Text, nothingToFinalize)
	if op.Kind != finalizeKind || !ok {
		return nil
	}
	var format int
	if _, err := fmt.Sscanf(note, formatNote, &format); err == nil && format >= state.Format {
		return nil
	}
	return control.Refused(string(reason.RefusedOlder), daemon+" runs an older version of picket, so the upgrade cannot be finalized yet", upgradeFirstAdvice)
}

func runFinalize(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	if s.FormatEnabled(state.Format) {
		return control.Answer{Text: fmt.Sprintf(nothingToFinalize+formatNote, state.Format)}, nil
	}
	if older := s.DescribeOlderNodes(state.Format); older != "" {
		return control.Answer{}, control.Refused(string(reason.RefusedOlder), "not every node runs the new version: "+older,
			"upgrade picket on those nodes, or start it if it has never run there; if a node is gone permanently, run: picket node remove NODE")
	}
	isFinal := func(s state.State) bool { return s.FormatEnabled(state.Format) }
	i, err := r.proposeUnless(ctx, control.Operation{}, state.Raise{To: state.Format}, isFinal)
	switch now := r.State(); {
	case err != nil && isFinal(now):
		i = now.Index // The outcome of the proposal was unknown, so it may be this entry that enabled the format.
	case err != nil:
		return control.Answer{}, err
	case i == 0:
		return control.Answer{Text: fmt.Sprintf(nothingToFinalize+formatNote, state.Format)}, nil
	}
	r.Log.Info("upgrade finalized; downgrade is no longer possible", "format", state.Format, "operator", op.Operator) // The entry names nobody.
	return control.Answer{Index: i, Text: "the upgrade is finalized; you can no longer downgrade to picket " + s.OldestCompatibleVersion()}, nil
}

// refuseUnlessFormatEnabled returns a refusal if c has a setting that the Raft log cannot hold until the upgrade is finalized.
func refuseUnlessFormatEnabled(s *state.State, c *state.Config) error {
	format, what := state.RequiredFormat(c)
	if s.FormatEnabled(format) {
		return nil
	}
	why := s.FormatNotEnabledReason(what, format)
	return control.Refused(string(reason.RefusedConfig), why.Text(), why.Advice()+"; or remove that setting from the file until then")
}

const defaultPostponement = 30 * 24 * time.Hour

var upgradePostpone = Verb{
	Kind:      "upgrade-postpone",
	MayExpire: true,
	Line: &Line{
		Parent: "upgrade",
		Use:    "postpone",
		Short:  "Keep a downgrade possible for longer than a week",
		Long: `picket finalizes an upgrade a week after the last node has been upgraded. This command postpones
that, and with it the safety rules of the new version. This node records the request, which
therefore ends if the node is removed or reinstalled.`,
		Flags: func(f Flags, op *control.Operation) func() error {
			f.DurationVar(&op.For, "for", 0, "postpone the finalization for this `TIME` from now (default: 720h)")
			return nil
		},
	},
	RunHere: func(_ context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		if s := r.State(); s.FormatEnabled(state.Format) {
			return control.Answer{Text: fmt.Sprintf(nothingToFinalize+formatNote, state.Format)}, nil
		}
		until, err := r.PostponeFinalization(cmp.Or(op.For, defaultPostponement))
		if err != nil {
			return control.Answer{}, err
		}
		r.Log.Info("finalization of the upgrade postponed", "until", until, "operator", op.Operator)
		return control.Answer{Changed: true, Text: "picket will not finalize the upgrade before " + until.Format(time.RFC3339)}, nil
	},
}
