// Package web is the page to look at: status, groups, nodes, fences, forecasts and events in a browser. It asks nothing
// but what the control socket answers to anybody who may read, and changes nothing.
package web

import (
	"embed"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

//go:embed page/*.html page/*.css page/*.js page/*.svg
var pageFS embed.FS

// pageFiles are the files of the page, by their whole path: no other path is ever looked for.
var pageFiles = map[string]string{
	"/":                "text/html; charset=utf-8",
	"/style.css":       "text/css; charset=utf-8",
	"/web.js":          "text/javascript; charset=utf-8",
	"/page.js":         "text/javascript; charset=utf-8",
	"/sections.js":     "text/javascript; charset=utf-8",
	"/top.js":          "text/javascript; charset=utf-8",
	"/folds.js":        "text/javascript; charset=utf-8",
	"/table.js":        "text/javascript; charset=utf-8",
	"/timeline.js":     "text/javascript; charset=utf-8",
	"/availability.js": "text/javascript; charset=utf-8",
	"/elsewhere.js":    "text/javascript; charset=utf-8",
	"/worker.js":       "text/javascript; charset=utf-8",
	"/words.js":        "text/javascript; charset=utf-8",
	"/dom.js":          "text/javascript; charset=utf-8",
	"/icon.svg":        "image/svg+xml",
}

// apiPaths are the routes of the control socket that the page uses. All others (the cluster file, profiles) are not for
// a browser.
var apiPaths = []string{"/v1/status", "/v1/why", "/v1/fence-history", "/v1/simulate", "/v1/events"}

// contentSecurityPolicy has the browser run, load and connect to nothing but this page's own files: https://www.w3.org/TR/CSP3/
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Site serves the page, and what it asks for to those who have logged in.
type Site struct {
	Keys Keys
	// Admit says of a login with a good signature whether it still counts, and who made it. Unless given, each does.
	Admit func(Grant) (by string, ok bool)
	// API answers what the control socket answers.
	API http.Handler
	// Names are the host names that are accepted beside any IP address. Other names are refused: an attacker can point
	// his own name here, and a browser then takes his page for this one (DNS rebinding).
	Names []string
	// Secure says that it is served over HTTPS.
	Secure bool
	Log    *slog.Logger
	// Now is the clock that logins end by; time.Now unless given.
	Now func() time.Time
	// Tell is told of logins, good and refused, at a pace. Unless given, they go to Log.
	Tell func(Login)
	// Others are the other nodes that serve the page; nil where there are none.
	Others *PeerCache

	// anonymousLimiter slows down requests without a login.
	anonymousLimiter             rateLimiter
	loginReports, refusalReports reportLimiter
}

// sessionHeader carries the page's half of a login. A page of another origin cannot send it.
const sessionHeader = "X-Picket"

// ServeHTTP checks a request and answers it.
func (s *Site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for k, v := range map[string]string{"Content-Security-Policy": contentSecurityPolicy, "X-Content-Type-Options": "nosniff",
		"Cache-Control": "no-store", "Referrer-Policy": "no-referrer", "X-Frame-Options": "DENY",
		"Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin"} {
		w.Header().Set(k, v)
	}
	contentType, isFile := pageFiles[r.URL.Path]
	login, loggedIn := s.authenticate(r)
	if !loggedIn {
		s.anonymousLimiter.wait()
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
		s.handleElsewhere(w, r, login)
	default:
		// The request has been read whole. A deadline that stays would end whatever takes longer (control/DESIGN.md).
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

// isKnownHost reports whether a Host header names this site: with one of its names, or by any IP address.
func (s *Site) isKnownHost(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	return slices.ContainsFunc(s.Names, func(n string) bool { return strings.EqualFold(n, strings.TrimSuffix(host, ".")) })
}

// isSameOrigin reports whether the browser says that a request comes from the page itself
// (https://www.w3.org/TR/fetch-metadata/). The two halves of the login keep others out as well.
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
