package check

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

func probeHTTP(t *testing.T, o httpOptions, timeout time.Duration) error {
	p, err := o.newProber("", kind.Node{})
	if err != nil {
		t.Fatal(err)
	}
	return p.probe(t.Context(), timeout)
}

func writeFile(t testing.TB, content string, mode os.FileMode) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := errors.Join(os.WriteFile(path, []byte(content), mode), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
	return path
}

// testSite returns the status in the query, redirects to the URL in the query, and otherwise describes the request.
func testSite(w http.ResponseWriter, r *http.Request) {
	if code, err := strconv.Atoi(r.URL.Query().Get("status")); err == nil {
		w.WriteHeader(code)
	}
	switch to := r.URL.Query().Get("to"); {
	case to != "":
		http.Redirect(w, r, to, http.StatusFound)
	case r.URL.Path == "/loop":
		http.Redirect(w, r, "/loop", http.StatusFound)
	case r.URL.Path == "/endless":
		for err := error(nil); err == nil; {
			_, err = io.WriteString(w, strings.Repeat("canary", 1000))
		}
	default:
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s host=%s auth=%s site=%s body=%s", r.Method, r.URL.Path, r.Host, r.Header.Get("Authorization"), r.Header.Get("X-Site"), body)
	}
}

func TestHTTP(t *testing.T) {
	site := httptest.NewServer(http.HandlerFunc(testSite))
	defer site.Close()
	host := []header{{Name: "Host", Value: "www.example.invalid"}}
	token := []header{{Name: "Authorization", File: writeFile(t, "Bearer canary\n", 0o600)}}
	expect := func(s string) exchange { return exchange{Expect: s} }
	for name, tc := range map[string]struct {
		httpOptions
		passes bool
	}{
		"default status":         {httpOptions{URL: "/?status=204"}, true},
		"error status":           {httpOptions{URL: "/?status=503"}, false},
		"listed status":          {httpOptions{URL: "/?status=401", Status: []statusRange{{200, 299}, {401, 401}}}, true},
		"unlisted status":        {httpOptions{URL: "/", Status: []statusRange{{201, 299}}}, false},
		"substring":              {httpOptions{URL: "/a", exchange: expect("GET /a ")}, true},
		"missing substring":      {httpOptions{URL: "/a", Headers: token, exchange: expect("ready")}, false},
		"regular expression":     {httpOptions{URL: "/a", exchange: exchange{Regex: `^GET /[a-c] `}}, true},
		"unmatched expression":   {httpOptions{URL: "/d", exchange: exchange{Regex: `^GET /[a-c] `}}, false},
		"method and body":        {httpOptions{URL: "/", Method: "POST", exchange: exchange{Send: "{}", Regex: `^POST .*body=\{\}$`}}, true},
		"HEAD":                   {httpOptions{URL: "/", Method: "HEAD"}, true},
		"Host":                   {httpOptions{URL: "/", Headers: host, exchange: expect("host=www.example.invalid ")}, true},
		"header":                 {httpOptions{URL: "/", Headers: []header{{Name: "X-Site", Value: "a"}}, exchange: expect("site=a ")}, true},
		"header from a file":     {httpOptions{URL: "/", Headers: token, exchange: expect("auth=Bearer canary ")}, true},
		"basic authentication":   {httpOptions{URL: "/", User: "a", PasswordFile: writeFile(t, "b\r\n", 0o600), exchange: expect("auth=Basic YTpi ")}, true},
		"redirect is a status":   {httpOptions{URL: "/?to=/%3Fstatus=503"}, true},
		"redirect followed":      {httpOptions{URL: "/?to=/%3Fstatus=503", Redirects: true}, false},
		"redirect keeps headers": {httpOptions{URL: "/?to=/b", Redirects: true, Headers: token, exchange: exchange{Regex: "/b .*Bearer"}}, true},
		"redirect by Host": {httpOptions{URL: "/?to=http://www.example.invalid/b", Redirects: true, Headers: append(host, token...),
			exchange: expect("/b host=www.example.invalid auth=Bearer")}, true},
		"redirect to another host": {httpOptions{URL: "/?to=" + strings.Replace(site.URL, "127.0.0.1", "localhost", 1), Redirects: true}, false},
		"redirect loop":            {httpOptions{URL: "/loop", Redirects: true}, false},
		"endless body":             {httpOptions{URL: "/endless"}, true},
		"endless body, no match":   {httpOptions{URL: "/endless", exchange: expect("ready")}, false},
	} {
		tc.URL = site.URL + tc.URL
		err := probeHTTP(t, tc.httpOptions, ampleTime)
		_, timedOut := errors.AsType[timeoutError](err)
		if (err == nil) != tc.passes || err != nil && (timedOut || errors.Is(err, resources.ErrUnsure) || strings.Contains(err.Error(), "canary")) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestHTTPUsesNewConnections(t *testing.T) {
	var conns atomic.Int32
	site := httptest.NewUnstartedServer(http.HandlerFunc(testSite))
	site.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			conns.Add(1)
		}
	}
	site.Start()
	defer site.Close()
	p := httpProber{httpOptions: &httpOptions{URL: site.URL}}
	if err := errors.Join(p.probe(t.Context(), ampleTime), p.probe(t.Context(), ampleTime)); err != nil || conns.Load() != 2 {
		t.Errorf("two probes used %d connections: %v", conns.Load(), err)
	}
}

// A small responder may write its response as soon as it has accepted a connection.
func TestHTTPResponseBeforeRequest(t *testing.T) {
	site := httptest.NewTLSServer(nil) // It only provides a certificate.
	defer site.Close()
	for _, scheme := range []string{"http", "https"} {
		written, dropped := make(chan struct{}, 2), make(chan struct{}, 2)
		serve := func(response string) string {
			return scheme + "://" + serveTCP(t, func(c net.Conn) {
				if scheme == "https" {
					c = tls.Server(c, site.TLS)
				}
				reply(response)(c)
				written <- struct{}{}
				staySilent(c)
				dropped <- struct{}{}
			})
		}
		target := serve("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
		first := serve("HTTP/1.1 302 Found\r\nContent-Length: 0\r\nLocation: " + target + "\r\n\r\n")
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
			ConnectDone: func(_, _ string, err error) {
				if err == nil && scheme == "http" {
					<-written
				}
			},
			// Only http.Transport calls this hook. It then loses the race with the response every time.
			GotConn: func(httptrace.GotConnInfo) { <-dropped },
		})
		p := httpProber{&httpOptions{URL: first, Redirects: true, Insecure: true}, matcher{text: "ok"}}
		if err := p.probe(ctx, ampleTime); err != nil {
			t.Errorf("%s: %v", scheme, err)
		}
	}
}

func TestHTTPTimeout(t *testing.T) {
	stallBody := func(c net.Conn) {
		http.ReadRequest(bufio.NewReader(c))
		reply("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n")(c)
		staySilent(c)
	}
	for _, url := range []string{"http://" + serveTCP(t, staySilent), "https://" + serveTCP(t, staySilent), "http://" + serveTCP(t, stallBody)} {
		if _, ok := errors.AsType[timeoutError](probeHTTP(t, httpOptions{URL: url}, 50*time.Millisecond)); !ok {
			t.Errorf("%s did not time out", url)
		}
	}
}

func TestHTTPS(t *testing.T) {
	site := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/private" && len(r.TLS.PeerCertificates) == 0 {
			w.WriteHeader(http.StatusForbidden)
		}
		testSite(w, r)
	}))
	site.TLS, site.Config.ErrorLog = &tls.Config{ClientAuth: tls.RequestClientCert}, log.New(io.Discard, "", 0)
	site.StartTLS()
	defer site.Close()
	plain := httptest.NewServer(http.HandlerFunc(testSite))
	defer plain.Close()
	der, err := x509.MarshalPKCS8PrivateKey(site.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert := writeFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: site.Certificate().Raw})), 0o644)
	key := writeFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), 0o600)
	otherHost := []header{{Name: "Host", Value: "other.invalid"}}
	for name, tc := range map[string]struct {
		httpOptions
		passes bool
	}{
		"unknown CA":            {httpOptions{}, false},
		"insecure":              {httpOptions{Insecure: true}, true},
		"CA file":               {httpOptions{CAFile: cert}, true},
		"wrong server name":     {httpOptions{CAFile: cert, ServerName: "other.invalid"}, false},
		"name from Host":        {httpOptions{CAFile: cert, Headers: otherHost}, false},
		"server name over Host": {httpOptions{CAFile: cert, Headers: otherHost, ServerName: "example.com"}, true},
		"no client certificate": {httpOptions{URL: "/private", CAFile: cert}, false},
		"client certificate":    {httpOptions{URL: "/private", CAFile: cert, CertFile: cert, KeyFile: key}, true},
		"redirect to HTTP":      {httpOptions{URL: "/?to=" + plain.URL, CAFile: cert, Redirects: true}, false},
	} {
		tc.URL = site.URL + tc.URL
		if err := probeHTTP(t, tc.httpOptions, ampleTime); (err == nil) != tc.passes || errors.Is(err, resources.ErrUnsure) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// A file that cannot be used says nothing about the service, and must not cause a restart.
func TestHTTPUnusableFiles(t *testing.T) {
	garbage, address := writeFile(t, "canary\ncanary\n", 0o600), serveTCP(t, staySilent)
	for name, o := range map[string]httpOptions{
		"missing CA file":     {CAFile: garbage + ".missing"},
		"CA file without PEM": {CAFile: garbage},
		"CA directory":        {CAFile: t.TempDir()},
		"invalid key":         {CertFile: garbage, KeyFile: garbage},
		"public password":     {User: "a", PasswordFile: writeFile(t, "canary", 0o644)},
		"header of two lines": {Headers: []header{{Name: "Authorization", File: garbage}}},
	} {
		o.URL = "https://" + address
		err := probeHTTP(t, o, ampleTime)
		if !errors.Is(err, resources.ErrNotAsked) || strings.Contains(err.Error(), "canary") || (httpProber{httpOptions: &o}).examine() == nil {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// FuzzReply checks that no reply makes a probe return an error that is unfit for the status.
func FuzzReply(f *testing.F) {
	for _, seed := range []string{
		"HTTP/1.1 200 OK\r\n\r\nready", "HTTP/1.1 500 \x1b[2J\r\n\r\n", "Bearer canary-token\r\n", "HTTP/1.1 200 OK\r\ncanary-token\r\n\r\n",
		"HTTP/1.1 302 Found\r\nLocation: http://[\x07canary-token\r\n\r\n", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
		strings.Repeat("\xff", 5000), "",
	} {
		f.Add(seed)
	}
	token := writeFile(f, "Bearer canary-token", 0o600)
	f.Fuzz(func(t *testing.T, text string) {
		web := serveTCP(t, func(c net.Conn) {
			http.ReadRequest(bufio.NewReader(c))
			reply(text)(c)
		})
		want := exchange{Expect: "ready"}
		for _, err := range []error{
			probeHTTP(t, httpOptions{URL: "http://" + web, Headers: []header{{Name: "Authorization", File: token}}, exchange: want}, ampleTime),
			probeTCP(t, tcpOptions{serveTCP(t, reply(text)), want}, ampleTime),
		} {
			if s := fmt.Sprint(err); len(s) > 400 || display.Printable(s) != s || strings.Contains(s, "canary-token") {
				t.Errorf("got the error %q", s)
			}
		}
	})
}

// TestReplyGoesOnlyToTheTranscript also checks that the excerpt is short, printable and free of credentials.
func TestReplyGoesOnlyToTheTranscript(t *testing.T) {
	text := "-MISCONF\x1b[2J password=hunter2222\r\n" + strings.Repeat("more\n", 999)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, "open\x00sesame9 "+strings.TrimPrefix(r.Header.Get("Authorization"), "Basic ")+" "+text)
	}))
	defer site.Close()
	for prefix, p := range map[string]prober{
		"":         tcpProber{&tcpOptions{Address: serveTCP(t, reply(text))}, matcher{text: "+PONG"}},
		"*** *** ": httpProber{&httpOptions{URL: site.URL, User: "u", PasswordFile: writeFile(t, "opensesame9", 0o600)}, matcher{}},
	} {
		ctx, transcript := process.WithTranscript(t.Context())
		err := p.probe(ctx, ampleTime)
		want := prefix + "-MISCONF password=***" + strings.Repeat("\nmore", 7)
		if err == nil || strings.Contains(err.Error()+transcript.Text(), "MISCONF") || transcript.Reply() != want {
			t.Errorf("got %v and the excerpt %q, want %q", err, transcript.Reply(), want)
		}
	}
}
