package config

import (
	"cmp"
	"net"
	"net/mail"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources/ocf"
)

// MaxAlerts is the maximum number of entries under the key "alerts".
const MaxAlerts = 16

// DefaultAlertTimeout is the default time limit for an alert program to handle one alert. It equals Pacemaker's
// default.
const DefaultAlertTimeout = 30 * time.Second

const (
	alertExample      = "'- mail: admin@example.org'"
	mailExample       = "an address such as admin@example.org, or {to: [admin@example.org], server: 'mail.example.org:587'}"
	storeSecretAdvice = "and store the secret in that file on every node with mode 0600"
)

var alertKeys = keySet{
	known: slices.Concat(alertKindKeys.Names(), commonAlertKeys.Names(), programKeys.Names(), keepaliveKeys.Names()),
	hints: map[string]string{
		"server":           "write 'mail: {to: [...], server: ...}'",
		"from":             "write 'mail: {to: [...], from: ...}'",
		"format":           "write 'webhook: {url: ..., format: ...}'",
		"routing_key_file": "write 'webhook: {url: ..., format: pagerduty, routing_key_file: ...}'",
		"page":             "the key for the address of the web UI is 'link'",
	},
}

// readAlerts reads the "alerts" section into r.cfg.Alerts and rejects duplicate targets.
func (r *clusterReader) readAlerts(f field) {
	items := r.readList(f.val, "alerts", "a list such as "+alertExample)
	if len(items) > MaxAlerts {
		r.fail(f.key, "", "alerts lists %d entries, but the maximum is %d", len(items), MaxAlerts)
		return
	}
	if len(items) == 0 && len(r.errs) == 0 {
		r.fail(f.key, "write "+alertExample+" below it, or remove it", "'alerts' is empty")
	}
	for _, it := range items {
		for _, t := range r.readAlertEntry(it) {
			if r.cfg.AlertTarget(t.ID) != nil {
				r.fail(it, "remove one", "alerts lists the target %s twice", clip(state.RedactTargets(t.ID)))
				return
			}
			r.cfg.Alerts = append(r.cfg.Alerts, t)
		}
	}
	if n := len(r.cfg.Alerts); n > state.MaxAlertTargets {
		r.fail(f.key, "send the alerts to a mailing list instead",
			"alerts has %d recipients, but the maximum is %d", n, state.MaxAlertTargets)
	}
}

// readAlertEntry reads one entry of "alerts" and returns one target per recipient, or nil if the entry is
// invalid.
func (r *clusterReader) readAlertEntry(n *yaml.Node) []state.AlertTarget {
	const subject = "an entry of alerts"
	errsBefore := len(r.errs) + r.omittedErrs
	fields := r.knownFields(r.readMapping(n, subject, alertExample), subject, alertKeys)
	byName, kind := fieldsByName(fields), ""
	for _, k := range fields {
		if slices.Contains(alertKindKeys.Names(), k.name) {
			if kind != "" {
				r.fail(k.key, "move it to a separate entry", "%s has both '%s' and '%s'", subject, kind, k.name)
			}
			kind = k.name
		}
	}
	if kind == "" {
		if len(r.errs)+r.omittedErrs == errsBefore {
			r.fail(n, "write "+alertExample, "%s has no target: it needs mail, webhook, program or rcd", subject)
		}
		return nil
	}
	for _, k := range fieldsAmong(fields, programKeys.Names()) {
		if kind == "mail" && k.name == "to" {
			r.fail(k.key, "write 'mail: {to: [...]}'", "'to' belongs to 'program', not to 'mail'")
		} else if kind != "program" {
			r.fail(k.key, "remove it", "'%s' belongs to 'program', not to '%s'", k.name, kind)
		}
	}
	reader := alertReader{clusterReader: r}
	readKeys(r.document, commonAlertKeys, "", fieldsAmong(fields, commonAlertKeys.Names()), &reader)
	common := reader.common
	var list []state.AlertTarget
	switch kind {
	case "mail":
		list = r.readMailTargets(byName[kind])
	case "webhook":
		list = r.readWebhookTarget(byName[kind])
	case "program":
		list = r.readProgramTargets(byName[kind], fieldsAmong(fields, programKeys.Names()))
	case "rcd":
		if path, ok := r.readText(byName[kind], "rcd", "/etc/ha.d/rc.d"); ok && r.checkAbsolutePath(byName[kind], "rcd", path, "/etc/ha.d/rc.d") {
			list = []state.AlertTarget{{ID: "rcd:" + path, RCD: path}}
		}
	}
	if _, has := byName["keepalive"]; has && len(list) > 0 {
		r.readKeepalive(byName, &list[0])
	}
	if len(r.errs)+r.omittedErrs > errsBefore {
		return nil
	}
	for i := range list {
		list[i].MinSeverity, list[i].Groups, list[i].Link = common.MinSeverity, common.Groups, common.Link
		r.nodeAt["alert/"+list[i].ID] = byName[kind].key
	}
	return list
}

// readKeepalive makes target t a dead man's switch. byName holds the keys of its entry.
func (r *clusterReader) readKeepalive(byName map[string]field, t *state.AlertTarget) {
	f := byName["keepalive"]
	switch {
	case t.Webhook == nil:
		r.fail(f.key, "move it to an entry with the 'webhook' of a dead man's switch", "'keepalive' belongs to 'webhook'")
	case t.Webhook.Format != "" && !t.UsesHookFormat(state.HookAlertmanager):
		r.fail(f.key, "use the URL of a dead man's switch, with the format picket or alertmanager",
			"%s would notify people of every keepalive, and not of a missing one", t.Webhook.Format)
	}
	for _, name := range []string{"severity", "groups"} {
		if k, has := byName[name]; has {
			r.fail(k.key, "remove it, or add a separate entry for the alerts", "'%s' has no effect, because a target with 'keepalive' receives no alerts", name)
		}
	}
	readKeys(r.document, keepaliveKeys, "", []field{f}, t)
	t.ID += " keepalive" // An Alertmanager may receive alerts at the same URL.
}

// DiagAtAlert returns a Diag that holds the position of the alert target with the given ID. See
// [Cluster.DiagAtResource].
func (c Cluster) DiagAtAlert(id string) Diag { return c.diagAt("alert/" + id) }

func (r *clusterReader) readSeverity(f field) reason.Severity {
	s, ok := r.readText(f, "severity", "warning or critical")
	switch {
	case !ok || s == "warning":
	case s == "critical":
		return reason.Critical
	default:
		r.fail(f.val, "write warning (every problem) or critical (only services that are down or at risk)", "invalid severity '%s'", clip(s))
	}
	return 0
}

func (r *clusterReader) readAlertGroups(f field) (list []ids.Group) {
	for _, w := range r.readNames(f.val, "groups", "a list of the groups in this file", "a group's name") {
		if len(r.errs) == 0 && r.cfg.Group(ids.Group(w.text)) == nil {
			var names []string
			for _, g := range r.cfg.Groups {
				names = append(names, string(g.Name))
			}
			r.failMisspelled(w.at, w.text, names, "", "alerts refers to group '%s', which is not defined under 'groups:'", clip(w.text))
		}
		list = append(list, ids.Group(w.text))
	}
	return list
}

// checkAbsolutePath reports whether path is a clean, printable, absolute path of at most 200 bytes, and records
// an error if it is not.
func (r *clusterReader) checkAbsolutePath(f field, subject, path, example string) bool {
	if filepath.IsAbs(path) && filepath.Clean(path) == path && len(path) <= 200 && printable(path) == path {
		return true
	}
	r.fail(f.valueOrKey(), "write a path such as "+example, "%s is '%s', which is not a clean absolute path", subject, clip(path))
	return false
}

// readSecretFilePath reads the path of a file that holds a secret. It returns "" on error.
func (r *clusterReader) readSecretFilePath(f field, subject, example string) string {
	s, ok := r.readText(f, subject, example)
	if !ok || !r.checkAbsolutePath(f, subject, s, example) {
		return ""
	}
	return s
}

// failInlineSecret records an error for a secret written in the cluster configuration, whose text is replicated
// to every node and displayed to users. The advice names key as the way to refer to a secret file.
func (r *clusterReader) failInlineSecret(f field, key, example string) {
	r.fail(f.key, "write '"+key+": "+example+"', "+storeSecretAdvice,
		"'%s' must not be in the cluster configuration, because everyone who can see the configuration could read it", clip(f.name))
}

// readMailTargets reads the value of "mail", which is an address, a list of addresses or a mapping, and returns
// one target per recipient.
func (r *clusterReader) readMailTargets(f field) []state.AlertTarget {
	reader, errsBefore := mailReader{r, state.AlertMail{Server: "localhost:25"}}, len(r.errs)+r.omittedErrs
	fields := []field{{name: "to", key: f.key, val: f.val}}
	if isMapping(f.val) {
		fields = slices.DeleteFunc(r.readMapping(f.val, "mail", mailExample), func(k field) bool {
			if k.name == "password" {
				r.failInlineSecret(k, "password_file", "/etc/picket/mail.secret")
				return true
			}
			return !r.checkKey(k, "mail", keySet{known: mailKeys.Names()})
		})
	}
	readKeys(r.document, mailKeys, "", fields, &reader)
	m, byName := reader.AlertMail, fieldsByName(fields)
	to, tls := byName["to"], byName["tls"]
	if len(r.errs)+r.omittedErrs > errsBefore {
		return nil
	}
	if (m.User == "") != (m.PasswordFile == "") {
		r.fail(f.key, "set both or neither, and store the password in that file on every node with mode 0600", "mail has only one of 'user' and 'password_file'")
		return nil
	}
	r.chooseMailTLS(f, tls, &m)
	if to.key == nil {
		r.fail(f.key, "write 'to: [admin@example.org]'", "mail has no key 'to'")
		return nil
	}
	host, _, _ := net.SplitHostPort(m.Server)
	var out []state.AlertTarget
	for _, w := range r.readNames(to.val, "mail", "admin@example.org", "an address") {
		one := m
		one.To = r.parseMailAddress(w.at, w.text, state.IsLoopback(host))
		out = append(out, state.AlertTarget{ID: "mail:" + one.To, Mail: &one})
	}
	return out
}

func (r *mailReader) readSender(f field) {
	if s, ok := r.readText(f, "from", "an address such as picket@example.org"); ok {
		r.From = r.parseMailAddress(f.val, s, false)
	}
	if at := strings.LastIndexByte(r.From, '@'); at >= 0 && !strings.ContainsAny(r.From[at:], ".[") {
		r.warn(f.val, "write an address such as picket@example.org",
			"the sender %s has no fully qualified domain name, which many mail relays reject", clip(r.From))
	}
}

// parseMailAddress validates an email address and returns it, or "" on error. If the mail server is on this
// machine, a bare user name such as root is accepted and gets the domain localhost.
func (r *clusterReader) parseMailAddress(at *yaml.Node, s string, isLocalServer bool) string {
	if isLocalServer && !strings.Contains(s, "@") {
		s += "@localhost"
	}
	a, err := mail.ParseAddress(s)
	if err != nil || a.Address != s || len(s) > 254 {
		r.fail(at, "write an address such as admin@example.org", "'%s' is not a valid email address", clip(s))
		return ""
	}
	return s
}

// parseMailServer parses HOST or HOST:PORT and returns HOST:PORT. A missing port is returned as 0, which
// chooseMailTLS replaces with the default for the TLS mode.
func (r *clusterReader) parseMailServer(f field, s string) string {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port = strings.Trim(s, "[]"), ""
	}
	n, err := strconv.Atoi(cmp.Or(port, "25"))
	if _, ip := netip.ParseAddr(host); host == "" || err != nil || n < 1 || n > 65535 || ip != nil && strings.ContainsAny(host, ":/ @") || printable(host) != host {
		r.fail(f.valueOrKey(), "write a host and a port, such as mail.example.org:587", "invalid mail server '%s'", clip(s))
		return "localhost:25"
	}
	return net.JoinHostPort(host, cmp.Or(port, "0"))
}

// chooseMailTLS sets the TLS mode of m, and its port if none was given. It allows a password to be sent only to
// this machine, or over TLS to a server with a valid certificate.
func (r *clusterReader) chooseMailTLS(f, tls field, m *state.AlertMail) {
	host, port, _ := net.SplitHostPort(m.Server)
	isLocalServer := state.IsLoopback(host)
	m.TLS = state.MailTLSOpportunistic
	switch {
	case isLocalServer:
		m.TLS = state.MailTLSNone
	case port == "465":
		m.TLS = state.MailTLSImplicit
	case m.User != "":
		m.TLS = state.MailTLSRequired
	}
	if tls.key != nil {
		s, ok := r.readText(tls, "tls", display.Or(mailTLSModes))
		if !ok {
			return
		}
		if !slices.Contains(mailTLSModes, s) {
			r.fail(tls.valueOrKey(),
				"write none, may (STARTTLS if offered), starttls (STARTTLS required), or tls (implicit TLS, port 465)",
				"invalid tls mode '%s'", clip(s))
			return
		}
		if m.TLS = s; m.User != "" && !isLocalServer && (s == state.MailTLSNone || s == state.MailTLSOpportunistic) {
			r.fail(tls.valueOrKey(), "write starttls or tls", "the password could be sent to %s unencrypted", clip(host))
		}
	}
	if port == "0" {
		port = map[bool]string{true: "587", false: "25"}[m.User != ""]
		if m.TLS == state.MailTLSImplicit {
			port = "465"
		}
		m.Server = net.JoinHostPort(host, port)
	}
}

// isSecretName reports whether a parameter's name suggests that its value is a secret.
func isSecretName(name string) bool { return secretParamPattern.MatchString(name + ": x") }

// readRecipients reads the value of an alert program's key "to". Only the recipient is set in each result.
func (r *clusterReader) readRecipients(n *yaml.Node) (out []state.AlertProgram) {
	items := []*yaml.Node{n}
	if isList(n) && slices.ContainsFunc(n.Content, isFileReference) {
		items = n.Content
	}
	for _, it := range items {
		if isFileReference(it) {
			out = append(out, state.AlertProgram{Recipient: r.readFileReference(it, "a recipient"), RecipientInFile: true})
			continue
		}
		for _, w := range r.readNames(it, "to", "[/var/log/alerts.log]", "a recipient") {
			out = append(out, state.AlertProgram{Recipient: w.text})
		}
	}
	return out
}

// readProgramTargets reads an entry of kind "program". It returns one target for each recipient, or a
// single target without a recipient if there is none.
func (r *clusterReader) readProgramTargets(f field, siblings []field) []state.AlertTarget {
	path, ok := r.readText(f, "program", "the path of an alert agent")
	if !ok || !r.checkAbsolutePath(f, "program", path, "/var/lib/pacemaker/alert_file.sh") {
		return nil
	}
	reader := programReader{clusterReader: r, AlertProgram: state.AlertProgram{Path: path}}
	readKeys(r.document, programKeys, "", siblings, &reader)
	p, to := reader.AlertProgram, reader.recipients
	var out []state.AlertTarget
	for _, t := range append(to[:len(to):len(to)], p)[:max(len(to), 1)] {
		one := p
		one.Recipient, one.RecipientInFile = t.Recipient, t.RecipientInFile
		out = append(out, state.AlertTarget{ID: strings.TrimSpace("program:" + path + " " + t.Recipient), Program: &one})
	}
	return out
}

// readAlertParams reads the environment variables of an alert program, sorted by name. As with OCF agents, the
// value of a secret parameter must be stored in a file.
func (r *clusterReader) readAlertParams(f field) (out []state.Param) {
	for _, p := range r.readMapping(f.val, "params", "one key per variable, such as {trap_version: 2c}") {
		param, name := state.Param{Name: p.name}, clip(p.name)
		if isMapping(p.val) {
			for _, k := range r.readMapping(p.val, "the parameter '"+name+"'", "{file: /etc/picket/...}") {
				if r.checkKey(k, "the parameter '"+name+"'", keySet{known: []string{"file"}}) {
					param.File = r.readSecretFilePath(k, "file", "/etc/picket/"+name)
				}
			}
		} else if s, ok := r.readText(p, "the parameter '"+name+"'", "its value, or {file: /etc/picket/...} for a secret"); ok {
			if param.Value = s; isSecretName(p.name) && !r.isLiteral(p.key) {
				r.fail(p.key, "write {file: /etc/picket/"+name+"}, "+storeSecretAdvice+literalAdvice,
					"the parameter '%s' appears to be a secret, which everyone who can see the configuration could read",
					name)
			}
		}
		if err := ocf.CheckParam(param); err != nil {
			r.fail(p.key, "", "%s", err)
		} else if p.name == "PATH" || strings.HasPrefix(p.name, "PICKET_") {
			r.fail(p.key, "remove it", "the parameter '%s' is reserved, because picket sets it", name)
		}
		out = append(out, param)
	}
	slices.SortFunc(out, func(a, b state.Param) int { return strings.Compare(a.Name, b.Name) })
	return out
}
