package operate

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/display"
)

var witnessOverrule = Verb{
	Kind:   "witness-overrule",
	Object: "node",
	Check: func(op control.Operation) *control.Error {
		if op.Confirm != op.Node || op.Reason == "" {
			return control.Usage("witness overrule requires --confirm %s and --reason", display.Truncate(op.Node, 80))
		}
		return nil
	},
	Line: &Line{
		Parent: "witness",
		Use:    "overrule NODE",
		Short:  "Continue without the witness by confirming that the other node is off",
		Long: `In a two-node cluster, a node that has lost its peer waits if it cannot get the witness vote.
This command gives it the vote on your confirmation that NODE, the peer, is powered off. The
groups of NODE then start on this node.

IF NODE IS STILL RUNNING, ITS DATA WILL BE DESTROYED. Verify that it is off, as for
"picket fence confirm", and unplug it.

Power NODE on again only while this node has quorum and the network between the nodes works,
and keep it that way until status no longer shows NODE_OVERRULED. NODE cannot know that it was
overruled, so until then its old Raft log and data can prevail.

Any decisions that NODE made without this node are discarded, and anything that it wrote to a
replicated resource in that time is lost. If picket knows that NODE continued alone, you must
pass --lose-after.`,
		Example: "  picket witness overrule node1 --reason 'power LED is off, rack 4'",
		Flags: func(f Flags, op *control.Operation) func() error {
			var entry string
			f.StringVar(&op.Reason, "reason", "", "`TEXT` that explains how you know that the node is off")
			f.StringVar(&op.Confirm, "confirm", "", "confirm without a prompt by repeating the name of the `NODE`")
			f.StringVar(&entry, "lose-after", "0", "the log `ENTRY` after which NODE continued alone, as shown by picket status")
			return func() (err error) {
				if op.Loss, err = strconv.ParseUint(entry, 10, 64); err != nil {
					return control.Usage("invalid --lose-after '%s': use the entry number that picket status shows", display.Truncate(entry, 40))
				}
				return nil
			}
		},
		Ask: func(op control.Operation) Question {
			q := fenceConfirm.Line.Ask(op)
			q.Warning = fmt.Sprintf("If %s continued without this node, everything that it wrote in that time will be lost. %s", op.Node, q.Warning)
			return q
		},
	},
	RunHere: runWitnessOverrule,
}

// runWitnessOverrule gives this node the witness vote on an operator's confirmation that the peer is off. It
// then uses the same confirmation to complete the fence of that peer.
func runWitnessOverrule(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	v, err := r.View(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	refuse := func(text, action string) (control.Answer, error) {
		return control.Answer{}, control.Refused(string(reason.RefusedOpen), text, action)
	}
	other, pair := ids.Node(op.Node), core.VotingPair(v.Servers)
	switch {
	case !v.Vote.IsInRaftConfig() || pair == nil:
		return refuse("this cluster does not use a witness vote, so there is nothing to overrule", "see: picket status")
	case other == r.Self() || !slices.Contains(pair, other):
		return refuse(op.Node+" is not the other node", "run the command on the surviving node, with the name of the node that is off")
	case v.Vote.Holder == r.Self() && v.Vote.Overruled == other:
		return control.Answer{Text: unchangedText(op, fmt.Sprintf("%s has already overruled %s", r.Self(), other))}, nil
	case v.Vote.Holder == r.Self():
		return refuse(fmt.Sprintf("%s already holds the witness vote", r.Self()), "to see what it is waiting for, run: picket status")
	}
	if sign := r.Alive(ctx, other); sign != "" {
		why := reason.New(reason.RefusedAlive, "node", op.Node, "why", sign)
		return control.Answer{}, control.Refused(string(why.Code), why.Text(),
			"start picket on that node; if it has lost its state, power it off and repeat the command after a few seconds")
	}
	if c := v.Vote.Note.Claim; c.By == other && op.Loss != c.Entry {
		why := reason.New(reason.OtherWentOn, "node", string(r.Self()), "other", op.Node, "entry", fmt.Sprint(c.Entry))
		return control.Answer{}, cluster.RefusalError(why)
	}
	r.Post(core.Overrule{Operator: op.Operator, Why: op.Reason})
	var fence *state.Fence
	isLeader := false
	r.awaitView(ctx, func(v core.View) bool {
		isLeader = v.Leading
		if n := v.State.Node(other); n != nil {
			fence = v.State.OpenFence(other, n.Up.Boot)
		}
		return isLeader && (fence != nil || len(v.State.OwningBoots(other)) == 0)
	})
	if !isLeader {
		return refuse(fmt.Sprintf("%s has not become the leader yet", r.Self()), "to see why, run: picket status")
	}
	a := control.Answer{Changed: true, Text: fmt.Sprintf("%s continues without its peer, as you confirmed. Power %s on only while %[1]s has quorum and the network "+
		"between the nodes works, or its old Raft log and data can prevail; see: picket status", r.Self(), other)}
	if fence != nil {
		evidence := state.Evidence{Kind: state.Human, Operator: op.Operator, Why: op.Reason}
		a.Index, err = r.Propose(ctx, state.FenceConfirm{Fence: fence.ID, Evidence: evidence})
	}
	// ignore the error if a fence device completed the fence first
	if s := r.State(); err != nil && s.OpenFence(other, fence.Target.Boot) != nil {
		return a, err
	}
	return a, nil
}
