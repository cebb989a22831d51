package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/stores"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// noWitness is the address that removes the witness.
const noWitness = "none"

var witnessUse = Verb{
	Kind:   "witness-use",
	Object: "address",
	Check: func(op control.Operation) *control.Error {
		if _, _, err := ParseWitness(op.Text, false); err != nil {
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
	already: func(control.Operation) string { return "the cluster already has this witness setting" },
	Run:     runWitnessUse,
}

// ParseWitness validates a witness address and returns it in the form that the Raft log stores, which is "" for
// "none". tolerance describes the failures that a two-node cluster survives with that witness.
func ParseWitness(text string, shadow bool) (address, tolerance string, err error) {
	if !strings.EqualFold(strings.TrimSpace(text), noWitness) {
		if address, err = stores.CanonicalAddress(text); err != nil {
			return "", "", err
		}
	}
	if shadow && address == vote.BMC {
		return "", "", fmt.Errorf("a shadow cluster does not write to BMCs: choose another witness")
	}
	return address, stores.DescribeTolerance(address), nil
}

// callCheckWitnessStore is the RPC method that makes a node check the witness store named in the body. The
// response is empty if the node could claim the vote there, and otherwise explains why not.
const callCheckWitnessStore = "try-place"

func (r *Operations) handleCheckWitnessStore(ctx context.Context, c cluster.Call) ([]byte, error) {
	if err := r.TryPlace(ctx, vote.Place(c.Body)); err != nil {
		return []byte(err.Error()), nil
	}
	return nil, nil
}

// runWitnessUse checks a new witness from the nodes and records it in the Raft log. If the witness then turns
// out to be unable to store the vote, the previous one is restored.
func runWitnessUse(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	address, tolerance, err := ParseWitness(op.Text, r.Shadow)
	if err != nil {
		return control.Answer{}, control.Usage("%s", err)
	}
	v, err := r.leaderView(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	inUse := func(s state.State) bool { return s.Witness == address }
	unchanged := control.Answer{Text: unchangedText(op, r.verbs[op.Kind].already(op))}
	if address == "" && inUse(r.State()) {
		return unchanged, nil
	}
	pair := core.VotingPair(v.Servers)
	isMissing := func(n plan.NodeView) bool { return !n.Is(state.NodeOnline) && !v.State.IsReplicaOnly(n.Name) }
	if address == "" && v.Vote.IsInRaftConfig() && slices.ContainsFunc(v.Plan.Nodes, isMissing) {
		return control.Answer{}, control.Refused(string(reason.RefusedOpen), "the witness cannot be removed because this node needs its vote while the other node is down",
			"choose another witness, bring the other node back first, or remove that node with: picket node remove NODE")
	}
	places := vote.Places(address, pair)
	if places == nil && address != "" && address != vote.BMC {
		places = []vote.Place{vote.Place(address)}
	}
	var faults []string
	for _, p := range places {
		if why := r.checkWitnessStoreOnAllNodes(ctx, v, p); why != "" {
			faults = append(faults, why)
		}
	}
	if len(places) > 0 && len(faults) == len(places) {
		if inUse(r.State()) {
			unchanged.Warnings = faults
			return unchanged, nil
		}
		return control.Answer{}, witnessRefusedError(strings.Join(faults, "; "))
	}
	set := state.WitnessSet{Address: address, Operator: operatorNameWithReason(op)}
	i, err := r.proposeUnless(ctx, op, set, inUse)
	if err != nil {
		return control.Answer{}, err
	}
	outcome := "The witness is removed."
	switch {
	case address == "":
	case v.State.CountPossibleVoters() < 2:
		outcome = "The witness will be used once the second node has joined."
	case pair == nil:
		outcome = "The witness will be used once only two nodes are left (picket node remove NODE)."
	default:
		if outcome, err = r.awaitVoteStored(ctx, places); err != nil && i == 0 {
			unchanged.Warnings = []string{err.Error()}
			return unchanged, nil
		} else if err != nil {
			set.Address = v.State.Witness
			_, _ = r.Propose(ctx, set) // if this fails, status reports the broken witness
			return control.Answer{}, err
		}
	}
	lines := append(faults, outcome, tolerance)
	if i == 0 {
		lines = slices.Insert(lines, 0, unchanged.Text)
	}
	return control.Answer{Text: strings.Join(lines, "\n"), Index: i}, nil
}

func witnessRefusedError(why string) error {
	return control.Refused(string(reason.WitnessFails), why, "the witness was not changed; fix the problem and repeat the command")
}

// checkWitnessStoreOnAllNodes checks a witness store from this node and from every reachable member. It
// describes the first failure, or returns "" if all of them can use the store.
func (r *Operations) checkWitnessStoreOnAllNodes(ctx context.Context, v core.View, p vote.Place) string {
	describeFailure := func(node, why string) string {
		return reason.New(reason.WitnessFails, "node", node, "place", p.Describe(), "why", why).Text()
	}
	if err := r.TryPlace(ctx, p); err != nil {
		return describeFailure(string(r.Self()), err.Error())
	}
	for _, x := range v.Peers {
		n := v.State.Node(x.Peer)
		if !x.Ever || x.Silent || n == nil || n.Role == state.ReplicaOnly || n.Role == state.Witness && v.State.CountPossibleVoters() > 2 {
			continue
		}
		if why, err := r.CallIdempotent(ctx, x.Peer, callCheckWitnessStore, []byte(p)); err != nil {
			return describeFailure(string(x.Peer), "the request failed: "+err.Error())
		} else if len(why) > 0 {
			return describeFailure(string(x.Peer), string(why))
		}
	}
	return ""
}

// witnessWaitTimeout bounds the wait for the effects of a witness command.
const witnessWaitTimeout = 12 * time.Second

// awaitView polls this node's view until cond returns true, for up to witnessWaitTimeout, and reports whether
// it did.
func (r *Operations) awaitView(ctx context.Context, cond func(core.View) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, witnessWaitTimeout)
	defer cancel()
	for {
		if v, err := r.View(ctx); err != nil || cond(v) {
			return err == nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// awaitVoteStored waits until the witness vote is stored at one of places, and describes the outcome. It
// returns an error if none of them can store the vote. The earlier check is not sufficient, because only
// offering the vote shows whether a store refuses a second claim.
func (r *Operations) awaitVoteStored(ctx context.Context, places []vote.Place) (outcome string, err error) {
	outcome = "The witness vote has not moved there yet; check with picket status."
	r.awaitView(ctx, func(v core.View) bool {
		if v.Vote == nil {
			return false
		}
		if slices.Contains(places, v.Vote.Place) && (v.Vote.Note.IsFree() || v.Vote.Holder != "" && !v.Vote.Returns) {
			outcome = "The witness vote is stored at " + v.Vote.Place.Describe() + "."
			return true
		}
		var faults []string
		for _, p := range places {
			if i := slices.IndexFunc(v.Vote.Obstacles, func(o vote.Obstacle) bool { return o.Place == p && o.Offer }); i >= 0 {
				faults = append(faults, p.Describe()+" cannot store the vote: "+v.Vote.Obstacles[i].Why)
			}
		}
		if len(faults) == len(places) {
			err = witnessRefusedError(strings.Join(faults, "; "))
		}
		return err != nil
	})
	return outcome, err
}
