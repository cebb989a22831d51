// Package pgtest runs Debian's PostgreSQL on the nodes of a lab and writes numbered rows to it.
package pgtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/picket-ha/picket/integration/netlab"
)

// Shell scripts to pass to Run.
const (
	// Prepare sets the owners and modes of the directories in Dirs as Debian's package does.
	Prepare = `chown postgres: /etc/postgresql/ /var/lib/postgresql/; chgrp postgres /var/log/postgresql/; chmod 1775 /var/log/postgresql/
`
	// StartPrimary starts the existing cluster "main" with settings that allow replication, and creates the role, the
	// database and the table that Client and WriteRows use.
	StartPrimary = `pg_conftool $V main set listen_addresses '*'; pg_conftool $V main set wal_log_hints on
echo 'host shop shop 192.168.60.0/24 scram-sha-256' >>/etc/postgresql/$V/main/pg_hba.conf
pg_ctlcluster $V main start
as psql -c "create role shop login password 'shop'" -c 'create database shop owner shop'
as psql shop -c 'set role shop; create table rows (n bigint primary key); insert into rows values (0)'
`
)

// Dirs returns the directories that each node needs its own copy of, for netlab.Options.Own.
func Dirs() []string {
	return []string{"/etc/postgresql", "/var/lib/postgresql", "/var/log/postgresql"}
}

// Version returns the major version of the installed PostgreSQL. The error wraps netlab.ErrUnsupported if none is
// installed or the caller is not root.
func Version() (string, error) {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_rewind") // The pattern is valid.
	if len(programs) == 0 || os.Getuid() != 0 {
		return "", fmt.Errorf("%w: PostgreSQL requires root and Debian's postgresql package", netlab.ErrUnsupported)
	}
	return strings.Split(programs[len(programs)-1], "/")[4], nil
}

// Run runs a script with "sh -e" on a node and returns its trimmed output. In the script, $V is the version, $D is the
// data directory, and "as" runs a command as the user postgres.
func Run(ctx context.Context, lab *netlab.Lab, version, node, script string) (string, error) {
	out, err := lab.Run(ctx, node, "sh", "-ec", "export LC_ALL=C.UTF-8; V="+version+`; D=/var/lib/postgresql/$V/main
as() { setpriv --reuid postgres --regid postgres --init-groups "$@"; }; `+script)
	if err == nil && out.Code != 0 {
		err = fmt.Errorf("script on %s: exit code %d: %s", node, out.Code, strings.TrimSpace(out.Stdout+out.Stderr))
	}
	return strings.TrimSpace(out.Stdout), err
}

// DataDir returns the host path of a node's data directory.
func DataDir(lab *netlab.Lab, version, node string) string {
	return filepath.Join(lab.Dir(), "nodes", node, "own/var/lib/postgresql", version, "main")
}

// LogFile returns the host path of a node's server log.
func LogFile(lab *netlab.Lab, version, node string) string {
	return filepath.Join(lab.Dir(), "nodes", node, "own/var/log/postgresql", "postgresql-"+version+"-main.log")
}
