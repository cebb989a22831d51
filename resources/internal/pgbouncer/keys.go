package pgbouncer

import (
	"time"

	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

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
