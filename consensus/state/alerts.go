package state

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Bounds on what is remembered of alerts. They travel in every snapshot.
const (
	MaxAlertTargets             = 32  // of one cluster file, each recipient counted
	MaxAlerts                   = 32  // messages kept, the newest
	MaxAlertItems               = 12  // of one message
	MaxAlertTopics              = 320 // of what was told, as long as it is not over, and for a while after that: every group, and more
	maxAlertGroups              = 256 // that one item names, as many as a cluster file has
	maxAlertGroupsBeforeFormat8 = 16  // the same before format 8
)

// AlertTopicRetention is how long it counts that something was told before: what comes again is told, and its end later.
const AlertTopicRetention = 24 * time.Hour

// AlertTarget is one place that alerts go to: one recipient of a mail, one URL, one recipient of a program. One of the
// kinds is set.
type AlertTarget struct {
	// ID says what it is: "mail:admin@example.org". Unique. People are shown RedactTargets of it.
	ID string `json:"id"`
	// Least is the mildest severity that goes there; zero stands for warnings. Groups are those that it is about; none: all.
	Least  reason.Severity `json:"least,omitempty"`
	Groups []ids.Group     `json:"groups,omitempty"`
	// Link is the address of the page that its alerts name; "": that of the sending node, if it serves one (format 8).
	Link string `json:"link,omitempty"`

	Mail    *AlertMail    `json:"mail,omitempty"`
	Webhook *AlertWebhook `json:"webhook,omitempty"`
	Program *AlertProgram `json:"program,omitempty"`
	// RCD is the directory of Heartbeat's notification scripts. Each node runs its own when a node's status changes.
	RCD string `json:"rcd,omitempty"`
}

// AlertMail is a recipient of mail.
type AlertMail struct {
	To     string `json:"to"`
	From   string `json:"from,omitempty"` // "": picket@ and the name of the sending node's machine
	Server string `json:"server"`         // HOST:PORT
	// TLS is one of the MailTLS constants.
	TLS string `json:"tls"`
	// User logs in with what PasswordFile holds on the node that sends.
	User         string `json:"user,omitempty"`
	PasswordFile string `json:"password_file,omitempty"`
}

// How a mail goes to its server.
const (
	MailTLSNone          = "none"     // in the clear
	MailTLSOpportunistic = "may"      // STARTTLS where the server offers it, whatever its certificate
	MailTLSRequired      = "starttls" // STARTTLS, by a certificate that is valid
	MailTLSImplicit      = "tls"      // TLS from the first byte, by a certificate that is valid
)

// AlertWebhook is an address that alerts are posted to. What is secret of it is in files of the node that sends.
type AlertWebhook struct {
	URL        string `json:"url,omitempty"`
	URLFile    string `json:"url_file,omitempty"`    // instead of URL, where that is a secret itself
	HeaderFile string `json:"header_file,omitempty"` // one line: "Name: value"
	// Format is one of HookFormats, "" for picket's own JSON. RoutingKeyFile holds PagerDuty's key (both format 8).
	Format         string `json:"format,omitempty"`
	RoutingKeyFile string `json:"routing_key_file,omitempty"`
}

// What a webhook may speak besides picket's own JSON.
const (
	HookSlack        = "slack"
	HookTeams        = "teams"
	HookPagerDuty    = "pagerduty"
	HookAlertmanager = "alertmanager"
	HookNtfy         = "ntfy"
)

// HookFormats are all of them.
var HookFormats = []string{HookSlack, HookTeams, HookPagerDuty, HookAlertmanager, HookNtfy}

// UsesHookFormat reports whether the target is a webhook of that format.
func (t *AlertTarget) UsesHookFormat(format string) bool {
	return t.Webhook != nil && t.Webhook.Format == format
}

// KeepsIncidents reports whether the target holds open what it was told, until it is told the end.
func (t *AlertTarget) KeepsIncidents() bool {
	return t.UsesHookFormat(HookPagerDuty) || t.UsesHookFormat(HookAlertmanager)
}

// AlertProgram is an alert agent of Pacemaker, or one that reads the same environment.
type AlertProgram struct {
	Path      string        `json:"path"`
	Recipient string        `json:"recipient,omitempty"`
	Params    []Param       `json:"params,omitempty"` // of its environment, sorted by name
	Timeout   time.Duration `json:"timeout"`
}

// Wants reports whether an item is for the target.
func (t *AlertTarget) Wants(i AlertItem) bool {
	if t.RCD != "" || i.Severity < max(t.Least, reason.Warning) || t.ID != "" && i.Subject == t.ID {
		return false // a target that cannot be reached need not be told so
	}
	return len(t.Groups) == 0 ||
		slices.ContainsFunc(i.Groups, func(g ids.Group) bool { return slices.Contains(t.Groups, g) })
}

// AlertItem is one thing that a message tells.
type AlertItem struct {
	// Kind is one of the Alert constants.
	Kind     string          `json:"kind"`
	Code     reason.Code     `json:"code"`
	Severity reason.Severity `json:"severity"`
	Text     string          `json:"text"`
	Action   string          `json:"action,omitempty"`
	// Subject is what it is about: a node, a group, a link. Node is that where it happened; both may be "".
	Subject string      `json:"subject,omitempty"`
	Node    ids.Node    `json:"node,omitempty"`
	Groups  []ids.Group `json:"groups,omitempty"`
}

// Kinds of items.
const (
	AlertDown     = "down"    // services that should run and do not
	AlertProblem  = "wrong"   // anything else that lasts
	AlertFence    = "fence"   // a node was proven dead
	AlertService  = "service" // services failed and run again
	AlertResolved = "over"    // what was told has ended
)

// AlertTopic is something that was told, so that its end is told once, too, whoever leads then.
type AlertTopic struct {
	Key string `json:"key"`
	// Thread is the first message of it, 0 once its end was told, which was at Over (ms since 1970).
	Thread uint64 `json:"thread,omitempty"`
	Over   int64  `json:"over,omitempty"`
	// Times counts how often it came since it was forgotten last.
	Times int `json:"times"`
	// Item is how it was told last. Stale says that alerts go to others since: while it lasts it is to be told again.
	Item  AlertItem `json:"item"`
	Stale bool      `json:"stale,omitempty"`
}

// AlertMessage is one message to all targets that it is for.
type AlertMessage struct {
	ID uint64 `json:"id"` // log index of its entry
	At int64  `json:"at"` // the proposer's wall clock, ms since 1970; for display
	// Thread is the message that it goes on with; its own ID where it begins something.
	Thread uint64 `json:"thread"`
	// Well says that nothing is wrong any more.
	Well  bool        `json:"well,omitempty"`
	Items []AlertItem `json:"items"`
	// More is how many items there were besides.
	More       int             `json:"more,omitempty"`
	Deliveries []AlertDelivery `json:"deliveries"`
}

// AlertDelivery is what became of a message at one target.
type AlertDelivery struct {
	Target string `json:"target"`
	// State is one of the Delivery constants.
	State string   `json:"state,omitempty"`
	At    int64    `json:"at,omitempty"`
	By    ids.Node `json:"by,omitempty"`
	Why   string   `json:"why,omitempty"`
	// Closes are the incidents that end with it, as long as it is pending (format 8). The topics no longer tell: they
	// forget their thread when they end.
	Closes []AlertIncident `json:"closes,omitempty"`
}

// AlertIncident is a thread as a target has it that keeps incidents: all that lasts of one cause. It is another one when
// it gets worse, since receivers choose whom to wake when it begins.
type AlertIncident struct {
	Thread   uint64          `json:"thread"`
	Severity reason.Severity `json:"severity"`
}

// What became of a message. Whoever leads sends what is pending; if it did not make the message, somebody else may have
// sent it and died before that was noted.
const (
	DeliveryPending = ""
	DeliverySent    = "sent"
	DeliveryGivenUp = "given-up"
)

// Alerts is what operators were told.
type Alerts struct {
	// Told is the newest log index whose happenings were told, or were no news.
	Told     uint64         `json:"told,omitempty"`
	Topics   []AlertTopic   `json:"topics,omitempty"`   // sorted by key
	Messages []AlertMessage `json:"messages,omitempty"` // oldest first
}

// LastMessageID is the newest message, 0 for none.
func (a *Alerts) LastMessageID() uint64 {
	if len(a.Messages) == 0 {
		return 0
	}
	return a.Messages[len(a.Messages)-1].ID
}

// Topic returns what was told under a key, or nil.
func (a *Alerts) Topic(key string) *AlertTopic {
	i := searchByName(len(a.Topics), key, func(i int) string { return a.Topics[i].Key })
	if i < 0 {
		return nil
	}
	return &a.Topics[i]
}

// OpenIncidents are those that are open for a target.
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

// closeIncidents notes in the newest message which incidents it has ended. No target keeps any before format 8.
func (c applyContext) closeIncidents(was *Alerts) {
	m := &c.s.Alerts.Messages[len(c.s.Alerts.Messages)-1]
	for i := range c.s.Config.Alerts {
		t := &c.s.Config.Alerts[i]
		if !t.KeepsIncidents() {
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

// Delivery returns what became of the message at a target, or nil where it is not for that one.
func (m *AlertMessage) Delivery(target string) *AlertDelivery {
	if i := slices.IndexFunc(m.Deliveries, func(d AlertDelivery) bool { return d.Target == target }); i >= 0 {
		return &m.Deliveries[i]
	}
	return nil
}

// Pending reports whether a message has not reached all its targets, nor was given up.
func (m *AlertMessage) Pending() bool {
	return slices.ContainsFunc(m.Deliveries, func(d AlertDelivery) bool { return d.State == DeliveryPending })
}

// Full reports whether there is no room for a further message before one of those that wait is sent or given up. What
// happens meanwhile is told then.
func (a *Alerts) Full() bool {
	return len(a.Messages) >= MaxAlerts &&
		!slices.ContainsFunc(a.Messages, func(m AlertMessage) bool { return !m.Pending() })
}

// Alert returns the target of that id, or nil.
func (c *Config) Alert(id string) *AlertTarget {
	for i := range c.Alerts {
		if c.Alerts[i].ID == id {
			return &c.Alerts[i]
		}
	}
	return nil
}

// reconcileAlerts brings what was told in step with a new configuration. Where its targets are others, what is wrong now is told
// anew: some of them know nothing of it.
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
			if d := &m.Deliveries[j]; d.State == DeliveryPending && now.Alert(d.Target) == nil {
				d.State, d.At, d.Why = DeliveryGivenUp, c.at, "the cluster file no longer names it"
			}
		}
	}
}

// checkAlertTargets re-checks what apply rests on; what a person may have written wrongly is refused with its line before.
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

// checkAlerts re-checks what the state remembers of alerts.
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
