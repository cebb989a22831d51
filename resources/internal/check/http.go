package check

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/secretfile"
	"github.com/picket-ha/picket/resources/internal/oneshot"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

const (
	// maxBodyBytes is how much of a response body is read and searched.
	maxBodyBytes = 1 << 20
	maxPEMBytes  = 4 << 20
	maxRedirects = 10
)

// defaultStatus is the range of status codes that HAProxy and Kubernetes also accept by default.
var defaultStatus = statusRange{200, 399}

func (o *httpOptions) newProber(ids.Resource, kind.Node) (prober, error) {
	m, err := o.newMatcher()
	return httpProber{o, m}, err
}

// httpProber keeps nothing between probes. A reused connection could outlive the listener that clients need, and
// a renewed certificate or secret takes effect with the next probe.
type httpProber struct {
	*httpOptions
	want matcher
}

func (p httpProber) examine() error {
	req, _, err := p.newRequest(context.Background())
	if err == nil {
		_, err = p.newTLSConfig(req.Host)
	}
	return err
}

func (p httpProber) probe(ctx context.Context, timeout time.Duration) (failure error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, secrets, err := p.newRequest(ctx)
	if err != nil {
		return unavailableError{err}
	}
	conf, err := p.newTLSConfig(req.Host)
	if err != nil {
		return unavailableError{err}
	}
	server := req.URL.Host
	resp, err := (&http.Client{Transport: oneshot.Transport{TLS: conf}, CheckRedirect: p.checkRedirect}).Do(req)
	if err != nil {
		return describeNetworkError(ctx, server, timeout, err, secrets...)
	}
	defer resp.Body.Close()
	// The body is read even if it is not needed, because the server would otherwise log a broken pipe.
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBodyBytes))
	defer func() {
		if failure != nil {
			process.RecordReply(ctx, body, secrets...)
		}
	}()
	accepted := p.Status
	if len(accepted) == 0 {
		accepted = []statusRange{defaultStatus}
	}
	switch why := p.want.mismatch(body); {
	case !slices.ContainsFunc(accepted, func(r statusRange) bool { return r[0] <= resp.StatusCode && resp.StatusCode <= r[1] }):
		return fmt.Errorf("%s returned HTTP status %d instead of %s", server, resp.StatusCode,
			strings.ReplaceAll(strings.Trim(fmt.Sprint(accepted), "[]"), " ", " or "))
	case err != nil:
		return describeNetworkError(ctx, server, timeout, err, secrets...)
	case why != "" && len(body) == maxBodyBytes:
		return fmt.Errorf("the first %d MiB of the response of %s %s", maxBodyBytes>>20, server, why)
	case why != "":
		return fmt.Errorf("the response of %s (HTTP status %d) %s", server, resp.StatusCode, why)
	}
	return nil
}

// newRequest returns the request of a probe, and the secrets that it contains.
func (p httpProber) newRequest(ctx context.Context) (req *http.Request, secrets []string, err error) {
	if req, err = http.NewRequestWithContext(ctx, cmp.Or(p.Method, http.MethodGet), p.URL, strings.NewReader(p.Send)); err != nil {
		return nil, nil, err
	}
	req.Header.Set("User-Agent", "picket-check")
	for _, h := range p.Headers {
		if h.File != "" {
			if h.Value, err = secretfile.ReadValue(h.File); err != nil {
				return nil, nil, err
			}
			if !isHeaderValue(h.Value) {
				return nil, nil, fmt.Errorf("%s must contain only the value of the header %s, on one line of at most %d bytes", h.File, h.Name, maxTextBytes)
			}
			secrets = append(secrets, h.Value, h.Value[strings.LastIndexByte(h.Value, ' ')+1:]) // The second omits a scheme such as Bearer.
		}
		if h.Name == "Host" {
			req.Host = h.Value
		} else {
			req.Header.Set(h.Name, h.Value)
		}
	}
	if p.User != "" {
		password, err := secretfile.ReadValue(p.PasswordFile)
		if err != nil {
			return nil, nil, err
		}
		req.SetBasicAuth(p.User, password)
		secrets = append(secrets, password, strings.TrimPrefix(req.Header.Get("Authorization"), "Basic "))
	}
	return req, secrets, nil
}

// newTLSConfig returns the TLS settings for a request whose Host header is host.
func (p httpProber) newTLSConfig(host string) (*tls.Config, error) {
	conf := &tls.Config{ServerName: cmp.Or(p.ServerName, hostOf(host)), InsecureSkipVerify: p.Insecure}
	if p.CAFile != "" {
		pem, err := readPEM(p.CAFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read 'ca_file': %w", err)
		}
		if conf.RootCAs = x509.NewCertPool(); !conf.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s contains no PEM certificate", p.CAFile)
		}
	}
	if p.CertFile != "" {
		certPEM, err := readPEM(p.CertFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read 'cert_file': %w", err)
		}
		keyPEM, err := secretfile.ReadValue(p.KeyFile)
		if err != nil {
			return nil, err
		}
		cert, err := tls.X509KeyPair(certPEM, []byte(keyPEM))
		if err != nil {
			return nil, fmt.Errorf("%s and %s are not a certificate and its key: %w", p.CertFile, p.KeyFile, err)
		}
		conf.Certificates = []tls.Certificate{cert}
	}
	return conf, nil
}

// readPEM reads a file of certificates. It does not block on a named pipe, or read a device without end.
func readPEM(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil || !st.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return io.ReadAll(io.LimitReader(f, maxPEMBytes))
}

// checkRedirect allows only redirects that stay on the machine that is checked. Another machine's response would say
// nothing about this one, and that machine would receive the request's secrets.
func (p httpProber) checkRedirect(next *http.Request, via []*http.Request) error {
	first := via[0]
	switch {
	case !p.Redirects:
		return http.ErrUseLastResponse
	case len(via) > maxRedirects:
		return fmt.Errorf("it redirected the request more than %d times", maxRedirects)
	case via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme != "https":
		return errors.New("it redirected the request from HTTPS to HTTP")
	case next.URL.Hostname() == first.URL.Hostname():
	case !strings.EqualFold(next.URL.Hostname(), hostOf(first.Host)):
		return errors.New("it redirected the request to another host, which a check does not follow")
	default: // The server has named itself by the Host header, but that name may resolve to another machine.
		next.Host, next.Header = next.URL.Host, first.Header.Clone()
		next.URL.Host = redirectAddress(first, next.URL)
	}
	return nil
}

// redirectAddress returns the address at which the machine that received first serves the URL to.
func redirectAddress(first *http.Request, to *url.URL) string {
	if to.Scheme == first.URL.Scheme && strings.EqualFold(to.Host, first.Host) {
		return first.URL.Host
	}
	return net.JoinHostPort(first.URL.Hostname(), cmp.Or(to.Port(), map[string]string{"http": "80", "https": "443"}[to.Scheme]))
}
