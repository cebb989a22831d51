package config

import (
	"net/url"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

const (
	webhookExample        = "a URL such as https://example.org/hook, or {url: ..., header_file: /etc/picket/hook}"
	routingKeyFileExample = "/etc/picket/pagerduty.key"
	urlFileAdvice         = "store the whole URL in a file on every node with mode 0600, and write 'webhook: {url_file: /etc/picket/hook.url}'"
)

// alertSecretPattern matches the secrets in alert settings that secretParamPattern cannot recognize by name:
// PagerDuty's routing key, and a login token in the fragment of the web UI link.
var alertSecretPattern = lazyregexp.New(`(?i)((?:routing|integration)_key["']?\s*:\s*).*|(link["']?\s*:\s*\S+#).*`)

var (
	// webhookURLPattern captures the host of a URL and the path or query after it. It does not require a
	// scheme, which may have been mistyped.
	webhookURLPattern = lazyregexp.New(`([\w-]+(?:\.[\w-]+)+(?::\d+)?/?)([/?][^\s"',}\]]+)`)
	chatFormatPattern = lazyregexp.New(`(?i)format\W+(slack|teams|ntfy)`)
)

// redactSecretURLs replaces the path and query of each secret URL in line with asterisks. The length is
// preserved so that the rest of the line keeps its columns.
func redactSecretURLs(line string) string {
	return webhookURLPattern.ReplaceAllStringFunc(line, func(s string) string {
		if !state.IsSecretURL("https://"+s) && !chatFormatPattern.MatchString(line) {
			return s
		}
		at := strings.IndexAny(s, "/?") + 1
		return s[:at] + strings.Repeat("*", len(s)-at)
	})
}

// webhookURLExamples holds an example URL for each format whose URL the user must compose, rather than copy
// from the receiving service.
var webhookURLExamples = map[string]string{
	state.HookPagerDuty:    "https://events.pagerduty.com/v2/enqueue",
	state.HookAlertmanager: "http://alertmanager.example.org:9093/api/v2/alerts",
	state.HookNtfy:         "https://ntfy.example.org/TOPIC",
}

// readWebhookTarget reads the value of "webhook", which is a URL or a mapping. It returns one target, or nil on
// error.
func (r *clusterReader) readWebhookTarget(f field) []state.AlertTarget {
	reader := webhookReader{clusterReader: r}
	var fields []field
	address, errsBefore := f, len(r.errs)+r.omittedErrs
	if _, text := scalarText(f.val); text {
		reader.URL = r.readWebhookURL(f, "webhook", webhookExample)
	} else {
		for _, k := range r.readMapping(f.val, "webhook", webhookExample) {
			switch name := strings.ToLower(k.name); {
			case slices.Contains([]string{"token", "secret", "password", "header", "headers", "authorization"}, name):
				r.failInlineSecret(k, "header_file", "/etc/picket/hook.secret")
			case name == "routing_key" || name == "integration_key":
				r.failInlineSecret(k, "routing_key_file", routingKeyFileExample)
			case r.checkKey(k, "webhook", keySet{known: webhookKeys.Names()}):
				fields = append(fields, k)
			}
		}
	}
	readKeys(r.document, webhookKeys, "", fields, &reader)
	w := reader.AlertWebhook
	if url, ok := fieldsByName(fields)["url"]; ok {
		address = url
	}
	switch example := webhookURLExamples[w.Format]; {
	case len(r.errs)+r.omittedErrs > errsBefore:
	case w.URL+w.URLFile == "" && example != "":
		r.fail(f.key, "add a URL such as 'url: "+example+"'", "webhook needs 'url' or 'url_file'")
	case (w.URL == "") == (w.URLFile == ""):
		r.fail(f.key, "set exactly one of them", "webhook needs 'url' or 'url_file'")
	case w.Format == state.HookPagerDuty && w.RoutingKeyFile == "":
		r.fail(f.key, "write 'routing_key_file: "+routingKeyFileExample+"', "+storeSecretAdvice, "the format pagerduty requires the integration key of a service")
	case w.Format != state.HookPagerDuty && w.RoutingKeyFile != "":
		r.fail(f.key, "write 'format: pagerduty', or delete that key", "'routing_key_file' applies only to the format pagerduty")
	default:
		r.checkURLMatchesFormat(address, w)
		r.checkWebhookSecrets(address, w)
		name := w.URL + w.URLFile
		// Only the format shows that this URL is secret. The ID omits the format, so it could not be redacted
		// later.
		if w.HasSecretURL() && !state.IsSecretURL(w.URL) {
			name = state.RedactURL(w.URL)
		}
		// All PagerDuty services share one URL, so the ID includes the routing key file.
		return []state.AlertTarget{{ID: strings.TrimSpace("webhook:" + name + " " + w.RoutingKeyFile), Webhook: &w}}
	}
	return nil
}

// readWebhookFormat reads the format of a webhook. It returns "" for picket's own format, which is also the
// default.
func (r *clusterReader) readWebhookFormat(f field) string {
	all := strings.Join(state.HookFormats, ", ") + " or picket"
	s, ok := r.readText(f, "format", all)
	switch {
	case !ok || s == "picket":
	case slices.Contains(state.HookFormats, s):
		return s
	default:
		r.failMisspelled(f.valueOrKey(), s, state.HookFormats, "write "+all, "unknown webhook format '%s'", clip(s))
	}
	return ""
}

// checkURLMatchesFormat checks a webhook's URL against its format. A mismatch that an older version of picket
// accepted is only a warning, because the active configuration may contain it.
func (r *clusterReader) checkURLMatchesFormat(f field, w state.AlertWebhook) {
	u, err := url.Parse(w.URL)
	if err != nil || w.URL == "" {
		return
	}
	path := strings.TrimSuffix(u.Path, "/")
	if example := webhookURLExamples[w.Format]; example != "" && path == "" ||
		w.Format == state.HookAlertmanager && !strings.HasSuffix(path, "/api/v2/alerts") {
		r.fail(f.valueOrKey(), "write a URL such as "+example, "%s does not accept alerts at this URL", w.Format)
		return
	}
	detected := state.DetectHookFormat(u.Hostname(), u.Path)
	if detected != "" && detected != w.Format {
		r.warn(f.valueOrKey(), "write 'webhook: {url: ..., format: "+detected+"}'", "this looks like a URL of %s, which accepts only its own format", detected)
	}
}

// checkWebhookSecrets checks a webhook URL that is written in the file. It refuses a URL that is itself a secret,
// and a secret header or routing key that would be sent unencrypted.
func (r *clusterReader) checkWebhookSecrets(f field, w state.AlertWebhook) {
	u := parseHTTPURL(w.URL)
	if u == nil {
		return
	}
	// An ntfy topic that requires a token is closed to others, so its URL is not a secret.
	if w.HasSecretURL() && (w.Format != state.HookNtfy || w.HeaderFile == "") {
		line, col := positionOf(f.valueOrKey())
		r.refuseSecret(line, col, urlFileAdvice, "everyone who can see the cluster configuration can post to this URL")
	}
	switch {
	case u.Scheme == "https" || state.IsLoopback(u.Hostname()):
	case w.HeaderFile != "":
		r.unsafe(f.valueOrKey(), state.PlaintextHeaderRemedy, "the secret header would be sent to %s unencrypted", clip(u.Hostname()))
	case w.RoutingKeyFile != "":
		r.unsafe(f.valueOrKey(), state.PlaintextHeaderRemedy, "the routing key would be sent to %s unencrypted", clip(u.Hostname()))
	}
}

// readWebhookURL reads an HTTP or HTTPS URL and rejects one that contains credentials. It returns "" on error.
func (r *clusterReader) readWebhookURL(f field, subject, example string) string {
	s, ok := r.readText(f, subject, example)
	u := parseHTTPURL(s)
	switch {
	case !ok:
	case u == nil && len(s) > maxURLLength:
		r.fail(f.valueOrKey(), urlFileAdvice, "the webhook URL is longer than %d characters", maxURLLength)
	case u == nil:
		r.fail(f.valueOrKey(), "write a URL such as https://example.org/hook", "the webhook address is not an HTTP or HTTPS URL")
	case u.User != nil:
		r.fail(f.valueOrKey(), urlFileAdvice, "the webhook URL contains a password")
	case findSecretQueryParam(u) != "":
		r.fail(f.valueOrKey(), urlFileAdvice, "the webhook URL contains a secret: '%s'", clip(findSecretQueryParam(u)))
	default:
		return s
	}
	return ""
}

// readAlertLink reads the URL of the web UI that alerts link to. Every recipient sees the link, so it must not
// contain credentials.
func (r *clusterReader) readAlertLink(f field) string {
	const example = "https://192.168.60.11:6942/"
	s, ok := r.readText(f, "link", example)
	switch u := parseHTTPURL(s); {
	case !ok:
	case u == nil || strings.ContainsAny(s, ` <>|"`):
		r.fail(f.valueOrKey(), "write a URL such as "+example, "link is not an HTTP or HTTPS URL")
	case u.User != nil || u.Fragment != "" || findSecretQueryParam(u) != "":
		r.fail(f.valueOrKey(), "write the URL without credentials, such as "+example, "link contains credentials, which every alert would disclose")
	default:
		return s
	}
	return ""
}

// maxURLLength is the maximum length of a URL in the cluster configuration, in bytes.
const maxURLLength = 400

// parseHTTPURL parses s. It returns nil unless s is a printable HTTP or HTTPS URL with a host, no longer than
// maxURLLength.
func parseHTTPURL(s string) *url.URL {
	u, err := url.Parse(s)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || len(s) > maxURLLength || printable(s) != s {
		return nil
	}
	return u
}

// findSecretQueryParam returns a query parameter of u whose name suggests a secret, or "" if there is none.
func findSecretQueryParam(u *url.URL) string {
	for name := range u.Query() {
		if isSecretName(name) {
			return name
		}
	}
	return ""
}
