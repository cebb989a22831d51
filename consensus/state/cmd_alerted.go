package state

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Alerted records the outcome of delivering an alert message to one target.
type Alerted struct {
	Message uint64 `json:"message"`
	Target  string `json:"target"`
	// Why explains why the delivery was abandoned. It is "" if the message was sent.
	Why string   `json:"why,omitempty"`
	By  ids.Node `json:"by"`
}

func (cmd Alerted) apply(c applyContext) Result {
	a := &c.s.Alerts
	i := slices.IndexFunc(a.Messages, func(m AlertMessage) bool { return m.ID == cmd.Message })
	j := -1
	if i >= 0 {
		j = slices.IndexFunc(a.Messages[i].Deliveries, func(d AlertDelivery) bool { return d.Target == cmd.Target })
	}
	if j < 0 || a.Messages[i].Deliveries[j].State != DeliveryPending {
		return refuse(reason.RefusedUnknown, "what", "alert", "name", itoa(cmd.Message))
	}
	a.Messages = slices.Clone(a.Messages)
	m := &a.Messages[i]
	m.Deliveries = slices.Clone(m.Deliveries)
	m.Deliveries[j] = AlertDelivery{
		Target: cmd.Target,
		State:  DeliverySent,
		At:     c.at,
		By:     ids.Node(clip(string(cmd.By))),
		Why:    clip(cmd.Why),
	}
	if cmd.Why != "" {
		m.Deliveries[j].State = DeliveryGivenUp
	}
	return Result{}
}

func (Alerted) describe() string { return genericDescription }

func (cmd Alerted) event(*State, uint64) Event {
	if cmd.Why == "" {
		return Event{
			Kind: "alert",
			Text: "alert " + itoa(cmd.Message) + " was sent by " + string(cmd.By) + " to " + RedactTargets(cmd.Target),
		}
	}
	return Event{
		Kind:   "alert",
		Reason: reason.New(reason.AlertGivenUp, "target", RedactTargets(cmd.Target), "alert", itoa(cmd.Message), "why", cmd.Why),
	}
}

// DetectHookFormat returns the webhook format that the host and path of a URL clearly imply, or "" if they
// imply none.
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

// redactedPath replaces the path and query of a secret URL.
const redactedPath = "/***"

var (
	// urlParts captures the scheme and authority of a URL, its host, and the remainder.
	urlParts = regexp.MustCompile(`(?i)^(https?://(?:[^/?#]*@)?([^/?#:]*)[^/?#]*)(.*)$`)
	// secretHosts matches services that accept posts from anyone who knows the path.
	secretHosts = regexp.MustCompile(`(?i)(^|\.)(hooks\.slack\.com|discord(app)?\.com|api\.telegram\.org|chat\.googleapis\.com|` +
		`hooks\.zapier\.com|maker\.ifttt\.com|hc-ping\.com)$`)
	// secretParts matches a UUID, or a query parameter whose name suggests a credential.
	secretParts = regexp.MustCompile(`(?i)[?&][\w-]*(key|token|secret|sig|signature|auth|code)=|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	longToken   = regexp.MustCompile(`[A-Za-z0-9]{16,}`)
	// webhookTargetID matches the ID of a webhook target, alone or within a sentence.
	webhookTargetID = regexp.MustCompile(`webhook:(?i:https?)://\S*[^\s:,;)]`)
)

// IsSecretURL reports whether the path or query of a URL appears to contain the credential for posting to it.
// It judges by the receiving service, the names of the parameters, and long tokens that look random.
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

// urlIsCredential reports whether receivers of the given format accept messages from anyone who knows the URL.
func urlIsCredential(format string) bool {
	return format == HookSlack || format == HookTeams || format == HookNtfy
}

// HasSecretURL reports whether the URL in the cluster configuration is a secret.
func (w *AlertWebhook) HasSecretURL() bool {
	return w.URL != "" && (urlIsCredential(w.Format) || IsSecretURL(w.URL))
}

// RedactURL replaces the path and query of a URL with a placeholder. The placeholder ends in a few digits of a
// hash, which distinguish URLs with the same host.
func RedactURL(address string) string {
	m := urlParts.FindStringSubmatch(address)
	if m == nil {
		return redactedPath
	}
	sum := sha256.Sum256([]byte(address))
	return fmt.Sprintf("%s%s%x", m[1], redactedPath, sum[:3])
}

// RedactTargets redacts the secret URLs in a target ID, or in a text that contains target IDs. It is for
// display only: the Raft log holds the complete IDs, which all nodes must continue to resolve to the same
// targets.
func RedactTargets(text string) string {
	text = webhookTargetID.ReplaceAllStringFunc(text, func(id string) string {
		if address := strings.TrimPrefix(id, "webhook:"); IsSecretURL(address) {
			return "webhook:" + RedactURL(address)
		}
		return id
	})
	return urlPassword.ReplaceAllString(text, "$1***@") // A program's recipient can be a URL too.
}

var urlPassword = regexp.MustCompile(`(://[^\s/:@]*:)[^\s/]+@`)

// IsLoopback reports whether host refers to the local machine, so that traffic to it crosses no network.
func IsLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}

// PlaintextHeaderWarning is the warning that a node reports for a webhook that has a secret header and a plain
// HTTP URL. The node must make this check, because only it can read a URL that is stored in a file.
const PlaintextHeaderWarning = "its secret header is sent over unencrypted HTTP, where others can read it: " + PlaintextHeaderRemedy

// PlaintextHeaderRemedy is the remedy that PlaintextHeaderWarning suggests.
const PlaintextHeaderRemedy = "use an https address, or the address of a proxy on localhost"
