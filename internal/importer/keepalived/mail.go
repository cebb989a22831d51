package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// mailSettings collects the email settings from the files of all nodes.
type mailSettings struct {
	at                position // position of the first setting
	keywords          []string
	settings          []string // keywords with their values, for findings
	to                []string
	from, server      []string // distinct values
	alertOn, alertOff bool     // whether smtp_alert for VRRP is enabled, or disabled, anywhere
}

// parseMailSetting parses an entry that sets the recipients, the sender or the mail server.
func (im *importer) parseMailSetting(e *entry) {
	m := &im.mail
	if len(m.keywords) == 0 {
		m.at = e.at
	}
	add := func(list *[]string, s string) {
		if s != "" && !containsFold(*list, s) {
			*list = append(*list, s)
		}
	}
	add(&m.keywords, e.key())
	add(&m.settings, "'"+e.String()+"'")
	switch e.key() {
	case "notification_email":
		all := slices.Clone(e.usage.TakeFrom(1))
		for _, l := range e.block {
			all = append(all, l.usage.TakeFrom(0)...)
		}
		for _, w := range all {
			add(&m.to, w)
		}
	case "notification_email_from":
		if len(e.words) > 1 {
			add(&m.from, e.take(len(e.words)-1))
		}
	case "smtp_server":
		s := mailServer(e.take(1), e.take(2))
		if s == "" {
			im.noteTodo(e.at, "set 'server' in 'alerts' (docs/how-to/monitoring.md)",
				"smtp_server %s is not a valid host and port", printable(strings.Join(e.words[1:], " ")))
		}
		add(&m.server, s)
	}
}

// mailServer returns the mail server as HOST:PORT, or "" if the host or the port is invalid.
func mailServer(host, port string) string {
	if h, p, ok := strings.Cut(host, ":"); ok && port == "" && !strings.Contains(p, ":") {
		host, port = h, p
	}
	n, _ := strconv.ParseUint(cmp.Or(port, "25"), 10, 16)
	host = strings.Trim(host, "[]")
	a, err := netip.ParseAddr(host)
	switch {
	case n == 0:
		return ""
	case err == nil && a.Is6() && a.Zone() == "":
		host = "[" + host + "]"
	case !convert.IsPlainWord(host) || strings.ContainsAny(host, ":@"):
		return ""
	}
	return fmt.Sprintf("%s:%d", host, n)
}

// recordSMTPAlert records the value of e if it is an smtp_alert entry. Without that setting, keepalived sends
// no email about VRRP.
func (im *importer) recordSMTPAlert(e *entry) {
	if e.key() == "smtp_alert" || e.key() == "smtp_alert_vrrp" {
		off := slices.Contains([]string{"false", "off", "no"}, strings.ToLower(e.arg(1)))
		im.mail.alertOn, im.mail.alertOff = im.mail.alertOn || !off, im.mail.alertOff || off
	}
}

// sampleDomain is the domain of the email addresses in keepalived's sample configuration, which many files
// still contain.
const sampleDomain = "@firewall.loc"

// buildAlert creates the entry of 'alerts'. It does so even if keepalived never sent email because smtp_alert
// was missing, since listing recipients shows the intent to notify them.
func (im *importer) buildAlert() {
	m := &im.mail
	switch {
	case len(m.keywords) == 0:
		return
	case len(im.groups) == 0:
		im.noteDropped(m.at, "", "%s: keepalived keeps running and sends email as before", display.And(m.settings))
		return
	case len(m.to) == 0:
		im.noteDropped(m.at, "", "%s: notification_email has no recipients", display.And(m.settings))
		return
	case m.alertOff && !m.alertOn:
		im.noteDropped(m.at, "to receive email, add an entry to 'alerts' (docs/how-to/monitoring.md)",
			"%s: smtp_alert is off, so no email alert is configured", display.And(m.settings))
		return
	}
	if len(m.server) > 0 {
		im.alerts.Server = m.server[0]
	}
	if len(m.server) > 1 {
		im.noteTodo(m.at, "make sure that every node can reach it",
			"the files name several mail servers (%s), and the first one is used", convert.PrintableN(display.And(m.server), 200))
	}
	im.addRecipients()
	im.chooseSender()
	if len(im.alerts.To) == 0 {
		im.noteDropped(m.at, "", "%s: none of the recipients can be imported", display.And(m.settings))
		return
	}
	remark := ""
	switch {
	case len(im.lvsBlocks) > 0:
		remark = "; keepalived still sends its own email about real servers"
	case !m.alertOn:
		remark = "; keepalived sent no email, because smtp_alert was not set"
	}
	fix := "test it with 'picket alerts test'"
	if im.alerts.Server == "" {
		fix = "no smtp_server is set, so each node needs a local mail server; " + fix
	}
	im.NoteMapped(m.at.file, m.at.line, fix,
		"%s: an entry in 'alerts' emails %s when a problem begins and when it is resolved%s",
		display.And(m.keywords), convert.PrintableN(display.And(im.alerts.To), 200), remark)
}

// addRecipients adds the recipients that a cluster configuration accepts, and reports the others.
func (im *importer) addRecipients() {
	m := &im.mail
	host := strings.Trim(im.alerts.Server[:max(strings.LastIndex(im.alerts.Server, ":"), 0)], "[]")
	a, err := netip.ParseAddr(host)
	local := host == "" || host == "localhost" || err == nil && a.IsLoopback()
	var examples, invalid, overflow []string
	for _, s := range m.to {
		to := convert.MailAddress(s, local)
		switch {
		case strings.HasSuffix(to, sampleDomain):
			examples = append(examples, to)
		case to == "":
			invalid = append(invalid, printable(s))
		case containsFold(im.alerts.To, to):
		case len(im.alerts.To) == convert.MaxRecipients:
			overflow = append(overflow, to)
		default:
			im.alerts.To = append(im.alerts.To, to)
		}
	}
	if len(examples) > 0 {
		im.noteDropped(m.at, "to receive email, add your own addresses to 'alerts' (docs/how-to/monitoring.md)",
			"notification_email: addresses from keepalived's sample configuration were not imported: %s",
			convert.PrintableN(display.And(examples), 200))
	}
	if len(invalid) > 0 {
		im.noteTodo(m.at, "add it to 'alerts' in the form admin@example.org",
			"notification_email: invalid email addresses were not imported: %s", convert.PrintableN(display.And(invalid), 200))
	}
	if len(overflow) > 0 {
		im.noteTodo(m.at, "use a mailing list or an alias on your mail server",
			"notification_email: picket supports at most %d recipients, so these were not imported: %s",
			convert.MaxRecipients, convert.PrintableN(display.And(overflow), 200))
	}
}

// chooseSender uses the configured sender if it is the same on all nodes. Otherwise it keeps picket's default,
// which also gives each node its own sender.
func (im *importer) chooseSender() {
	m := &im.mail
	const own = "the sender is picket@HOSTNAME"
	switch {
	case len(m.from) > 1:
		im.noteMapped(m.at, "notification_email_from has several values (%s), so %s", convert.PrintableN(display.And(m.from), 200), own)
	case len(m.from) == 1:
		from := convert.MailAddress(m.from[0], false)
		if from == "" || strings.HasSuffix(from, sampleDomain) {
			im.noteDropped(m.at, "", "notification_email_from %s is invalid or a sample address, so %s", printable(m.from[0]), own)
			return
		}
		im.alerts.From = from
	}
}
