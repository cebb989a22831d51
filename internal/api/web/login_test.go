package web

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// TestLoginReporting checks that each login is reported with its source address. A client that keeps failing is
// reported once an hour with a count, and does not suppress reports of successful logins.
func TestLoginReporting(t *testing.T) {
	s := newTestSite(healthyCluster(3, 3), t)
	now := time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)
	s.Now = func() time.Time { return now }
	var reported []Login
	s.Tell = func(l Login) { l.Until = l.Until.UTC(); reported = append(reported, l) }
	stranger, user := &testClient{t: t, site: s, remoteAddr: "192.0.2.7:4000"}, &testClient{t: t, site: s, remoteAddr: "[2001:db8::5]:4000"}
	for range 30 {
		stranger.login("wrong")
		now = now.Add(time.Minute)
	}
	end := now.Add(time.Hour)
	user.login(s.Keys.NewToken(end))
	now = now.Add(30 * time.Minute)
	stranger.login("wrong")
	stranger.login("wrong")
	refused := Login{From: netip.MustParseAddr("192.0.2.7"), Refused: true}
	counted := refused
	counted.Untold = 27
	if want := []Login{refused, refused, refused, {From: netip.MustParseAddr("2001:db8::5"), Until: end}, counted}; !slices.Equal(reported, want) {
		t.Errorf("told\n%v, want\n%v", reported, want)
	}
	reported, now = nil, now.AddDate(-1, 0, 0)
	if stranger.login("wrong"); len(reported) != 1 {
		t.Errorf("after the clock moved backward, got reported logins %v, want one", reported)
	}
	reported = nil
	for range 2 * loginReportBurst {
		user.login(s.Keys.NewToken(end))
	}
	if len(reported) != loginReportBurst {
		t.Errorf("%d logins of a burst were reported, want loginReportBurst", len(reported))
	}
}

// TestPass checks that another node accepts a pass only with both of its halves, only from the client to which
// it was issued, and only while the original login is valid.
func TestPass(t *testing.T) {
	a, b := newTestSite(healthyCluster(3, 3), t), newTestSite(healthyCluster(3, 3), t)
	now := time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)
	a.Now = func() time.Time { return now }
	b.Now = a.Now
	a.Others = &PeerCache{Self: "node1", Ask: func(context.Context) []Peer { return nil }}
	const from = "192.0.2.7:4000"
	token := a.Keys.NewToken(now.Add(time.Hour))
	pass := func() (cookie, half string) {
		v := &testClient{t: t, site: a, remoteAddr: from}
		v.login(token)
		res := v.request("GET", "/elsewhere")
		var got struct{ Half string }
		if err := json.NewDecoder(res.Body).Decode(&got); err != nil || len(res.Cookies()) != 1 {
			t.Fatalf("got %s with cookies %v and error %v, want a JSON body and one cookie", res.Status, res.Cookies(), err)
		}
		c := res.Cookies()[0]
		if c.SameSite != http.SameSiteStrictMode || !c.Expires.Equal(now.Add(time.Hour)) {
			t.Errorf("got cookie %v, want SameSite=Strict and expiry in one hour", c)
		}
		if code := v.login(c.Value + "." + v.half); code != http.StatusUnauthorized {
			t.Errorf("half of a login used as half of a pass: got status %d, want 401", code)
		}
		return c.Value, got.Half
	}
	cookie, half := pass()
	_, other := pass()
	atOtherNode := &testClient{t: t, site: b, remoteAddr: "192.0.2.7:4001"}
	for name, bad := range map[string]string{"the cookie": cookie, "the other half": half, "the cookie twice": cookie + "." + cookie,
		"the other half twice": half + "." + half, "one half and nothing": half + ".", "halves of two": cookie + "." + other} {
		if code := atOtherNode.login(bad); code != http.StatusUnauthorized {
			t.Errorf("%s: answered %d", name, code)
		}
	}
	if res := (&testClient{t: t, site: b, remoteAddr: from, cookie: "picket-8080=" + cookie, half: half}).request("GET", "/v1/status"); res.StatusCode != http.StatusUnauthorized {
		t.Errorf("pass used as a login: got status %d, want 401", res.StatusCode)
	}
	fullPass := cookie + "." + half
	if code := (&testClient{t: t, site: b, remoteAddr: "192.0.2.8:4000"}).login(fullPass); code != http.StatusUnauthorized {
		t.Errorf("pass from another client: got status %d, want 401", code)
	}
	now = now.Add(59 * time.Minute)
	if atOtherNode.login(fullPass); atOtherNode.request("GET", "/v1/status").StatusCode != http.StatusOK {
		t.Fatal("a valid pass does not grant access")
	}
	keys := b.Keys
	next := Key{ID: 2, Secret: []byte("the next one")}
	b.Keys = func() []Key { return []Key{next, keys()[0]} }
	if code := atOtherNode.login(fullPass); code != http.StatusOK {
		t.Errorf("pass during a key rotation: got status %d, want 200", code)
	}
	b.Keys = func() []Key { return []Key{next} }
	if code, res := atOtherNode.login(fullPass), atOtherNode.request("GET", "/v1/status"); code != http.StatusUnauthorized || res.StatusCode != code {
		t.Errorf("after a key rotation: got status %d for the pass and %d for its login, want 401 for both", code, res.StatusCode)
	}
	b.Keys, now = keys, now.Add(time.Minute)
	if code, res := atOtherNode.login(fullPass), atOtherNode.request("GET", "/v1/status"); code != http.StatusUnauthorized || res.StatusCode != code {
		t.Errorf("after the first login expired: got status %d for the pass and %d for its login, want 401 for both", code, res.StatusCode)
	}
}

// TestPeerLinks checks that each link uses the node's address that is nearest to the one that the browser used.
// An unresponsive node keeps its address, whereas a node that has stopped serving the web UI or has left the
// cluster is not offered.
func TestPeerLinks(t *testing.T) {
	at := func(list ...string) (out []netip.AddrPort) {
		for _, a := range list {
			out = append(out, netip.MustParseAddrPort(a))
		}
		return out
	}
	peers := []Peer{{Node: "node2", At: at("10.10.10.12:443", "192.168.61.12:443", "192.168.60.12:443")},
		{Node: "node3", At: at("[fd00::13]:6942")}, {Node: "node4", At: at("10.0.0.4:1")}, {Node: "node5", Silent: true}}
	s := newTestSite(healthyCluster(3, 3), t)
	s.Others = &PeerCache{Self: "node1", Ask: func(context.Context) []Peer { return peers }}
	v := &testClient{t: t, site: s}
	v.login(s.Keys.NewToken(time.Now().Add(time.Hour)))
	expectLinks := func(host string, want ...peerLink) {
		t.Helper()
		s.Others.fetchedAt = time.Time{}
		var got struct{ Others []peerLink }
		if err := json.NewDecoder(v.request("GET", "/elsewhere", "Host", host).Body).Decode(&got); err != nil || !slices.Equal(got.Others, want) {
			t.Errorf("at %s: %v, want %v (%v)", host, got.Others, want, err)
		}
	}
	expectLinks("192.168.60.11:8080", peerLink{Node: "node2", URL: "https://192.168.60.12:443/"},
		peerLink{Node: "node3", URL: "https://[fd00::13]:6942/"}, peerLink{Node: "node4", URL: "https://10.0.0.4:1/"})
	peers = []Peer{{Node: "node2", Silent: true}, {Node: "node3"}}
	expectLinks("node1.picket:8080", peerLink{Node: "node2", URL: "https://10.10.10.12:443/", Silent: true})
}
