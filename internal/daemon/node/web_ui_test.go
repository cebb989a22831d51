//go:build integration

package node

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/api/web"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// TestWebUI checks that a node serves the web UI at the configured address, with a certificate from the
// cluster's CA, to a user with a token from another node. It also checks that many idle connections do not lock
// users out.
func TestWebUI(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	m := tc.machines[1]
	m.crash()
	conf, err := config.ReadNode(m.paths.ConfigPath)
	if err != nil {
		t.Fatal(err)
	}
	conf.Web = netip.AddrPortFrom(m.addr, freeport.Find(t))
	if err := conf.Write(m.paths.ConfigPath); err != nil {
		t.Fatal(err)
	}
	m.start()
	var made control.Answer
	eventually(t, waitTimeout, "a token is made", func() bool {
		made, err = tc.machines[0].client.Operate(t.Context(), control.Operation{Kind: operate.WebToken, For: time.Hour})
		return err == nil
	})
	v, page := newTestBrowser(t, tc.machines[0]), "https://"+conf.Web.String()
	get := func(path string) (int, string) { return v.get(page + path) }
	eventually(t, waitTimeout, "the page is served", func() bool { code, _ := get("/"); return code == http.StatusOK })
	if code, text := get("/v1/status"); code != http.StatusUnauthorized {
		t.Errorf("without a login: got HTTP status %d %s, want 401", code, text)
	}
	if code := v.login(page+"/", made.Token); code != http.StatusOK {
		t.Fatalf("login: got HTTP status %d, want 200", code)
	}
	if code, text := get("/v1/status"); code != http.StatusOK || !strings.Contains(text, `"node":"node2"`) {
		t.Errorf("GET /v1/status returned %d %.200s, want 200 and the status of node2", code, text)
	}
	if code, _ := get("/v1/config"); code != http.StatusNotFound {
		t.Errorf("GET /v1/config returned %d, want 404", code)
	}
	for range 2 * web.MaxPerClient {
		c, err := net.Dial("tcp", conf.Web.String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	v.client.CloseIdleConnections()
	if code, text := get("/v1/status"); code != http.StatusOK {
		t.Errorf("with many idle connections open: got HTTP status %d %s, want 200", code, text)
	}
	if text := fmt.Sprint(m.log); strings.Contains(text, made.Token) || strings.Contains(text, v.header.Get("X-Picket")) {
		t.Error("the log contains a login secret")
	}
}

// TestWebUIFailover checks that a node knows the web UI addresses of its peers, that a peer accepts its logins
// after it has failed, and that each login produces an event without secrets.
func TestWebUIFailover(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	var at []string
	for _, m := range tc.machines[:2] {
		page := netip.AddrPortFrom(m.addr, freeport.Find(t))
		at = append(at, "https://"+page.String()+"/")
		m.crash()
		m.editNodeConfig(func(c *config.Node) { c.Web = page })
		m.start()
		tc.waitForVoters(3)
	}
	token := tc.machines[2].mustOperate(control.Operation{Kind: operate.WebToken, For: time.Hour}).Token
	v := newTestBrowser(t, tc.machines[0])
	eventually(t, waitTimeout, "the login is taken", func() bool { return v.login(at[0], token) == http.StatusOK })
	var failover struct {
		Node, Cookie, Half string
		Others             []struct{ Node, URL string }
	}
	eventually(t, waitTimeout, "another page is known", func() bool {
		_, text := v.get(at[0] + "elsewhere")
		return json.Unmarshal([]byte(text), &failover) == nil && len(failover.Others) > 0
	})
	if got, want := fmt.Sprint(failover.Node, failover.Others), "node1[{node2 "+at[1]+"}]"; got != want {
		t.Fatalf("got failover targets %s, want %s", got, want)
	}
	pass := v.cookies[failover.Cookie] + "." + failover.Half
	checkLoginEvents := func(m *testMachine, want ...string) {
		t.Helper()
		var got []string
		err := m.client.Events(t.Context(), 0, false, func(e control.Event) error {
			if text := fmt.Sprint(e, m.logText()); strings.Contains(text, token[:40]) || strings.Contains(text, failover.Half) {
				t.Errorf("event %v or the log contains a secret", e)
			}
			if e.Code == "PAGE_LOGIN" || e.Code == "PAGE_LOGIN_REFUSED" {
				got = append(got, e.Text)
			}
			return nil
		})
		if err != nil || !slices.EqualFunc(got, want, func(g, w string) bool { return strings.HasPrefix(g, "127.") && strings.Contains(g, w) }) {
			t.Errorf("%s tells %q, want %q (%v)", m.name, got, want, err)
		}
	}
	checkLoginEvents(tc.machines[0], "logged in to the web UI of node1 with a token, valid until 20")
	v = newTestBrowser(t, tc.machines[0])
	tc.machines[0].crash()
	if code := v.login(at[1], token[:41]); code != http.StatusUnauthorized {
		t.Errorf("login with a truncated token: got HTTP status %d, want 401", code)
	}
	v.login(at[1], pass)
	if code, text := v.get(at[1] + "v1/status"); code != http.StatusOK || !strings.Contains(text, `"node":"node2"`) {
		t.Errorf("GET /v1/status returned %d %.200s, want 200 and the status of node2", code, text)
	}
	checkLoginEvents(tc.machines[1], "was refused access to the web UI of node2", "logged in to the web UI of node2 with a login from another node's web UI")
}

// testBrowser makes requests as a browser that trusts the cluster's CA would.
type testBrowser struct {
	t       *testing.T
	client  *http.Client
	header  http.Header
	cookies map[string]string
}

func newTestBrowser(t *testing.T, caSource *testMachine) *testBrowser {
	t.Helper()
	ca, err := members.BrowserCA(caSource.paths)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		t.Fatal("the CA certificate cannot be read")
	}
	browser := &http.Client{Timeout: waitTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	return &testBrowser{t: t, client: browser, header: http.Header{}, cookies: map[string]string{}}
}

func (v *testBrowser) get(url string) (int, string) {
	r, err := http.NewRequestWithContext(v.t.Context(), "GET", url, nil)
	if err != nil {
		v.t.Fatal(err)
	}
	r.Header = v.header.Clone()
	for name, value := range v.cookies {
		r.AddCookie(&http.Cookie{Name: name, Value: value})
	}
	res, err := v.client.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	for _, c := range res.Cookies() {
		v.cookies[c.Name] = c.Value
	}
	text, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(text)
}

func (v *testBrowser) login(page, token string) int {
	v.header.Set("Authorization", "Bearer "+token)
	code, text := v.get(page + "login")
	var got struct{ Half string }
	if json.Unmarshal([]byte(text), &got) == nil {
		v.header.Set("X-Picket", got.Half)
	}
	return code
}
