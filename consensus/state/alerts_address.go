package state

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// HookFormatAt is the format that an address plainly asks for, by its host and path; "" where it does not tell.
func HookFormatAt(host, path string) string {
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

// hidden stands for the path and the query of a secret address.
const hidden = "/***"

var (
	// addressParts are the scheme with the authority, the host, and the rest.
	addressParts = regexp.MustCompile(`(?i)^(https?://(?:[^/?#]*@)?([^/?#:]*)[^/?#]*)(.*)$`)
	// secretHosts let everybody post who knows the path.
	secretHosts = regexp.MustCompile(`(?i)(^|\.)(hooks\.slack\.com|discord(app)?\.com|api\.telegram\.org|chat\.googleapis\.com|` +
		`hooks\.zapier\.com|maker\.ifttt\.com|hc-ping\.com)$`)
	// secretParts are a parameter that is named like a key, and a UUID.
	secretParts = regexp.MustCompile(`(?i)[?&][\w-]*(key|token|secret|sig|signature|auth|code)=|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	longWord    = regexp.MustCompile(`[A-Za-z0-9]{16,}`)
	// namedTarget is the id of a webhook, alone or in a sentence.
	namedTarget = regexp.MustCompile(`webhook:(?i:https?)://\S*[^\s:,;)]`)
)

// SecretAddress reports whether the path or the query of an address seems to be what lets somebody post to it: by its
// receiver, by the name of a parameter, or by a word that nobody would choose.
func SecretAddress(address string) bool {
	m := addressParts.FindStringSubmatch(address)
	if m == nil || strings.Trim(m[3], "/") == "" || strings.HasPrefix(m[3], hidden) {
		return false
	}
	host, rest := m[2], m[3]
	random := func(word string) bool {
		return strings.ContainsAny(word, "0123456789") || word != strings.ToLower(word)
	}
	return secretHosts.MatchString(host) || postsByAddress(HookFormatAt(host, rest)) || secretParts.MatchString(rest) ||
		slices.ContainsFunc(longWord.FindAllString(rest, -1), random)
}

// postsByAddress reports whether receivers of a format take a message from everybody who knows the address.
func postsByAddress(format string) bool {
	return format == HookSlack || format == HookTeams || format == HookNtfy
}

// SecretURL reports whether the address that stands in the cluster file is a secret.
func (w *AlertWebhook) SecretURL() bool {
	return w.URL != "" && (postsByAddress(w.Format) || SecretAddress(w.URL))
}

// HideAddress is an address without its path and query. Some digits of a hash tell two of one host apart.
func HideAddress(address string) string {
	m := addressParts.FindStringSubmatch(address)
	if m == nil {
		return hidden
	}
	sum := sha256.Sum256([]byte(address))
	return fmt.Sprintf("%s%s%x", m[1], hidden, sum[:3])
}

// HideTargets hides the secret addresses in the id of a target, or in a text that names some. The log has such ids
// whole, and all nodes must go on finding the same target by them.
func HideTargets(text string) string {
	return namedTarget.ReplaceAllStringFunc(text, func(id string) string {
		if address := strings.TrimPrefix(id, "webhook:"); SecretAddress(address) {
			return "webhook:" + HideAddress(address)
		}
		return id
	})
}

// IsLoopback reports whether a host is this machine, so that nothing that is sent there passes a network.
func IsLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}

// HeaderInClear is what a node says of a webhook with a secret header and an address of plain http. Only the node can
// read an address that is in a file.
const HeaderInClear = "its secret header is sent over unencrypted HTTP, where others can read it: " + EncryptedAddress

// EncryptedAddress is the remedy for that.
const EncryptedAddress = "use an https address, or the address of a proxy on localhost"
