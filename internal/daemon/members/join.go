package members

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/netif"
)

// pendingJoinFile holds a pendingJoin in the state directory, from just before the join request is sent until
// the join is complete.
const pendingJoinFile = "joining.json"

// pendingJoin holds what is needed to retry an interrupted join. A used token admits the machine with the same
// key again until its daemon has come up.
type pendingJoin struct {
	TokenHash string `json:"token_hash"`
	Name      string `json:"name"`
	Key       []byte `json:"key"` // the node's private key in PEM format
}

// joiner holds the state of one run of "picket join".
type joiner struct {
	config.JoinOptions
	afterStep func(string)
	reusedKey bool           // the key was saved by an earlier run
	subnets   []netip.Prefix // the subnets of Links
}

// Join implements "picket join": it requests admission to a cluster and sets this machine up as a node. The
// token authenticates the machine and the cluster to each other.
//
// Before it sends the request, Join saves only the key that a retry needs, and it removes that key again if the
// request is refused. A refusal states whether the token was revoked. After any other failure, the same command
// can be run again.
//
// If the machine is already a node, Join only completes an interrupted run. It returns a *config.ConflictError
// if the options contradict that node or name another cluster.
func Join(ctx context.Context, o config.JoinOptions) (config.JoinResult, error) {
	return JoinWithHook(ctx, o, func(string) {})
}

// JoinWithHook is like Join, but calls afterStep with the name of each completed step, so that a test can
// interrupt the join there.
func JoinWithHook(ctx context.Context, o config.JoinOptions, afterStep func(string)) (config.JoinResult, error) {
	return (&joiner{JoinOptions: o, afterStep: afterStep}).run(ctx)
}

func (j *joiner) run(ctx context.Context) (res config.JoinResult, err error) {
	if existing, err := loadExistingNode(j.Paths); err != nil {
		return res, err
	} else if existing != nil {
		return existing.repeatJoin(ctx, j.JoinOptions)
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
	st, err := newStagingDir(j.Paths) // before the token is used, so that a full disk does not waste it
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
	rep, pathNotes, err := j.requestAdmission(ctx, tok, key)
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
		return res, addRetryInstructions(err)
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
		Health:    j.Health,
	}
	if err := st.commit(node); err != nil {
		return res, addRetryInstructions(err)
	}
	j.afterStep("landed")
	if err := os.Remove(j.pendingJoinPath()); err != nil {
		return res, err
	}
	res = config.JoinResult{Cluster: rep.Cluster, ClusterID: id.ClusterID(), Shadow: pki.IsShadow(id.CA), Nodes: len(rep.Peers) + 1}
	notes, err := startUnit(ctx, j.Paths, j.NoStart)
	res.Notes = slices.Concat(linkNotes, pathNotes, notes)
	return res, err
}

// addRetryInstructions adds retry instructions to an error that occurred after the cluster admitted this machine.
func addRetryInstructions(err error) error {
	return fmt.Errorf("%w; this node was already admitted, so fix the error and rerun the command with the same token", err)
}

func (j *joiner) pendingJoinPath() string { return filepath.Join(j.StateDir, pendingJoinFile) }

// loadOrCreateKey returns the private key to join with. It reuses the key of an earlier run with the same token
// and name, and otherwise generates a key and saves it.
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

// leaderTimeout is how long a join waits for a leader. There may be none right after "picket init" or while a
// node is being replaced.
const leaderTimeout = 15 * time.Second

func isNoLeader(err error) bool {
	var re *mesh.RemoteError
	return errors.As(err, &re) && re.Code == codeJoinNoLeader
}

// requestAdmission sends the join request, and answers the cluster's echo test while it waits for the reply. It also returns
// notes about links that will not carry heartbeats.
func (j *joiner) requestAdmission(ctx context.Context, tok pki.Token, key []byte) (joinReply, []string, error) {
	var nonce wire.EchoNonce
	rand.Read(nonce[:]) // crypto/rand never fails.
	links := HeartbeatPeers([]Peer{{Links: LinkAddrs(j.Links)}})[0].Links
	responder, listenErr := udp.NewEchoResponder(ctx, links, uint16(j.Port), nonce)
	if listenErr != nil { // For example, an address is not configured yet.
		nonce = wire.EchoNonce{}
	} else {
		defer responder.Close()
	}
	rep, err := j.sendJoinRequest(ctx, tok, key, nonce)
	if err != nil {
		return rep, nil, err
	}
	routed := func(p Peer) bool { return len(j.subnets) > 0 && countInSubnets(p.Links, j.subnets) == 0 }
	switch needsRouting := slices.ContainsFunc(rep.Peers, routed); {
	case needsRouting && listenErr != nil:
		return rep, []string{fmt.Sprintf("could not test whether heartbeats pass (%v): check picket status once the node is running", listenErr)}, nil
	case listenErr != nil:
		return rep, nil, nil
	}
	d := pathDiagnosis{links: j.Links, port: j.Port, senders: responder.Senders(), source: rep.Source, lacksRoute: netif.LacksRouteThrough}
	if !rep.NoPath {
		return rep, append(d.notes(rep.Tested), untestedNotes(rep, routed)...), nil
	}
	nics, _ := readNICs() // The addresses only refine the message.
	for _, n := range nics {
		d.localAddrs = append(d.localAddrs, n.addrs...)
	}
	return rep, nil, d.refusal(rep.Tested)
}

// sendJoinRequest sends the join request and returns the cluster's reply. While the cluster has no leader it
// retries for up to leaderTimeout, which is safe because such a request has no effect.
func (j *joiner) sendJoinRequest(ctx context.Context, tok pki.Token, key []byte, nonce wire.EchoNonce) (joinReply, error) {
	var rep joinReply
	csr, err := pki.NewCSR(key, ids.Node(j.Name))
	if err != nil {
		return rep, err
	}
	body, err := json.Marshal(joinRequest{
		Name:      j.Name,
		Role:      j.Role,
		Links:     LinkAddrs(j.Links),
		Subnets:   j.subnets,
		CSR:       csr,
		Secret:    tok.Secret,
		Format:    state.Format,
		EchoNonce: nonce,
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
		if !bounded.Sleep(ctx, time.Second) {
			return rep, err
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

// Error codes of a failed join. After codeJoinUnknown, as after a request without a response, the node may have
// been admitted. After the other codes it certainly was not.
const (
	codeJoinRefused    = "REFUSED"
	codeJoinBadRequest = "BAD_REQUEST"
	codeJoinNoLeader   = "NO_LEADER"
	codeJoinUnknown    = "UNKNOWN"
)

// isDefiniteFailure reports whether err shows that the join certainly did not admit this machine.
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

// saveCredentials validates the certificate, the CA and the heartbeat keys in rep, writes them to dir and
// returns the node's identity.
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

// joinRequest is a request on the join stream: either a request for admission or a membership query.
type joinRequest struct {
	Name   string           `json:"name"`
	Role   string           `json:"role"`
	Links  []state.LinkAddr `json:"links"`
	CSR    []byte           `json:"csr"`
	Secret []byte           `json:"secret"`
	// Subnets holds the subnets of Links. It is empty if any of them is unknown.
	Subnets []netip.Prefix `json:"subnets,omitempty"`
	// EchoNonce is set if the sender answers echo requests with this nonce on its links.
	EchoNonce wire.EchoNonce `json:"echo_nonce,omitzero"`
	// Format is the newest log format that the sender supports.
	Format int `json:"format,omitempty"`
	// Ask is queryMembership if an existing node wants to know whether it still belongs to the cluster. Cert is
	// then that node's certificate.
	Ask  string `json:"ask,omitempty"`
	Cert []byte `json:"cert,omitempty"`
}

// queryMembership is the value of joinRequest.Ask in a membership query.
const queryMembership = "standing"

// joinReply is the response to a joinRequest.
type joinReply struct {
	Cluster string `json:"cluster"`
	Cert    []byte `json:"cert"`
	CACert  []byte `json:"ca_cert"`
	CAKey   []byte `json:"ca_key"`
	Peers   []Peer `json:"peers"`
	// Ring holds the current heartbeat keys. The node learns of later changes from the Raft log.
	Ring pki.Ring `json:"ring"`
	// Timing holds the timing settings of the cluster configuration, and is zero until one has been applied. A
	// new node with different settings would start needless elections.
	Timing state.Timing `json:"timing,omitzero"`
	// Standing is the result of a membership query, such as MembershipRemoved.
	Standing string `json:"standing,omitempty"`
	// Tested holds the results of the echo test. If NoPath is set, a node got no reply, and the machine was not admitted.
	// Source is then the address from which the request arrived.
	Tested []testedNode `json:"tested,omitempty"`
	NoPath bool         `json:"no_path,omitempty"`
	Source netip.Addr   `json:"source,omitzero"`
}
