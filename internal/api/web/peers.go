package web

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/internal/api/server"
)

// Peer describes where another node serves the web UI.
type Peer struct {
	// Node is the node's name.
	Node string
	// At lists the addresses at which the node serves the web UI. It is empty if the node does not serve it.
	At []netip.AddrPort
	// Silent is true if the node did not respond to the query.
	Silent bool
}

// peerCacheTTL is how long the responses of the other nodes are cached for all clients.
const peerCacheTTL = 5 * time.Second

// PeerCache caches the addresses at which the other nodes serve the web UI. It queries them only on demand,
// while a browser has this node's page open.
type PeerCache struct {
	// Self is the name of this node.
	Self string
	// Ask queries all other nodes.
	Ask func(context.Context) []Peer

	mu        sync.Mutex
	fetchedAt time.Time
	cached    []Peer
}

// list returns the other nodes. A node that does not respond keeps its previous addresses, because it may be
// back by the time they are needed.
func (o *PeerCache) list(ctx context.Context) []Peer {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.fetchedAt) < peerCacheTTL {
		return o.cached
	}
	list := o.Ask(context.WithoutCancel(ctx)) // Other clients use the result too, so this client must not cancel it.
	for i, x := range list {
		if j := slices.IndexFunc(o.cached, func(k Peer) bool { return k.Node == x.Node }); x.Silent && j >= 0 {
			list[i].At = o.cached[j].At
		}
	}
	o.fetchedAt, o.cached = time.Now(), list
	return list
}

// nearestAddress returns the address in list that shares the longest prefix with to, the address through which
// the browser reached this node. That address is the most likely to be reachable from the browser. list must
// not be empty.
func nearestAddress(list []netip.AddrPort, to netip.Addr) netip.AddrPort {
	for bits := to.BitLen(); bits > 0; bits-- {
		p, _ := to.Prefix(bits)
		if i := slices.IndexFunc(list, func(a netip.AddrPort) bool { return p.Contains(a.Addr()) }); i >= 0 {
			return list[i]
		}
	}
	return list[0]
}

// peerLink is the link to another node's web UI, as it is sent to the browser.
type peerLink struct {
	Node   string `json:"node"`
	URL    string `json:"url"`
	Silent bool   `json:"silent,omitempty"`
}

// handleFailoverInfo serves /elsewhere. It gives a logged-in page what it needs if this node fails: the URLs of
// the other nodes, and a pass that carries the login over to them. Like a session, the pass has two halves, one
// in a cookie and one for the page's local storage.
func (s *Site) handleFailoverInfo(w http.ResponseWriter, r *http.Request, login claim) {
	if s.Others == nil {
		writeJSON(w, map[string]any{"others": []peerLink{}})
		return
	}
	others := []peerLink{}
	for _, o := range s.Others.list(r.Context()) {
		if len(o.At) > 0 {
			others = append(others, peerLink{Node: o.Node, URL: "https://" + nearestAddress(o.At, parseHostIP(r.Host)).String() + "/", Silent: o.Silent})
		}
	}
	cookie, half := s.Keys.newFailoverPass(login, server.ClientKey(parseHostIP(r.RemoteAddr)))
	c := s.newCookie(s.cookieName(r)+"-pass", cookie, login.expiry())
	c.HttpOnly = false
	http.SetCookie(w, c)
	writeJSON(w, map[string]any{"node": s.Others.Self, "others": others, "cookie": c.Name, "half": half})
}
