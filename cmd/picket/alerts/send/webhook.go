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
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/consensus/redact"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/call"
)

// maxRetryAfter bounds how long a receiver can keep alerts away with one answer.
const maxRetryAfter = time.Hour

// request is one request.
type request struct {
	// body is sent as JSON, unless it is a string.
	body   any
	header http.Header
	// failureNote is what the operator has to know where it fails.
	failureNote string
}

// receiver is a webhook with its files read.
type receiver struct {
	format     string
	url        *url.URL
	header     http.Header
	routingKey string
	secrets    []string
}

// sendWebhook posts a letter in the receiver's format.
func (s *Sender) sendWebhook(ctx context.Context, w *state.AlertWebhook, l compose.Notification, link string) (secrets []string, err error) {
	r, err := loadReceiver(w)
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

// loadReceiver reads the files of a webhook. Its errors hold nothing of what is in them.
func loadReceiver(w *state.AlertWebhook) (r receiver, err error) {
	r.format, r.header = w.Format, http.Header{}
	rawURL := w.URL
	if w.URLFile != "" {
		if rawURL, err = call.ReadSecret(w.URLFile); err != nil {
			return r, err
		}
	}
	if r.url, err = url.Parse(strings.TrimSpace(rawURL)); err != nil || r.url.Scheme != "http" && r.url.Scheme != "https" || r.url.Host == "" {
		return r, fmt.Errorf("%s does not contain an HTTP or HTTPS URL: it must be one line, such as https://example.org/hook", cmp.Or(w.URLFile, "url"))
	}
	if w.URLFile != "" || w.HasSecretURL() {
		r.secrets = redact.URLSecretParts(r.url)
		if path := r.url.EscapedPath(); len(r.secrets) == 0 && len(path) > 1 { // a short topic of ntfy
			r.secrets = []string{path[1:]}
		}
	}
	if w.HeaderFile != "" {
		line, err := call.ReadSecret(w.HeaderFile)
		if err != nil {
			return r, err
		}
		name, value, ok := strings.Cut(line, ":")
		if value = strings.TrimSpace(value); !ok || value == "" || strings.ContainsAny(name, " \t") {
			return r, fmt.Errorf("%s does not contain an HTTP header: it must be one line, such as 'Authorization: Bearer ...'", w.HeaderFile)
		}
		r.secrets = append(r.secrets, value, value[strings.LastIndexByte(value, ' ')+1:])
		if login, ok := strings.CutPrefix(value, "Basic "); ok {
			plain, _ := base64.StdEncoding.DecodeString(login) // what is no base64 is repeated as it is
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

// sendsSecretInPlaintext reports whether a secret header would pass a network unencrypted. A login in the address is sent as one.
func (r receiver) sendsSecretInPlaintext() bool {
	return (len(r.header) > 0 || r.url.User != nil) && r.url.Scheme == "http" && !state.IsLoopback(r.url.Hostname())
}

// formatMismatchHint says so where the address plainly asks for another format.
func (r receiver) formatMismatchHint() string {
	detected := state.DetectHookFormat(r.url.Hostname(), r.url.Path)
	if detected == "" || detected == r.format {
		return ""
	}
	return fmt.Sprintf("the URL appears to belong to %s, which accepts only its own format: add 'format: %[1]s' to the webhook", detected)
}

// post makes one request. A redirect is not followed: what goes there was not meant for another address.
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
	}
	res, err := c.Do(req)
	if err != nil {
		var u *url.Error // it names the address, which may be a secret
		if errors.As(err, &u) {
			err = u.Err
		}
		if before, _, cut := strings.Cut(err.Error(), " Location header "); cut { // net/http quotes one that it cannot read
			return &Failure{Why: before + " the URL of a redirect, and picket does not follow redirects"}
		}
		// Whoever did not answer in time may have read it all.
		return &Failure{Why: err.Error(), Maybe: !isConnectError(err)}
	}
	defer res.Body.Close()
	respBody, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10)) // the status counts, also where the rest is cut off
	return r.checkResponse(res, string(respBody), s.Now())
}

// htmlMarkupPattern is what a proxy's page has besides its words.
var htmlMarkupPattern = regexp.MustCompile(`(?is)<head\b.*?</head>|<[^>]*>`)

// checkResponse reads an answer; nil: the alert was taken.
func (r receiver) checkResponse(res *http.Response, body string, now time.Time) *Failure {
	code := res.StatusCode
	switch {
	case code/100 == 2 && !(r.format == state.HookTeams && strings.Contains(body, teamsErrorMarker)):
		return nil
	case code/100 == 3:
		to := ""
		if u, err := res.Location(); err == nil { // its path may be a new secret
			to = " at " + u.Scheme + "://" + u.Host
		}
		return &Failure{Why: "the server returned " + res.Status + ", and picket does not follow redirects: configure the new URL" + to}
	}
	f := &Failure{Why: "the server returned " + res.Status, Maybe: code >= 500, Wait: parseRetryAfter(res.Header, now), remedy: r.formatMismatchHint()}
	f.Refused = f.Wait == 0 && !slices.Contains([]int{http.StatusRequestTimeout, http.StatusTooManyRequests,
		http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}, code)
	if strings.HasPrefix(res.Header.Get("Content-Type"), "text/html") {
		body = htmlMarkupPattern.ReplaceAllString(redactSecrets(r.secrets, body), " ") // a secret may look like markup
	}
	if f.Wait > 0 {
		f.Why += " and requested a delay of " + f.Wait.String()
	}
	if body = strings.TrimSpace(body); body != "" {
		f.Why += ": " + body
	}
	return f
}

// parseRetryAfter reads Retry-After: seconds or a date. A date counts from the receiver's own clock where it tells that.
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
