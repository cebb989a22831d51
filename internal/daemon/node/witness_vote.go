package node

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/stores"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/fencing/names"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/daemon/fencers"
)

// heldVotesRecord is the content of the file that lists the witness votes that this boot has taken. The file is
// stored next to the run record. A restarted daemon can therefore continue without its peer and without the
// witness store, whereas a rebooted machine has to query the store.
type heldVotesRecord struct {
	Boot ids.Boot `json:"boot"`
	// Key is the hash of the node's key. A machine that is set up again without a reboot is a new node with
	// another log, and must not inherit the votes. Older versions do not write this field.
	Key string `json:"key,omitempty"`
	core.Hold
}

func (n *Node) heldVotesPath() string { return filepath.Join(n.runDir(), "vote.json") }

// readHeldVotes returns the witness votes that the given boot and key hold. It returns none if the record is
// unreadable, which is safe because the witness store is authoritative.
func readHeldVotes(path string, boot ids.Boot, key string) core.Hold {
	var r heldVotesRecord
	if b, err := os.ReadFile(path); err != nil || json.Unmarshal(b, &r) != nil || r.Boot != boot || r.Key != "" && r.Key != key {
		return core.Hold{}
	}
	return r.Hold
}

// Hold stores which witness votes this node holds and passes them to Raft. It implements driver.Machine.
func (n *Node) Hold(h core.Hold) {
	b, err := json.Marshal(heldVotesRecord{n.host.Boot, n.identity.KeyHash, h})
	if err == nil {
		err = atomicfile.Write(n.heldVotesPath(), b, 0o600)
	}
	if err != nil {
		n.log.Warn("failed to save the witness vote; after a restart the daemon must request it from the witness",
			"code", reason.StateFileNotSaved, "err", err)
	}
	n.raft.SetWitnessVotes(h.Votes, h.Term)
}

// openVoteStores creates the component that accesses the witness stores of a two-node cluster.
func (n *Node) openVoteStores(nameCache *names.Cache) {
	witnessOpts := witness.Options{
		Cluster:  n.conf.ClusterID,
		Identity: func() *pki.Identity { return n.trust.Certificate.Identity() },
		Index:    func() uint64 { return n.replica.State().Index },
		Names:    nameCache,
		Keys: func() (keys []string) {
			if !n.peers.Replayed() {
				return nil
			}
			for _, x := range n.replica.State().Nodes {
				keys = append(keys, x.Key)
			}
			return keys
		},
	}
	n.voteStores = &fencers.VoteStores{
		Fit: func() bool { return n.raft.CanLead() && len(n.trust.Votes.Conditions()) == 0 },
		Use: func() stores.Options {
			// Use the last known state: the log is not applied without a leader, and the BMCs are needed to
			// elect one.
			s := n.lastKnown.State()
			u := stores.Options{Self: n.self, Witness: witnessOpts, State: s, Patience: core.IsolatedClaimDelay(n.timing(s)), Log: n.log}
			u.Pair = core.VotingPair(core.PossibleVoters(&s, n.raftLog().Servers()))
			return u
		},
	}
	n.lifecycle.OnStop("witness stores", n.voteStores.Close)
}

// checkWitnessStore returns an error if this node could not take a vote from the witness store p.
func (n *Node) checkWitnessStore(ctx context.Context, p vote.Place) error {
	if why := n.voteStores.Consult(ctx, core.Consult{Job: vote.JobLook, Vote: vote.Vote{Place: p}}).Err; why != "" {
		return errors.New(why)
	}
	return nil
}
