// Package pgbouncer implements the pgbouncer resource type, which makes the clients of a database wait in PgBouncer during
// a switchover. It does not run PgBouncer. DESIGN.md explains why a pool is never left paused.
package pgbouncer

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// Kind describes the pgbouncer resource type.
var Kind = kind.Kind{
	Name:     state.PoolKind,
	Keys:     keys.Specs(),
	Read:     parseConfigEntry,
	CheckAll: checkSharedDatabases,
	New: func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
		p := &Pool{node: on}
		return p, c.Other.DecodeOptions(&p.options)
	},
	Running: func(context.Context, state.ResourceConfig, kind.Node) (bool, error) { return false, nil },
}

const (
	defaultPort = "6432"
	// maxListed limits the addresses and the databases, because a pause needs one connection for each pair.
	maxListed = 16
)

// options holds the settings from the cluster configuration, as stored in the Raft log.
type options struct {
	Addresses    []string      `json:"addresses"` // HOST:PORT
	Databases    []string      `json:"databases"`
	User         string        `json:"user"`
	PasswordFile string        `json:"password_file"`
	CA           string        `json:"ca,omitempty"`
	PauseTimeout time.Duration `json:"pause_timeout"`
	MaxPause     time.Duration `json:"max_pause"`

	dial func(ctx context.Context, network, address string) (net.Conn, error) // replaces the network in tests
}

var (
	plainName = lazyregexp.New(`^\w[\w.@$-]{0,62}$`)
	hostName  = lazyregexp.New(`^([a-z0-9][a-z0-9-]*\.)*[a-z][a-z0-9-]*$`)
)

// parseConfigEntry implements kind.Kind.Read.
func parseConfigEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	r := entry{options: options{User: defaultUser}}
	limitAt := cmp.Or(keys.Read(e, &r)["max_pause"].Pos(), e.At)
	o, insecure := r.options, r.isInsecure
	switch {
	case e.Bad() || e.Unsure:
	case len(o.Databases) == 0:
		e.Fail(e.At, "add 'databases: [shop]', with the names that clients use", "%s does not say which databases to pause", e.What)
	case o.PasswordFile == "":
		e.Fail(e.At, "add 'password_file: /etc/picket/pgbouncer.password'", "%s has no password for PgBouncer's admin console", e.What)
	case o.MaxPause < 2*o.PauseTimeout:
		e.Fail(limitAt, "write 'max_pause: "+(2*o.PauseTimeout).String()+"'", "max_pause must be at least twice pause_timeout, to leave time for the switchover")
	case insecure && o.CA != "":
		e.Fail(e.At, "remove 'insecure'", "%s has both 'ca' and 'insecure'", e.What)
	default:
		if o.CA == "" && !insecure {
			e.Unsafe(e.At, "add 'ca: /etc/picket/pgbouncer-ca.pem' with PgBouncer's certificate or that of its CA, or accept the risk with 'insecure: true'",
				"%s does not verify PgBouncer, so an attacker on the network could take over the admin login", e.What)
		}
		res.ID = ids.Resource(state.PoolKind + ":" + o.Addresses[0] + "/" + o.Databases[0])
	}
	res.Other = state.NewOther(state.PoolKind, o)
}

// readList reads one value or a list of values, and normalizes each with parse.
func readList(e *clusterfile.Entry, f clusterfile.Field, example string, parse func(string) (string, error)) (list []string) {
	for _, s := range e.Texts(f, f.Name, "["+example+"]", "an entry of "+f.Name) {
		value, err := parse(s)
		e.FailIfError(f.Pos(), err)
		list = append(list, value)
	}
	if !e.Bad() && (len(list) == 0 || len(list) > maxListed) {
		e.Fail(f.Pos(), "write a list such as ["+example+"]", "'%s' must have 1 to %d entries", f.Name, maxListed)
	}
	return list
}

func readPath(e *clusterfile.Entry, f clusterfile.Field, example string) string {
	s, ok := e.Text(f, f.Name, "a file such as "+example)
	if ok && !filepath.IsAbs(s) {
		e.Fail(f.Pos(), "write the full path, such as "+example, "'%s' is not an absolute path", f.Name)
	}
	return s
}

// parseAddress converts HOST or HOST:PORT to HOST:PORT. Its errors omit s, which may be a URL with a password.
func parseAddress(s string) (string, error) {
	const fix = "write the address at which every node reaches PgBouncer, such as 192.168.60.50:6432"
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port = clusterfile.NormalizeAddr(s), defaultPort
	}
	host = strings.ToLower(host)
	ip, _ := netip.ParseAddr(host) // A host name gives the invalid address.
	number, err := strconv.ParseUint(port, 10, 16)
	switch {
	case err != nil, number == 0, ip.Zone() != "", !ip.IsValid() && !hostName.MatchString(host):
		return "", clusterfile.NewValueError(fix, "the address of PgBouncer is not HOST or HOST:PORT")
	case ip.IsLoopback(), ip.IsUnspecified(), host == "localhost":
		return "", clusterfile.NewValueError(fix, "PgBouncer has a local address, at which the next primary could not resume it")
	case ip.IsValid():
		host = ip.String()
	}
	return net.JoinHostPort(host, strconv.FormatUint(number, 10)), nil
}

func parseDatabase(s string) (string, error) {
	if !plainName.MatchString(s) || s == adminDatabase {
		return "", clusterfile.NewValueError("write a name that clients use, such as shop",
			"'%s' is not a database that picket can pause", clusterfile.Clip(s))
	}
	return s, nil
}

// checkSharedDatabases rejects a database that is listed twice, because one resource would resume what the other has paused.
func checkSharedDatabases(f clusterfile.File, all []kind.Member) {
	seen := map[[2]string]bool{}
	for _, m := range all {
		var o options
		_ = m.Conf.Other.DecodeOptions(&o) // parseConfigEntry has just encoded them.
		for _, address := range o.Addresses {
			for _, database := range o.Databases {
				if seen[[2]string{address, database}] {
					f.Fail(m.At, "list it only once", "the database %s of PgBouncer at %s is listed twice", database, address)
					return
				}
				seen[[2]string{address, database}] = true
			}
		}
	}
}

// entry holds the keys of a "pgbouncer" entry.
type entry struct {
	options
	isInsecure bool
}

const defaultUser = "picket"

var keys = clusterfile.Keys[entry]{
	{
		Name: "pgbouncer", Default: clusterfile.Required,
		Doc: "Up to 16 PgBouncer processes, each as `HOST` or `HOST:PORT`. Every node of the group must reach them, so a " +
			"loopback address is rejected. The default port is 6432.",
		Value: clusterfile.Custom(schema.Texts(1, maxListed),
			func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
				r.Addresses = readList(e, f, "192.168.60.50:6432", parseAddress)
			}),
	},
	{
		Name: "databases", Default: clusterfile.Required,
		Doc: "Up to 16 databases, by the names that clients use.",
		Value: clusterfile.Custom(schema.Texts(1, maxListed),
			func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
				r.Databases = readList(e, f, "shop", parseDatabase)
			}),
	},
	{
		Name: "user", Default: "`" + defaultUser + "`",
		Doc:   "One of PgBouncer's `admin_users`.",
		Value: clusterfile.Text("one of PgBouncer's admin_users, such as picket", func(r *entry, v string) { r.User = v }),
	},
	{
		Name: "password_file", Default: clusterfile.Required,
		Doc: "A file with the user's password and mode 0600.",
		Value: clusterfile.Custom(schema.Path,
			func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
				r.PasswordFile = readPath(e, f, "/etc/picket/pgbouncer.password")
			}),
	},
	{
		Name: "ca", Default: "Required unless `insecure` is `true`",
		Doc: "A PEM file with the certificates to trust. A certificate from a CA in the file must be valid for `HOST`. One that " +
			"is in the file itself is accepted whatever its name and expiry date.",
		Value: clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
			r.CA = readPath(e, f, "/etc/picket/pgbouncer-ca.pem")
		}),
	},
	{
		Name: "insecure",
		Doc: "`true` logs in without verifying PgBouncer, and without TLS unless it is offered. An attacker on the network path " +
			"can then take over the admin login. picket still refuses to send a plaintext password.",
		Value: clusterfile.Bool(false, func(r *entry, v bool) { r.isInsecure = v }),
	},
	{
		Name:  "pause_timeout",
		Doc:   "How long to wait for running transactions, {range}. picket waits for at most a third of the `stop_timeout`.",
		Value: clusterfile.Duration(100*time.Millisecond, 15*time.Second, 5*time.Second, func(r *entry, v time.Duration) { r.PauseTimeout = v }),
	},
	{
		Name: "max_pause",
		Doc: "The time after which any node of the group ends a pause, {range}. It must be at least twice `pause_timeout`, and " +
			"should exceed your longest switchover.",
		Value: clusterfile.Duration(time.Second, 10*time.Minute, 30*time.Second, func(r *entry, v time.Duration) { r.MaxPause = v }),
	},
}
