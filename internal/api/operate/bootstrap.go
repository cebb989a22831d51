package operate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/display"
)

// Kinds of operation that "picket bootstrap" sends.
const (
	// BootstrapInstall makes a bootstrap secret valid. Its text is the secret's public record.
	BootstrapInstall = "bootstrap-install"
	// BootstrapProgress changes nothing. The notes of its answer list the reasons why the bootstrap of a node is
	// not complete, given the seed addresses in Args. Its text is the path of the configuration that the node would
	// apply, if it has one.
	BootstrapProgress = "bootstrap-progress"
)

var (
	bootstrapInstall  = Verb{Kind: BootstrapInstall, Object: "text", MayExpire: true, Run: runBootstrapInstall}
	bootstrapProgress = Verb{Kind: BootstrapProgress, Object: "node", Run: runBootstrapProgress}
)

var bootstrapRevoke = Verb{
	Kind: "bootstrap-revoke",
	Line: &Line{
		Parent: "bootstrap",
		Use:    "revoke",
		Short:  "Revoke the bootstrap secret",
		Long: `Revokes the bootstrap secret on all nodes, together with any unused join tokens that were
obtained with it. The cluster never accepts that secret again. Existing nodes are not
affected, but a new or reinstalled machine then needs a join token, or a new secret (see
picket bootstrap install).`,
	},
	Run: runBootstrapRevoke,
}

func runBootstrapRevoke(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	var key string
	i, err := r.proposeUnless(ctx, op, state.BootstrapRevoke{By: operatorNameWithReason(op)}, func(s state.State) bool {
		key = s.Bootstrap.CurrentKey()
		return key == ""
	})
	if i == 0 {
		return control.Answer{Text: unchangedText(op, "the cluster has no valid bootstrap secret")}, err
	}
	return control.Answer{Text: "bootstrap secret " + state.TokenID(key) + " is revoked", Index: i}, err
}

func runBootstrapInstall(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	if err := r.refuseInShadow("a bootstrap secret"); err != nil {
		return control.Answer{}, err
	}
	s, ca := r.State(), r.CA()
	if op.For != 0 && !s.Has(state.RuleBootstrapSecretExpires) {
		return control.Answer{}, cluster.RefusalError(s.MissingRuleReason("a time limit for the bootstrap secret", state.RuleBootstrapSecretExpires))
	}
	key, endorsement, ok := secret.VerifyRecord(op.Text, ca.Fingerprint())
	isInEffect := func(s state.State) bool {
		// A secret that is about to expire is renewed, so that the machine for which the command is run can still join.
		staysValid := s.Bootstrap.ValidKey(time.Now().Add(minSecretLifetime).UnixMilli()) == key
		return ok && staysValid && op.For == 0 || op.Founding != "" && s.Bootstrap.Installed != 0
	}
	if !isInEffect(s) && (!ok || ca.Generation != s.CA.Generation) {
		return control.Answer{}, control.Unavailable("", "the secret was not prepared for the cluster's current CA", "if the CA was just rotated, try again in a moment")
	}
	install := state.BootstrapInstall{Secret: state.BootstrapSecret{Key: key, Endorsement: endorsement, By: op.Operator}, CA: ca.Generation, Founding: op.Founding, For: op.For}
	i, err := r.proposeUnless(ctx, op, install, isInEffect)
	a := control.Answer{Index: i, TokenID: state.TokenID(key)}
	validity := describeSecretValidity(secretExpiry(r.State().Bootstrap))
	switch old := s.Bootstrap.CurrentKey(); {
	case i == 0:
		a.Text = unchangedText(op, "bootstrap secret "+a.TokenID+" was already installed")
	case old != "" && old != key:
		a.Text = fmt.Sprintf("bootstrap secret %s is %s, and %s is revoked", a.TokenID, validity, state.TokenID(old))
	default:
		a.Text = "bootstrap secret " + a.TokenID + " is " + validity
	}
	return a, err
}

// minSecretLifetime is the least time for which a secret is valid after picket bootstrap install without --for.
const minSecretLifetime = state.DefaultSecretLifetime / 2

// secretExpiry returns when the bootstrap secret expires, or the zero Time if it does not.
func secretExpiry(b state.Bootstrap) time.Time {
	if b.Expires == 0 {
		return time.Time{}
	}
	return time.UnixMilli(b.Expires).UTC()
}

func describeSecretValidity(expires time.Time) string {
	if expires.IsZero() {
		return "valid until you revoke it"
	}
	return "valid until " + expires.Format(time.RFC3339)
}

func runBootstrapProgress(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	v, err := r.View(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	s := r.State()
	notes := findIncompleteNodes(s, v, ids.Node(op.Node), op.Args)
	if op.Text != "" && awaitsManualConfiguration(s) {
		notes = append(notes, "the cluster was not founded by picket bootstrap, so "+display.Truncate(op.Text, 200)+
			" is not applied automatically; apply the current configuration with: picket apply FILE")
	}
	return control.Answer{Text: "the notes list what the bootstrap is waiting for", Revision: s.Revision, Notes: notes}, nil
}

// awaitsManualConfiguration reports whether an administrator has created the cluster and has not configured it yet.
// It may be a rebuilt cluster, for which the configuration on a reinstalled machine is out of date.
func awaitsManualConfiguration(s state.State) bool {
	return s.Revision == 0 && s.Bootstrap.Installed != 0 && s.Bootstrap.Founding == ""
}

// findIncompleteNodes describes why the node self, or one of the seeds, is not yet a full member of the cluster.
// The seeds matter only until the first configuration has been applied. After that, they may have been removed or
// renumbered.
func findIncompleteNodes(s state.State, v core.View, self ids.Node, seeds []string) (out []string) {
	names := []ids.Node{self}
	for _, seed := range seeds {
		i := slices.IndexFunc(s.Nodes, func(n state.Node) bool {
			return slices.ContainsFunc(n.Links, func(l state.LinkAddr) bool { return l.Addr == seed })
		})
		switch {
		case s.Revision != 0:
		case i < 0:
			out = append(out, "seed "+display.Truncate(seed, 45)+" has not joined the cluster yet")
		case s.Nodes[i].Name != self:
			names = append(names, s.Nodes[i].Name)
		}
	}
	var voters, waiting []ids.Node
	for _, n := range v.Plan.Nodes {
		if slices.Contains(v.Servers, core.Server{Name: n.Name, Voter: true}) {
			voters = append(voters, n.Name)
		} else if n.Is(state.NodeOnline) && !s.IsReplicaOnly(n.Name) {
			waiting = append(waiting, n.Name)
		}
	}
	// The number of votes is kept odd, so one node of an even number never votes, unless a witness store does too.
	// A store in the BMCs cannot vote until the configuration names them.
	storeVotes := len(voters) == 1 && s.Witness != "" && (s.Witness != vote.BMC || s.Revision != 0)
	isSpare := len(waiting) == 1 && len(voters)%2 == 1 && !storeVotes
	for _, name := range names {
		switch {
		case !slices.ContainsFunc(v.Plan.Nodes, func(n plan.NodeView) bool { return n.Name == name && n.Is(state.NodeOnline) }):
			out = append(out, fmt.Sprintf("%s has joined the cluster, but is not online; see: picket why %[1]s", name))
		case !slices.Contains(voters, name) && !isSpare && !s.IsReplicaOnly(name):
			out = append(out, fmt.Sprintf("%s does not vote yet; see: picket status", name))
		}
	}
	return out
}
