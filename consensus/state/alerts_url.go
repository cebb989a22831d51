package state

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// DetectHookFormat is the format that an address plainly asks for, by its host and path; "" where it does not tell.
func DetectHookFormat(host, path string) string {
	host = "." + strings.ToLower(host)
	under := func(domain string) bool { return strings.HasSuffix(host, "."+domain) }
	switch {
	case under("hooks.slack.com") && strings.HasPrefix(path, "/services/"):
		return HookSlack
	case under("webhook.office.com"), (under("logic.azure.com") || under("api.powerplatform.com")) && strings.Contains(path, "/workflows/"):
		return HookTeams
	case under("pagerduty.com") && strings.HasSuffix(path, "/v2/enqueue"):
		return HookPagerDuty
	case strings.HasSuffix(path, "/api/v2/alerts"):
		return HookAlertmanager
	case strings.HasPrefix(host, ".ntfy."):
		return HookNtfy
	}
	return ""
}

// redactedPath stands for the path and the query of a secret address.
const redactedPath = "/***"

var (
	// urlParts are the scheme with the authority, the host, and the rest.
	urlParts = regexp.MustCompile(`(?i)^(https?://(?:[^/?#]*@)?([^/?#:]*)[^/?#]*)(.*)$`)
	// secretHosts let everybody post who knows the path.
	secretHosts = regexp.MustCompile(`(?i)(^|\.)(hooks\.slack\.com|discord(app)?\.com|api\.telegram\.org|chat\.googleapis\.com|` +
		`hooks\.zapier\.com|maker\.ifttt\.com|hc-ping\.com)$`)
	// secretParts are a parameter that is named like a key, and a UUID.
	secretParts = regexp.MustCompile(`(?i)[?&][\w-]*(key|token|secret|sig|signature|auth|code)=|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	longToken   = regexp.MustCompile(`[A-Za-z0-9]{16,}`)
	// webhookTargetID is the id of a webhook, alone or in a sentence.
	webhookTargetID = regexp.MustCompile(`webhook:(?i:https?)://\S*[^\s:,;)]`)
)

// IsSecretURL reports whether the path or the query of an address seems to be what lets somebody post to it: by its
// receiver, by the name of a parameter, or by a word that nobody would choose.
func IsSecretURL(address string) bool {
	m := urlParts.FindStringSubmatch(address)
	if m == nil || strings.Trim(m[3], "/") == "" || strings.HasPrefix(m[3], redactedPath) {
		return false
	}
	host, rest := m[2], m[3]
	random := func(report string) bool {
		return strings.ContainsAny(report, "0123456789") || report != strings.ToLower(report)
	}
	return secretHosts.MatchString(host) || urlIsCredential(DetectHookFormat(host, rest)) || secretParts.MatchString(rest) ||
		slices.ContainsFunc(longToken.FindAllString(rest, -1), random)
}

// urlIsCredential reports whether receivers of a format take a message from everybody who knows the address.
func urlIsCredential(format string) bool {
	return format == HookSlack || format == HookTeams || format == HookNtfy
}

// HasSecretURL reports whether the address that stands in the cluster file is a secret.
func (w *AlertWebhook) HasSecretURL() bool {
	return w.URL != "" && (urlIsCredential(w.Format) || IsSecretURL(w.URL))
}

// RedactURL is an address without its path and query. Some digits of a hash tell two of one host apart.
func RedactURL(address string) string {
	m := urlParts.FindStringSubmatch(address)
	if m == nil {
		return redactedPath
	}
	sum := sha256.Sum256([]byte(address))
	return fmt.Sprintf("%s%s%x", m[1], redactedPath, sum[:3])
}

// RedactTargets hides the secret addresses in the id of a target, or in a text that names some. The log has such ids
// whole, and all nodes must go on finding the same target by them.
func RedactTargets(text string) string {
	return webhookTargetID.ReplaceAllStringFunc(text, func(id string) string {
		if address := strings.TrimPrefix(id, "webhook:"); IsSecretURL(address) {
			return "webhook:" + RedactURL(address)
		}
		return id
	})
}

// IsLoopback reports whether a host is this machine, so that nothing that is sent there passes a network.
func IsLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}

// PlaintextHeaderWarning is what a node says of a webhook with a secret header and an address of plain http. Only the node can
// read an address that is in a file.
const PlaintextHeaderWarning = "its secret header is sent over unencrypted HTTP, where others can read it: " + PlaintextHeaderRemedy

// PlaintextHeaderRemedy is the remedy for that.
const PlaintextHeaderRemedy = "use an https address, or the address of a proxy on localhost"
