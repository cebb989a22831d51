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
	"github.com/picket-ha/picket/internal/api/server"
	"github.com/picket-ha/picket/internal/bounded"
)

// Login describes one login attempt. It contains no data that the browser supplied.
type Login struct {
	// From is the client's address.
	From netip.Addr
	// Refused is true if the attempt failed.
	Refused bool
	// Carried is true if the browser presented a pass from another node's page instead of a token.
	Carried bool
	// ID identifies a valid login, and By is the user who created it.
	ID, By string
	// Until is the time at which the login expires.
	Until time.Time
	// Untold is the number of attempts with the same outcome (accepted or refused) that rate limiting has
	// suppressed since the last one that was reported.
	Untold int
}

// These constants limit how often login attempts are reported: a burst at first, and then one per interval. An
// attacker who never stops therefore needs half a year to fill a node's event log. Refusals have a separate
// limit, so that they cannot hide a successful login.
const (
	loginReportBurst      = 20
	loginReportInterval   = 10 * time.Minute
	refusalReportBurst    = 3
	refusalReportInterval = time.Hour
)

// reportLimiter is a token bucket that allows a burst of reports and then one per interval. It counts the
// reports that it suppresses.
type reportLimiter struct {
	mu         sync.Mutex
	refilledAt time.Time // when the bucket will be full again
	suppressed int
}

// allow reports whether another report is allowed now. If so, it also returns the number of reports that it has
// suppressed since the last allowed one.
func (a *reportLimiter) allow(now time.Time, burst int, interval time.Duration) (suppressed int, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	window := time.Duration(burst) * interval
	// The second condition holds if the clock has jumped backward.
	if a.refilledAt.Before(now) || a.refilledAt.Sub(now) > window {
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

// reportLogin passes l to s.Tell, or logs it, unless the rate limit suppresses it.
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

// cookieName returns the name of the session cookie. The name includes the port, because browsers do not
// separate cookies by port (RFC 6265, 8.5) and a user may view two clusters through two tunnels. With HTTPS,
// the __Host- prefix makes the browser accept the cookie only from this host and only over TLS (RFC 6265bis,
// 4.1.3.2).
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

func (s *Site) sessionCookieValue(r *http.Request) string {
	c, err := r.Cookie(s.cookieName(r))
	if err != nil {
		return ""
	}
	return c.Value
}

func (s *Site) newCookie(name, value string, end time.Time) *http.Cookie {
	return &http.Cookie{Name: name, Value: value, Path: "/", Expires: end, Secure: s.Secure, HttpOnly: true, SameSite: http.SameSiteStrictMode}
}

// handleLogin serves /login. It exchanges a token or a pass for the two halves of a session: a cookie, and a
// value in the response body.
func (s *Site) handleLogin(w http.ResponseWriter, r *http.Request) {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	from, carried := parseHostIP(r.RemoteAddr), strings.Contains(token, passSeparator)
	cookie, page, g, ok := s.Keys.newSession(token, server.ClientKey(from), s.now())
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

// authenticate returns the claim of the request's session, and reports whether that session is currently valid.
func (s *Site) authenticate(r *http.Request) (claim, bool) {
	c, ok := s.Keys.verifySession(s.sessionCookieValue(r), r.Header.Get(sessionHeader), s.now())
	if ok && s.Admit != nil {
		_, ok = s.Admit(c.grant())
	}
	return c, ok
}

// loginRecheckInterval is how often the login is checked again during a long-running response.
const loginRecheckInterval = time.Second

// serveAPIWhileLoggedIn passes a request to the API, and cancels it when its login expires or is revoked. An
// event stream would otherwise continue indefinitely.
func (s *Site) serveAPIWhileLoggedIn(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		defer cancel()
		for ok := true; ok; _, ok = s.authenticate(r) {
			if !bounded.Sleep(ctx, loginRecheckInterval) {
				return
			}
		}
	})
	s.API.ServeHTTP(w, r.Clone(ctx))
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v)
}
