//go:build integration && slow

package web

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
)

// startTrustingBrowser creates the CA of a new cluster, and starts a browser that has imported it.
func startTrustingBrowser(t *testing.T) (*chromium, pki.CA) {
	t.Helper()
	certutil, err := exec.LookPath("certutil")
	if err != nil {
		t.Skip("certutil is not installed (apt-get install libnss3-tools): the cluster's certificates are not tested in a browser")
	}
	ca, err := pki.NewClusterCA("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	text, err := ca.BrowserCertPEM()
	if err != nil {
		t.Fatal(err)
	}
	home := t.TempDir()
	db, file := filepath.Join(home, ".pki", "nssdb"), filepath.Join(home, "ca.pem")
	if err := os.MkdirAll(db, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{"-N --empty-password", "-A -n picket -t C,, -i " + file} {
		if out, err := exec.Command(certutil, append([]string{"-d", "sql:" + db}, strings.Fields(args)...)...).CombinedOutput(); err != nil {
			t.Fatalf("certutil %s: %v: %s", args, err, out)
		}
	}
	return startChromium(t, home), ca
}

// startHTTPSServer serves a site as a node does, until stop is called or the test ends.
func startHTTPSServer(t *testing.T, ca pki.CA, s *Site, at netip.AddrPort) (stop func()) {
	s.Secure, s.API = true, CacheAndLimit(s.API)
	ctx, cancel := context.WithCancel(wait.Context(t, 10*browserTimeout))
	ln, err := net.Listen("tcp", at.String())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		done <- ServeHTTPS(ctx, ln, s, func(now time.Time) (tls.Certificate, error) {
			return ca.IssueWebUICert("node1", []netip.Addr{at.Addr()}, now)
		}, func() uint32 { return ca.Generation })
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	wait.Until(t, browserTimeout, "the page is served", func() bool {
		c, err := net.Dial("tcp", at.String())
		return err == nil && c.Close() == nil
	})
	return stop
}

// TestPageHTTPS checks that a real browser that has imported the cluster's CA shows the page without a warning,
// logs in with the token in the URL, and rejects the certificate for a name that it does not contain.
func TestPageHTTPS(t *testing.T) {
	c, ca := startTrustingBrowser(t)
	s := newTestSite(healthyCluster(3, 3), t)
	at := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), freeport.Find(t))
	startHTTPSServer(t, ca, s, at)
	address := "https://" + at.String() + "/"
	p := c.openExpanded(address + "#" + s.Keys.NewToken(time.Now().Add(time.Hour)))
	p.checkNoForeignRequestsOrErrors(address)
	p.send("Page.navigate", cdpParams{"url": strings.Replace(address, "127.0.0.1", "localhost", 1)}, nil)
	p.waitFor("a name that the certificate does not have is refused", `document.body.innerText.includes("ERR_CERT")`)
}

// TestPageLinksToOtherNodes checks that, when its node fails, the page links to another node and carries the
// login over. It covers a page that is already open, and a page that is opened afterwards while the node either
// refuses connections or accepts them without responding.
func TestPageLinksToOtherNodes(t *testing.T) {
	c, ca := startTrustingBrowser(t)
	first := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), freeport.Find(t))
	second := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), freeport.Find(t))
	after := degradedCluster(3, 3)
	after.status.Node = "node3"
	a, b := newTestSite(healthyCluster(3, 3), t), newTestSite(after, t)
	a.Others = &PeerCache{Self: "node1", Ask: func(context.Context) []Peer {
		return []Peer{{Node: "node2"}, {Node: "node3", At: []netip.AddrPort{second}}}
	}}
	var carried atomic.Int32
	b.Tell = func(l Login) {
		if l.Carried && !l.Refused {
			carried.Add(1)
		}
	}
	stopFirst := startHTTPSServer(t, ca, a, first)
	startHTTPSServer(t, ca, b, second)
	address := "https://" + first.String() + "/"
	p := c.openLoaded(address + "#" + a.Keys.NewToken(time.Now().Add(time.Hour)))
	p.waitFor("the way is prepared", `localStorage.getItem("picket elsewhere")`)
	p.mustEval(`navigator.serviceWorker.ready.then(() => true)`)
	stopFirst()

	followLink := func(name string, logins int32) {
		t.Helper()
		p.waitFor("the death is told", `document.querySelector(".silent")?.innerText.includes("node1 is not responding")`)
		p.expectTexts("h1", "node1 is not responding") // The headline must no longer claim that the cluster is healthy.
		p.expectTexts(".silent a", "node3")
		p.checkLayout(name)
		p.mustEval(`document.querySelector(".silent a").click()`)
		p.waitFor("the other node shows the cluster", `document.querySelector(".seen")?.innerText.includes("Served by node3") && !location.href.includes("#")`)
		if got := carried.Load(); got != logins {
			t.Errorf("%s: %d logins were forwarded to the other node, want %d", name, got, logins)
		}
		p.mustEval(`localStorage.clear()`) // Otherwise the next round would reuse this session and prove nothing.
		p.send("Page.close", nil, nil)
	}
	followLink("gone", 1)
	p = c.openTab(address)
	followLink("gone-reopened", 2)
	unresponsive, err := net.Listen("tcp", first.String())
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Close()
	p = c.openTab(address)
	followLink("gone-mute", 3)
}
