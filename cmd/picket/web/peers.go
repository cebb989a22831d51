package web

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Peer is what another node says of its page.
type Peer struct {
	Node string
	// At is where it serves the page; empty where it does not.
	At []netip.AddrPort
	// Silent says that it did not answer.
	Silent bool
}

// peerCacheTTL is how long the answers of the other nodes are kept for all readers.
const peerCacheTTL = 5 * time.Second

// PeerCache knows where the other nodes serve the page. They are asked only while somebody looks at this one.
type PeerCache struct {
	// Self is the name of this node. Ask asks each of the others.
	Self string
	Ask  func(context.Context) []Peer

	mu        sync.Mutex
	fetchedAt time.Time
	cached    []Peer
}

// list returns the other nodes. One that is silent keeps its addresses: it may be back when they are needed.
func (o *PeerCache) list(ctx context.Context) []Peer {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.fetchedAt) < peerCacheTTL {
		return o.cached
	}
	list := o.Ask(context.WithoutCancel(ctx)) // it is for the other readers, too
	for i, x := range list {
		if j := slices.IndexFunc(o.cached, func(k Peer) bool { return k.Node == x.Node }); x.Silent && j >= 0 {
			list[i].At = o.cached[j].At
		}
	}
	o.fetchedAt, o.cached = time.Now(), list
	return list
}

// nearestAddress is the address that shares the longest prefix with the one by which the browser came: it is likely to be in a
// network that the browser reaches.
func nearestAddress(list []netip.AddrPort, to netip.Addr) netip.AddrPort {
	for bits := to.BitLen(); bits > 0; bits-- {
		p, _ := to.Prefix(bits)
		if i := slices.IndexFunc(list, func(a netip.AddrPort) bool { return p.Contains(a.Addr()) }); i >= 0 {
			return list[i]
		}
	}
	return list[0]
}

// peerLink is the page of another node, as a browser is told of it.
type peerLink struct {
	Node   string `json:"node"`
	URL    string `json:"url"`
	Silent bool   `json:"silent,omitempty"`
}

// handleElsewhere tells a page that has logged in what it needs once this node is gone: where the others serve the page, and
// a pass. The pass has two halves as the login has, a cookie and one for the page's storage.
func (s *Site) handleElsewhere(w http.ResponseWriter, r *http.Request, login claim) {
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
	cookie, half := s.Keys.newPass(login, clientKey(parseHostIP(r.RemoteAddr)))
	c := s.newCookie(s.cookieName(r)+"-pass", cookie, login.expiry())
	c.HttpOnly = false
	http.SetCookie(w, c)
	writeJSON(w, map[string]any{"node": s.Others.Self, "others": others, "cookie": c.Name, "half": half})
}
