package config

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

// alertReader reads one entry of "alerts". The kinds read their own keys afterward, because those depend on each other.
type alertReader struct {
	*clusterReader
	common state.AlertTarget
}

// alertKindKeys select the kind of an alert target.
var alertKindKeys = clusterfile.Keys[alertReader]{
	{
		Name:  "mail",
		Doc:   "An email address, a list of addresses, or a mapping of [email settings](#email).",
		Value: clusterfile.Deferred[alertReader](mailSchema),
	},
	{
		Name:  "webhook",
		Doc:   "A URL, or a mapping of [webhook settings](#webhooks).",
		Value: clusterfile.Deferred[alertReader](webhookKeys.Specs().Schema().NotEmpty().OrText(schema.URL)),
	},
	{
		Name: "program",
		Doc: "The path of a Pacemaker-style [alert agent](#alert-programs). It must be the same on every node, and the file must " +
			"be writable only by root.",
		Value: clusterfile.Deferred[alertReader](schema.Path),
	},
	{
		Name:  "rcd",
		Doc:   "The directory that contains a [Heartbeat `status` script](#heartbeat-status-scripts).",
		Value: clusterfile.Deferred[alertReader](schema.Path),
	},
}

var commonAlertKeys = clusterfile.Keys[alertReader]{
	{
		Name: "severity",
		Doc: "`warning` sends all problems. `critical` sends only alerts about services that are down or at risk, which excludes " +
			"a quick failover.",
		Value: custom(schema.Enum("warning", "critical").WithDefault("warning"), func(r *alertReader, f field) { r.common.MinSeverity = r.readSeverity(f) }),
	},
	{
		Name: "groups", Default: "All groups and nodes",
		Doc:   "Sends only the alerts that concern these resource groups.",
		Value: custom(schema.Names(0, 0), func(r *alertReader, f field) { r.common.Groups = r.readAlertGroups(f) }),
	},
	{
		Name: "link", Default: "The sending node's web UI, if enabled",
		Doc:   "The URL of the [web UI](../how-to/web-ui.md) to include in alerts. It must not contain a login.",
		Value: custom(schema.URL, func(r *alertReader, f field) { r.common.Link = r.readAlertLink(f) }),
	},
}

// keepaliveKeys can stand beside "webhook".
var keepaliveKeys = clusterfile.Keys[state.AlertTarget]{
	{
		Name:  "keepalive",
		Doc:   "Makes a webhook a [dead man's switch](#keepalive), which is called at this interval, {range}.",
		Value: clusterfile.Duration(10*time.Second, time.Hour, 0, func(r *state.AlertTarget, v time.Duration) { r.Keepalive = v }),
	},
}

type programReader struct {
	*clusterReader
	state.AlertProgram
	recipients []state.AlertProgram
}

// programKeys can stand beside "program".
var programKeys = clusterfile.Keys[programReader]{
	{
		Name:  "to",
		Doc:   "The recipients, which are passed in `CRM_alert_recipient`. Write `{file: PATH}` for one that is a secret.",
		Value: custom(schema.Arguments(0), func(r *programReader, f field) { r.recipients = r.readRecipients(f.val) }),
	},
	{
		Name:  "params",
		Doc:   "Additional environment variables. Each value is a string, or `{file: PATH}` for a secret.",
		Value: custom(schema.Params, func(r *programReader, f field) { r.Params = r.readAlertParams(f) }),
	},
	{
		Name:  "timeout",
		Doc:   "The time allowed for one run, {range}.",
		Value: clusterfile.Duration(time.Second, 5*time.Minute, DefaultAlertTimeout, func(r *programReader, v time.Duration) { r.Timeout = v }),
	},
}

var alertSchema = func() *schema.Schema {
	siblings := map[string]clusterfile.Specs{"webhook": keepaliveKeys.Specs(), "program": programKeys.Specs()}
	var all []clusterfile.Specs
	for _, k := range alertKindKeys.Specs() {
		all = append(all, append(clusterfile.Specs{k}, siblings[k.Name]...))
	}
	return entrySchema("alert", commonAlertKeys.Specs(), all...).Named("alert")
}()

type mailReader struct {
	*clusterReader
	state.AlertMail
}

var mailKeys = clusterfile.Keys[mailReader]{
	{
		Name: "to", Default: clusterfile.Required,
		Doc:   "The recipients' addresses.",
		Value: clusterfile.Deferred[mailReader](schema.Texts(0, 0)),
	},
	{
		Name: "from", Default: "`picket@` followed by the output of `hostname -f`",
		Doc:   "The sender's address.",
		Value: custom(schema.Pattern("@", "an email address"), (*mailReader).readSender),
	},
	{
		Name: "server", Default: "`localhost:25`",
		Doc: "The SMTP server, as `HOST` or `HOST:PORT`. The default port is 465 with implicit TLS, 587 with a login, and 25 " +
			"otherwise.",
		Value: custom(schema.Text, func(r *mailReader, f field) {
			s, _ := r.readText(f, "server", "a host and a port, such as mail.example.org:587")
			r.Server = r.parseMailServer(f, s)
		}),
	},
	{
		Name: "tls", Default: "`none` for the local machine, `tls` on port 465, `starttls` with a login, and `may` otherwise",
		Doc: "`none` disables TLS. `may` uses STARTTLS if the server offers it, but does not verify its certificate. `starttls` " +
			"requires STARTTLS. `tls` uses implicit TLS.",
		Value: clusterfile.Deferred[mailReader](schema.Enum(mailTLSModes...)),
	},
	{
		Name:  "user",
		Doc:   "The SMTP login.",
		Value: clusterfile.Text("a name", func(r *mailReader, v string) { r.User = v }),
	},
	{
		Name: "password_file",
		Doc:  "A file that contains the password of the SMTP login.",
		Value: custom(schema.Path, func(r *mailReader, f field) {
			r.PasswordFile = r.readSecretFilePath(f, f.name, "/etc/picket/mail.secret")
		}),
	},
}

var mailTLSModes = []string{state.MailTLSNone, state.MailTLSOpportunistic, state.MailTLSRequired, state.MailTLSImplicit}

// mailSchema also allows the recipients alone.
var mailSchema = func() *schema.Schema {
	s := mailKeys.Specs().Schema().Or("array", "string")
	s.Items = schema.Text
	return s.OrSpelled(schema.Type("number", "boolean", "null"))
}()

type webhookReader struct {
	*clusterReader
	state.AlertWebhook
}

var webhookKeys = clusterfile.Keys[webhookReader]{
	{
		Name: "url", Default: "Required without `url_file`",
		Doc: "The URL.",
		Value: custom(schema.URL, func(r *webhookReader, f field) {
			r.URL = r.readWebhookURL(f, "url", "a URL such as https://example.org/hook")
		}),
	},
	{
		Name:  "url_file",
		Doc:   "A file that contains a [secret URL](#secrets).",
		Value: custom(schema.Path, func(r *webhookReader, f field) { r.URLFile = r.readSecretFilePath(f, f.name, "/etc/picket/hook.url") }),
	},
	{
		Name: "header_file",
		Doc:  "A file that contains an HTTP header, such as `Authorization: Bearer ...`.",
		Value: custom(schema.Path, func(r *webhookReader, f field) {
			r.HeaderFile = r.readSecretFilePath(f, f.name, "/etc/picket/hook.secret")
		}),
	},
	{
		Name: "format",
		Doc:  "The format of the payload.",
		Value: custom(schema.Enum(append(slices.Clone(state.HookFormats), "picket")...).WithDefault("picket"),
			func(r *webhookReader, f field) { r.Format = r.readWebhookFormat(f) }),
	},
	{
		Name: "routing_key_file",
		Doc:  "For PagerDuty, a file that contains the integration key of an Events API v2 integration.",
		Value: custom(schema.Path, func(r *webhookReader, f field) {
			r.RoutingKeyFile = r.readSecretFilePath(f, f.name, routingKeyFileExample)
		}),
	},
}
