package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

var nodeRemove = Verb{
	Kind:   "node-remove",
	Object: "node",
	Line: &Line{
		Parent: "node",
		Use:    "remove NODE",
		Short:  "Remove a node from the cluster permanently",
		Long: `Removes NODE from the cluster. It no longer votes, and the other nodes reject its messages.
Stop its daemon first. The command is refused while the node runs a group, is being fenced,
has the only up-to-date replica of a resource, or is listed in a group of the cluster
configuration.

To use the machine again, delete its node configuration and state directory, and join it with
a new token. To replace a node, do not remove it; join the new machine under the old name
(docs/how-to/nodes.md).

The machine still has the cluster's secrets. The output lists what to destroy and change.`,
	},
	Run: runNodeRemove,
}

// runNodeRemove removes a node from the cluster. No group of the cluster configuration may still list the node,
// because such a group could never be granted again (rule 23).
func runNodeRemove(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	isRemoved := func(s state.State) bool { return s.WasRemoved(ids.Node(op.Node)) }
	unchanged := control.Answer{Text: unchangedText(op, op.Node+" has already been removed")}
	if isRemoved(r.State()) {
		return unchanged, nil
	}
	for _, g := range r.State().Config.Groups {
		if g.Lists(ids.Node(op.Node)) {
			return control.Answer{}, control.Refused(string(reason.RefusedOpen),
				fmt.Sprintf("group %s still lists %s in the cluster configuration", g.Name, op.Node),
				"remove the node from the file and run picket apply FILE first; to replace a node, do not remove it, but join the new machine under the same name (docs/how-to/nodes.md, Replace a node)")
		}
	}
	s := r.State()
	if p := s.Confirmation; p != nil && slices.ContainsFunc(p.Previous.Groups, func(g state.GroupConfig) bool { return g.Lists(ids.Node(op.Node)) }) {
		return control.Answer{}, control.Refused(string(reason.RefusedUnconfirmed),
			fmt.Sprintf("configuration revision %d is not confirmed, and its rollback would restore a group that lists %s", p.Revision, op.Node),
			fmt.Sprintf("confirm the revision first: picket config confirm %d", p.Revision))
	}
	if g, last := plan.SoleInSyncReplica(&s, ids.Node(op.Node)); last != "" {
		return control.Answer{}, control.Refused(string(reason.RefusedOpen),
			fmt.Sprintf("only %s has every write of %s", op.Node, last),
			fmt.Sprintf("%s; to discard its writes instead, see: picket why %s", plan.KeepNodeListedAdvice(g, ids.Node(op.Node)), g))
	}
	// In a two-node cluster, a running node whose peer no longer accepts its messages would claim the witness
	// vote.
	if v, err := r.View(ctx); err != nil {
		return control.Answer{}, err
	} else if v.Vote.IsInRaftConfig() && slices.Contains(core.VotingPair(v.Servers), ids.Node(op.Node)) && (!v.Vote.Held || op.Node == string(r.Self())) {
		return control.Answer{}, control.Refused(string(reason.RefusedOpen), op.Node+" could still claim the witness vote",
			fmt.Sprintf("stop picket on %s first (systemctl stop picket), then repeat the command on the other node", op.Node))
	}
	if op.Node == string(r.Self()) {
		return control.Answer{}, r.handOverLeadership(ctx)
	}
	i, err := r.proposeUnless(ctx, op, state.NodeRemove{Name: ids.Node(op.Node), Operator: operatorNameWithReason(op)}, isRemoved)
	if err == nil && i == 0 {
		return unchanged, nil
	}
	return control.Answer{Text: describeRemoval(r.State(), op.Node), Index: i}, err
}

// describeRemoval returns the output of "picket node remove", which lists the secrets that remain on the
// machine and what to do about them.
func describeRemoval(s state.State, node string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s is no longer part of the cluster; to use the machine again, stop picket on it, delete its node configuration and state directory, and join it again\n", node)
	fmt.Fprintf(&b, "Its disks and their backups still contain the cluster's secrets. Destroy these files on it:\n")
	fmt.Fprintf(&b, "  %s, which includes the CA key, and %s\n", config.DefaultStateDir, config.DefaultConfigPath)
	files, inline := secretLocations(s)
	for _, f := range files {
		fmt.Fprintf(&b, "  %s\n", f)
	}
	hasBootstrapSecret := s.Bootstrap.CurrentKey() != ""
	if hasBootstrapSecret {
		fmt.Fprintf(&b, "  %s and its secret file, with which the machine would join again at its next boot\n", config.DefaultBootstrapPath)
	}
	fmt.Fprintf(&b, "If you cannot, or if someone else may have read them (docs/security.md):\n  replace the CA: picket ca rotate")
	if hasBootstrapSecret {
		fmt.Fprintf(&b, "\n  revoke the bootstrap secret: picket bootstrap revoke")
	}
	if len(files) > 0 {
		fmt.Fprintf(&b, "\n  change the passwords and keys in those files, both on the systems that accept them and on every node")
	}
	if len(inline) > 0 {
		fmt.Fprintf(&b, "\n  change the secrets in the cluster configuration at %s", strings.Join(inline, ", "))
	}
	return b.String()
}

// secretLocations returns the secret files that the cluster configuration refers to, and the keys at which it
// contains a secret inline. It includes the previous revision, which had the fence devices of a node that was
// just taken out of the configuration.
func secretLocations(s state.State) (files, inline []string) {
	texts := []string{s.Config.Source}
	if n := len(s.History); n > 1 {
		texts = append(texts, s.History[n-2].Source)
	}
	for _, text := range texts {
		secrets := config.FindSecrets(text)
		files = append(files, secrets.Files...)
		for _, v := range secrets.Values {
			inline = append(inline, strings.Join(v.Keys, "."))
		}
	}
	slices.Sort(files)
	slices.Sort(inline)
	return slices.Compact(files), slices.Compact(inline)
}
