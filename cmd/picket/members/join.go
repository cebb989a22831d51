package members

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
)

// pendingJoinFile is in the state directory from the request to the end of a join.
const pendingJoinFile = "joining.json"

// pendingJoin is what a repeated join needs. The token admits the machine with this key once more, until its
// daemon is up.
type pendingJoin struct {
	TokenHash string `json:"token_hash"`
	Name      string `json:"name"`
	Key       []byte `json:"key"` // the node's private key, PEM
}

// joiner is one run of picket join.
type joiner struct {
	config.JoinOptions
	afterStep func(string)
	reusedKey bool           // an earlier run left its key
	subnets   []netip.Prefix // of Links
}

// Join asks a cluster to admit this machine. The token proves each to the other. Before the cluster is asked,
// only the key that a repeat needs is written, and a refusal removes it again. A refusal says whether the token
// has ended; after any other failure the same command may be given again.
func Join(ctx context.Context, o config.JoinOptions) (config.JoinResult, error) {
	return JoinWithHook(ctx, o, func(string) {})
}

// JoinWithHook is Join, and calls step after each step, so that a test can stop there.
func JoinWithHook(ctx context.Context, o config.JoinOptions, afterStep func(string)) (config.JoinResult, error) {
	return (&joiner{JoinOptions: o, afterStep: afterStep}).run(ctx)
}

func (j *joiner) run(ctx context.Context) (res config.JoinResult, err error) {
	if err := checkNotNode(j.Paths); err != nil {
		return res, err
	}
	links, linkNotes, err := resolveLinks(j.Links, j.Confirmed, j.Addrs)
	if err != nil {
		return res, err
	}
	j.Links, j.subnets = links, localSubnets(links)
	tok, err := pki.ParseToken(j.Token)
	if err != nil {
		return res, err
	}
	st, err := newStagingDir(j.Paths) // before the token is used: a full disk must not cost one
	if err != nil {
		return res, err
	}
	defer st.cleanUp()
	j.afterStep("staged")
	key, err := j.loadOrCreateKey(tok)
	if err != nil {
		return res, err
	}
	j.afterStep("kept")
	rep, err := j.sendJoinRequest(ctx, tok, key)
	if err != nil {
		if !j.reusedKey && isDefiniteFailure(err) {
			err = errors.Join(err, os.Remove(j.pendingJoinPath()))
		}
		return res, err
	}
	j.afterStep("answered")
	id, err := saveCredentials(filepath.Join(st.dir, PKIDir), key, rep)
	if err == nil {
		err = st.writeJSON(PeersFile, rep.Peers)
	}
	if err == nil && state.CheckTiming(rep.Timing) == nil {
		err = st.writeJSON(TimingFile, rep.Timing)
	}
	if err != nil {
		return res, wrapAdmittedError(err)
	}
	node := config.Node{
		Cluster:   rep.Cluster,
		ClusterID: id.ClusterID(),
		Name:      j.Name,
		Role:      j.Role,
		Links:     j.Links,
		Port:      j.Port,
		Group:     config.DefaultGroup,
		LogLevel:  "info",
		Realtime:  config.RealtimeAuto,
		Watchdog:  cmp.Or(j.Watchdog, config.WatchdogAuto),
	}
	if err := st.commit(node); err != nil {
		return res, wrapAdmittedError(err)
	}
	j.afterStep("landed")
	if err := os.Remove(j.pendingJoinPath()); err != nil {
		return res, err
	}
	res = config.JoinResult{Cluster: rep.Cluster, ClusterID: id.ClusterID(), Shadow: pki.IsShadow(id.CA), Nodes: len(rep.Peers) + 1}
	if err := checkCommonSubnet(j.subnets, rep.Peers); err != nil { // a witness, or a leader that does not ask
		linkNotes = append(linkNotes, fmt.Sprintf("%s: correct 'links' in %s", err, j.ConfigPath))
	}
	notes, err := startUnit(ctx, j.Paths, j.NoStart)
	res.Notes = append(linkNotes, notes...)
	return res, err
}

// wrapAdmittedError adds to an error what to do after the cluster has admitted this machine and a later step failed.
func wrapAdmittedError(err error) error {
	return fmt.Errorf("%w; this node was already admitted, so fix the error and rerun the command with the same token", err)
}

func (j *joiner) pendingJoinPath() string { return filepath.Join(j.StateDir, pendingJoinFile) }

// loadOrCreateKey returns the key to join with, which is on disk: that of an earlier run with the same token and name,
// or a new one.
func (j *joiner) loadOrCreateKey(tok pki.Token) ([]byte, error) {
	var p pendingJoin
	b, err := os.ReadFile(j.pendingJoinPath())
	if err == nil && json.Unmarshal(b, &p) == nil && p.TokenHash == tok.Hash && p.Name == j.Name {
		j.reusedKey = true
		return p.Key, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the files of an earlier join attempt: %w", err)
	}
	key, _, err := pki.NewNodeKey(ids.Node(j.Name))
	if err != nil {
		return nil, err
	}
	if b, err = json.Marshal(pendingJoin{TokenHash: tok.Hash, Name: j.Name, Key: key}); err == nil {
		err = atomicfile.Write(j.pendingJoinPath(), b, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("save the node key: %w", err)
	}
	return key, nil
}

// leaderTimeout is how long a join waits for a leader. Right after init, or while a node is replaced, there may
// be none.
const leaderTimeout = 15 * time.Second

func isNoLeader(err error) bool {
	var re *mesh.RemoteError
	return errors.As(err, &re) && re.Code == codeJoinNoLeader
}

// sendJoinRequest sends the request. It repeats it while there is no leader, because then nothing has happened.
func (j *joiner) sendJoinRequest(ctx context.Context, tok pki.Token, key []byte) (joinReply, error) {
	var rep joinReply
	csr, err := pki.NewCSR(key, ids.Node(j.Name))
	if err != nil {
		return rep, err
	}
	body, err := json.Marshal(joinRequest{
		Name:    j.Name,
		Role:    j.Role,
		Links:   LinkAddrs(j.Links),
		Subnets: j.subnets,
		CSR:     csr,
		Secret:  tok.Secret,
		Format:  state.Format,
	})
	if err != nil {
		return rep, err
	}
	now := time.Now
	if j.Now != nil {
		now = j.Now
	}
	b, err := mesh.JoinCall(ctx, j.Addrs, tok, body, now())
	for deadline := now().Add(leaderTimeout); isNoLeader(err) && now().Before(deadline); {
		select {
		case <-ctx.Done():
			return rep, err
		case <-time.After(time.Second):
		}
		b, err = mesh.JoinCall(ctx, j.Addrs, tok, body, now())
	}
	if err != nil {
		return rep, err
	}
	if err := json.Unmarshal(b, &rep); err != nil {
		return rep, fmt.Errorf("cannot decode the cluster's response: %w", err)
	}
	return rep, nil
}

// Codes of a refused join. After UNKNOWN the node may have been admitted, and also if there is no answer. After
// the others it certainly was not.
const (
	codeJoinRefused    = "REFUSED"
	codeJoinBadRequest = "BAD_REQUEST"
	codeJoinNoLeader   = "NO_LEADER"
	codeJoinUnknown    = "UNKNOWN"
)

// isDefiniteFailure reports whether a failed join has certainly changed nothing in the cluster.
func isDefiniteFailure(err error) bool {
	var re *mesh.RemoteError
	if errors.As(err, &re) {
		return slices.Contains([]string{codeJoinRefused, codeJoinBadRequest, codeJoinNoLeader, mesh.CodeBusy}, re.Code)
	}
	var clock *pki.ClockError
	return errors.Is(err, mesh.ErrUnreachable) || errors.Is(err, mesh.ErrNotPicket) ||
		errors.Is(err, pki.ErrWrongCluster) ||
		errors.As(err, &clock)
}

// saveCredentials checks that the parts of the answer fit together, and writes them.
func saveCredentials(dir string, keyPEM []byte, rep joinReply) (*pki.Identity, error) {
	id, err := pki.NewIdentity(rep.Cert, keyPEM, rep.CACert)
	if err != nil {
		return nil, fmt.Errorf("the cluster returned an invalid certificate: %w", err)
	}
	ca, err := pki.ParseCA(rep.CACert, rep.CAKey)
	if err != nil {
		return nil, fmt.Errorf("the cluster returned an invalid CA: %w", err)
	}
	if err := rep.Ring.Check(); err != nil {
		return nil, fmt.Errorf("the cluster returned invalid heartbeat keys: %w", err)
	}
	return id, errors.Join(pki.SaveCA(dir, ca), pki.SaveNode(dir, rep.Cert, keyPEM, rep.CACert), pki.SaveRing(dir, rep.Ring))
}

// joinRequest and reply are sent over the stream for joins.
type joinRequest struct {
	Name   string           `json:"name"`
	Role   string           `json:"role"`
	Links  []state.LinkAddr `json:"links"`
	CSR    []byte           `json:"csr"`
	Secret []byte           `json:"secret"`
	// Subnets are those of Links; none where one of them is not known.
	Subnets []netip.Prefix `json:"subnets,omitempty"`
	// Format is the newest log format that the program knows. Versions before format 8 send 0.
	Format int `json:"format,omitempty"`
	// Ask is queryMembership if a node asks whether it still belongs to the cluster. Cert is then its certificate.
	Ask  string `json:"ask,omitempty"`
	Cert []byte `json:"cert,omitempty"`
}

const queryMembership = "standing"

type joinReply struct {
	Cluster string `json:"cluster"`
	Cert    []byte `json:"cert"`
	CACert  []byte `json:"ca_cert"`
	CAKey   []byte `json:"ca_key"`
	Peers   []Peer `json:"peers"`
	// Ring has the current heartbeat keys. Later changes are in the log.
	Ring pki.Ring `json:"ring"`
	// Timing is that of the cluster file, zero before the first one. With another timing a new node would start
	// needless elections.
	Timing state.Timing `json:"timing,omitzero"`
	// Standing is the answer to queryMembership.
	Standing string `json:"standing,omitempty"`
}
