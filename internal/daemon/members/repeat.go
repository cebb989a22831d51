package members

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/internal/config"
)

// existingNode is the node that this machine already is when "picket init" or "picket join" runs again.
type existingNode struct {
	paths config.Paths
	conf  config.Node
	id    *pki.Identity
	// differences collects the settings in which the command contradicts the node, and notes the remarks for
	// the operator.
	differences []config.Difference
	notes       []string
}

// loadExistingNode returns the node that this machine is, or nil if the machine is not a node. It returns an
// error if the machine has only some of a node's files, or files that do not belong together.
func loadExistingNode(p config.Paths) (*existingNode, error) {
	alreadyNode := checkNotAlreadyNode(p)
	if alreadyNode == nil {
		return nil, nil
	}
	if _, err := os.Stat(p.ConfigPath); err != nil {
		return nil, alreadyNode
	}
	conf, err := config.ReadNode(p.ConfigPath)
	if err != nil {
		return nil, fmt.Errorf("this machine is already a picket node, but its node configuration is unusable: %w", err)
	}
	n := &existingNode{paths: p, conf: conf}
	n.id, err = pki.LoadNode(filepath.Join(p.StateDir, PKIDir))
	switch {
	case errors.Is(err, fs.ErrPermission):
		return nil, n.errorf("%w; run the command as root", err)
	case err != nil:
		if missing := checkKeyDirExists(p, conf.Name); missing != nil {
			return nil, n.errorf("%w", missing)
		}
		return nil, n.errorf("its keys are unusable: %w; to start over, stop picket and remove %s and %s", err, p.ConfigPath, p.StateDir)
	case string(n.id.Node) != conf.Name || n.id.ClusterID() != conf.ClusterID:
		return nil, n.errorf("its certificate belongs to %s of the cluster with id %s; restore the original %s", n.id.Node, n.id.ClusterID(), p.ConfigPath)
	}
	return n, nil
}

func (n *existingNode) describe() string {
	return fmt.Sprintf("this machine is already a picket node, %s of cluster %s (id %s)", n.conf.Name, n.conf.Cluster, n.conf.ClusterID)
}

func (n *existingNode) errorf(format string, args ...any) error {
	return fmt.Errorf("%s, but %w", n.describe(), fmt.Errorf(format, args...))
}

// compare records a difference if the current and the requested value of a setting differ.
func (n *existingNode) compare(setting, current, requested, action string) {
	if current != requested {
		n.differences = append(n.differences, config.Difference{Setting: setting, Current: current, Requested: requested, Action: action})
	}
}

func (n *existingNode) compareShadow(requested bool) {
	n.compare("shadow", strconv.FormatBool(pki.IsShadow(n.id.CA)), strconv.FormatBool(requested),
		"a cluster cannot enter or leave shadow mode; "+n.leaveClusterAdvice())
}

// compareNodeSettings compares the settings that init and join share. It skips those in omitted, and the links
// if there are none, because these can have changed since the first run for good reasons.
func (n *existingNode) compareNodeSettings(want config.Node, omitted []string) {
	const rejoin = `remove the node and join it again (see "Rename a node" in docs/how-to/nodes.md)`
	edit := func(key string) string {
		return fmt.Sprintf("edit '%s' in %s, then run: picket reload", key, n.paths.ConfigPath)
	}
	n.compare("name", n.conf.Name, want.Name, "to rename it, "+rejoin)
	n.compare("role", n.conf.Role, cmp.Or(want.Role, config.RoleMember), "to change the role, "+rejoin)
	if len(want.Links) > 0 {
		n.compare("links", describeLinks(n.conf.Links), describeLinks(want.Links), edit("links"))
	}
	n.compare("port", strconv.Itoa(n.conf.Port), strconv.Itoa(want.Port),
		fmt.Sprintf("stop picket on all nodes, edit 'port' in %s on each, then start them", n.paths.ConfigPath))
	n.compare("watchdog", n.conf.Watchdog, cmp.Or(want.Watchdog, config.WatchdogAuto), edit("watchdog"))
	if want.Health.IsValid() { // Only a bootstrap configuration has this setting.
		have := "not set"
		if n.conf.Health.IsValid() {
			have = n.conf.Health.String()
		}
		n.compare("health", have, want.Health.String(), edit("health"))
	}
	n.differences = slices.DeleteFunc(n.differences, func(d config.Difference) bool { return slices.Contains(omitted, d.Setting) })
}

// describeLinks lists links in an order that does not depend on the order of the flags.
func describeLinks(links []config.Link) string {
	var all []string
	for _, l := range links {
		all = append(all, l.String())
	}
	slices.Sort(all)
	return strings.Join(all, ",")
}

// leaveClusterAdvice explains how to make this machine available for a different cluster.
func (n *existingNode) leaveClusterAdvice() string {
	if pki.IsShadow(n.id.CA) {
		return "to remove the shadow cluster from this machine first, run: picket shadow end --remove"
	}
	return fmt.Sprintf("to destroy this node and start over, stop picket and remove %s and %s", n.paths.ConfigPath, n.paths.StateDir)
}

// finish refuses the command if it has found differences. Otherwise it completes what an interrupted first run
// left undone, and reports whether there was anything.
func (n *existingNode) finish(ctx context.Context, noStart bool) (resumed bool, err error) {
	if len(n.differences) > 0 {
		return false, &config.ConflictError{Node: n.describe(), Differences: n.differences}
	}
	if resumed, err = removeTemporaryFiles(n.paths); err != nil {
		return resumed, err
	}
	started, notes, err := ensureUnitStarted(ctx, n.paths, noStart)
	n.notes = append(n.notes, notes...)
	return resumed || started, err
}

// repeatInit implements "picket init" on a machine that is already a node.
func (n *existingNode) repeatInit(ctx context.Context, o config.InitOptions) (config.InitResult, error) {
	n.compare("cluster", n.conf.Cluster, o.Cluster, "a cluster cannot be renamed; "+n.leaveClusterAdvice())
	n.compareShadow(o.Shadow)
	if !slices.Contains(o.Omitted, "witness") {
		n.compareWitness(ctx, o.Witness)
	}
	n.compareNodeSettings(config.Node{Name: o.Name, Links: o.Links, Port: o.Port, Watchdog: o.Watchdog}, o.Omitted)
	if len(n.differences) == 0 {
		if err := CheckStillMember(ctx, n.paths, n.conf, n.id); err != nil {
			return config.InitResult{}, err
		}
	}
	resumed, err := n.finish(ctx, o.NoStart)
	return config.InitResult{
		ClusterID:   n.conf.ClusterID,
		Fingerprint: n.id.Fingerprint().String(),
		Notes:       n.notes,
		Repeat:      &config.Repeat{Node: n.conf.Name, Resumed: resumed},
	}, err
}

// repeatQueryTimeout limits each query with which a repeated command verifies its arguments.
const repeatQueryTimeout = 10 * time.Second

// compareWitness compares the cluster's witness with the requested one. Until the daemon has first started, the
// witness is in bootstrapFile. After that, only a daemon that is in contact with the leader knows it.
func (n *existingNode) compareWitness(ctx context.Context, requested string) {
	var pending bootstrapRequest
	b, err := os.ReadFile(filepath.Join(n.paths.StateDir, bootstrapFile))
	if err == nil {
		err = json.Unmarshal(b, &pending)
	}
	current := vote.RedactAddress(pending.Witness)
	if err != nil {
		ctx, cancel := context.WithTimeout(ctx, repeatQueryTimeout)
		defer cancel()
		s, err := control.NewClient(n.paths.Socket).Status(ctx)
		if err != nil || s.Source != control.SourceLeader {
			n.notes = append(n.notes, "--witness was not compared with the cluster's witness, because this node is not in contact with a leader; to set the witness, run: picket witness use ADDRESS")
			return
		}
		if s.Witness != nil {
			current = s.Witness.Address
		}
	}
	n.compare("witness", cmp.Or(current, "none"), cmp.Or(vote.RedactAddress(requested), "none"), "to change the witness, run: picket witness use ADDRESS")
}

// repeatJoin implements "picket join" on a machine that is already a node. It never sends the token's secret,
// so it does not matter whether the token is still valid, and an unused token stays unused.
func (n *existingNode) repeatJoin(ctx context.Context, o config.JoinOptions) (config.JoinResult, error) {
	tok, err := pki.ParseToken(o.Token)
	if err != nil {
		return config.JoinResult{}, n.errorf("the command cannot be compared with it: %w", err)
	}
	peers := readSavedPeers(n.paths)
	if err := n.compareCluster(ctx, o, tok, peers); err != nil {
		return config.JoinResult{}, err
	}
	n.compareNodeSettings(config.Node{Name: o.Name, Role: o.Role, Links: o.Links, Port: o.Port, Watchdog: o.Watchdog}, o.Omitted)
	resumed, err := n.finish(ctx, o.NoStart)
	return config.JoinResult{
		Cluster:   n.conf.Cluster,
		ClusterID: n.conf.ClusterID,
		Shadow:    pki.IsShadow(n.id.CA),
		Nodes:     len(peers) + 1,
		Notes:     n.notes,
		Repeat:    &config.Repeat{Node: n.conf.Name, Resumed: resumed},
	}, err
}

// compareCluster records a difference if the addresses or the token of a join belong to another cluster. It
// returns an error if the cluster no longer counts this machine as a member.
func (n *existingNode) compareCluster(ctx context.Context, o config.JoinOptions, tok pki.Token, peers []Peer) error {
	// The query has no links, because the cluster would record them.
	query, err := newMembershipQuery(n.id, filepath.Join(n.paths.StateDir, PKIDir), nil)
	if err != nil {
		return n.errorf("its keys are unusable: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, repeatQueryTimeout)
	defer cancel()
	membership, queryErr := decodeMembership(mesh.JoinCallWithIdentity(ctx, o.Addrs, trustingPeers(n.id, peers), query))
	reached := queryErr == nil
	isOurToken := tok.CA == n.id.Fingerprint() || reached && hasTokenCA(ctx, o, tok)
	differs := func(requested string) {
		n.compare("cluster", n.conf.Cluster, requested, "a machine can belong to only one cluster; "+n.leaveClusterAdvice())
	}
	switch {
	case errors.Is(queryErr, pki.ErrWrongCluster):
		differs("the different cluster at " + describeAddrs(o))
	case membership == MembershipRemoved || membership == MembershipReplaced:
		return formerMemberError(n.paths, n.conf, membership)
	case isOurToken && !reached:
		n.notes = append(n.notes, "the token belongs to this cluster, but the membership could not be confirmed at "+describeAddrs(o)+"; see: picket status")
	case isOurToken:
	case n.hasRotatedCA() && (reached || isPeerAddress(o, peers)):
		// A token identifies only a CA, and a node does not keep the CAs that its cluster had before.
		n.notes = append(n.notes, "the address belongs to this cluster; the token could not be verified, because the cluster has rotated its CA")
	default:
		differs("the different cluster that created the token")
	}
	return nil
}

// readSavedPeers returns the contents of PeersFile. If the file is unusable, it returns nothing, and the daemon
// reports that when it starts.
func readSavedPeers(p config.Paths) (peers []Peer) {
	if b, err := os.ReadFile(filepath.Join(p.StateDir, PeersFile)); err == nil {
		_ = json.Unmarshal(b, &peers)
	}
	return peers
}

// stillMemberTimeout limits CheckStillMember. It is short because the daemon may be waiting to be started.
const stillMemberTimeout = 3 * time.Second

// CheckStillMember returns an error if another node says that the cluster has removed or replaced this node. The
// node's own state cannot tell, because a node that was stopped at the time never receives that log entry. If no
// node answers, CheckStillMember returns nil.
func CheckStillMember(ctx context.Context, p config.Paths, conf config.Node, id *pki.Identity) error {
	ctx, cancel := context.WithTimeout(ctx, stillMemberTimeout)
	defer cancel()
	conf.Links = nil // The cluster would record them.
	if m := QueryMembership(ctx, id, filepath.Join(p.StateDir, PKIDir), conf, readSavedPeers(p)); m == MembershipRemoved || m == MembershipReplaced {
		return formerMemberError(p, conf, m)
	}
	return nil
}

func formerMemberError(p config.Paths, conf config.Node, membership string) error {
	return fmt.Errorf("this machine was %s of cluster %s, but the cluster has %s that node; to use the machine again: %s",
		conf.Name, conf.Cluster, membership, p.RejoinInstructions(conf.Name))
}

// hasTokenCA reports whether the node at the addresses of a join uses the CA that tok identifies. That CA is new
// to this node if the cluster rotated it while this node was down. The request contains no credentials, because
// the token may belong to another cluster.
func hasTokenCA(ctx context.Context, o config.JoinOptions, tok pki.Token) bool {
	query, _ := json.Marshal(joinRequest{Ask: queryMembership}) // strings always encode
	_, err := mesh.JoinCall(ctx, o.Addrs, tok, query, time.Time{})
	return err == nil
}

func (n *existingNode) hasRotatedCA() bool {
	ca, err := pki.LoadCA(filepath.Join(n.paths.StateDir, PKIDir))
	return err == nil && ca.Generation > 0
}

func describeAddrs(o config.JoinOptions) string {
	var all []string
	for _, a := range o.Addrs {
		all = append(all, a.Addr().String())
	}
	return strings.Join(all, ",")
}

// isPeerAddress reports whether one of the addresses of a join belongs to one of peers.
func isPeerAddress(o config.JoinOptions, peers []Peer) bool {
	for _, p := range peers {
		for _, l := range p.validLinks() {
			for _, a := range o.Addrs {
				if a.Addr() == l.Addr {
					return true
				}
			}
		}
	}
	return false
}
