// Package web serves picket's read-only web UI, which shows the status, groups, nodes, fencing history, failure
// simulations and events in a browser. It uses only requests that the control socket answers for any user with
// read access, and it never changes the cluster.
package web

import (
	"context"
	"embed"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/api/server"
)

//go:embed page/*.html page/*.css page/*.js page/*.svg
var pageFS embed.FS

// pageFiles maps the full URL path of each static file to its content type. No other path is ever looked up in
// pageFS.
var pageFiles = map[string]string{
	"/":             "text/html; charset=utf-8",
	"/style.css":    "text/css; charset=utf-8",
	"/web.js":       "text/javascript; charset=utf-8",
	"/page.js":      "text/javascript; charset=utf-8",
	"/sections.js":  "text/javascript; charset=utf-8",
	"/top.js":       "text/javascript; charset=utf-8",
	"/folds.js":     "text/javascript; charset=utf-8",
	"/table.js":     "text/javascript; charset=utf-8",
	"/timeline.js":  "text/javascript; charset=utf-8",
	"/advice.js":    "text/javascript; charset=utf-8",
	"/alerts.js":    "text/javascript; charset=utf-8",
	"/config.js":    "text/javascript; charset=utf-8",
	"/elsewhere.js": "text/javascript; charset=utf-8",
	"/worker.js":    "text/javascript; charset=utf-8",
	"/words.js":     "text/javascript; charset=utf-8",
	"/dom.js":       "text/javascript; charset=utf-8",
	"/icon.svg":     "image/svg+xml",
}

// apiPaths lists the routes of the control API that the page uses. All other routes, such as the unmasked cluster
// configuration and profiles, are not available to a browser.
var apiPaths = []string{"/v1/status", "/v1/why", "/v1/fence-history", "/v1/simulate", "/v1/events", "/v1/history", "/v1/alerts", "/v1/config-masked"}

// contentSecurityPolicy allows the browser to run, load and connect to nothing but this site. See
// https://www.w3.org/TR/CSP3/.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Site is the http.Handler of the web UI. It serves the static files to everyone, and the API only to clients
// that have logged in.
type Site struct {
	// Keys provides the keys that sign and verify logins.
	Keys Keys
	// Admit reports whether a correctly signed login is still valid, and returns the user who created it. If
	// Admit is nil, every such login is valid until it expires.
	Admit func(Grant) (by string, ok bool)
	// API handles the requests of the control API.
	API http.Handler
	// Names lists the host names that are accepted in addition to any IP address. Other names are refused to
	// prevent DNS rebinding, in which an attacker points a name at this server so that the browser treats the
	// attacker's page as having the same origin.
	Names []string
	// Secure is true if the site is served over HTTPS.
	Secure bool
	// Log receives the site's log messages.
	Log *slog.Logger
	// Now returns the current time, which determines when logins expire. If it is nil, time.Now is used.
	Now func() time.Time
	// Tell is called for accepted and refused login attempts, at a limited rate. If it is nil, the attempts are
	// written to Log.
	Tell func(Login)
	// Others provides the other nodes that serve the web UI. It is nil if there are none.
	Others *PeerCache

	// anonymousLimiter delays requests from clients that are not logged in.
	anonymousLimiter             server.RateLimiter
	loginReports, refusalReports reportLimiter
}

// sessionHeader is the request header that carries the page's half of a session. A page from another origin
// cannot send it.
const sessionHeader = "X-Picket"

// ServeHTTP serves a request after checking its host, method, origin, path and login.
func (s *Site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for k, v := range map[string]string{"Content-Security-Policy": contentSecurityPolicy, "X-Content-Type-Options": "nosniff",
		"Cache-Control": "no-store", "Referrer-Policy": "no-referrer", "X-Frame-Options": "DENY",
		"Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin"} {
		w.Header().Set(k, v)
	}
	contentType, isFile := pageFiles[r.URL.Path]
	login, loggedIn := s.authenticate(r)
	if !loggedIn {
		s.anonymousLimiter.Wait(rateInterval, rateBurst)
	}
	switch {
	case !s.isKnownHost(r.Host):
		writeRefusal(w, http.StatusMisdirectedRequest, "this picket node does not serve the web UI under the requested host name",
			"use the node's IP address or the name "+strings.Join(s.Names, " or "))
	case r.Method != http.MethodGet:
		w.Header().Set("Allow", http.MethodGet)
		writeRefusal(w, http.StatusMethodNotAllowed, "the web UI is read-only and accepts only GET requests", "use the picket command to make changes")
	case isFile:
		s.serveFile(w, r.URL.Path, contentType)
	case !s.isSameOrigin(r):
		writeRefusal(w, http.StatusForbidden, "cross-site requests are not allowed", "open the web UI directly")
	case r.URL.Path == "/login":
		s.handleLogin(w, r)
	case !slices.Contains(apiPaths, r.URL.Path) && r.URL.Path != "/elsewhere":
		writeRefusal(w, http.StatusNotFound, "page not found", "open the web UI at /")
	case !loggedIn:
		writeRefusal(w, http.StatusUnauthorized, "you are not logged in, or your login has expired or was revoked", "log in with a link from picket web")
	case r.URL.Path == "/elsewhere":
		s.handleFailoverInfo(w, r, login)
	default:
		// The request has been read completely. If the read deadline remained, it would cancel any response
		// that takes longer (see internal/api/server/DESIGN.md).
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
		s.serveAPIWhileLoggedIn(w, r)
	}
}

func writeRefusal(w http.ResponseWriter, status int, text, action string) {
	control.WriteError(w, status, control.Refused("", text, action))
}

func (s *Site) now() time.Time {
	if s.Now != nil {
		return s.Now()
	}
	return time.Now()
}

// isKnownHost reports whether a Host header is one of s.Names or any IP address.
func (s *Site) isKnownHost(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	return slices.ContainsFunc(s.Names, func(n string) bool { return strings.EqualFold(n, strings.TrimSuffix(host, ".")) })
}

// isSameOrigin reports whether a request comes from the page itself, according to the headers that the browser
// sets (see https://www.w3.org/TR/fetch-metadata/). It accepts a request without those headers, because the two
// halves of the session also keep other sites out.
func (s *Site) isSameOrigin(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" && site != "same-origin" {
		return false
	}
	o := r.Header.Get("Origin")
	if o == "" {
		return true
	}
	u, err := url.Parse(o)
	return err == nil && u.Host == r.Host
}

func (s *Site) serveFile(w http.ResponseWriter, path, contentType string) {
	if path == "/" {
		path = "/index.html"
	}
	b, err := pageFS.ReadFile("page" + path)
	if err != nil {
		writeRefusal(w, http.StatusNotFound, err.Error(), "")
		return
	}
	w.Header().Set("Content-Type", contentType)
	_, _ = w.Write(b)
}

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
