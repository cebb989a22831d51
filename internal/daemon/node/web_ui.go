package node

import (
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/logins"
	"github.com/picket-ha/picket/internal/api/server"
	"github.com/picket-ha/picket/internal/api/web"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/status"
)

// rpcWebAddrs is the RPC that asks a node for the addresses of its web UI, which only that node's own
// configuration contains.
const (
	rpcWebAddrs     = "page"
	webAddrsTimeout = time.Second
)

// createLoginRegistry creates the registry of web UI logins. Every node keeps the registry, even if it does not serve
// the web UI.
func (n *Node) createLoginRegistry() {
	n.logins = logins.New(logins.Options{
		Self:      n.self,
		Log:       n.log,
		Now:       n.opt.Now,
		Keys:      n.webLoginSigningKeys,
		Operators: cmp.Or(n.conf.Operators, config.DefaultOperators),
		Others: func() (names []ids.Node) {
			for _, p := range n.peers.Others() {
				names = append(names, p.Name)
			}
			return names
		},
		Call: n.caller.CallIdempotent,
		Dir:  n.opt.StateDir,
		Keep: func(v any) bool { return n.files.Write(logins.File, "the web UI logins", v) },
		Tell: n.report,
	}, n.handlers)
}

// serveWebUI serves the web UI if the node configuration enables it. The web UI has its own API server with
// separate limits, so that its users cannot keep anyone from using the control socket.
func (n *Node) serveWebUI() {
	if !n.conf.Web.IsValid() {
		return
	}
	api := server.NewServer(n.backend(), n.log, server.Options{Hide: n.names.hide, MaskConfig: status.MaskForReaders})
	site := &web.Site{
		Keys:   n.webLoginSigningKeys,
		Admit:  n.logins.AuthorizeGrant,
		API:    web.CacheAndLimit(web.MaskWebhooks(api.ReadOnlyHandler())),
		Names:  []string{pki.DNSName(n.self)},
		Secure: true,
		Log:    n.log,
		Now:    n.opt.Now,
		Tell:   func(l web.Login) { n.report(loginReason(n.self, l)) },
		Others: &web.PeerCache{Self: string(n.self), Ask: n.queryWebAddrs},
	}
	addrs := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	for _, l := range n.conf.Links {
		addrs = append(addrs, l.Addr)
	}
	if a := n.conf.Web.Addr(); !a.IsUnspecified() && !slices.Contains(addrs, a) {
		addrs = append(addrs, a)
	}
	cert := func(now time.Time) (tls.Certificate, error) {
		return n.trust.Authority.CA().IssueWebUICert(n.self, addrs, now)
	}
	issuer := func() uint32 { return n.trust.Authority.CA().Generation }
	n.serveWithRetry("web", n.conf.Web, func(ctx context.Context, ln net.Listener) error {
		<-n.logins.Ready()
		return web.ServeHTTPS(ctx, ln, site, cert, issuer)
	})
}

// handleWebAddrs answers rpcWebAddrs with the addresses at which a browser on another machine can reach this
// node's web UI.
func (n *Node) handleWebAddrs(context.Context, cluster.Call) ([]byte, error) {
	addrs := []netip.AddrPort{}
	switch a := n.conf.Web.Addr(); {
	case a.IsUnspecified():
		for _, l := range n.conf.Links {
			addrs = append(addrs, netip.AddrPortFrom(l.Addr, n.conf.Web.Port()))
		}
	case a.IsValid():
		addrs = append(addrs, n.conf.Web)
	}
	return json.Marshal(addrs)
}

// queryWebAddrs asks the other nodes for the addresses of their web UIs.
func (n *Node) queryWebAddrs(ctx context.Context) []web.Peer {
	ctx, cancel := context.WithTimeout(ctx, webAddrsTimeout)
	defer cancel()
	var out []web.Peer
	for _, a := range cluster.CallAll(ctx, cluster.AnnouncedNodesExcept(n.cluster.State(), n.self), n.caller.CallIdempotent, rpcWebAddrs, nil) {
		addrs, ok := parseWebAddrs(a.Body)
		out = append(out, web.Peer{Node: string(a.From), At: addrs, Silent: a.Err != nil || !ok})
	}
	return out
}

// parseWebAddrs decodes a response to rpcWebAddrs. It drops invalid addresses and those with a zone, because a
// zone has no meaning on the browser's machine.
func parseWebAddrs(answer []byte) (addrs []netip.AddrPort, ok bool) {
	if json.Unmarshal(answer, &addrs) != nil {
		return nil, false
	}
	return slices.DeleteFunc(addrs, func(a netip.AddrPort) bool { return !a.IsValid() || a.Addr().Zone() != "" }), true
}

// loginReason returns the reason that describes an accepted or refused web UI login.
func loginReason(self ids.Node, l web.Login) reason.Reason {
	more := ""
	if l.Untold > 0 {
		more = fmt.Sprintf("; %d more since the last such event", l.Untold)
	}
	if l.Refused {
		return reason.New(reason.PageLoginRefused, "from", l.From.String(), "node", string(self), "more", more)
	}
	with := "a token"
	if l.Carried {
		with = "a login from another node's web UI"
	}
	return reason.New(reason.PageLogin, "from", l.From.String(), "node", string(self), "with", with,
		"until", l.Until.UTC().Format(time.RFC3339), "more", more, "login", l.ID, "by", l.By)
}

// webLoginSigningKeys returns the keys that sign web UI logins. They are derived from the heartbeat keys, which every node
// has and which a removed node no longer has once they have been rotated.
func (n *Node) webLoginSigningKeys() []web.Key {
	var out []web.Key
	for _, k := range n.trust.Keys.Ring().Keys {
		if secret, err := hkdf.Key(sha256.New, k.Secret, nil, "picket web login 1", sha256.Size); err == nil {
			out = append(out, web.Key{ID: k.ID, Secret: secret})
		}
	}
	return out
}
