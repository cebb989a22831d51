package https

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/internal/memnet"
)

// TestMain fails where a goroutine is left.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patient lifts the limit on a request, for tests in real time that are not about that limit.
var patient = device.Params{Timeout: time.Hour}

// client speaks to a server that shows what it likes.
func client(t *testing.T, at net.Addr, use device.Params) (*Client, *call.Counter) {
	t.Helper()
	line := &call.Counter{}
	a := netip.MustParseAddrPort(at.String())
	c, err := New(&call.Server{Kind: "BMC", Address: at.String(), SilentHint: "check the cable"}, use, line,
		Address{Host: a.Addr().String(), Port: a.Port()}, Trust{Insecure: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, line
}

// told is a server that notes the bodies that came whole.
type told struct {
	mu     sync.Mutex
	bodies []string
}

func (h *told) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	b, err := io.ReadAll(r.Body)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil && r.Method == http.MethodPost {
		h.bodies = append(h.bodies, string(b))
	}
}

func (h *told) all() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.bodies, " ")
}

// TestCommand: a power command leaves once, on a new connection where the old one has ended, and never after the end of
// the call.
func TestCommand(t *testing.T) {
	h := &told{}
	s := httptest.NewTLSServer(h)
	defer s.Close()
	c, line := client(t, s.Listener.Addr(), patient)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 20 {
		if _, err := c.Get(ctx, "/"); err != nil {
			t.Fatal(err)
		}
		s.CloseClientConnections() // the client may notice before it sends, or after
		h.mu.Lock()
		h.bodies = nil
		h.mu.Unlock()
		left, a, err := c.Command(ctx, "/", "text/plain", "off")
		if got := h.all(); left != (got == "off") && err == nil || got != "off" && got != "" {
			t.Fatalf("the server was told %q; left: %v, %+v, %v", got, left, a, err)
		}
	}
	before := line.Forbid()
	h.mu.Lock()
	h.bodies = nil
	h.mu.Unlock()
	if left, _, err := c.Command(ctx, "/", "text/plain", "late"); left || err == nil {
		t.Errorf("left after the end: %v, %v", left, err)
	}
	if got := h.all(); got != "" || line.Forbid() != before {
		t.Errorf("told %q after the end", got)
	}
}

// TestWhatAnswers: what is no HTTPS server, or a bad one, is named.
func TestWhatAnswers(t *testing.T) {
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	old := httptest.NewUnstartedServer(http.NotFoundHandler())
	old.Config.ErrorLog = nil
	old.TLS = &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}
	old.StartTLS()
	defer old.Close()
	// The local port of a connection stays reserved, and nothing listens on it.
	gone, err := net.Dial("tcp", plain.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer gone.Close()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write(make([]byte, 2*maxBody))
	_ = z.Close()
	bomb := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(b.Bytes())
	}))
	defer bomb.Close()
	header := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Long", strings.Repeat("x", 2*maxHeader))
	}))
	defer header.Close()
	for name, c := range map[string]struct {
		at   net.Addr
		want call.Fault
		text string
	}{
		"plain HTTP":  {plain.Listener.Addr(), call.FaultProtocol, "does not use TLS"},
		"old TLS":     {old.Listener.Addr(), call.FaultSuite, "update its firmware"},
		"nobody":      {gone.LocalAddr(), call.FaultRefused, "refuses connections"},
		"gzip bomb":   {bomb.Listener.Addr(), call.FaultProtocol, "larger than 4 MiB"},
		"long header": {header.Listener.Addr(), call.FaultProtocol, "invalid response"},
	} {
		cl, _ := client(t, c.at, patient)
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		_, err := cl.Get(ctx, "/")
		cancel()
		if call.FaultOf(err) != c.want || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %q, %v; want %q, %q", name, call.FaultOf(err), err, c.want, c.text)
		}
	}
	// In virtual time the connection is always made before the request times out.
	synctest.Test(t, func(t *testing.T) {
		network := &memnet.Network{}
		deaf := network.Listen()
		defer deaf.Close()
		cl, _ := client(t, deaf.Addr(), device.Params{Dial: network.Dial})
		_, err := cl.Get(t.Context(), "/")
		if call.FaultOf(err) != call.FaultTimeout || !strings.Contains(err.Error(), "accepts connections") {
			t.Errorf("deaf: %q, %v; want %q, %q", call.FaultOf(err), err, call.FaultTimeout, "takes connections")
		}
	})
}

// TestPaths: a path that a server has given leads nowhere else.
func TestPaths(t *testing.T) {
	h := &told{}
	s := httptest.NewTLSServer(h)
	defer s.Close()
	c, _ := client(t, s.Listener.Addr(), patient)
	for _, p := range []string{"", "x", "@127.0.0.1:1/", ":1/", "https://127.0.0.1:1/", "/\n"} {
		if _, err := c.Post(context.Background(), p, "text/plain", "x"); call.FaultOf(err) != call.FaultProtocol {
			t.Errorf("%q: %v", p, err)
		}
	}
	if got := h.all(); got != "" {
		t.Errorf("told %q", got)
	}
}

func TestCAFile(t *testing.T) {
	dir := t.TempDir()
	write := func(text string) string {
		f := filepath.Join(dir, "ca.pem")
		if err := os.WriteFile(f, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return f
	}
	for want, file := range map[string]string{"cannot be opened": filepath.Join(dir, "none"), "is not a regular": dir} {
		if err := (Trust{CAFile: file}).CheckFiles(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", file, err)
		}
	}
	err := (Trust{CAFile: write("x")}).CheckFiles()
	if err == nil || !strings.Contains(err.Error(), "contains no certificate") {
		t.Error(err)
	}
}

// TestUnknownName: a server that cannot be found for want of DNS is not called silent.
func TestUnknownName(t *testing.T) {
	use := device.Params{Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Err: "no answer", Name: "bmc1", IsTimeout: true}}
	}}
	c, err := New(&call.Server{Kind: "BMC", Address: "bmc1:443"}, use, &call.Counter{}, Address{Host: "bmc1", Port: 443}, Trust{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Get(t.Context(), "/"); err == nil || !strings.Contains(err.Error(), "DNS does not answer this node") {
		t.Error(err)
	}
}
