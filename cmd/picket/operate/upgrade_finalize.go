package operate

import (
	"context"
	"fmt"
	"strings"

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

// The answer to "picket upgrade finalize" if there is nothing to do. picket 0.2.0 does not append formatNote.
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
	i, err := r.enableLogFormat(ctx, state.Format, op)
	if err == nil && i == 0 {
		return control.Answer{Text: fmt.Sprintf(nothingToFinalize+formatNote, state.Format)}, nil
	}
	return control.Answer{Index: i, Text: "the upgrade is finalized; you can no longer downgrade to picket " + s.OldestCompatibleVersion()}, err
}

// enableLogFormat enables a log format and returns the index of that entry, or 0 if someone else has enabled the
// format first.
func (r *Operations) enableLogFormat(ctx context.Context, format int, op control.Operation) (uint64, error) {
	// The entry does not get the operation's ID, which "picket apply" needs for the configuration itself.
	i, err := r.proposeUnless(ctx, control.Operation{}, state.Raise{To: format}, func(s state.State) bool { return s.FormatEnabled(format) })
	if s := r.State(); err != nil && s.FormatEnabled(format) {
		return s.Index, nil // The outcome of the proposal was unknown, so it may be this entry that enabled the format.
	}
	if i != 0 { // Log the operator here. The entry has no field for a name, because picket 0.1.0 must be able to read it.
		r.Log.Info("upgrade finalized; downgrade is no longer possible", "format", format, "operator", op.Operator)
	}
	return i, err
}

// maxImplicitFormat is the newest log format that applying a configuration may enable. picket 0.1.0 enabled it
// automatically, so scripts from that time upgrade and then apply a configuration that needs it, without
// finalizing.
const maxImplicitFormat = 7

// withRequiredFormat returns s with the log format that c needs. lostDowngrade describes the downgrade that
// enabling this format would rule out, and is "" if the format is already enabled. It returns a refusal if the
// format cannot be enabled implicitly.
func withRequiredFormat(s state.State, c *state.Config) (next state.State, lostDowngrade string, err error) {
	format, what := state.RequiredFormat(c)
	if s.FormatEnabled(format) {
		return s, "", nil
	}
	if format <= maxImplicitFormat {
		if next, res := state.Apply(s, s.Index+1, state.Entry{Cmd: state.Raise{To: format}}); res.OK() {
			return next, fmt.Sprintf("a downgrade to picket %s, which does not support %s; you can still downgrade to %s",
				s.OldestCompatibleVersion(), what, next.OldestCompatibleVersion()), nil
		}
	}
	why := s.FormatNotEnabledReason(what, format)
	return s, "", control.Refused(string(reason.RefusedConfig), why.Text(), why.Advice()+"; or remove that setting from the file until then")
}
