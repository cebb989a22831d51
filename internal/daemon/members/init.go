package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// Names of files and directories in the state directory, and the lifetime of the first join token.
const (
	// PKIDir holds the node's keys and certificates.
	PKIDir = "pki"
	// RaftDir holds the Raft store.
	RaftDir = "raft"
	// TimingFile saves the timing settings for the next start, because Raft needs them before the log has been
	// read.
	TimingFile      = "timing.json"
	bootstrapFile   = "bootstrap.json"
	stagePrefix     = ".setup-"
	initialTokenTTL = time.Hour // lifetime of the token that picket init prints
)

// bootstrapRequest is the content of bootstrapFile, which Init writes for the first start of the daemon.
type bootstrapRequest struct {
	TokenHash string `json:"token_hash"`
	Expires   int64  `json:"expires"`
	Witness   string `json:"witness,omitempty"`
}

// LinkAddrs converts the links of a node configuration to the form that the Raft log uses.
func LinkAddrs(links []config.Link) []state.LinkAddr {
	var out []state.LinkAddr
	for _, l := range links {
		out = append(out, state.LinkAddr{Interface: l.Interface, Addr: l.Addr.String()})
	}
	return out
}

// Init implements "picket init": it creates a cluster with this machine as its first member. It writes the CA,
// the node's certificate, the heartbeat key and the node configuration. The daemon initializes the Raft log
// when it first starts.
//
// If the machine is already a node, Init only completes an interrupted run. It returns a *config.ConflictError
// if the options contradict that node.
func Init(ctx context.Context, o config.InitOptions) (config.InitResult, error) {
	var res config.InitResult
	existing, err := loadExistingNode(o.Paths)
	if existing != nil {
		res, err = existing.repeatInit(ctx, o)
	}
	if existing != nil || err != nil {
		if err != nil && len(o.Links) == 0 && (existing == nil || len(existing.differences) > 0) {
			err = usageError{err} // scripts rely on the exit code of an init without links
		}
		return res, err
	}
	links, linkNotes, err := resolveLinks(o.Links, o.Confirmed, nil)
	if err != nil {
		return res, err
	}
	o.Links = links
	now := time.Now()
	newCA := pki.NewClusterCA
	if o.Shadow {
		newCA = pki.NewShadowCA
	}
	ca, err := newCA(o.Cluster, now)
	if err != nil {
		return res, err
	}
	keyPEM, csr, err := pki.NewNodeKey(ids.Node(o.Name))
	if err != nil {
		return res, err
	}
	cert, err := ca.SignNode(csr, ids.Node(o.Name), pki.RoleMember, now, pki.NodeLife)
	if err != nil {
		return res, err
	}
	hb, err := pki.NewHeartbeatKey()
	if err != nil {
		return res, err
	}
	tok, err := pki.NewToken(ca.Fingerprint(), initialTokenTTL, now)
	if err != nil {
		return res, err
	}
	if o.NoToken {
		tok.Hash = ""
	}
	st, err := newStagingDir(o.Paths)
	if err != nil {
		return res, err
	}
	defer st.cleanUp()
	dir := filepath.Join(st.dir, PKIDir)
	err = errors.Join(pki.SaveCA(dir, ca), pki.SaveNode(dir, cert, keyPEM, ca.Cert), pki.SaveHeartbeatKey(dir, hb),
		st.writeJSON(bootstrapFile, bootstrapRequest{TokenHash: tok.Hash, Expires: tok.Expires.UnixMilli(), Witness: o.Witness}), st.writeJSON(PeersFile, []Peer{}))
	if err != nil {
		return res, err
	}
	node := config.Node{
		Cluster:   o.Cluster,
		ClusterID: ca.ClusterID,
		Name:      o.Name,
		Role:      config.RoleMember,
		Links:     o.Links,
		Port:      o.Port,
		Group:     config.DefaultGroup,
		LogLevel:  "info",
		Realtime:  config.RealtimeAuto,
		Watchdog:  cmp.Or(o.Watchdog, config.WatchdogAuto),
		Health:    o.Health,
	}
	if err := st.commit(node); err != nil {
		return res, err
	}
	res = config.InitResult{ClusterID: ca.ClusterID, Fingerprint: ca.Fingerprint().String()}
	if !o.NoToken {
		res.JoinCommand = JoinCommand(LinkAddrs(o.Links), o.Port, tok.Text)
	}
	notes, err := startUnit(ctx, o.Paths, o.NoStart)
	res.Notes = append(linkNotes, notes...)
	return res, err
}

// usageError gives an error the exit code of an invalid command line.
type usageError struct{ error }

func (e usageError) Unwrap() []error { return []error{control.Usage("%s", e.error), e.error} }

// JoinCommand returns the command line with which another machine joins. It has placeholders for the values
// that only that machine's operator knows. Scripts parse it word by word, so its form must not change.
func JoinCommand(links []state.LinkAddr, port int, token string) string {
	var addrs, flags []string
	for _, l := range links {
		addrs = append(addrs, l.Addr)
		flags = append(flags, "--link "+l.Interface+"=ADDRESS")
	}
	cmd := fmt.Sprintf("picket join %s --token %s --name NAME %s", strings.Join(addrs, ","), token, strings.Join(flags, " "))
	if port != config.DefaultPort {
		cmd += fmt.Sprintf(" --port %d", port)
	}
	return cmd
}
