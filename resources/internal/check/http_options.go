package check

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

const (
	urlExample    = "a URL such as http://127.0.0.1:8080/health"
	statusExample = "a code, a range or a list, such as [200, 300-399]"
	maxURLBytes   = 1024
	// maxListLength limits the number of headers, and the number of status codes and ranges.
	maxListLength = 32
	// maxTargetBytes limits the part of the URL that names a check.
	maxTargetBytes = 100
)

type httpOptions struct {
	URL     string        `json:"http"`
	Method  string        `json:"method,omitempty"`
	Status  []statusRange `json:"status,omitempty"`
	Headers []header      `json:"headers,omitempty"`
	exchange
	User         string `json:"user,omitempty"`
	PasswordFile string `json:"password_file,omitempty"`
	Redirects    bool   `json:"redirects,omitempty"`
	CAFile       string `json:"ca_file,omitempty"`
	ServerName   string `json:"server_name,omitempty"`
	CertFile     string `json:"cert_file,omitempty"`
	KeyFile      string `json:"key_file,omitempty"`
	Insecure     bool   `json:"insecure,omitempty"`
}

// statusRange holds the lowest and the highest code of a range of HTTP status codes.
type statusRange [2]int

func (r statusRange) String() string {
	if r[0] == r[1] {
		return strconv.Itoa(r[0])
	}
	return strconv.Itoa(r[0]) + "-" + strconv.Itoa(r[1])
}

// header is a request header. If File is set, that file contains the value.
type header struct {
	Name  string `json:"name"`
	Value string `json:"value,omitempty"`
	File  string `json:"file,omitempty"`
}

var (
	// tokenPattern matches a method or the name of a header (RFC 9110, section 5.6.2).
	tokenPattern  = lazyregexp.New("^[A-Za-z0-9!#$%&'*+.^_`|~-]{1,64}$")
	statusPattern = lazyregexp.New(`^(?:([1-5]\d\d)(?: ?- ?([1-5]\d\d))?|([1-5])[xX]{2})$`)
	// secretHeaderPattern matches the names of the headers that carry credentials.
	secretHeaderPattern = lazyregexp.New(`(?i)authorization|cookie|token|secret|password|api-?key`)
)

func readURL(e *clusterfile.Entry, f clusterfile.Field, o *httpOptions) {
	if s, ok := e.Text(f, "http", urlExample); ok {
		o.URL = s
		e.FailIfError(f.Val, checkURL(s))
	}
}

func readMethod(e *clusterfile.Entry, f clusterfile.Field, o *httpOptions) {
	s, ok := e.Text(f, "method", "a method such as GET")
	o.Method = strings.ToUpper(s)
	if ok && (!tokenPattern.MatchString(s) || o.Method == http.MethodConnect) {
		e.Fail(f.Val, "write a method such as GET", "'%s' is not a valid HTTP method for a check", clusterfile.Clip(s))
	}
}

func readBasicUser(e *clusterfile.Entry, f clusterfile.Field, o *httpOptions) {
	s, ok := e.Text(f, "user", "the user name for basic authentication, such as monitor")
	o.User = s
	if ok && (s == "" || strings.Contains(s, ":")) {
		e.Fail(f.Key, "write only the name, such as monitor", "'user' must be a name without a colon; the password belongs in 'password_file'")
	}
}

// checkURL returns a *clusterfile.ValueError unless s is a valid URL for a check. The error does not quote s, which may
// contain a password.
func checkURL(s string) error {
	u, err := url.Parse(s)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || strings.Contains(s, " ") || len(s) > maxURLBytes:
		return clusterfile.NewValueError("write "+urlExample, "'http' must be an http:// or https:// URL without spaces, of at most %d bytes", maxURLBytes)
	case u.User != nil:
		return clusterfile.NewValueError("move them to the keys 'user' and 'password_file'",
			"the URL contains credentials, which everyone who can see the cluster configuration could read")
	case !isHost(u.Hostname()) || strings.Contains(u.Hostname(), ":") && !strings.HasPrefix(u.Host, "["):
		return clusterfile.NewValueError("write "+urlExample, "the URL has no valid host; an IPv6 address must be in brackets")
	case u.Port() != "" && !isPort(u.Port()):
		return clusterfile.NewValueError("write "+urlExample, "the port of the URL must be a number from 1 to 65535")
	}
	for name, values := range u.Query() {
		if redact.IsSecret(name, values[0]) {
			return clusterfile.NewValueError("send it in a header whose value is {file: PATH}",
				"the query of the URL contains a secret, which everyone who can see the cluster configuration could read")
		}
	}
	return nil
}

func readStatus(e *clusterfile.Entry, f clusterfile.Field) (list []statusRange) {
	var items []string
	if e.IsList(f) {
		items = e.Texts(f, "status", statusExample, "a status")
	} else if s, ok := e.Text(f, "status", statusExample); ok {
		items = strings.Split(s, ",")
	} else {
		return nil
	}
	if len(items) == 0 || len(items) > maxListLength {
		e.Fail(f.Pos(), "write "+statusExample, "'status' must have 1 to %d elements", maxListLength)
	}
	for _, s := range items {
		r, ok := parseStatusRange(strings.TrimSpace(s))
		if !ok {
			e.Fail(f.Pos(), "write "+statusExample, "'%s' is not an HTTP status from 100 to 599, or an ascending range of them", clusterfile.Clip(s))
			return nil
		}
		list = append(list, r)
	}
	return list
}

// parseStatusRange parses a code such as 200, or a range such as 200-299 or 2xx.
func parseStatusRange(s string) (r statusRange, ok bool) {
	m := statusPattern.FindStringSubmatch(s)
	switch {
	case m == nil:
		return r, false
	case m[3] != "":
		m[1], m[2] = m[3]+"00", m[3]+"99"
	case m[2] == "":
		m[2] = m[1]
	}
	r[0], _ = strconv.Atoi(m[1]) // The pattern admits only digits.
	r[1], _ = strconv.Atoi(m[2])
	return r, r[0] <= r[1]
}

func readHeaders(e *clusterfile.Entry, f clusterfile.Field) (list []header) {
	fields := e.Fields(f, "headers", "{Host: www.example.org}")
	if len(fields) > maxListLength {
		e.Fail(f.Key, "remove some", "'headers' has %d entries, but the maximum is %d", len(fields), maxListLength)
		return nil
	}
	for _, k := range fields {
		h := header{Name: http.CanonicalHeaderKey(k.Name)}
		switch {
		case !tokenPattern.MatchString(k.Name):
			e.Fail(k.Key, "correct it", "the name of a header must not contain spaces, colons or other separators")
		case slices.ContainsFunc(list, func(o header) bool { return o.Name == h.Name }):
			e.Fail(k.Key, "remove one", "the header %s appears twice", h.Name)
		case slices.Contains([]string{"Connection", "Content-Length", "Transfer-Encoding"}, h.Name):
			e.Fail(k.Key, "remove it", "picket sets the header %s itself", h.Name)
		case e.IsMapping(k):
			h.File = readHeaderFile(e, k)
		default:
			h.Value = readHeaderValue(e, k, h.Name)
		}
		list = append(list, h)
	}
	slices.SortFunc(list, func(a, b header) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func readHeaderFile(e *clusterfile.Entry, f clusterfile.Field) (path string) {
	fields := e.Fields(f, "the header "+f.Name, "{file: /etc/picket/web.token}")
	if len(fields) == 0 {
		e.Fail(f.Key, "write {file: /etc/picket/web.token}", "the header %s has no value", f.Name)
	}
	for _, k := range fields {
		if e.Known(k, "the header "+f.Name, "file") {
			path = readPath(e, k, "/etc/picket/web.token")
		}
	}
	return path
}

func readHeaderValue(e *clusterfile.Entry, f clusterfile.Field, name string) string {
	s, ok := e.Text(f, "the header "+name, "its value, or {file: /etc/picket/web.token}")
	switch {
	case !ok:
	case (secretHeaderPattern.MatchString(name) || redact.IsSecret(name, s)) && !e.IsLiteral(f.Key):
		e.Fail(f.Key, "write {file: /etc/picket/web.token}, and store the whole value in that file on every node with mode 0600",
			"the header %s contains a secret, which everyone who can see the cluster configuration could read", name)
	case !isHeaderValue(s):
		e.Fail(f.Val, "correct it", "the header %s contains a control character, or is longer than %d bytes", name, maxTextBytes)
	case name == "Host" && !isHost(hostOf(s)):
		e.Fail(f.Val, "write a name such as www.example.org", "the header Host must be a host, with an optional port")
	}
	return s
}

func isHeaderValue(s string) bool {
	return len(s) <= maxTextBytes && display.Inline(s) == s
}

// hostOf returns the host in HOST or HOST:PORT.
func hostOf(hostPort string) string { return (&url.URL{Host: hostPort}).Hostname() }

func (o *httpOptions) crossCheck(e *clusterfile.Entry, at map[string]clusterfile.Position) {
	u, _ := url.Parse(o.URL) // checkURL has accepted it.
	sendsSecret := o.User != "" || slices.ContainsFunc(o.Headers, func(h header) bool { return h.File != "" })
	for _, key := range []string{"ca_file", "server_name", "cert_file", "key_file", "insecure"} {
		if at[key] != nil && u.Scheme != "https" && !o.Redirects && (key != "insecure" || !sendsSecret) {
			e.Fail(at[key], "remove it, or begin the URL with https://", "'%s' applies only to an https:// URL", key)
			return
		}
	}
	switch {
	case e.Unsure:
	case o.Insecure && o.CAFile != "":
		e.Fail(at["insecure"], "remove 'insecure'", "'insecure' disables the verification for which 'ca_file' is needed")
	case o.KeyFile != "" && o.CertFile == "":
		e.Fail(at["key_file"], "add 'cert_file: /etc/picket/client.pem'", "'key_file' requires the client certificate")
	case o.CertFile != "" && o.KeyFile == "":
		e.Fail(at["cert_file"], "add 'key_file: /etc/picket/client.key'", "'cert_file' requires the private key, which may be in the same file")
	case o.User != "" && o.PasswordFile == "":
		e.Fail(at["user"], "add 'password_file: /etc/picket/web.password'", "'user' requires a password")
	case o.User == "" && o.PasswordFile != "":
		e.Fail(at["password_file"], "add 'user: monitor'", "'password_file' requires a user name")
	case o.User != "" && slices.ContainsFunc(o.Headers, func(h header) bool { return h.Name == "Authorization" }):
		e.Fail(at["user"], "remove 'user' and 'password_file', or the header", "'user' would replace the header Authorization")
	case o.Method == http.MethodHead && o.Expect+o.Regex != "":
		e.Fail(at["method"], "remove 'method'", "the response to HEAD has no body that could contain the expected text")
	case len(o.Status) == 0 && statusPattern.MatchString(o.Expect):
		e.Warn(at["expect"], "if you mean the HTTP status, rename the key to 'status'", "'expect' searches the body of the response for the text %s", o.Expect)
	}
	if sendsSecret && u.Scheme == "http" && !o.Insecure && !isLoopback(u.Hostname()) {
		fix := "begin the URL with https://, probe a loopback address, or add 'insecure: true' to accept that"
		if o.CAFile != "" { // It excludes 'insecure'.
			fix = "begin the URL with https://, or probe a loopback address"
		}
		e.Unsafe(at["http"], fix, "the check would send a secret to %s unencrypted, so others on the network could obtain it", u.Hostname())
	}
}

func isLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}

// target omits the query, and a path that may be a secret.
func (o *httpOptions) target() string {
	u, _ := url.Parse(o.URL) // checkURL has accepted it.
	target := u.Host + strings.TrimSuffix(u.EscapedPath(), "/")
	if found, _ := redact.FindByPattern(u.Scheme + "://" + target); len(found) > 0 || len(target) > maxTargetBytes {
		return u.Host
	}
	return target
}
