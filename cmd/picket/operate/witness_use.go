package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/stores"
)

// noWitness is the address that takes the witness away.
const noWitness = "none"

var witnessUse = Verb{
	Kind:   "witness-use",
	Object: "address",
	Check: func(op control.Operation) *control.Error {
		if _, _, err := Witness(op.Text, false); err != nil {
			return control.Usage("%s", err)
		}
		return nil
	},
	Line: &Line{
		Parent: "witness",
		Use:    "use ADDRESS",
		Short:  "Set the witness (tie-breaker) of a two-node cluster",
		Long: `A two-node cluster survives the failure of one node only with a witness vote, which the
surviving node claims. ADDRESS says where the vote is stored:

  picket:...                 a witness server; use the line that "picket witness add" prints
  nfs:FILER:/DIR             a file share; or smb://FILER/SHARE/DIR
  s3:https://HOST/BUCKET     an S3 bucket
  disk:/dev/disk/by-id/NAME  a small SCSI disk that both nodes can reach
  bmc                        the event logs of the BMCs in the cluster configuration
  none                       no witness

Every node tests the witness first. You can change the witness while groups run, even if the
old witness is unreachable. In a three-node cluster, the witness is used only after you remove
one node.`,
		Example: "  picket witness use nfs:filer:/export/picket\n  picket witness use bmc",
	},
	Run: useWitness,
}

// Witness returns an address as it goes into the log, and what two nodes survive with it.
func Witness(text string, shadow bool) (address, survives string, err error) {
	if !strings.EqualFold(strings.TrimSpace(text), noWitness) {
		if address, err = stores.Parse(text); err != nil {
			return "", "", err
		}
	}
	if shadow && address == vote.BMC {
		return "", "", fmt.Errorf("a shadow cluster does not write to BMCs: choose another witness")
	}
	return address, stores.DescribeTolerance(address), nil
}

// callTryPlace asks a node why it could not take a vote at the place in the body.
const callTryPlace = "try-place"

func (r *Operations) answerTryPlace(ctx context.Context, c cluster.Call) ([]byte, error) {
	if err := r.TryPlace(ctx, vote.Place(c.Body)); err != nil {
		return []byte(err.Error()), nil
	}
	return nil, nil
}

func useWitness(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	address, survives, err := Witness(op.Text, r.Shadow)
	if err != nil {
		return control.Answer{}, control.Usage("%s", err)
	}
	v, err := r.View(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	if !v.State.FormatEnabled(8) {
		return control.Answer{}, cluster.Refusal(v.State.TooNewReason("an external witness", 8))
	}
	pair := core.VotingPair(v.Servers)
	if address == "" && v.Vote.IsVoter() && slices.ContainsFunc(v.Plan.Nodes, func(n plan.NodeView) bool { return n.State != "online" }) {
		return control.Answer{}, control.Refused(string(reason.RefusedOpen), "the witness cannot be removed because this node needs its vote while the other node is down",
			"choose another witness, bring the other node back first, or remove that node with: picket node remove NODE")
	}
	places := vote.Places(address, pair)
	if places == nil && address != "" && address != vote.BMC {
		places = []vote.Place{vote.Place(address)}
	}
	var faults []string
	for _, p := range places {
		if why := r.tryEverywhere(ctx, v, p); why != "" {
			faults = append(faults, why)
		}
	}
	if len(places) > 0 && len(faults) == len(places) {
		return control.Answer{}, witnessRefused(strings.Join(faults, "; "))
	}
	set := state.WitnessSet{Address: address, Operator: operatorName(op)}
	i, err := r.ProposeOnce(ctx, op.ID, set)
	if err != nil {
		return control.Answer{}, err
	}
	is := "The witness is removed."
	switch {
	case address == "":
	case len(v.State.Nodes) < 2:
		is = "The witness will be used once the second node has joined."
	case pair == nil:
		is = "The witness will be used once only two nodes are left (picket node remove NODE)."
	default:
		if is, err = r.awaitVote(ctx, places); err != nil {
			set.Address = v.State.Witness
			_, _ = r.Propose(ctx, set) // where that fails, status says what is wrong
			return control.Answer{}, err
		}
	}
	return control.Answer{Text: strings.Join(append(faults, is, survives), "\n"), Index: i}, nil
}

func witnessRefused(why string) error {
	return control.Refused(string(reason.WitnessFails), why, "the witness was not changed; fix the problem and repeat the command")
}

// tryEverywhere says why a member that is heard cannot use a place; "" if all can.
func (r *Operations) tryEverywhere(ctx context.Context, v core.View, p vote.Place) string {
	fails := func(node, why string) string {
		return reason.New(reason.WitnessFails, "node", node, "place", p.Describe(), "why", why).Text()
	}
	if err := r.TryPlace(ctx, p); err != nil {
		return fails(string(r.Self()), err.Error())
	}
	for _, x := range v.Peers {
		if n := v.State.Node(x.Peer); !x.Ever || x.Silent || n == nil || n.Role == state.Witness && len(v.State.Nodes) > 2 {
			continue
		}
		if why, err := r.CallIdempotent(ctx, x.Peer, callTryPlace, []byte(p)); err != nil {
			return fails(string(x.Peer), "the request failed: "+err.Error())
		} else if len(why) > 0 {
			return fails(string(x.Peer), string(why))
		}
	}
	return ""
}

// voteWait bounds the wait for what follows a command by itself.
const voteWait = 12 * time.Second

// await looks at this node's view until it is as wanted, and reports whether it came to that.
func (r *Operations) await(ctx context.Context, wanted func(core.View) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, voteWait)
	defer cancel()
	for {
		if v, err := r.View(ctx); err != nil || wanted(v) {
			return err == nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// awaitVote waits until the vote lies at one of the places. Only its offer shows whether a store refuses a second claim.
func (r *Operations) awaitVote(ctx context.Context, places []vote.Place) (is string, err error) {
	is = "The witness vote has not moved there yet; check with picket status."
	r.await(ctx, func(v core.View) bool {
		if v.Vote == nil {
			return false
		}
		if slices.Contains(places, v.Vote.Place) && (v.Vote.Note.IsFree() || v.Vote.Holder != "" && !v.Vote.Returns) {
			is = "The witness vote is stored at " + v.Vote.Place.Describe() + "."
			return true
		}
		var faults []string
		for _, p := range places {
			if i := slices.IndexFunc(v.Vote.Obstacles, func(o vote.Obstacle) bool { return o.Place == p && o.Offer }); i >= 0 {
				faults = append(faults, p.Describe()+" cannot store the vote: "+v.Vote.Obstacles[i].Why)
			}
		}
		if len(faults) == len(places) {
			err = witnessRefused(strings.Join(faults, "; "))
		}
		return err != nil
	})
	return is, err
}
