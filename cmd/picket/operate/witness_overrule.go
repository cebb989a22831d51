package operate

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

var witnessOverrule = Verb{
	Kind:   "witness-overrule",
	Object: "node",
	Check: func(op control.Operation) *control.Error {
		if op.Confirm != op.Node || op.Reason == "" {
			return control.Usage("witness overrule needs the node's name once more (--confirm %s) and --reason", control.Cut(op.Node, 80))
		}
		return nil
	},
	Line: &Line{
		Parent: "witness",
		Use:    "overrule NODE",
		Short:  "Have this node go on alone, on your word that the other one is off",
		Long: `One of two nodes waits when it cannot have the third vote. This gives it the vote on
your word that NODE, the other one, has no power; what NODE ran then starts here.

IF NODE IS STILL RUNNING, ITS DATA WILL BE DESTROYED. See that it is off, as for
"picket fence confirm", and unplug it.

Switch NODE on again only while this node has quorum and the network between them works,
and keep it so until status no longer shows NODE_OVERRULED. NODE cannot know that it
was overruled, so until then its old log and data can prevail.

Whatever NODE has decided alone is forgotten, and what it wrote to a replicated resource
in that time is lost. Where that is known to be so, --lose-after is needed.`,
		Example: "  picket witness overrule node1 --reason 'no lamp is lit, rack 4'",
		Flags: func(f Flags, op *control.Operation) func() error {
			var entry string
			f.StringVar(&op.Reason, "reason", "", "how you know that it is off, in your own `WORDS`")
			f.StringVar(&op.Confirm, "confirm", "", "the `NODE`'s name once more, instead of typing it when asked")
			f.StringVar(&entry, "lose-after", "0", "the `ENTRY` from which NODE went on alone, as picket status names it")
			return func() (err error) {
				if op.Loss, err = strconv.ParseUint(entry, 10, 64); err != nil {
					return control.Usage("--lose-after is '%s': the entry that picket status names was expected", control.Cut(entry, 40))
				}
				return nil
			}
		},
		Ask: func(op control.Operation) Question {
			q := fenceConfirm.Line.Ask(op)
			q.Warning = fmt.Sprintf("What %s has written without this node, if it went on alone, is lost. %s", op.Node, q.Warning)
			return q
		},
	},
	RunHere: overrule,
}

// overrule gives this node the third vote, and confirms the fence that follows by the same word.
func overrule(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	v, err := r.View(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	refuse := func(text, do string) (control.Answer, error) {
		return control.Answer{}, control.Refused(string(reason.RefusedOpen), text, do)
	}
	other, pair := ids.Node(op.Node), core.Pair(v.Servers)
	switch {
	case !v.Vote.Counts() || pair == nil:
		return refuse("this cluster has no third vote that a person could give", "see: picket status")
	case other == r.Self() || !slices.Contains(pair, other):
		return refuse(op.Node+" is not the other node", "give the command on the node that runs, with the name of the one that is off")
	case v.Vote.Holder == r.Self():
		return refuse(fmt.Sprintf("%s needs nobody's word: the third vote is its own", r.Self()), "see what it waits for: picket status")
	}
	if sign := r.Alive(ctx, other); sign != "" {
		why := reason.New(reason.RefusedAlive, "node", op.Node, "why", sign)
		return control.Answer{}, control.Refused(string(why.Code), why.Text(),
			"start picket on it; or, if its state is lost, switch it off, and say so again some seconds later")
	}
	if c := v.Vote.Note.Claim; c.By == other && op.Loss != c.Entry {
		why := reason.New(reason.OtherWentOn, "node", string(r.Self()), "other", op.Node, "entry", fmt.Sprint(c.Entry))
		return control.Answer{}, cluster.Refusal(why)
	}
	r.Post(core.Word{Operator: op.Operator, Why: op.Reason})
	var fence *state.Fence
	led := false
	r.await(ctx, func(v core.View) bool {
		led = v.Leading
		if n := v.State.Node(other); n != nil {
			fence = v.State.OpenFence(other, n.Up.Boot)
		}
		return led && (fence != nil || len(v.State.OwnedBoots(other)) == 0)
	})
	if !led {
		return refuse(fmt.Sprintf("%s does not lead yet", r.Self()), "see why: picket status")
	}
	a := control.Answer{Text: fmt.Sprintf("%s goes on alone by your word. Switch %s on only while %[1]s has quorum and the network "+
		"between them works, or its old log and data can prevail; see: picket status", r.Self(), other)}
	if fence != nil {
		word := state.Evidence{Kind: state.Human, Operator: op.Operator, Why: op.Reason}
		a.Index, err = r.Propose(ctx, state.FenceConfirm{Fence: fence.ID, Evidence: word})
	}
	if s := r.State(); err != nil && s.OpenFence(other, fence.Target.Boot) != nil { // or a device was quicker
		return a, err
	}
	return a, nil
}
