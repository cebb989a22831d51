package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// postgreSQLName matches the names of PostgreSQL's units, and VERSION/NAME. It captures the version and the name, if there are any.
var postgreSQLName = lazyregexp.New(`^(?:postgres(?:ql)?(?:[@-](\d+)(?:-(.+?))?)?(?:\.service)?|(\d+)/(.+))$`)

// chooseDatabase returns the one local cluster to which service refers.
func chooseDatabase(service string, found []string) (string, error) {
	m := postgreSQLName.FindStringSubmatch(service)
	wantedVersion, wantedName := cmp.Or(m[1], m[3]), cmp.Or(m[2], m[4])
	matching := slices.DeleteFunc(slices.Clone(found), func(c string) bool {
		version, name, _ := strings.Cut(c, "/")
		return version != cmp.Or(wantedVersion, version) || name != cmp.Or(wantedName, name)
	})
	switch {
	case len(matching) == 1:
		return matching[0], nil
	case len(found) == 0:
		return "", control.Usage("picket found no PostgreSQL cluster on this machine: run the command as root on the node " +
			"that has the database, or write the group as docs/how-to/postgresql.md describes")
	}
	return "", control.Usage("name one of this machine's PostgreSQL clusters instead of %s: %s", service, strings.Join(found, ", "))
}

func writeDatabaseGroup(b *strings.Builder, members []string, vip subnet, o starterOptions) error {
	db, err := chooseDatabase(o.service, o.databases)
	switch {
	case err != nil:
		return err
	case o.mayRunTwice:
		return control.Usage("--may-run-twice does not apply to postgresql, which must have only one primary")
	case len(members) < 2:
		return control.Usage("the cluster has no member for a standby: run picket join on another machine first")
	case len(members) == 2 && o.minStandbys == "":
		return control.Usage("with two members, choose what happens while one is down: add --min-standbys 1 to make commits wait for it, " +
			"or --min-standbys 0 to keep committing with a single copy")
	}
	fmt.Fprintf(b, `groups:
  db:
    nodes: [%s] # the most preferred first
    proof: replication # needs no fence device, because the standbys stop confirming the old primary's commits
    resources: # started in this order, stopped in reverse
      - postgresql: %s
`, strings.Join(members, ", "), db)
	if o.minStandbys != "" {
		fmt.Fprintf(b, "        min_standbys: %s\n", o.minStandbys)
	}
	// The rule would take precedence over those of a database that is already in use on another node.
	fmt.Fprintf(b, "        # pg_hba: [host all all %s scram-sha-256] # admits clients, if pg_hba.conf does not\n", vip.Masked())
	fmt.Fprintf(b, "      - ip: %s\n        interface: %s\n", vip.Prefix, vip.nic)
	if o.alert == "" {
		b.WriteString("# alerts: # Without a target, a failure reaches nobody.\n#   - mail: admin@example.org\n")
	}
	return nil
}
