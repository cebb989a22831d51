package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"

	"github.com/picket-ha/picket/consensus/vote/internal/kit"
	"github.com/picket-ha/picket/internal/bounded"
)

// rateLimitPause is the delay before a retry after status 429. Cloudflare R2 allows one write per second to an
// object.
const rateLimitPause = 1050 * time.Millisecond

// connectTimeout limits an attempt to connect. Such an attempt outlives its request and counts toward MaxConnsPerHost,
// so the attempts from a network outage would otherwise delay requests after it has ended. Tests change it.
var connectTimeout = 10 * time.Second

// client sends signed requests for the objects of one cluster.
type client struct {
	address Address
	baseURL string // URL to which object names are appended
	// transport is used directly, because an http.Client would follow redirects to arbitrary hosts.
	transport *http.Transport
	caPEM     []byte        // CA certificates that transport trusts
	clockSkew time.Duration // server time minus local time
}

// response is a server's response. Code and Region are decoded from the XML body of an error, and a region
// header overrides Region.
type response struct {
	status       int
	body         string
	Code, Region string
}

func (c *client) credentialsFile() string {
	return cmp.Or(c.address.options.Get("credentials"), kit.DefaultCredentialsFile)
}

// loadCredentials reads the access key from the credentials file.
func (c *client) loadCredentials() (key credentials.Credentials, err error) {
	const lines = "aws_access_key_id=KEY and aws_secret_access_key=SECRET"
	file, err := kit.ReadCredentials(c.credentialsFile(), lines)
	if err != nil {
		return key, err
	}
	key.AccessKeyID = file.Get("aws_access_key_id", "access_key_id", "access_key")
	key.SecretAccessKey = file.Get("aws_secret_access_key", "secret_access_key", "secret_key")
	key.SessionToken = file.Get("aws_session_token")
	if key.AccessKeyID == "" || key.SecretAccessKey == "" {
		return key, fmt.Errorf("%s does not contain an access key and its secret: add the lines %s", c.credentialsFile(), lines)
	}
	return key, nil
}

// ensureTransport creates the transport, and replaces it when the CA file has changed.
func (c *client) ensureTransport() (err error) {
	var ca []byte
	file := c.address.options.Get("ca")
	if file != "" {
		if ca, err = os.ReadFile(file); err != nil {
			return fmt.Errorf("%w: put the server's CA certificate in that file on each node", err)
		}
	}
	if c.transport != nil && bytes.Equal(ca, c.caPEM) {
		return nil
	}
	config := &tls.Config{}
	if file != "" {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(bytes.TrimPrefix(ca, []byte("\ufeff"))) {
			return fmt.Errorf("%s contains no certificate: put the server's CA certificate in it, in PEM format", file)
		}
	}
	c.Close()
	// Periodic reads of the vote keep one connection open, so that a claim needs neither a DNS lookup nor a
	// handshake.
	c.caPEM, c.transport = ca, &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: 10 * time.Second,
		IdleConnTimeout:     30 * time.Second,
		MaxConnsPerHost:     2 * raceProbeCount,
	}
	return nil
}

func (c *client) Close() {
	if c.transport != nil {
		go c.transport.CloseIdleConnections() // Sending the TLS close alert can block.
	}
}

// sendWithRetry sends a request up to five times, for as long as the response indicates a transient failure or
// the estimate of the clock skew has changed after a failure. If ifAbsent is true, a PUT does not replace an
// existing object.
func (c *client) sendWithRetry(ctx context.Context, method, name, body string, ifAbsent bool) (a response, err error) {
	for try := range 5 {
		skew := c.clockSkew
		if a, err = c.sendOnce(ctx, method, name, body, ifAbsent); err != nil {
			return a, err
		}
		// AWS returns 409 if a conditional write collides with another write.
		retry := a.status == http.StatusConflict || a.status == http.StatusInternalServerError || a.status == http.StatusServiceUnavailable
		pause := time.Duration(try) * 25 * time.Millisecond
		if a.status == http.StatusTooManyRequests {
			retry, pause = true, rateLimitPause
		}
		if !retry && (a.status < 400 || skew == c.clockSkew) {
			break
		}
		if !bounded.Sleep(ctx, pause) {
			return a, nil
		}
	}
	return a, nil
}

// sendOnce signs and sends a single request, and updates the estimate of the clock skew from the response.
func (c *client) sendOnce(ctx context.Context, method, name, body string, ifAbsent bool) (a response, err error) {
	key, err := c.loadCredentials()
	if err != nil {
		return a, err
	}
	if err := c.ensureTransport(); err != nil {
		return a, err
	}
	req, err := http.NewRequestWithContext(ctx, method, c.baseURL+name, strings.NewReader(body))
	if err != nil {
		return a, err
	}
	req.Header.Set("Cache-Control", "no-cache, no-store")
	// A nil header is not sent, but lets net/http retry the request if its connection was closed.
	req.Header["Idempotency-Key"] = nil
	if ifAbsent {
		req.Header.Set("If-None-Match", "*")
	}
	if method == http.MethodPut {
		// A bucket with Object Lock and a default retention period rejects a PUT without a checksum.
		sum := md5.Sum([]byte(body))
		req.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	hash := sha256.Sum256([]byte(body))
	in := sigv4.SignRequestInput{
		Request:     req,
		PayloadHash: hash[:],
		Credentials: key,
		Service:     "s3",
		Region:      c.address.region,
		Time:        time.Now().Add(c.clockSkew),
	}
	forS3 := func(o *v4.SignerOptions) { o.DisableDoublePathEscape, o.AddPayloadHashHeader = true, true }
	if err := sigv4.New(forS3).SignRequest(&in); err != nil {
		return a, err
	}
	resp, err := c.transport.RoundTrip(req)
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return a, fmt.Errorf("%w: check this node's clock, use a host name that is in the certificate, or specify the CA with ?ca=FILE", err)
	} else if err != nil {
		return a, fmt.Errorf("%w: check that the server is running and reachable from this node", err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, 16<<10))
	if err != nil {
		return a, fmt.Errorf("the response was interrupted (%w): check the server and the network path to it", err)
	}
	if age := resp.Header.Get("Age"); age != "" && age != "0" {
		return a, errors.New("a cache responded instead of the server: use the address of the server itself")
	}
	// A signature is valid only within 15 minutes of the server's time.
	if date, err := http.ParseTime(resp.Header.Get("Date")); err == nil && (time.Until(date)-c.clockSkew).Abs() > time.Minute {
		c.clockSkew = time.Until(date)
	}
	if resp.StatusCode >= 300 {
		_ = xml.Unmarshal(raw, &a) // A body that is not an S3 error leaves Code empty.
	}
	a.status, a.body, a.Region = resp.StatusCode, string(raw), cmp.Or(resp.Header.Get("X-Amz-Bucket-Region"), a.Region)
	return a, nil
}

// responseError returns the error for an unexpected response, with advice. It omits the server's message, which
// may contain the access key.
func (c *client) responseError(method string, a response) error {
	remedy := "check that the address belongs to an S3 server, and read the server's log"
	switch {
	case a.Region != "" && a.Region != c.address.region && regionPattern.MatchString(a.Region):
		remedy = fmt.Sprintf("the bucket is in another region: write ?region=%.40s", a.Region)
	case a.Code == "NoSuchBucket":
		remedy = "create the bucket, or specify an existing one"
	case a.Code == "InvalidAccessKeyId", a.Code == "SignatureDoesNotMatch", a.Code == "ExpiredToken", a.Code == "InvalidToken":
		remedy = "put a valid access key and its secret in " + c.credentialsFile()
	case a.Code == "RequestTimeTooSkewed":
		remedy = "synchronize the clocks of this node and the server"
	case a.status == http.StatusForbidden:
		remedy = "grant the access key in " + c.credentialsFile() + " the permissions s3:GetObject, s3:PutObject, " +
			"s3:DeleteObject and s3:ListBucket on the bucket"
	case a.status == http.StatusTooManyRequests:
		remedy = "the server's rate limit is exceeded: raise it, or use a bucket that has less traffic"
	case a.status == http.StatusNotImplemented:
		remedy = noConditionalPutAdvice
	case a.status == http.StatusInsufficientStorage, strings.Contains(a.Code, "Quota"):
		remedy = "free up space in the bucket"
	}
	return fmt.Errorf("the %s request failed with status %d %.40q: %s", method, a.status, cmp.Or(a.Code, http.StatusText(a.status)), remedy)
}
