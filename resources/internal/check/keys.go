package check

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

// ScheduleKeys are the keys that all kinds of checks have.
var ScheduleKeys = clusterfile.Keys[state.ResourceConfig]{
	{
		Name:  "interval",
		Doc:   "The time from the end of one probe to the beginning of the next, {range}.",
		Value: clusterfile.Duration(200*time.Millisecond, time.Hour, DefaultInterval, func(r *state.ResourceConfig, v time.Duration) { r.Monitor = v }),
	},
	{
		Name:  "timeout",
		Doc:   "The time allowed for one probe, {range}. A probe that times out has failed.",
		Value: clusterfile.Duration(100*time.Millisecond, 10*time.Minute, DefaultTimeout, func(r *state.ResourceConfig, v time.Duration) { r.MonitorTimeout = v }),
	},
	{
		Name:  "fall",
		Doc:   "The number of failed probes in a row after which the check fails, {range}.",
		Value: clusterfile.Int(1, state.MaxCheckStreak, DefaultFall, func(r *state.ResourceConfig, v int) { r.Check.Fall = v }),
	},
	{
		Name: "rise",
		Doc: "The number of successful probes in a row after which the check passes, {range}. It also applies to every start, " +
			"which it delays by `rise` − 1 intervals.",
		Value: clusterfile.Int(1, state.MaxCheckStreak, DefaultRise, func(r *state.ResourceConfig, v int) { r.Check.Rise = v }),
	},
}

var httpKeys = clusterfile.Keys[httpOptions]{
	{
		Name: "http", Default: clusterfile.Required,
		Doc:   "An `http://` or `https://` URL. Write an IPv6 address in brackets. The URL must not contain credentials.",
		Value: clusterfile.Custom(schema.URL, readURL),
	},
	{
		Name: "method", Default: "`GET`",
		Doc:   "The request method.",
		Value: clusterfile.Custom(schema.Text, readMethod),
	},
	{
		Name: "status", Default: "`200-399`",
		Doc:   "The accepted status: a code, a range, or a list such as `[200, 300-302, 4xx]`.",
		Value: clusterfile.Custom(schema.Texts(1, 0), func(e *clusterfile.Entry, f clusterfile.Field, r *httpOptions) { r.Status = readStatus(e, f) }),
	},
	{
		Name:  "expect",
		Doc:   "Text that the body must contain.",
		Value: rawText("text that the response must contain, such as OK", func(r *httpOptions, v string) { r.Expect = v }),
	},
	{
		Name:  "expect_regex",
		Doc:   "A regular expression in [RE2 syntax](https://pkg.go.dev/regexp/syntax) that the body must match.",
		Value: regularExpression(func(r *httpOptions, v string) { r.Regex = v }),
	},
	{
		Name:  "send",
		Doc:   "The body of the request.",
		Value: rawText("the text to send, such as PING", func(r *httpOptions, v string) { r.Send = v }),
	},
	{
		Name: "headers",
		Doc: "A mapping of up to 32 request headers, including `Host`. A value can be `{file: PATH}`, which is required for " +
			"headers that carry credentials, such as `Authorization`, `Cookie` and `X-Api-Key`. The file contains the whole value.",
		Value: clusterfile.Custom(schema.Map(nil, schema.TextOrFile, 0).OrEmpty(),
			func(e *clusterfile.Entry, f clusterfile.Field, r *httpOptions) { r.Headers = readHeaders(e, f) }),
	},
	{
		Name:  "user",
		Doc:   "The user name for basic authentication.",
		Value: clusterfile.Custom(schema.Text, readBasicUser),
	},
	{
		Name:  "password_file",
		Doc:   "A file that contains the password for basic authentication.",
		Value: filePath("/etc/picket/web.password", func(r *httpOptions, v string) { r.PasswordFile = v }),
	},
	{
		Name: "redirects",
		Doc: "`true` follows up to 10 redirects, and applies `status` and `expect` to the last response. A redirect to another " +
			"host, or from HTTPS to HTTP, fails the probe. A redirect to the name in the `Host` header is sent to the host of the " +
			"URL.",
		Value: clusterfile.Bool(false, func(r *httpOptions, v bool) { r.Redirects = v }),
	},
	{
		Name: "ca_file", Default: "The system's certificates",
		Doc:   "A PEM file with the CA certificates to trust.",
		Value: filePath("/etc/picket/web-ca.pem", func(r *httpOptions, v string) { r.CAFile = v }),
	},
	{
		Name: "server_name", Default: "The `Host` header, or else the host of the URL",
		Doc:   "The name that picket sends (SNI) and that the server's certificate must have.",
		Value: clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, r *httpOptions) { r.ServerName = readServerName(e, f) }),
	},
	{
		Name:  "cert_file",
		Doc:   "A PEM file with a client certificate.",
		Value: filePath("/etc/picket/client.pem", func(r *httpOptions, v string) { r.CertFile = v }),
	},
	{
		Name:  "key_file",
		Doc:   "A PEM file with the private key of the client certificate. It must have mode 0600.",
		Value: filePath("/etc/picket/client.key", func(r *httpOptions, v string) { r.KeyFile = v }),
	},
	{
		Name: "insecure",
		Doc: "`true` accepts any server certificate. It is required to send a login or a header from a file over plain HTTP to " +
			"an address other than a loopback address.",
		Value: clusterfile.Bool(false, func(r *httpOptions, v bool) { r.Insecure = v }),
	},
}

var tcpKeys = clusterfile.Keys[tcpOptions]{
	{
		Name: "tcp", Default: clusterfile.Required,
		Doc: "`HOST:PORT`. Write an IPv6 address as `\"[::1]:6379\"`.",
		Value: clusterfile.Custom(schema.Pattern(`.:[0-9]+$`, "HOST:PORT, such as 127.0.0.1:6379"),
			func(e *clusterfile.Entry, f clusterfile.Field, r *tcpOptions) { r.Address = readAddress(e, f, "6379") }),
	},
	{
		Name: "send",
		Doc: "Text to send after connecting. Within double quotes, `\\r\\n` is a line break. It must not contain a password, " +
			"because it is part of the cluster configuration.",
		Value: rawText("the text to send, such as PING", func(r *tcpOptions, v string) { r.Send = v }),
	},
	{
		Name: "expect", Default: "An accepted connection is sufficient",
		Doc:   "Text that the first 16 KiB of the response must contain.",
		Value: rawText("text that the response must contain, such as OK", func(r *tcpOptions, v string) { r.Expect = v }),
	},
	{
		Name:  "expect_regex",
		Doc:   "A regular expression that the first 16 KiB of the response must match.",
		Value: regularExpression(func(r *tcpOptions, v string) { r.Regex = v }),
	},
}

var loginKeys = clusterfile.Keys[loginOptions]{
	{
		Name: "postgresql_login", Default: clusterfile.Required,
		Doc: "`HOST:PORT` of the server, or of a connection pool.",
		Value: clusterfile.Custom(schema.Pattern(`.:[0-9]+$`, "HOST:PORT, such as 127.0.0.1:5432"),
			func(e *clusterfile.Entry, f clusterfile.Field, r *loginOptions) {
				r.Address = readAddress(e, f, "5432")
			}),
	},
	{
		Name: "user", Default: clusterfile.Required,
		Doc:   "The role that logs in.",
		Value: clusterfile.Text("the role that logs in, such as shop", func(r *loginOptions, v string) { r.User = v }),
	},
	{
		Name: "password_file", Default: clusterfile.Required,
		Doc:   "A file of mode 0600 that contains the role's password.",
		Value: filePath("/etc/picket/shop.password", func(r *loginOptions, v string) { r.PasswordFile = v }),
	},
	{
		Name: "database", Default: "The name of the role",
		Doc:   "The database to connect to.",
		Value: clusterfile.Text("the name of a database, such as shop", func(r *loginOptions, v string) { r.Database = v }),
	},
	{
		Name: "query", Default: "`select 1`",
		Doc:   "One SQL statement.",
		Value: rawText("an SQL statement, such as select 1", func(r *loginOptions, v string) { r.Query = v }),
	},
	{
		Name: "expect", Default: "Any result is sufficient",
		Doc:   "Text that the first column of the first row must contain.",
		Value: rawText("text that the response must contain, such as OK", func(r *loginOptions, v string) { r.Expect = v }),
	},
	{
		Name:  "expect_regex",
		Doc:   "A regular expression that the first column of the first row must match.",
		Value: regularExpression(func(r *loginOptions, v string) { r.Regex = v }),
	},
	{
		Name: "ca_file", Default: "TLS is used if the server offers it, but is not verified",
		Doc:   "A PEM file with the CA certificates to trust. It makes TLS mandatory.",
		Value: filePath("/etc/picket/db-ca.pem", func(r *loginOptions, v string) { r.CAFile = v }),
	},
	{
		Name: "server_name", Default: "The host",
		Doc:   "The name that the server's certificate must have.",
		Value: clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, r *loginOptions) { r.ServerName = readServerName(e, f) }),
	},
}

var commandKeys = clusterfile.Keys[commandOptions]{
	{
		Name: "command", Default: clusterfile.Required,
		Doc: "A list of a program and its arguments, or text for `/bin/sh -c`. An argument can be `{file: PATH}` for a " +
			"[secret](../security.md#secrets). The probe succeeds if the command exits with 0.",
		Value: clusterfile.Custom(schema.Arguments(1), readCommand),
	},
	{
		Name: "user", Default: "`root`",
		Doc: "The user who runs the command, as `USER` or `USER:GROUP`. The names must be in `/etc/passwd` and `/etc/group`, and " +
			"the node needs `setpriv` from util-linux.",
		Value: clusterfile.Custom(schema.Text, readCommandUser),
	},
}

func rawText[T any](example string, set func(*T, string)) clusterfile.Value[T] {
	return clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, into *T) { set(into, readRawText(e, f, example)) })
}

func filePath[T any](example string, set func(*T, string)) clusterfile.Value[T] {
	return clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, into *T) { set(into, readPath(e, f, example)) })
}

func regularExpression[T any](set func(*T, string)) clusterfile.Value[T] {
	return clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, into *T) {
		s := readRawText(e, f, "a regular expression, such as ^OK")
		_, err := regexp.Compile(s)
		if bad, ok := errors.AsType[*syntax.Error](err); ok {
			e.Fail(f.Pos(), "correct it, or rename the key to 'expect' to match the text literally",
				"'expect_regex' is not a valid regular expression (RE2 syntax): %s: '%s'", bad.Code, clusterfile.Clip(bad.Expr))
		}
		set(into, s)
	})
}
