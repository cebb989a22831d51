package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// mails is what the files say about mail.
type mails struct {
	at           place    // of the first of these
	words        []string // the keywords
	settings     []string // the keywords with their values
	to           []string
	from, server []string // each different one
	on, off      bool     // smtp_alert, of VRRP
}

// mail reads a keyword about the recipients, the sender or the mail server.
func (im *importer) mail(e *entry) {
	m := &im.mails
	if len(m.words) == 0 {
		m.at = e.at
	}
	add := func(list *[]string, s string) {
		if s != "" && !containsFold(*list, s) {
			*list = append(*list, s)
		}
	}
	add(&m.words, e.key())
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
			im.todo(e.at, "set 'server' in 'alerts' (docs/how-to/monitoring.md)",
				"smtp_server %s is not a valid host and port", show(strings.Join(e.words[1:], " ")))
		}
		add(&m.server, s)
	}
}

// mailServer returns HOST:PORT, or "" if that is none.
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

// smtpAlert notes whether keepalived sends mail about VRRP: it does with smtp_alert only.
func (im *importer) smtpAlert(e *entry) {
	if e.key() == "smtp_alert" || e.key() == "smtp_alert_vrrp" {
		off := slices.Contains([]string{"false", "off", "no"}, strings.ToLower(e.arg(1)))
		im.mails.on, im.mails.off = im.mails.on || !off, im.mails.off || off
	}
}

// example is the domain of the addresses in keepalived's own example, which many files still have.
const example = "@firewall.loc"

// judgeMail makes an entry of alerts. It does so, too, if keepalived never sent mail for want of smtp_alert: whoever
// names people wants them told.
func (im *importer) judgeMail() {
	m := &im.mails
	switch {
	case len(m.words) == 0:
		return
	case len(im.groups) == 0:
		im.dropped(m.at, "", "%s: keepalived keeps running and sends email as before", convert.JoinAnd(m.settings))
		return
	case len(m.to) == 0:
		im.dropped(m.at, "", "%s: notification_email has no recipients", convert.JoinAnd(m.settings))
		return
	case m.off && !m.on:
		im.dropped(m.at, "to receive email, add an entry to 'alerts' (docs/how-to/monitoring.md)",
			"%s: smtp_alert is off, so no email alert is configured", convert.JoinAnd(m.settings))
		return
	}
	if len(m.server) > 0 {
		im.alerts.Server = m.server[0]
	}
	if len(m.server) > 1 {
		im.todo(m.at, "make sure that every node can reach it",
			"the files name several mail servers (%s), and the first one is used", convert.PrintableN(convert.JoinAnd(m.server), 200))
	}
	im.recipients()
	im.sender()
	if len(im.alerts.To) == 0 {
		im.dropped(m.at, "", "%s: none of the recipients can be imported", convert.JoinAnd(m.settings))
		return
	}
	told := ""
	switch {
	case len(im.balanced) > 0:
		told = "; keepalived still sends its own email about real servers"
	case !m.on:
		told = "; keepalived sent no email, because smtp_alert was not set"
	}
	fix := "test it with 'picket alerts test'"
	if im.alerts.Server == "" {
		fix = "no smtp_server is set, so each node needs a local mail server; " + fix
	}
	im.Mapped(m.at.file, m.at.line, fix,
		"%s: an entry in 'alerts' emails %s when a problem begins and when it is resolved%s",
		convert.JoinAnd(m.words), convert.PrintableN(convert.JoinAnd(im.alerts.To), 200), told)
}

// recipients adds the recipients that a cluster file can have.
func (im *importer) recipients() {
	m := &im.mails
	host := strings.Trim(im.alerts.Server[:max(strings.LastIndex(im.alerts.Server, ":"), 0)], "[]")
	a, err := netip.ParseAddr(host)
	local := host == "" || host == "localhost" || err == nil && a.IsLoopback()
	var examples, odd, more []string
	for _, s := range m.to {
		to := convert.MailAddress(s, local)
		switch {
		case strings.HasSuffix(to, example):
			examples = append(examples, to)
		case to == "":
			odd = append(odd, show(s))
		case containsFold(im.alerts.To, to):
		case len(im.alerts.To) == convert.MaxRecipients:
			more = append(more, to)
		default:
			im.alerts.To = append(im.alerts.To, to)
		}
	}
	if len(examples) > 0 {
		im.dropped(m.at, "to receive email, add your own addresses to 'alerts' (docs/how-to/monitoring.md)",
			"notification_email: addresses from keepalived's sample configuration were not imported: %s",
			convert.PrintableN(convert.JoinAnd(examples), 200))
	}
	if len(odd) > 0 {
		im.todo(m.at, "add it to 'alerts' in the form admin@example.org",
			"notification_email: invalid email addresses were not imported: %s", convert.PrintableN(convert.JoinAnd(odd), 200))
	}
	if len(more) > 0 {
		im.todo(m.at, "use a mailing list or an alias on your mail server",
			"notification_email: picket supports at most %d recipients, so these were not imported: %s",
			convert.MaxRecipients, convert.PrintableN(convert.JoinAnd(more), 200))
	}
}

// sender takes the sender if all nodes have the same. If each has its own, the default does that.
func (im *importer) sender() {
	m := &im.mails
	const own = "the sender is picket@HOSTNAME"
	switch {
	case len(m.from) > 1:
		im.mapped(m.at, "notification_email_from has several values (%s), so %s", convert.PrintableN(convert.JoinAnd(m.from), 200), own)
	case len(m.from) == 1:
		from := convert.MailAddress(m.from[0], false)
		if from == "" || strings.HasSuffix(from, example) {
			im.dropped(m.at, "", "notification_email_from %s is invalid or a sample address, so %s", show(m.from[0]), own)
			return
		}
		im.alerts.From = from
	}
}
