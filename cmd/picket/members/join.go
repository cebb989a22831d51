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

// joiningFile is in the state directory from the request to the end of a join.
const joiningFile = "joining.json"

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
	step    func(string)
	kept    bool           // an earlier run left its key
	subnets []netip.Prefix // of Links
}

// Join asks a cluster to admit this machine. The token proves each to the other. Before the cluster is asked,
// only the key that a repeat needs is written, and a refusal removes it again. A refusal says whether the token
// has ended; after any other failure the same command may be given again.
func Join(ctx context.Context, o config.JoinOptions) (config.JoinResult, error) {
	return JoinBySteps(ctx, o, func(string) {})
}

// JoinBySteps is Join, and calls step after each step, so that a test can stop there.
func JoinBySteps(ctx context.Context, o config.JoinOptions, step func(string)) (config.JoinResult, error) {
	return (&joiner{JoinOptions: o, step: step}).run(ctx)
}

func (j *joiner) run(ctx context.Context) (res config.JoinResult, err error) {
	if err := checkNotNode(j.Paths); err != nil {
		return res, err
	}
	links, placed, err := linksHere(j.Links, j.Confirmed, j.Addrs)
	if err != nil {
		return res, err
	}
	j.Links, j.subnets = links, subnetsHere(links)
	tok, err := pki.ParseToken(j.Token)
	if err != nil {
		return res, err
	}
	st, err := newStage(j.Paths) // before the token is used: a full disk must not cost one
	if err != nil {
		return res, err
	}
	defer st.cleanUp()
	j.step("staged")
	key, err := j.nodeKey(tok)
	if err != nil {
		return res, err
	}
	j.step("kept")
	rep, err := j.ask(ctx, tok, key)
	if err != nil {
		if !j.kept && surelyRefused(err) {
			err = errors.Join(err, os.Remove(j.file()))
		}
		return res, err
	}
	j.step("answered")
	id, err := takeReply(filepath.Join(st.dir, PKIDir), key, rep)
	if err == nil {
		err = st.json(PeersFile, rep.Peers)
	}
	if err == nil && state.CheckTiming(rep.Timing) == nil {
		err = st.json(TimingFile, rep.Timing)
	}
	if err != nil {
		return res, admittedBut(err)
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
		return res, admittedBut(err)
	}
	j.step("landed")
	if err := os.Remove(j.file()); err != nil {
		return res, err
	}
	res = config.JoinResult{Cluster: rep.Cluster, ClusterID: id.ClusterID(), Shadow: pki.IsShadow(id.CA), Nodes: len(rep.Peers) + 1}
	if err := checkCommonSubnet(j.subnets, rep.Peers); err != nil { // a witness, or a leader that does not ask
		placed = append(placed, fmt.Sprintf("%s: correct 'links' in %s", err, j.ConfigPath))
	}
	notes, err := startUnit(ctx, j.Paths, j.NoStart)
	res.Notes = append(placed, notes...)
	return res, err
}

// admittedBut adds to an error what to do after the cluster has admitted this machine and a later step failed.
func admittedBut(err error) error {
	return fmt.Errorf("%w; this node was already admitted, so fix the error and rerun the command with the same token", err)
}

func (j *joiner) file() string { return filepath.Join(j.StateDir, joiningFile) }

// nodeKey returns the key to join with, which is on disk: that of an earlier run with the same token and name,
// or a new one.
func (j *joiner) nodeKey(tok pki.Token) ([]byte, error) {
	var p pendingJoin
	b, err := os.ReadFile(j.file())
	if err == nil && json.Unmarshal(b, &p) == nil && p.TokenHash == tok.Hash && p.Name == j.Name {
		j.kept = true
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
		err = atomicfile.Write(j.file(), b, 0o600)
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
	return errors.As(err, &re) && re.Code == joinNoLeader
}

// ask sends the request. It repeats it while there is no leader, because then nothing has happened.
func (j *joiner) ask(ctx context.Context, tok pki.Token, key []byte) (reply, error) {
	var rep reply
	csr, err := pki.NewCSR(key, ids.Node(j.Name))
	if err != nil {
		return rep, err
	}
	body, err := json.Marshal(request{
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
	for end := now().Add(leaderTimeout); isNoLeader(err) && now().Before(end); {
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
	joinRefused  = "REFUSED"
	joinBad      = "BAD_REQUEST"
	joinNoLeader = "NO_LEADER"
	joinUnknown  = "UNKNOWN"
)

// surelyRefused reports whether a failed join has certainly changed nothing in the cluster.
func surelyRefused(err error) bool {
	var re *mesh.RemoteError
	if errors.As(err, &re) {
		return slices.Contains([]string{joinRefused, joinBad, joinNoLeader, mesh.CodeBusy}, re.Code)
	}
	var clock *pki.ClockError
	return errors.Is(err, mesh.ErrUnreachable) || errors.Is(err, mesh.ErrNotPicket) ||
		errors.Is(err, pki.ErrWrongCluster) ||
		errors.As(err, &clock)
}

// takeReply checks that the parts of the answer fit together, and writes them.
func takeReply(dir string, keyPEM []byte, rep reply) (*pki.Identity, error) {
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

// request and reply are sent over the stream for joins.
type request struct {
	Name   string           `json:"name"`
	Role   string           `json:"role"`
	Links  []state.LinkAddr `json:"links"`
	CSR    []byte           `json:"csr"`
	Secret []byte           `json:"secret"`
	// Subnets are those of Links; none where one of them is not known.
	Subnets []netip.Prefix `json:"subnets,omitempty"`
	// Format is the newest log format that the program knows. Versions before format 8 send 0.
	Format int `json:"format,omitempty"`
	// Ask is askStanding if a node asks whether it still belongs to the cluster. Cert is then its certificate.
	Ask  string `json:"ask,omitempty"`
	Cert []byte `json:"cert,omitempty"`
}

const askStanding = "standing"

type reply struct {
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
	// Standing is the answer to askStanding.
	Standing string `json:"standing,omitempty"`
}
