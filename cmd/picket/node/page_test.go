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

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/cmd/picket/operate"
	"github.com/picket-ha/picket/cmd/picket/web"
	"github.com/picket-ha/picket/integration/freeport"
)

// TestPage: a node serves the page where its node.yaml says so, over HTTPS that a browser with the cluster's CA believes, to who
// has a token that another node made. Many who say nothing keep nobody out.
func TestPage(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	b := y.boxes[1]
	b.crash()
	conf, err := config.ReadNode(b.paths.ConfigPath)
	if err != nil {
		t.Fatal(err)
	}
	conf.Web = netip.AddrPortFrom(b.addr, freeport.Find(t))
	if err := conf.Write(b.paths.ConfigPath); err != nil {
		t.Fatal(err)
	}
	b.start()
	var made control.Answer
	eventually(t, patience, "a token is made", func() bool {
		made, err = y.boxes[0].cli.Operate(t.Context(), control.Operation{Kind: operate.WebToken, For: time.Hour})
		return err == nil
	})
	v, page := newVisitor(t, y.boxes[0]), "https://"+conf.Web.String()
	ask := func(path string) (int, string) { return v.ask(page + path) }
	eventually(t, patience, "the page is served", func() bool { code, _ := ask("/"); return code == http.StatusOK })
	if code, text := ask("/v1/status"); code != http.StatusUnauthorized {
		t.Errorf("without a login: %d %s", code, text)
	}
	if code := v.login(page+"/", made.Token); code != http.StatusOK {
		t.Fatalf("the login is answered %d", code)
	}
	if code, text := ask("/v1/status"); code != http.StatusOK || !strings.Contains(text, `"node":"node2"`) {
		t.Errorf("status is answered %d %.200s", code, text)
	}
	if code, _ := ask("/v1/config"); code != http.StatusNotFound {
		t.Errorf("the cluster file is answered %d", code)
	}
	for range 2 * web.MaxPerClient {
		c, err := net.Dial("tcp", conf.Web.String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	v.browser.CloseIdleConnections()
	if code, text := ask("/v1/status"); code != http.StatusOK {
		t.Errorf("beside many who say nothing: %d %s", code, text)
	}
	if text := fmt.Sprint(b.log); strings.Contains(text, made.Token) || strings.Contains(text, v.header.Get("X-Picket")) {
		t.Error("the log holds a login")
	}
}

// TestPageElsewhere: a node knows where the others serve the page, one of them takes its login once it is dead, and each
// login leaves an event that holds nothing secret.
func TestPageElsewhere(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	var at []string
	for _, b := range y.boxes[:2] {
		page := netip.AddrPortFrom(b.addr, freeport.Find(t))
		at = append(at, "https://"+page.String()+"/")
		b.crash()
		b.rewrite(func(c *config.Node) { c.Web = page })
		b.start()
		y.settled(3)
	}
	token := y.boxes[2].must(control.Operation{Kind: operate.WebToken, For: time.Hour}).Token
	v := newVisitor(t, y.boxes[0])
	eventually(t, patience, "the login is taken", func() bool { return v.login(at[0], token) == http.StatusOK })
	var way struct {
		Node, Cookie, Half string
		Others             []struct{ Node, URL string }
	}
	eventually(t, patience, "another page is known", func() bool {
		_, text := v.ask(at[0] + "elsewhere")
		return json.Unmarshal([]byte(text), &way) == nil && len(way.Others) > 0
	})
	if got, want := fmt.Sprint(way.Node, way.Others), "node1[{node2 "+at[1]+"}]"; got != want {
		t.Fatalf("the way is %s, want %s", got, want)
	}
	pass := v.cookies[way.Cookie] + "." + way.Half
	told := func(b *box, want ...string) {
		t.Helper()
		var got []string
		err := b.cli.Events(t.Context(), 0, false, func(e control.Event) error {
			if text := fmt.Sprint(e, b.logged()); strings.Contains(text, token[:40]) || strings.Contains(text, way.Half) {
				t.Errorf("%v or the log holds a secret", e)
			}
			if e.Code == "PAGE_LOGIN" || e.Code == "PAGE_LOGIN_REFUSED" {
				got = append(got, e.Text)
			}
			return nil
		})
		if err != nil || !slices.EqualFunc(got, want, func(g, w string) bool { return strings.HasPrefix(g, "127.") && strings.Contains(g, w) }) {
			t.Errorf("%s tells %q, want %q (%v)", b.name, got, want, err)
		}
	}
	told(y.boxes[0], "logged in to the web UI of node1 with a token, valid until 20")
	v = newVisitor(t, y.boxes[0])
	y.boxes[0].crash()
	if code := v.login(at[1], token[:41]); code != http.StatusUnauthorized {
		t.Errorf("a part of a token is answered %d", code)
	}
	v.login(at[1], pass)
	if code, text := v.ask(at[1] + "v1/status"); code != http.StatusOK || !strings.Contains(text, `"node":"node2"`) {
		t.Errorf("status is answered %d %.200s", code, text)
	}
	told(y.boxes[1], "was refused access to the web UI of node2", "logged in to the web UI of node2 with a login from another node's web UI")
}

// visitor is a browser that believes the cluster's CA, as far as its requests go.
type visitor struct {
	t       *testing.T
	browser *http.Client
	header  http.Header
	cookies map[string]string
}

func newVisitor(t *testing.T, of *box) *visitor {
	t.Helper()
	ca, err := members.BrowserCA(of.paths)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		t.Fatal("the CA certificate cannot be read")
	}
	browser := &http.Client{Timeout: patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	return &visitor{t: t, browser: browser, header: http.Header{}, cookies: map[string]string{}}
}

func (v *visitor) ask(url string) (int, string) {
	r, err := http.NewRequestWithContext(v.t.Context(), "GET", url, nil)
	if err != nil {
		v.t.Fatal(err)
	}
	r.Header = v.header.Clone()
	for name, value := range v.cookies {
		r.AddCookie(&http.Cookie{Name: name, Value: value})
	}
	res, err := v.browser.Do(r)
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

func (v *visitor) login(page, token string) int {
	v.header.Set("Authorization", "Bearer "+token)
	code, text := v.ask(page + "login")
	var got struct{ Half string }
	if json.Unmarshal([]byte(text), &got) == nil {
		v.header.Set("X-Picket", got.Half)
	}
	return code
}
