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

// maxWait bounds how long a receiver can keep alerts away with one answer.
const maxWait = time.Hour

// post is one request.
type post struct {
	// body is sent as JSON, unless it is a string.
	body   any
	header http.Header
	// ifLost is what the operator has to know where it fails.
	ifLost string
}

// receiver is a webhook with its files read.
type receiver struct {
	format     string
	to         *url.URL
	header     http.Header
	routingKey string
	secrets    []string
}

// webhook posts a letter in the receiver's format.
func (s *Sender) webhook(ctx context.Context, w *state.AlertWebhook, l compose.Notification, link string) (secrets []string, err error) {
	r, err := open(w)
	if err != nil {
		return nil, err
	}
	var posts []post
	switch w.Format {
	case state.HookSlack:
		posts = slack(l, link)
	case state.HookTeams:
		posts = teams(l, link)
	case state.HookPagerDuty:
		posts = pagerDuty(l, link, r.routingKey)
	case state.HookAlertmanager:
		posts = alertmanager(l, link, s.Now())
	case state.HookNtfy:
		posts = ntfy(l, link)
	default:
		posts = []post{{body: hook(l, link), header: http.Header{"Idempotency-Key": {l.ID}}}}
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	for n, p := range posts {
		if f := s.post(ctx, r, p); f != nil {
			f.Maybe, f.remedy = f.Maybe || n > 0, cmp.Or(p.ifLost, f.remedy)
			return r.secrets, f
		}
	}
	return nil, nil
}

// open reads the files of a webhook. Its errors hold nothing of what is in them.
func open(w *state.AlertWebhook) (r receiver, err error) {
	r.format, r.header = w.Format, http.Header{}
	to := w.URL
	if w.URLFile != "" {
		if to, err = call.ReadSecret(w.URLFile); err != nil {
			return r, err
		}
	}
	if r.to, err = url.Parse(strings.TrimSpace(to)); err != nil || r.to.Scheme != "http" && r.to.Scheme != "https" || r.to.Host == "" {
		return r, fmt.Errorf("%s does not contain an HTTP or HTTPS URL: it must be one line, such as https://example.org/hook", cmp.Or(w.URLFile, "url"))
	}
	if w.URLFile != "" || w.HasSecretURL() {
		r.secrets = redact.URLSecretParts(r.to)
		if path := r.to.EscapedPath(); len(r.secrets) == 0 && len(path) > 1 { // a short topic of ntfy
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

// inClear reports whether a secret header would pass a network unencrypted. A login in the address is sent as one.
func (r receiver) inClear() bool {
	return (len(r.header) > 0 || r.to.User != nil) && r.to.Scheme == "http" && !state.IsLoopback(r.to.Hostname())
}

// otherFormat says so where the address plainly asks for another format.
func (r receiver) otherFormat() string {
	seems := state.DetectHookFormat(r.to.Hostname(), r.to.Path)
	if seems == "" || seems == r.format {
		return ""
	}
	return fmt.Sprintf("the URL appears to belong to %s, which accepts only its own format: add 'format: %[1]s' to the webhook", seems)
}

// post makes one request. A redirect is not followed: what goes there was not meant for another address.
func (s *Sender) post(ctx context.Context, r receiver, p post) *Failure {
	text, plain := p.body.(string)
	body, kind := []byte(text), "text/plain; charset=utf-8"
	var err error
	if !plain {
		if body, err = json.Marshal(p.body); err != nil {
			return &Failure{Why: err.Error(), Refused: true}
		}
		kind = "application/json"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.to.String(), bytes.NewReader(body))
	if err != nil {
		return &Failure{Why: "the webhook's URL is not a valid HTTP or HTTPS URL"}
	}
	maps.Copy(req.Header, r.header)
	maps.Copy(req.Header, p.header)
	req.Header.Set("Content-Type", kind)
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
		return &Failure{Why: err.Error(), Maybe: !unsent(err)}
	}
	defer res.Body.Close()
	said, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10)) // the status counts, also where the rest is cut off
	return r.judge(res, string(said), s.Now())
}

// markup is what a proxy's page has besides its words.
var markup = regexp.MustCompile(`(?is)<head\b.*?</head>|<[^>]*>`)

// judge reads an answer; nil: the alert was taken.
func (r receiver) judge(res *http.Response, said string, now time.Time) *Failure {
	code := res.StatusCode
	switch {
	case code/100 == 2 && !(r.format == state.HookTeams && strings.Contains(said, teamsFailed)):
		return nil
	case code/100 == 3:
		to := ""
		if u, err := res.Location(); err == nil { // its path may be a new secret
			to = " at " + u.Scheme + "://" + u.Host
		}
		return &Failure{Why: "the server returned " + res.Status + ", and picket does not follow redirects: configure the new URL" + to}
	}
	f := &Failure{Why: "the server returned " + res.Status, Maybe: code >= 500, Wait: retryAfter(res.Header, now), remedy: r.otherFormat()}
	f.Refused = f.Wait == 0 && !slices.Contains([]int{http.StatusRequestTimeout, http.StatusTooManyRequests,
		http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}, code)
	if strings.HasPrefix(res.Header.Get("Content-Type"), "text/html") {
		said = markup.ReplaceAllString(without(r.secrets, said), " ") // a secret may look like markup
	}
	if f.Wait > 0 {
		f.Why += " and requested a delay of " + f.Wait.String()
	}
	if said = strings.TrimSpace(said); said != "" {
		f.Why += ": " + said
	}
	return f
}

// retryAfter reads Retry-After: seconds or a date. A date counts from the receiver's own clock where it tells that.
func retryAfter(h http.Header, now time.Time) time.Duration {
	value := h.Get("Retry-After")
	if n, err := strconv.ParseUint(value, 10, 31); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(n)*time.Second, maxWait)
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if there, err := http.ParseTime(h.Get("Date")); err == nil {
		now = there
	}
	return min(max(until.Sub(now), 0), maxWait).Round(time.Second)
}
