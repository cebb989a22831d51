package state

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Limits on the alert history, which is part of every snapshot.
const (
	MaxAlertTargets             = 32  // targets per configuration, counting each recipient
	MaxAlerts                   = 32  // most recent messages kept
	MaxAlertItems               = 12  // items per message
	MaxAlertTopics              = 320 // open and recently resolved topics; exceeds the number of groups
	maxAlertGroups              = 256 // groups per item; as many as a cluster file may have
	maxAlertGroupsBeforeFormat8 = 16  // groups per item before format 8
)

// AlertTopicRetention is how long a resolved topic is remembered. If the problem recurs within that time, it is
// reported again, but the report of its resolution is delayed.
const AlertTopicRetention = 24 * time.Hour

// AlertTarget is one destination for alerts: a mail recipient, a URL, or a recipient of an alert program.
// Exactly one of Mail, Webhook, Program and RCD is set.
type AlertTarget struct {
	// ID identifies the target uniquely, as in "mail:admin@example.org". It may contain a secret URL, so pass
	// it through RedactTargets before displaying it.
	ID string `json:"id"`
	// MinSeverity is the lowest severity that the target receives, where zero means warnings. Groups restricts the
	// target to alerts about those groups, unless it is empty.
	MinSeverity reason.Severity `json:"least,omitempty"`
	Groups      []ids.Group     `json:"groups,omitempty"`
	// Link is the URL of the web UI to include in the alerts. If it is "", alerts link to the sending node, provided
	// that it serves the web UI.
	Link string `json:"link,omitempty"`
	// Keepalive makes the target a dead man's switch, which receives a notification at this interval and no alerts.
	Keepalive time.Duration `json:"keepalive,omitempty"`

	Mail    *AlertMail    `json:"mail,omitempty"`
	Webhook *AlertWebhook `json:"webhook,omitempty"`
	Program *AlertProgram `json:"program,omitempty"`
	// RCD is the directory of Heartbeat-style notification scripts. Each node runs its own scripts when the
	// status of a node changes.
	RCD string `json:"rcd,omitempty"`
}

// AlertMail describes a mail recipient and the server through which to reach it.
type AlertMail struct {
	To     string `json:"to"`
	From   string `json:"from,omitempty"` // defaults to picket@ and the sending node's host name
	Server string `json:"server"`         // HOST:PORT
	// TLS is one of the MailTLS constants.
	TLS string `json:"tls"`
	// User is the login name. The password is read from PasswordFile on the sending node.
	User         string `json:"user,omitempty"`
	PasswordFile string `json:"password_file,omitempty"`
}

// The values of AlertMail.TLS.
const (
	MailTLSNone          = "none"     // no encryption
	MailTLSOpportunistic = "may"      // STARTTLS if the server offers it, with any certificate
	MailTLSRequired      = "starttls" // STARTTLS with a valid certificate
	MailTLSImplicit      = "tls"      // TLS from the first byte, with a valid certificate
)

// AlertWebhook describes a URL to which alerts are posted. Its secrets are kept in files on the sending node.
type AlertWebhook struct {
	URL        string `json:"url,omitempty"`
	URLFile    string `json:"url_file,omitempty"`    // replaces URL if the URL itself is a secret
	HeaderFile string `json:"header_file,omitempty"` // one line: "Name: value"
	// Format is one of HookFormats, or "" for picket's own JSON. RoutingKeyFile names the file that holds the PagerDuty
	// routing key.
	Format         string `json:"format,omitempty"`
	RoutingKeyFile string `json:"routing_key_file,omitempty"`
}

// The payload formats that a webhook may use instead of picket's own JSON.
const (
	HookSlack        = "slack"
	HookTeams        = "teams"
	HookPagerDuty    = "pagerduty"
	HookAlertmanager = "alertmanager"
	HookNtfy         = "ntfy"
)

// HookFormats lists all webhook payload formats other than picket's own.
var HookFormats = []string{HookSlack, HookTeams, HookPagerDuty, HookAlertmanager, HookNtfy}

// UsesHookFormat reports whether the target is a webhook with the given payload format.
func (t *AlertTarget) UsesHookFormat(format string) bool {
	return t.Webhook != nil && t.Webhook.Format == format
}

// TracksOpenIncidents reports whether the target keeps an incident open until it is notified of the resolution.
func (t *AlertTarget) TracksOpenIncidents() bool {
	return t.Keepalive == 0 && (t.UsesHookFormat(HookPagerDuty) || t.UsesHookFormat(HookAlertmanager))
}

// AlertProgram describes a Pacemaker alert agent, or another program that reads the same environment variables.
type AlertProgram struct {
	Path      string        `json:"path"`
	Recipient string        `json:"recipient,omitempty"`
	Params    []Param       `json:"params,omitempty"` // environment variables, sorted by name
	Timeout   time.Duration `json:"timeout"`
	// RecipientInFile is set if Recipient is the path of a file, whose contents are passed instead (format 11).
	RecipientInFile bool `json:"recipient_in_file,omitempty"`
}

// Wants reports whether item i should be sent to the target.
func (t *AlertTarget) Wants(i AlertItem) bool {
	if t.RCD != "" || t.Keepalive != 0 || i.Severity < max(t.MinSeverity, reason.Warning) || t.ID != "" && i.Subject == t.ID {
		return false // In particular, a target is not notified that it is itself unreachable.
	}
	return len(t.Groups) == 0 ||
		slices.ContainsFunc(i.Groups, func(g ids.Group) bool { return slices.Contains(t.Groups, g) })
}

// AlertItem is one event or problem in an alert message.
type AlertItem struct {
	// Kind is AlertDown, AlertProblem, AlertFence, AlertService, AlertConfig or AlertResolved.
	Kind     string          `json:"kind"`
	Code     reason.Code     `json:"code"`
	Severity reason.Severity `json:"severity"`
	Text     string          `json:"text"`
	Action   string          `json:"action,omitempty"`
	// Subject is the node, group or link that the item is about, and Node is the node on which the event
	// occurred. Either may be "".
	Subject string      `json:"subject,omitempty"`
	Node    ids.Node    `json:"node,omitempty"`
	Groups  []ids.Group `json:"groups,omitempty"`
	// Parts is the structured form of Text and Action. It is shared, so it must not be modified in place.
	Parts *AlertParts `json:"parts,omitempty"`
}

// The values of AlertItem.Kind.
const (
	AlertDown     = "down"    // services that should be running are down
	AlertProblem  = "wrong"   // any other ongoing problem
	AlertFence    = "fence"   // a node was confirmed down
	AlertService  = "service" // services failed and are running again
	AlertConfig   = "config"  // a configuration was rolled back, or has removed a running group
	AlertResolved = "over"    // a reported problem has been resolved
)

// AlertTopic records a problem that has been reported, so that its resolution is reported exactly once even if
// the leader changes.
type AlertTopic struct {
	Key string `json:"key"`
	// Thread is the ID of the first message about the problem, or 0 once its resolution has been reported. Over
	// is the time of that report, in Unix milliseconds.
	Thread uint64 `json:"thread,omitempty"`
	Over   int64  `json:"over,omitempty"`
	// Times counts the occurrences of the problem since the topic was created.
	Times int `json:"times"`
	// Item is the latest report of the problem. Stale is set if the alert targets have changed since, so that
	// the problem must be reported again if it is still open.
	Item  AlertItem `json:"item"`
	Stale bool      `json:"stale,omitempty"`
}

// AlertMessage is one alert, together with its delivery status for each target that should receive it.
type AlertMessage struct {
	ID uint64 `json:"id"` // log index of the Alert entry
	At int64  `json:"at"` // proposer's wall clock in Unix ms; display only
	// Thread is the ID of the message that this one follows up on, or its own ID if it begins a thread.
	Thread uint64 `json:"thread"`
	// IsAllClear is set if no problems remain.
	IsAllClear bool        `json:"well,omitempty"`
	Items      []AlertItem `json:"items"`
	// More is the number of items that were omitted from Items.
	More       int             `json:"more,omitempty"`
	Deliveries []AlertDelivery `json:"deliveries"`
}

// AlertDelivery is the delivery status of a message for one target.
type AlertDelivery struct {
	Target string `json:"target"`
	// State is one of the Delivery constants.
	State string   `json:"state,omitempty"`
	At    int64    `json:"at,omitempty"`
	By    ids.Node `json:"by,omitempty"`
	Why   string   `json:"why,omitempty"`
	// Closes lists the incidents that the message resolves. It is kept only while the delivery is pending. It cannot be
	// derived from the topics, because a resolved topic no longer records its thread.
	Closes []AlertIncident `json:"closes,omitempty"`
}

// AlertIncident represents a thread at a target that keeps incidents, and covers all open problems with one
// cause. A rise in severity creates a new incident, because receivers decide whom to page when an incident
// opens.
type AlertIncident struct {
	Thread   uint64          `json:"thread"`
	Severity reason.Severity `json:"severity"`
}

// The values of AlertDelivery.State. The current leader sends all pending messages. A message from an earlier
// leader may be delivered twice, because that leader may have sent it and failed before recording the delivery.
const (
	DeliveryPending = ""
	DeliverySent    = "sent"
	DeliveryGivenUp = "given-up"
)

// targetRemoved is the Why of a delivery whose target has left the configuration. Every version must store the same value.
const targetRemoved = "the cluster file no longer names it"

// HasFailed reports whether the delivery was abandoned because the target did not accept it.
func (d AlertDelivery) HasFailed() bool { return d.State == DeliveryGivenUp && d.Why != targetRemoved }

// Alerts records the alerts that have been raised.
type Alerts struct {
	// Told is the log index up to which all events have been reported or needed no report.
	Told     uint64         `json:"told,omitempty"`
	Topics   []AlertTopic   `json:"topics,omitempty"`   // sorted by key
	Messages []AlertMessage `json:"messages,omitempty"` // oldest first
}

// LastMessageID returns the ID of the latest message, or 0 if there is none.
func (a *Alerts) LastMessageID() uint64 {
	if len(a.Messages) == 0 {
		return 0
	}
	return a.Messages[len(a.Messages)-1].ID
}

// Topic returns the topic with the given key, or nil.
func (a *Alerts) Topic(key string) *AlertTopic {
	i := searchByName(len(a.Topics), key, func(i int) string { return a.Topics[i].Key })
	if i < 0 {
		return nil
	}
	return &a.Topics[i]
}

// OpenIncidents returns the incidents that are open for target t.
func (a *Alerts) OpenIncidents(t *AlertTarget) (open []AlertIncident) {
	for _, x := range a.Topics {
		if x.Thread == 0 || !t.Wants(x.Item) {
			continue
		}
		if i := slices.IndexFunc(open, func(o AlertIncident) bool { return o.Thread == x.Thread }); i >= 0 {
			open[i].Severity = max(open[i].Severity, x.Item.Severity)
		} else {
			open = append(open, AlertIncident{x.Thread, x.Item.Severity})
		}
	}
	return open
}

// recordResolvedIncidents records in the latest message which incidents it resolves, by comparing the open incidents
// with those in was. No target keeps incidents before format 8.
func (c applyContext) recordResolvedIncidents(was *Alerts) {
	m := &c.s.Alerts.Messages[len(c.s.Alerts.Messages)-1]
	for i := range c.s.Config.Alerts {
		t := &c.s.Config.Alerts[i]
		if !t.TracksOpenIncidents() {
			continue
		}
		open := c.s.Alerts.OpenIncidents(t)
		ended := slices.DeleteFunc(was.OpenIncidents(t), func(x AlertIncident) bool { return slices.Contains(open, x) })
		if len(ended) == 0 {
			continue
		}
		if m.Delivery(t.ID) == nil {
			m.Deliveries = append(m.Deliveries, AlertDelivery{Target: t.ID})
		}
		m.Delivery(t.ID).Closes = ended
	}
}

// Delivery returns the message's delivery status for a target, or nil if the message is not addressed to that
// target.
func (m *AlertMessage) Delivery(target string) *AlertDelivery {
	if i := slices.IndexFunc(m.Deliveries, func(d AlertDelivery) bool { return d.Target == target }); i >= 0 {
		return &m.Deliveries[i]
	}
	return nil
}

// Pending reports whether any delivery of the message has been neither completed nor abandoned.
func (m *AlertMessage) Pending() bool {
	return slices.ContainsFunc(m.Deliveries, func(d AlertDelivery) bool { return d.State == DeliveryPending })
}

// IsFullOfPending reports whether the history is full of pending messages. No message can be added until one of them is
// sent or abandoned, and events that occur in the meantime are reported then.
func (a *Alerts) IsFullOfPending() bool {
	return len(a.Messages) >= MaxAlerts &&
		!slices.ContainsFunc(a.Messages, func(m AlertMessage) bool { return !m.Pending() })
}

// AlertTarget returns the alert target with the given ID, or nil.
func (c *Config) AlertTarget(id string) *AlertTarget {
	for i := range c.Alerts {
		if c.Alerts[i].ID == id {
			return &c.Alerts[i]
		}
	}
	return nil
}

// reconcileAlerts updates the alert history after the configuration has changed from was. If the targets have
// changed, it marks all topics as stale, because some targets have not been notified of the open problems, and
// abandons pending deliveries to removed targets.
func (c applyContext) reconcileAlerts(was *Config) {
	now := &c.s.Config
	if len(now.Alerts) == 0 {
		c.s.Alerts = Alerts{}
		return
	}
	if reflect.DeepEqual(was.Alerts, now.Alerts) {
		return
	}
	if len(was.Alerts) == 0 {
		c.s.Alerts = Alerts{Told: c.index}
		return
	}
	c.s.Alerts.Topics = slices.Clone(c.s.Alerts.Topics)
	for i := range c.s.Alerts.Topics {
		c.s.Alerts.Topics[i].Stale = true
	}
	c.s.Alerts.Messages = slices.Clone(c.s.Alerts.Messages)
	for i := range c.s.Alerts.Messages {
		m := &c.s.Alerts.Messages[i]
		m.Deliveries = slices.Clone(m.Deliveries)
		for j := range m.Deliveries {
			if d := &m.Deliveries[j]; d.State == DeliveryPending && now.AlertTarget(d.Target) == nil {
				d.State, d.At, d.Why = DeliveryGivenUp, c.at, targetRemoved
			}
		}
	}
}

// checkAlertTargets checks the properties of alert targets on which Apply relies. The configuration parser
// reports user errors earlier, with line numbers.
func checkAlertTargets(c *Config) error {
	if len(c.Alerts) > MaxAlertTargets {
		return fmt.Errorf("the configuration has %d alert targets: at most %d are allowed", len(c.Alerts), MaxAlertTargets)
	}
	for i, t := range c.Alerts {
		if t.ID == "" || len(t.ID) > MaxReason ||
			slices.ContainsFunc(c.Alerts[:i], func(o AlertTarget) bool { return o.ID == t.ID }) {
			return fmt.Errorf("two alert targets are named %q", t.ID)
		}
		kinds := 0
		for _, is := range []bool{t.Mail != nil, t.Webhook != nil, t.Program != nil, t.RCD != ""} {
			if is {
				kinds++
			}
		}
		if kinds != 1 || t.Program != nil && (t.Program.Timeout <= 0 || t.Program.Timeout > MaxTimeout) {
			return fmt.Errorf("alert target %q has no type", t.ID)
		}
		if w := t.Webhook; w != nil && w.Format != "" && !slices.Contains(HookFormats, w.Format) {
			return fmt.Errorf("alert target %q has the unknown format %q", t.ID, w.Format)
		}
		for _, g := range t.Groups {
			if c.Group(g) == nil {
				return fmt.Errorf("the alerts section lists group %s, which is not defined under 'groups'", g)
			}
		}
	}
	return nil
}

// checkAlerts checks the invariants of the alert history.
func checkAlerts(s *State, violate func(rule, f string, a ...any)) {
	a := &s.Alerts
	if len(s.Config.Alerts) == 0 && (a.Told != 0 || a.Topics != nil || a.Messages != nil) {
		violate("alerts", "alerts are recorded although no target is configured")
	}
	if len(a.Messages) > MaxAlerts || len(a.Topics) > MaxAlertTopics || a.Told > s.Index {
		violate("alerts", "%d messages and %d topics are recorded, reported up to entry %d of %d", len(a.Messages), len(a.Topics), a.Told, s.Index)
	}
	for i, m := range a.Messages {
		if i > 0 && m.ID <= a.Messages[i-1].ID || m.Thread > m.ID || len(m.Items) > MaxAlertItems || len(m.Items) == 0 {
			violate("alerts", "message %d is out of order or empty", m.ID)
		}
	}
	for i, t := range a.Topics {
		if i > 0 && t.Key <= a.Topics[i-1].Key || (t.Thread == 0) != (t.Over != 0) {
			violate("alerts", "topic %q is out of order, or is neither open nor resolved", t.Key)
		}
	}
}
