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
		Short:  "Use all that the new version can do, and close the way back",
		Long: `After an upgrade the cluster goes on deciding as the older version did, and every node
can go back to that version; picket status says so. This ends that time: what is new
comes into force, and older versions cannot read the cluster's log any more. Nothing
is stopped or moved. It is refused while a node runs an older version, and does
nothing where there is no upgrade to end.`,
	},
	Run: finalize,
}

// The answer if there is nothing to do. picket 0.2.0 does not add the note.
const (
	nothingToFinalize = "nothing to do: no upgrade is open"
	formatNote        = " (the log has format %d)"
)

// CheckFinalized returns a refusal if an answer to upgrade finalize comes from an older daemon, which has found nothing to do
// because it does not know the format of this program. who names that daemon.
func CheckFinalized(a control.Answer, op control.Operation, who string) error {
	note, ok := strings.CutPrefix(a.Text, nothingToFinalize)
	if op.Kind != finalizeKind || !ok {
		return nil
	}
	var format int
	if _, err := fmt.Sscanf(note, formatNote, &format); err == nil && format >= state.Format {
		return nil
	}
	return control.Refused(string(reason.RefusedOlder), who+" runs an older picket, so the upgrade cannot be finalized yet", upgradeFirst)
}

func finalize(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	if s.Knows(state.Format) {
		return control.Answer{Text: fmt.Sprintf(nothingToFinalize+formatNote, state.Format)}, nil
	}
	if older := s.Older(state.Format); older != "" {
		return control.Answer{}, control.Refused(string(reason.RefusedOlder), "not every node has the new version: "+older,
			"upgrade picket there, or start it where it was not started yet; a node that is gone for good: picket node remove NODE")
	}
	i, err := r.raise(ctx, state.Format, op)
	return control.Answer{Index: i, Text: "the upgrade is final: there is no way back to picket " + s.Oldest()}, err
}

// raise puts a format in force. It does not matter whether somebody else was faster.
func (r *Operations) raise(ctx context.Context, format int, op control.Operation) (uint64, error) {
	i, err := r.Propose(ctx, state.Raise{To: format})
	if s := r.State(); err != nil && s.Knows(format) {
		return s.Index, nil
	}
	if err == nil { // the entry has no room for a name: 0.1.0 reads it, too
		r.Log.Info("the way back to older versions is closed", "format", format, "operator", op.Operator)
	}
	return i, err
}

// unasked is the newest format that came into force by itself, in picket 0.1.0. Scripts of that time upgrade, and then
// apply a file that needs it.
const unasked = 7

// withFormat returns the state with the format that a configuration needs, and what it costs to put that in force; ""
// where it is in force.
func withFormat(s state.State, c *state.Config) (then state.State, closes string, err error) {
	format, what := state.Needs(c)
	if s.Knows(format) {
		return s, "", nil
	}
	if format <= unasked {
		if then, res := state.Apply(s, s.Index+1, state.Entry{Cmd: state.Raise{To: format}}); res.OK() {
			return then, fmt.Sprintf("the way back to picket %s, which does not know %s; the way back to %s stays open",
				s.Oldest(), what, then.Oldest()), nil
		}
	}
	why := s.TooNew(what, format)
	return s, "", control.Refused(string(reason.RefusedConfig), why.Text(), why.Action()+"; or take that out of the file until then")
}
