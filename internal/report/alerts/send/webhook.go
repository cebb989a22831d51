package send

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/secretfile"
)

// maxRetryAfter limits how long a single response from a receiver can delay alerts.
const maxRetryAfter = time.Hour

// request is the body and the additional headers of one HTTP POST to a webhook.
type request struct {
	// body is sent as JSON, unless it is a string.
	body   any
	header http.Header
	// failureNote is added to the error if the request fails, to tell the operator about the consequences.
	failureNote string
}

// receiver is a webhook whose URL, header and key files have been read.
type receiver struct {
	format     string
	url        *url.URL
	header     http.Header
	routingKey string
	// the strings to redact from errors
	secrets []string
}

// sendWebhook posts a notification in the webhook's format. It returns the secrets that must be redacted from
// err.
func (s *Sender) sendWebhook(ctx context.Context, w *state.AlertWebhook, l compose.Notification, link string) (secrets []string, err error) {
	r, err := loadWebhookReceiver(w)
	if err != nil {
		return nil, err
	}
	var requests []request
	switch w.Format {
	case state.HookSlack:
		requests = slackRequests(l, link)
	case state.HookTeams:
		requests = teamsRequests(l, link)
	case state.HookPagerDuty:
		requests = pagerDutyRequests(l, link, r.routingKey)
	case state.HookAlertmanager:
		requests = alertmanagerRequests(l, link, s.Now())
	case state.HookNtfy:
		requests = ntfyRequests(l, link)
	default:
		requests = []request{{body: newHook(l, link), header: http.Header{"Idempotency-Key": {l.ID}}}}
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	for n, p := range requests {
		if f := s.post(ctx, r, p); f != nil {
			f.Maybe, f.remedy = f.Maybe || n > 0, cmp.Or(p.failureNote, f.remedy)
			return r.secrets, f
		}
	}
	return nil, nil
}

// loadWebhookReceiver reads the files of a webhook. Its errors contain nothing of their contents.
func loadWebhookReceiver(w *state.AlertWebhook) (r receiver, err error) {
	r.format, r.header = w.Format, http.Header{}
	rawURL := w.URL
	if w.URLFile != "" {
		if rawURL, err = secretfile.ReadLine(w.URLFile); err != nil {
			return r, err
		}
	}
	if r.url, err = url.Parse(strings.TrimSpace(rawURL)); err != nil || r.url.Scheme != "http" && r.url.Scheme != "https" || r.url.Host == "" {
		return r, fmt.Errorf("%s does not contain an HTTP or HTTPS URL: it must be one line, such as https://example.org/hook", cmp.Or(w.URLFile, "url"))
	}
	if w.URLFile != "" || w.HasSecretURL() {
		r.secrets = redact.URLSecretParts(r.url)
		if path := r.url.EscapedPath(); len(r.secrets) == 0 && len(path) > 1 { // The secret may be a short ntfy topic.
			r.secrets = []string{path[1:]}
		}
	}
	if w.HeaderFile != "" {
		line, err := secretfile.ReadLine(w.HeaderFile)
		if err != nil {
			return r, err
		}
		name, value, ok := strings.Cut(line, ":")
		if value = strings.TrimSpace(value); !ok || value == "" || strings.ContainsAny(name, " \t") {
			return r, fmt.Errorf("%s does not contain an HTTP header: it must be one line, such as 'Authorization: Bearer ...'", w.HeaderFile)
		}
		r.secrets = append(r.secrets, value, value[strings.LastIndexByte(value, ' ')+1:])
		if login, ok := strings.CutPrefix(value, "Basic "); ok {
			plain, _ := base64.StdEncoding.DecodeString(login) // A value that is not base64 can only be echoed as it is.
			_, password, _ := strings.Cut(string(plain), ":")
			r.secrets = append(r.secrets, password)
		}
		r.header.Set(name, value)
	}
	if w.RoutingKeyFile != "" {
		if r.routingKey, err = readRoutingKey(w.RoutingKeyFile); err != nil {
			return r, err
		}
		r.secrets = append(r.secrets, r.routingKey)
	}
	return r, nil
}

// sendsSecretInPlaintext reports whether a secret header would cross the network unencrypted. Credentials in
// the URL count, because they are sent as a header.
func (r receiver) sendsSecretInPlaintext() bool {
	return (len(r.header) > 0 || r.url.User != nil || r.format == state.HookPagerDuty) && r.url.Scheme == "http" && !state.IsLoopback(r.url.Hostname())
}

// formatMismatchHint returns advice if the URL evidently belongs to a service that needs a different format,
// and "" otherwise.
func (r receiver) formatMismatchHint() string {
	detected := state.DetectHookFormat(r.url.Hostname(), r.url.Path)
	if detected == "" || detected == r.format {
		return ""
	}
	return fmt.Sprintf("the URL appears to belong to %s, which accepts only its own format: add 'format: %[1]s' to the webhook", detected)
}

// post performs one request. It does not follow redirects, because the content was not meant for another URL.
func (s *Sender) post(ctx context.Context, r receiver, p request) *Failure {
	text, plain := p.body.(string)
	body, contentType := []byte(text), "text/plain; charset=utf-8"
	var err error
	if !plain {
		if body, err = json.Marshal(p.body); err != nil {
			return &Failure{Why: err.Error(), Refused: true}
		}
		contentType = "application/json"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url.String(), bytes.NewReader(body))
	if err != nil {
		return &Failure{Why: "the webhook's URL is not a valid HTTP or HTTPS URL"}
	}
	maps.Copy(req.Header, r.header)
	maps.Copy(req.Header, p.header)
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("User-Agent", "picket")
	c := http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     s.Transport,
	}
	if c.Transport == nil {
		c.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10}
		defer c.CloseIdleConnections() // net/http would otherwise continue a TLS handshake that hangs, without any limit.
	}
	res, err := c.Do(req)
	if err != nil {
		var u *url.Error // Unwrap this error, because it includes the URL, which may be secret.
		if errors.As(err, &u) {
			err = u.Err
		}
		// net/http quotes a Location header that it cannot parse, which may be secret too.
		if before, _, cut := strings.Cut(err.Error(), " Location header "); cut {
			return &Failure{Why: before + " the URL of a redirect, and picket does not follow redirects"}
		}
		// A server that did not respond in time may still have read the whole request.
		return &Failure{Why: err.Error(), Maybe: !isConnectError(err)}
	}
	defer res.Body.Close()
	respBody, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10)) // The status code counts even if the body is cut off.
	return r.checkResponse(res, string(respBody), s.Now())
}

// isConnectError reports whether err occurred before a connection was established, so that nothing was sent.
func isConnectError(err error) bool {
	var op *net.OpError
	var dns *net.DNSError
	return errors.As(err, &dns) || errors.As(err, &op) && op.Op == "dial"
}

// htmlMarkupPattern matches the parts of an HTML page, such as a proxy's error page, that are not visible text.
var htmlMarkupPattern = lazyregexp.New(`(?is)<head\b.*?</head>|<[^>]*>`)

// checkResponse returns nil if the response shows that the receiver accepted the alert, and otherwise the
// failure.
func (r receiver) checkResponse(res *http.Response, body string, now time.Time) *Failure {
	code := res.StatusCode
	switch {
	case code/100 == 2 && !(r.format == state.HookTeams && strings.Contains(body, teamsErrorMarker)):
		return nil
	case code/100 == 3:
		to := ""
		if u, err := res.Location(); err == nil { // Omit the path, which may be a new secret.
			to = " at " + u.Scheme + "://" + u.Host
		}
		return &Failure{Why: "the server returned " + res.Status + ", and picket does not follow redirects: configure the new URL" + to}
	}
	f := &Failure{Why: "the server returned " + res.Status, Maybe: code >= 500, Unavailable: code == http.StatusServiceUnavailable,
		Wait: parseRetryAfter(res.Header, now), remedy: r.formatMismatchHint()}
	f.Refused = f.Wait == 0 && !slices.Contains([]int{http.StatusRequestTimeout, http.StatusTooManyRequests,
		http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}, code)
	if strings.HasPrefix(res.Header.Get("Content-Type"), "text/html") {
		// Redact first, because a secret may look like markup.
		body = htmlMarkupPattern.ReplaceAllString(redactSecrets(r.secrets, body), " ")
	}
	if f.Wait > 0 {
		f.Why += " and requested a delay of " + f.Wait.String()
	}
	if body = strings.TrimSpace(body); body != "" {
		f.Why += ": " + body
	}
	return f
}

// parseRetryAfter returns the delay that the Retry-After header requests, at most maxRetryAfter. The header
// holds seconds or a date. A date is compared with the receiver's own clock if the response has a Date header.
func parseRetryAfter(h http.Header, now time.Time) time.Duration {
	value := h.Get("Retry-After")
	if n, err := strconv.ParseUint(value, 10, 31); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(n)*time.Second, maxRetryAfter)
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if serverTime, err := http.ParseTime(h.Get("Date")); err == nil {
		now = serverTime
	}
	return min(max(until.Sub(now), 0), maxRetryAfter).Round(time.Second)
}
