package web

import (
	"cmp"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

var testSecret = []byte("thirty-two bytes that nobody has")

func newTestSite(s *fakeCluster, t testing.TB) *Site {
	return &Site{
		Keys:  func() []Key { return []Key{{ID: 1, Secret: testSecret}} },
		API:   s.newControlServer(t).ReadOnlyHandler(),
		Names: []string{"node1.picket"},
		Log:   slog.New(slog.DiscardHandler),
	}
}

// testClient sends requests to a Site as a browser would.
type testClient struct {
	t            testing.TB
	site         *Site
	cookie, half string
	remoteAddr   string // ADDRESS:PORT, or empty for a default
}

func (v *testClient) request(method, path string, header ...string) *http.Response {
	r := httptest.NewRequest(method, "http://127.0.0.1:8080/", nil)
	r.URL.Path, r.URL.RawQuery, _ = strings.Cut(path, "?")
	r.RemoteAddr = cmp.Or(v.remoteAddr, r.RemoteAddr)
	if v.cookie != "" {
		r.Header.Set("Cookie", v.cookie)
	}
	r.Header.Set("X-Picket", v.half)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	if h := r.Header.Get("Host"); h != "" {
		r.Host = h
	}
	w := httptest.NewRecorder()
	v.site.ServeHTTP(w, r)
	return w.Result()
}

func (v *testClient) login(token string) int {
	v.t.Helper()
	res := v.request("GET", "/login", "Authorization", "Bearer "+token)
	if res.StatusCode != http.StatusOK {
		return res.StatusCode
	}
	c := res.Cookies()[0]
	if !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.Path != "/" || c.Domain != "" || c.Secure != v.site.Secure {
		v.t.Errorf("the login cookie has the wrong attributes: %v", c)
	}
	var got struct{ Half string }
	if err := json.NewDecoder(res.Body).Decode(&got); err != nil {
		v.t.Fatal(err)
	}
	v.cookie, v.half = c.Name+"="+c.Value, got.Half
	return res.StatusCode
}

// TestGuards checks that the site refuses, with an explanatory error, requests without a login, cross-site
// requests, unknown host names, attempts to change the cluster, and paths that are not part of the web UI.
func TestGuards(t *testing.T) {
	s := newTestSite(healthyCluster(3, 3), t)
	in := &testClient{t: t, site: s}
	if code := in.login(s.Keys.NewToken(time.Now().Add(time.Hour))); code != http.StatusOK {
		t.Fatalf("login with a valid token: got status %d, want 200", code)
	}
	out := &testClient{t: t, site: s}
	for _, c := range []struct {
		name   string
		who    *testClient
		method string
		path   string
		header []string
		want   int
	}{
		{"the page, without a login", out, "GET", "/", nil, 200},
		{"its script", out, "GET", "/page.js", nil, 200},
		{"status, without a login", out, "GET", "/v1/status", nil, 401},
		{"status", in, "GET", "/v1/status", nil, 200},
		{"why", in, "GET", "/v1/why?subject=web", nil, 200},
		{"the masked configuration", in, "GET", "/v1/config-masked", nil, 200},
		{"the masked configuration, without a login", out, "GET", "/v1/config-masked", nil, 401},
		{"a forecast", in, "GET", "/v1/simulate?lose=node1", nil, 200},
		{"the cookie alone", &testClient{t: t, site: s, cookie: in.cookie}, "GET", "/v1/status", nil, 401},
		{"the other half alone", &testClient{t: t, site: s, half: in.half}, "GET", "/v1/status", nil, 401},
		{"another site's name", in, "GET", "/v1/status", []string{"Host", "evil.example:8080"}, 421},
		{"another site's name for the page", in, "GET", "/", []string{"Host", "127.0.0.1.evil.example"}, 421},
		{"its own name", in, "GET", "/v1/status", []string{"Host", "NODE1.picket"}, 401}, // The cookie belongs to another port.
		{"IPv6", out, "GET", "/", []string{"Host", "[fd00::1]:6942"}, 200},
		{"another origin", in, "GET", "/v1/status", []string{"Origin", "https://evil.example"}, 403},
		{"another port's page", in, "GET", "/v1/status", []string{"Origin", "http://127.0.0.1:9999"}, 403},
		{"no origin at all", in, "GET", "/v1/status", []string{"Origin", "null"}, 403},
		{"its own origin", in, "GET", "/v1/status", []string{"Origin", "http://127.0.0.1:8080", "Sec-Fetch-Site", "same-origin"}, 200},
		{"a link from elsewhere", in, "GET", "/v1/status", []string{"Sec-Fetch-Site", "cross-site"}, 403},
		{"a page of another port", in, "GET", "/v1/events", []string{"Sec-Fetch-Site", "same-site"}, 403},
		{"a login from elsewhere", out, "GET", "/login", []string{"Sec-Fetch-Site", "cross-site"}, 403},
		{"a pass, without a login", out, "GET", "/elsewhere", nil, 401},
		{"a pass for another site", in, "GET", "/elsewhere", []string{"Sec-Fetch-Site", "same-site"}, 403},
		{"a change", in, "POST", "/v1/operate", nil, 405},
		{"a change by GET", in, "GET", "/v1/operate", nil, 404},
		{"a post to what may be read", in, "POST", "/v1/status", nil, 405},
		{"another method", in, "HEAD", "/", nil, 405},
		{"the cluster file", in, "GET", "/v1/config", nil, 404},
		{"a profile of the process", in, "GET", "/v1/profile?kind=heap", nil, 404},
		{"a way up", in, "GET", "/../site.go", nil, 404},
		{"a way up behind a file", in, "GET", "/page.js/../../site.go", nil, 404},
		{"a way around", in, "GET", "//v1/config", nil, 404},
		{"a way around a name", in, "GET", "/v1/status/../config", nil, 404},
		{"a directory", in, "GET", "/cockpit/", nil, 404},
	} {
		res := c.who.request(c.method, c.path, c.header...)
		body, _ := io.ReadAll(res.Body)
		if res.StatusCode != c.want {
			t.Errorf("%s: %s %s returned status %d, want %d: %.200s", c.name, c.method, c.path, res.StatusCode, c.want, body)
		}
		if csp := res.Header.Get("Content-Security-Policy"); csp != contentSecurityPolicy || res.Header.Get("Cache-Control") != "no-store" {
			t.Errorf("%s: got Content-Security-Policy %q and Cache-Control %q, want contentSecurityPolicy and no-store", c.name, csp, res.Header.Get("Cache-Control"))
		}
		if want := `{"error":{"class":"refused"`; c.want >= 400 && !strings.HasPrefix(string(body), want) {
			t.Errorf("%s: got body %.200s, want an error of class refused", c.name, body)
		}
	}
}

// TestTokens checks that a token is valid only until it expires, that each half of a session is valid only for
// its own purpose, and that removing a key invalidates everything that it signed.
func TestTokens(t *testing.T) {
	s := newTestSite(healthyCluster(3, 3), t)
	now := time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)
	s.Now = func() time.Time { return now }
	token := s.Keys.NewToken(now.Add(time.Hour))
	v := &testClient{t: t, site: s}
	for _, bad := range []string{"", "x", token[:len(token)-1], token + "A", strings.Repeat("A", len(token)),
		(Keys(func() []Key { return []Key{{ID: 1, Secret: []byte("another")}} })).NewToken(now.Add(time.Hour))} {
		if code := v.login(bad); code != http.StatusUnauthorized {
			t.Errorf("login with invalid token %q: got status %d, want 401", bad, code)
		}
	}
	flipped := []byte(token)
	for i := range flipped[:len(flipped)-1] { // Skip the last character, which has unused bits.
		was := flipped[i]
		flipped[i] = "AB"[btoi(was == 'A')]
		if code := v.login(string(flipped)); code != http.StatusUnauthorized {
			t.Errorf("token with character %d changed: got status %d, want 401", i, code)
		}
		flipped[i] = was
	}
	if code := v.login(token); code != http.StatusOK {
		t.Fatalf("login with a valid token: got status %d, want 200", code)
	}
	if code := (&testClient{t: t, site: s}).login(v.half); code != http.StatusUnauthorized {
		t.Errorf("half of a login used as a token: got status %d, want 401", code)
	}
	again := *v
	if again.login(token); again.half == v.half {
		t.Error("two logins returned the same secret")
	}
	mixed := &testClient{t: t, site: s, cookie: again.cookie, half: v.half}
	if res := mixed.request("GET", "/v1/status"); res.StatusCode != http.StatusUnauthorized {
		t.Errorf("halves of two different logins: got status %d, want 401", res.StatusCode)
	}
	keys := s.Keys
	s.Keys = func() []Key { return []Key{{ID: 2, Secret: []byte("the next one")}, keys()[0]} } // A key rotation is in progress.
	if res := v.request("GET", "/v1/status"); res.StatusCode != http.StatusOK {
		t.Errorf("during a key rotation: got status %d, want 200", res.StatusCode)
	}
	s.Keys = func() []Key { return []Key{{ID: 2, Secret: []byte("the next one")}} }
	if res := v.request("GET", "/v1/status"); res.StatusCode != http.StatusUnauthorized {
		t.Errorf("after the signing key was removed: got status %d, want 401", res.StatusCode)
	}
	s.Keys = keys
	now = now.Add(time.Hour)
	if res := v.request("GET", "/v1/status"); res.StatusCode != http.StatusUnauthorized {
		t.Errorf("expired login: got status %d, want 401", res.StatusCode)
	}
	if code := v.login(token); code != http.StatusUnauthorized {
		t.Errorf("expired token: got status %d, want 401", code)
	}
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// TestServiceWorkerCachesAllFiles checks that worker.js lists every file of the page. An omission would
// otherwise be noticed only after the node has failed.
func TestServiceWorkerCachesAllFiles(t *testing.T) {
	b, err := pageFS.ReadFile("page/worker.js")
	if err != nil {
		t.Fatal(err)
	}
	for path := range pageFiles {
		if path != "/worker.js" && !strings.Contains(string(b), `"`+path+`"`) {
			t.Errorf("the service worker does not cache %s", path)
		}
	}
}
