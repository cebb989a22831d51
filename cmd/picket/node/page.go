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

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/logins"
	"github.com/picket-ha/picket/cmd/picket/web"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
)

// callPage asks a node where it serves the page. Only its own node.yaml says so.
const (
	callPage        = "page"
	callPageTimeout = time.Second
)

// openLogins makes the list of logins. Every node keeps it, also one that serves no page.
func (n *Node) openLogins() {
	n.logins = logins.New(logins.Options{
		Self:      n.self,
		Log:       n.log,
		Now:       n.opt.Now,
		Keys:      n.webKeys,
		Operators: cmp.Or(n.conf.Operators, config.DefaultOperators),
		Others: func() (names []ids.Node) {
			for _, p := range n.peers.Others() {
				names = append(names, p.Name)
			}
			return names
		},
		Call: n.calls.CallIdempotent,
		Dir:  n.opt.StateDir,
		Keep: func(v any) bool { return n.files.Write(logins.File, "the web UI logins", v) },
		Tell: n.tell,
	}, n.answers)
}

// servePage serves the page to the network where node.yaml asks for it. It has places of its own: whoever looks at it
// keeps nobody from the control socket.
func (n *Node) servePage() {
	if !n.conf.Web.IsValid() {
		return
	}
	api := control.NewServer(n.backend(), n.log, control.Options{})
	site := &web.Site{
		Keys:   n.webKeys,
		Admit:  n.logins.Admit,
		API:    web.CacheAndLimit(api.Handler()),
		Names:  []string{pki.DNSName(n.self)},
		Secure: true,
		Log:    n.log,
		Now:    n.opt.Now,
		Tell:   func(l web.Login) { n.tell(loginReason(n.self, l)) },
		Others: &web.PeerCache{Self: string(n.self), Ask: n.askPages},
	}
	at := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	for _, l := range n.conf.Links {
		at = append(at, l.Addr)
	}
	if a := n.conf.Web.Addr(); !a.IsUnspecified() && !slices.Contains(at, a) {
		at = append(at, a)
	}
	cert := func(now time.Time) (tls.Certificate, error) { return n.trust.Authority.CA().WebUICert(n.self, at, now) }
	issuer := func() uint32 { return n.trust.Authority.CA().Generation }
	n.keepListening("web", n.conf.Web, func(ctx context.Context, ln net.Listener) error {
		<-n.logins.Ready()
		return web.ServeHTTPS(ctx, ln, site, cert, issuer)
	})
}

// answerPage answers callPage with the addresses at which a browser elsewhere finds the page of this node.
func (n *Node) answerPage(context.Context, cluster.Call) ([]byte, error) {
	at := []netip.AddrPort{}
	switch a := n.conf.Web.Addr(); {
	case a.IsUnspecified():
		for _, l := range n.conf.Links {
			at = append(at, netip.AddrPortFrom(l.Addr, n.conf.Web.Port()))
		}
	case a.IsValid():
		at = append(at, n.conf.Web)
	}
	return json.Marshal(at)
}

// askPages asks all other nodes where they serve the page.
func (n *Node) askPages(ctx context.Context) []web.Peer {
	ctx, cancel := context.WithTimeout(ctx, callPageTimeout)
	defer cancel()
	var out []web.Peer
	for _, a := range cluster.CallAll(ctx, cluster.OtherNodes(n.cluster.State(), n.self), n.calls.CallIdempotent, callPage, nil) {
		at, ok := readPages(a.Body)
		out = append(out, web.Peer{Node: string(a.From), At: at, Silent: a.Err != nil || !ok})
	}
	return out
}

// readPages reads the answer to callPage. An address with a zone means nothing on the browser's machine.
func readPages(answer []byte) (at []netip.AddrPort, ok bool) {
	if json.Unmarshal(answer, &at) != nil {
		return nil, false
	}
	return slices.DeleteFunc(at, func(a netip.AddrPort) bool { return !a.IsValid() || a.Addr().Zone() != "" }), true
}

// loginReason puts a login into words.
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

// webKeys sign logins to the page. They come from the heartbeat keys, which all nodes have, and a removed one no more once
// they were rotated.
func (n *Node) webKeys() []web.Key {
	var out []web.Key
	for _, k := range n.trust.Keys.Ring().Keys {
		if secret, err := hkdf.Key(sha256.New, k.Secret, nil, "picket web login 1", sha256.Size); err == nil {
			out = append(out, web.Key{ID: k.ID, Secret: secret})
		}
	}
	return out
}
