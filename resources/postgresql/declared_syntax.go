package postgresql

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// This file checks the resource's keys as far as that is possible without a PostgreSQL installation.

// MaxDeclared is the largest number of entries in each of the keys parameters, pg_hba and may_differ.
const MaxDeclared = 500

var (
	parameterName = lazyregexp.New(`^[a-z_]\w*(\.[a-z_]\w*)*$`)
	directoryPath = lazyregexp.New(`^(/[\w.+@-]+)+$`)
)

// readDirectory reads data_dir, config_dir or bin_dir. The path ends up in connection strings and in advice, so it must
// not need quoting.
func readDirectory(e *clusterfile.Entry, f clusterfile.Field) string {
	const example = "an absolute path such as /srv/postgresql/data"
	s, ok := e.Text(f, f.Name, example)
	if ok && !directoryPath.MatchString(filepath.Clean(s)) {
		e.Fail(f.Pos(), "write "+example+", with only letters, digits and the characters _.+@-", "%s is '%s', which is not a usable directory",
			f.Name, clusterfile.Clip(s))
	}
	return filepath.Clean(s)
}

func readParameters(e *clusterfile.Entry, f clusterfile.Field, maxLoss int64) settings {
	s, fields := settings{}, e.Fields(f, "parameters", "{max_connections: 200, work_mem: 16MB}")
	if !withinMaxDeclared(e, f, len(fields)) {
		return nil
	}
	for _, p := range fields {
		name := strings.ToLower(p.Name)
		value, ok := e.RawText(p, "parameter "+clusterfile.Clip(p.Name), "a value as in postgresql.conf, or '' for an empty one")
		if _, twice := s[name]; twice {
			e.Fail(p.Key, "remove one of the two; case does not matter in parameter names", "parameter %s is set twice", name)
		} else if ok {
			s[name] = strings.TrimSuffix(value, "\n")
			e.FailIfError(p.Key, checkParameter(name, s[name], maxLoss))
			if name == "ssl" && offValue.MatchString(s[name]) {
				e.Unsafe(p.Key, "remove the parameter; clients can still connect without TLS", "replication requires TLS")
			}
		}
	}
	return s
}

func withinMaxDeclared(e *clusterfile.Entry, f clusterfile.Field, n int) bool {
	if n > MaxDeclared {
		e.Fail(f.Key, "keep some of them in the nodes' own files", "%s has %d entries, but at most %d are allowed", f.Name, n, MaxDeclared)
	}
	return n <= MaxDeclared
}

// checkParameter rejects a parameter that picket would have to override, or that cannot be the same on all nodes.
func checkParameter(name, value string, maxLoss int64) error {
	invalid := clusterfile.NewValueError
	switch name {
	case "data_directory", "config_file":
		return invalid("use the keys data_dir and config_dir of the resource", "%s cannot be set under 'parameters'", name)
	case "port", "hba_file", "ident_file", "hosts_file", "include", "include_dir", "include_if_exists":
		return invalid("set it in postgresql.conf on each node", "%s cannot be set under 'parameters'", name)
	case "primary_conninfo", "primary_slot_name", "synchronous_standby_names", "promote_trigger_file":
		return invalid("remove it; max_loss chooses between synchronous and asynchronous replication", "%s is managed by picket", name)
	}
	required := requiredSettings(settings{name: value}, nil, maxLoss, 0)
	n, err := strconv.ParseInt(value, 0, 32)
	_, isLimit := assumedLimits[name]
	switch {
	case !parameterName.MatchString(name):
		return invalid("spell it as postgresql.conf does, with only letters, digits, underscores and dots", "'%s' is not the name of a parameter", clusterfile.Clip(name))
	case strings.ContainsAny(value, "\n\r\x00"):
		return invalid("write it on one line, or fold it with '>-'", "the value of %s has several lines", name)
	case name == "unix_socket_directories" && value == "":
		return invalid("name at least one directory", "picket needs the server's Unix socket")
	case name == "synchronous_commit" && required.contradicts(name, value):
		return invalid("write on or remote_apply, or set max_loss to allow asynchronous replication", "with this synchronous_commit, a failover could lose commits")
	case name != "restore_command" && required.contradicts(name, value): // picket runs that command itself.
		return invalid("remove the parameter", "replication requires %s = '%s'", name, required[name])
	case isLimit && (err != nil || n < minimumLimit(name)):
		return invalid("write a whole number of at least "+strconv.FormatInt(minimumLimit(name), 10), "%s is '%s'", name, clusterfile.Clip(value))
	}
	return nil
}

func readParameterNames(e *clusterfile.Entry, f clusterfile.Field) (names []string) {
	list := e.Texts(f, f.Name, "[shared_buffers, effective_cache_size]", "a name")
	if !withinMaxDeclared(e, f, len(list)) {
		return nil
	}
	for _, name := range list {
		names = append(names, strings.ToLower(name))
	}
	return names
}

func readHBARules(e *clusterfile.Entry, f clusterfile.Field) (rules []string) {
	list := e.Texts(f, f.Name, "[\""+hbaExample+"\"]", "a rule")
	if !withinMaxDeclared(e, f, len(list)) {
		return nil
	}
	for i, text := range list {
		fields, problem := parseHBARule(text)
		if problem != "" {
			e.Fail(f.Pos(), "write it as in pg_hba.conf, such as: "+hbaExample, "rule %d of pg_hba %s", i+1, problem)
		}
		rules = append(rules, strings.Join(fields, " "))
	}
	return rules
}

const hbaExample = "host all all 10.0.0.0/8 scram-sha-256"

var (
	// hbaField matches a field of a rule. A list continues after a comma, even across white space.
	hbaField   = lazyregexp.New(`(?:"[^"]*"|,\s*|[^\s",])+`)
	hbaTypes   = []string{"local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"}
	hbaMethods = []string{"trust", "reject", "scram-sha-256", "md5", "password", "gss", "ident", "peer", "ldap", "radius", "cert", "pam", "oauth"}
)

// parseHBARule splits a rule into its fields. If the rule is invalid, problem completes a sentence about it. The
// problem never quotes an option, which may be a password.
func parseHBARule(text string) (fields []string, problem string) {
	rule := ruleLine.FindString(text)
	fields = hbaField.FindAllString(rule, -1)
	switch {
	case strings.ContainsAny(text, "\n\r\x00") || strings.HasSuffix(strings.TrimSpace(rule), `\`):
		return nil, "has several lines"
	case strings.HasPrefix(text[len(rule):], `"`):
		return nil, "has an unclosed quotation mark"
	case len(fields) == 0 || !slices.Contains(hbaTypes, fields[0]):
		return nil, "does not begin with one of " + strings.Join(hbaTypes, ", ")
	}
	method := 3
	if fields[0] != "local" && len(fields) > 4 {
		method = 4
		if addr, err := netip.ParseAddr(fields[3]); err == nil {
			if mask, err := netip.ParseAddr(fields[4]); err != nil || mask.BitLen() != addr.BitLen() {
				return nil, "has an address without a prefix length, such as /" + strconv.Itoa(addr.BitLen())
			}
			method = 5
		} else if _, err := netip.ParsePrefix(fields[3]); err != nil && strings.Contains(fields[3], "/") {
			return nil, "has the invalid address " + clusterfile.Clip(fields[3])
		}
	}
	switch {
	case len(fields) <= method || fields[0] != "local" && method == 3:
		return nil, "has too few fields"
	case !slices.Contains(hbaMethods, fields[method]):
		return nil, "has no valid authentication method in field " + strconv.Itoa(method+1)
	case fields[method] == "peer" && fields[0] != "local":
		return nil, "uses peer authentication, which requires the type local"
	case fields[method] == "cert" && fields[0] != "hostssl":
		return nil, "uses cert authentication, which requires the type hostssl"
	case slices.ContainsFunc(fields[method+1:], func(option string) bool { return !strings.Contains(option, "=") }):
		return nil, "has an option that is not of the form NAME=VALUE"
	}
	return fields, ""
}
