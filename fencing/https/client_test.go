package https

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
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

// TestMain fails the run if a test leaks a goroutine.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// longTimeout effectively removes the request timeout, for tests that run in real time and do not test that
// timeout.
var longTimeout = device.Params{Timeout: time.Hour}

// newTestClient returns a client that accepts any certificate, together with its command counter.
func newTestClient(t *testing.T, at net.Addr, params device.Params) (*Client, *call.Counter) {
	t.Helper()
	counter := &call.Counter{}
	a := netip.MustParseAddrPort(at.String())
	c, err := New(&call.Server{Kind: "BMC", Address: at.String(), SilentHint: "check the cable"}, params, counter,
		Address{Host: a.Addr().String(), Port: a.Port()}, Trust{Insecure: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, counter
}

// bodyRecorder is an HTTP handler that records every POST body that it receives completely.
type bodyRecorder struct {
	mu     sync.Mutex
	bodies []string
}

func (h *bodyRecorder) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	b, err := io.ReadAll(r.Body)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil && r.Method == http.MethodPost {
		h.bodies = append(h.bodies, string(b))
	}
}

func (h *bodyRecorder) joined() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.bodies, " ")
}

// TestCommandIsSentAtMostOnce checks that a power command is never duplicated, even if the server has closed
// the previous connection, and that it is never sent after the call has ended.
func TestCommandIsSentAtMostOnce(t *testing.T) {
	h := &bodyRecorder{}
	s := httptest.NewTLSServer(h)
	defer s.Close()
	c, counter := newTestClient(t, s.Listener.Addr(), longTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 20 {
		if _, err := c.Get(ctx, "/"); err != nil {
			t.Fatal(err)
		}
		s.CloseClientConnections() // the client may notice this before or after it sends
		h.mu.Lock()
		h.bodies = nil
		h.mu.Unlock()
		sent, a, err := c.SendPowerCommand(ctx, "/", "text/plain", "off")
		if got := h.joined(); got == "off" && !sent || got == "" && sent && err == nil || got != "off" && got != "" {
			t.Fatalf("the server received %q, but SendCommand = %v, %+v, %v; want at most one command, reported correctly", got, sent, a, err)
		}
	}
	before := counter.Forbid()
	h.mu.Lock()
	h.bodies = nil
	h.mu.Unlock()
	if sent, _, err := c.SendPowerCommand(ctx, "/", "text/plain", "late"); sent || err == nil {
		t.Errorf("SendCommand after Forbid = %v, %v; want false and an error", sent, err)
	}
	if got := h.joined(); got != "" || counter.Forbid() != before {
		t.Errorf("a command was sent or counted after Forbid; the server received %q", got)
	}
}

// TestOldCertificates checks that a negative serial number is accepted, and that a certificate which cannot be parsed is named as the cause.
func TestOldCertificates(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	serial := []byte{0x7f, 1, 2, 3, 4}
	template := &x509.Certificate{SerialNumber: new(big.Int).SetBytes(serial)}
	der, err := x509.CreateCertificate(nil, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	for first, want := range map[byte]string{0x80: "<nil>", 0: "malformed certificate"} { // DER forbids a needless leading zero.
		server := httptest.NewUnstartedServer(http.NotFoundHandler())
		changed := bytes.Replace(der, serial, append([]byte{first}, serial[1:]...), 1)
		server.Listener = tls.NewListener(server.Listener, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{changed}, PrivateKey: private}}})
		server.Start()
		defer server.Close()
		cl, _ := newTestClient(t, server.Listener.Addr(), longTimeout)
		if _, err := cl.Get(t.Context(), "/"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("a serial number that begins with %#x gives %v, want %s", first, err, want)
		}
	}
}

// TestBadServerErrors checks the errors for servers that do not speak HTTPS or that misbehave.
func TestBadServerErrors(t *testing.T) {
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	oldTLS := httptest.NewUnstartedServer(http.NotFoundHandler())
	oldTLS.Config.ErrorLog = nil
	oldTLS.TLS = &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}
	oldTLS.StartTLS()
	defer oldTLS.Close()
	// The local port of a connection stays reserved, but nothing listens on it.
	closedPort, err := net.Dial("tcp", plain.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer closedPort.Close()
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
		"old TLS":     {oldTLS.Listener.Addr(), call.FaultSuite, "update its firmware"},
		"nobody":      {closedPort.LocalAddr(), call.FaultRefused, "refuses connections"},
		"gzip bomb":   {bomb.Listener.Addr(), call.FaultProtocol, "larger than 4 MiB"},
		"long header": {header.Listener.Addr(), call.FaultProtocol, "invalid response"},
	} {
		cl, _ := newTestClient(t, c.at, longTimeout)
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		_, err := cl.Get(ctx, "/")
		cancel()
		if call.FaultOf(err) != c.want || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %q, %v; want %q, %q", name, call.FaultOf(err), err, c.want, c.text)
		}
	}
	// In virtual time, the connection is always established before the request times out.
	synctest.Test(t, func(t *testing.T) {
		network := &memnet.Network{}
		silent := network.Listen()
		defer silent.Close()
		cl, _ := newTestClient(t, silent.Addr(), device.Params{Dial: network.Dial})
		_, err := cl.Get(t.Context(), "/")
		if call.FaultOf(err) != call.FaultTimeout || !strings.Contains(err.Error(), "accepts connections") {
			t.Errorf("deaf: %q, %v; want %q, %q", call.FaultOf(err), err, call.FaultTimeout, "takes connections")
		}
	})
}

// TestInvalidPathsAreRejected checks that a path supplied by a server cannot send a request to another server.
func TestInvalidPathsAreRejected(t *testing.T) {
	h := &bodyRecorder{}
	s := httptest.NewTLSServer(h)
	defer s.Close()
	c, _ := newTestClient(t, s.Listener.Addr(), longTimeout)
	for _, p := range []string{"", "x", "@127.0.0.1:1/", ":1/", "https://127.0.0.1:1/", "/\n"} {
		if _, err := c.Post(context.Background(), p, "text/plain", "x"); call.FaultOf(err) != call.FaultProtocol {
			t.Errorf("%q: %v", p, err)
		}
	}
	if got := h.joined(); got != "" {
		t.Errorf("told %q", got)
	}
}

// TestCAFile checks the errors for a CA file that is missing, is not a regular file or contains no certificate.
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

// TestDNSFailureIsReported checks that a failed name lookup is reported as a DNS problem, not as an
// unresponsive server.
func TestDNSFailureIsReported(t *testing.T) {
	params := device.Params{Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Err: "no answer", Name: "bmc1", IsTimeout: true}}
	}}
	c, err := New(&call.Server{Kind: "BMC", Address: "bmc1:443"}, params, &call.Counter{}, Address{Host: "bmc1", Port: 443}, Trust{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Get(t.Context(), "/"); err == nil || !strings.Contains(err.Error(), "DNS does not answer this node") {
		t.Error(err)
	}
}
