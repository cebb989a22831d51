package web

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// Login is one attempt to log in. It holds nothing of what the browser sent.
type Login struct {
	From    netip.Addr
	Refused bool
	// Carried says that it came from the page of another node, and not with a token.
	Carried bool
	// ID names a good one, By is who made it, and Until is when it ends.
	ID, By string
	Until  time.Time
	// Untold is how many like it, good or refused, were left out since the last one that was told.
	Untold int
}

// So many logins are told at once, and then one in each pause. A stranger who never stops thus needs half a year to
// fill a node's events, and hides no good login.
const (
	loginReportBurst      = 20
	loginReportInterval   = 10 * time.Minute
	refusalReportBurst    = 3
	refusalReportInterval = time.Hour
)

// reportLimiter lets a few things be told at once, then one in each pause, and counts the others.
type reportLimiter struct {
	mu         sync.Mutex
	refilledAt time.Time // when all that was used is back
	suppressed int
}

// allow reports whether one more may be told now, and how many were not since the last.
func (a *reportLimiter) allow(now time.Time, burst int, interval time.Duration) (suppressed int, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	window := time.Duration(burst) * interval
	if a.refilledAt.Before(now) || a.refilledAt.Sub(now) > window { // the latter where the clock was set back
		a.refilledAt = now
	}
	if a.refilledAt.Add(interval).Sub(now) > window {
		a.suppressed++
		return 0, false
	}
	a.refilledAt = a.refilledAt.Add(interval)
	suppressed, a.suppressed = a.suppressed, 0
	return suppressed, true
}

func (s *Site) reportLogin(l Login) {
	var ok bool
	if l.Refused {
		l.Untold, ok = s.refusalReports.allow(s.now(), refusalReportBurst, refusalReportInterval)
	} else {
		l.Untold, ok = s.loginReports.allow(s.now(), loginReportBurst, loginReportInterval)
	}
	switch {
	case !ok:
	case s.Tell != nil:
		s.Tell(l)
	case l.Refused:
		s.Log.Warn("refused a web UI login with an invalid token", "code", reason.PageLoginRefused, "from", l.From)
	default:
		s.Log.Info("accepted a web UI login", "from", l.From, "until", l.Until.UTC().Format(time.RFC3339))
	}
}

// cookieName differs by port, since cookies do not (RFC 6265, 8.5): two clusters may be looked at through two tunnels.
// The prefix has the browser refuse it from anywhere but this host, and without TLS (RFC 6265bis, 4.1.3.2).
func (s *Site) cookieName(r *http.Request) string {
	_, port, err := net.SplitHostPort(r.Host)
	if err != nil {
		port = "0"
	}
	if s.Secure {
		return "__Host-picket-" + port
	}
	return "picket-" + port
}

func (s *Site) sessionCookie(r *http.Request) string {
	c, err := r.Cookie(s.cookieName(r))
	if err != nil {
		return ""
	}
	return c.Value
}

func (s *Site) newCookie(name, value string, end time.Time) *http.Cookie {
	return &http.Cookie{Name: name, Value: value, Path: "/", Expires: end, Secure: s.Secure, HttpOnly: true, SameSite: http.SameSiteStrictMode}
}

// handleLogin takes a token or a pass, and gives both halves of a login.
func (s *Site) handleLogin(w http.ResponseWriter, r *http.Request) {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	from, carried := parseHostIP(r.RemoteAddr), strings.Contains(token, passSeparator)
	cookie, page, g, ok := s.Keys.newSession(token, clientKey(from), s.now())
	l := Login{From: from, Carried: carried, Until: g.Until}
	if ok && s.Admit != nil {
		l.ID = g.ID
		l.By, ok = s.Admit(g)
	}
	l.Refused = !ok
	s.reportLogin(l)
	switch {
	case !ok && carried:
		writeRefusal(w, http.StatusUnauthorized, "Your login has expired or was revoked, or your computer's IP address has changed.", "log in again")
	case !ok:
		writeRefusal(w, http.StatusUnauthorized, "This token is not valid for this cluster, has expired or was revoked.", "create a new login link with picket web")
	default:
		http.SetCookie(w, s.newCookie(s.cookieName(r), cookie, g.Until))
		writeJSON(w, map[string]any{"half": page, "until": g.Until})
	}
}

// authenticate returns the login of a request, and whether it counts now.
func (s *Site) authenticate(r *http.Request) (claim, bool) {
	c, ok := s.Keys.verifySession(s.sessionCookie(r), r.Header.Get(sessionHeader), s.now())
	if ok && s.Admit != nil {
		_, ok = s.Admit(c.grant())
	}
	return c, ok
}

// loginRecheckInterval is how often the login of an answer that goes on is looked at.
const loginRecheckInterval = time.Second

// serveAPIWhileLoggedIn answers a request of the API, and ends the answer with its login: a stream of events has no other end.
func (s *Site) serveAPIWhileLoggedIn(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		defer cancel()
		for ok := true; ok; _, ok = s.authenticate(r) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(loginRecheckInterval):
			}
		}
	})
	s.API.ServeHTTP(w, r.Clone(ctx))
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v)
}
