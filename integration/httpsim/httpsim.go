// Package httpsim provides an HTTPS server for tests that injects faults on demand and records the requests it
// receives.
package httpsim

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Fault describes how the server mishandles matching requests.
type Fault struct {
	// Path selects the requests whose "METHOD /path" contains it. An empty Path matches all requests.
	Path string
	// Times is the number of requests that the fault affects. Zero means no limit.
	Times int
	// Delay is how long the server waits before it does anything else with the request.
	Delay time.Duration
	// Hang makes the server never respond. Disconnect makes it abort the connection without handling the
	// request. DropResponse makes it handle the request and then abort the connection instead of responding.
	Hang, Disconnect, DropResponse bool
	// Status, Header and Body replace the handler's response if Status is not 0.
	Status int
	Header map[string]string
	Body   string
}

// Certificate describes the server's self-signed certificate. The zero value is a valid certificate for
// 127.0.0.1.
type Certificate struct {
	Expired bool
	Names   []string // DNS names to use instead of 127.0.0.1
}

// Server is a running HTTPS server that wraps an http.Handler.
type Server struct {
	handler     http.Handler
	http        http.Server
	listener    net.Listener
	cert        tls.Certificate
	bytes       atomic.Int64
	connections atomic.Int64
	done        chan struct{}

	mu       sync.Mutex
	faults   []*Fault
	requests []string
}

// New starts a server on a free port of 127.0.0.1.
func New(h http.Handler, c Certificate) (*Server, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	return NewWithListener(l, h, c)
}

// NewWithListener starts a server on l and takes ownership of l.
func NewWithListener(l net.Listener, h http.Handler, c Certificate) (*Server, error) {
	cert, err := c.generate()
	if err != nil {
		_ = l.Close()
		return nil, err
	}
	s := &Server{handler: h, cert: cert, listener: l, done: make(chan struct{})}
	s.http = http.Server{
		Handler:           s,
		ErrorLog:          log.New(discard{}, "", 0),
		ReadHeaderTimeout: time.Minute,
		TLSConfig:         &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12},
	}
	go func() {
		defer close(s.done)
		_ = s.http.ServeTLS(&countingListener{l, s}, "", "")
	}()
	return s, nil
}

type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }

// Close stops the server and closes all connections.
func (s *Server) Close() {
	_ = s.http.Close()
	<-s.done
}

// Addr returns the address that the server listens on.
func (s *Server) Addr() netip.AddrPort { return netip.MustParseAddrPort(s.listener.Addr().String()) }

// PEM returns the server's self-signed certificate in PEM format.
func (s *Server) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.cert.Certificate[0]})
}

// Fingerprint returns the SHA-256 hash of the server's certificate in hexadecimal.
func (s *Server) Fingerprint() string {
	sum := sha256.Sum256(s.cert.Certificate[0])
	return hex.EncodeToString(sum[:])
}

// InjectFaults adds faults to the server. Each request is affected only by the first fault that matches it.
func (s *Server) InjectFaults(f ...Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range f {
		s.faults = append(s.faults, &f[i])
	}
}

// Requests returns the requests received so far, each as "METHOD /path".
func (s *Server) Requests() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.requests...)
}

// Traffic returns the number of bytes transferred in both directions, including TLS overhead, and the number of
// connections accepted.
func (s *Server) Traffic() (bytes, connections int64) { return s.bytes.Load(), s.connections.Load() }

// recordAndMatchFault records a request and returns the first fault that matches it, or nil. It removes a fault whose
// Times is used up.
func (s *Server) recordAndMatchFault(r *http.Request) *Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	request := r.Method + " " + r.URL.Path
	s.requests = append(s.requests, request)
	for i, f := range s.faults {
		if !strings.Contains(request, f.Path) {
			continue
		}
		if f.Times--; f.Times == 0 {
			s.faults = append(s.faults[:i:i], s.faults[i+1:]...)
		}
		return f
	}
	return nil
}

// ServeHTTP applies the matching fault, if any, and otherwise passes the request to the handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f := s.recordAndMatchFault(r)
	if f == nil {
		s.handler.ServeHTTP(w, r)
		return
	}
	if f.Hang {
		_, _ = io.Copy(io.Discard, r.Body) // the server detects a closed connection only after the body has been read
		<-r.Context().Done()
		// Returning would send status 200, which the client can still read while it closes a TLS connection.
		panic(http.ErrAbortHandler)
	}
	if f.Delay > 0 {
		select {
		case <-time.After(f.Delay):
		case <-r.Context().Done():
		}
	}
	if f.DropResponse {
		s.handler.ServeHTTP(discardResponse{http.Header{}}, r)
	}
	if f.DropResponse || f.Disconnect {
		panic(http.ErrAbortHandler)
	}
	if f.Status == 0 {
		s.handler.ServeHTTP(w, r)
		return
	}
	for k, v := range f.Header {
		w.Header().Set(k, v)
	}
	w.WriteHeader(f.Status)
	_, _ = w.Write([]byte(f.Body))
}

// discardResponse is an http.ResponseWriter that discards the response.
type discardResponse struct{ h http.Header }

func (n discardResponse) Header() http.Header         { return n.h }
func (n discardResponse) WriteHeader(int)             {}
func (n discardResponse) Write(p []byte) (int, error) { return len(p), nil }

type countingListener struct {
	net.Listener
	s *Server
}

func (l *countingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.s.connections.Add(1)
	return &countingConn{c, l.s}, nil
}

type countingConn struct {
	net.Conn
	s *Server
}

func (c *countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.s.bytes.Add(int64(n))
	return n, err
}

func (c *countingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.s.bytes.Add(int64(n))
	return n, err
}

// generate creates a self-signed certificate, like those of BMCs.
func (c Certificate) generate() (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	t := x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "simulated"},
		NotBefore:    time.Now().Add(-48 * time.Hour),
		NotAfter:     time.Now().Add(48 * time.Hour),
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	if c.Expired {
		t.NotAfter = time.Now().Add(-24 * time.Hour)
	}
	if c.Names != nil {
		t.IPAddresses, t.DNSNames = nil, c.Names
	}
	der, err := x509.CreateCertificate(rand.Reader, &t, &t, &key.PublicKey, key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
