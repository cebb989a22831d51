//go:build integration && slow

package postgresql

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

func TestPrimaryWithoutCapacity(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	p.declare(declaredSettings{HBA: []string{"local all app trust"}})
	p.tendUntil("a has the rule", func() bool { return len(a.db.applied.HBA) == 1 })
	p.sh("mkdir /run/space; mount -t tmpfs -o size=8m,uid=postgres,mode=700 none /run/space")
	a.sql("create role app login")
	a.sql("create tablespace small location '/run/space'")
	p.sh("cat /dev/zero >/run/space/filler || true")
	dir, port, err := a.db.socketDirAndPort()
	p.must(err)
	var sessions []*pgconn.PgConn
	exhaust := func(connect func() (*pgconn.PgConn, error)) {
		for {
			c, err := connect()
			if sqlState(err) == "53300" {
				return
			}
			p.must(err)
			sessions = append(sessions, c)
		}
	}
	p.tendUntil("both shortages are reported", func() bool {
		exhaust(func() (*pgconn.PgConn, error) {
			return pgconn.Connect(p.ctx(), fmt.Sprintf("host=%s port=%s user=app dbname=postgres", dir, port))
		})
		return a.condition(reason.DatabaseConnectionsFull) != "" && a.condition(reason.DatabaseDiskFull) != ""
	})
	p.must(a.db.Monitor(p.ctx()))

	p.tendUntil("picket is refused too", func() bool {
		a.db.disconnect()
		exhaust(func() (*pgconn.PgConn, error) { return a.db.connect(p.ctx()) })
		st := a.db.queryStatus(p.ctx())
		return !st.isResponsive() && st.primary && a.db.areConnectionsFull(p.ctx(), st)
	})
	err = a.db.Monitor(p.ctx())
	if err != nil && !errors.Is(err, resources.ErrNotAsked) {
		t.Errorf("the health check fails: %v", err)
	}

	for _, c := range sessions {
		p.must(c.Close(p.ctx()))
	}
	p.sh("rm /run/space/filler")
	p.tendUntil("both have ended", func() bool {
		return a.condition(reason.DatabaseConnectionsFull) == "" && a.condition(reason.DatabaseDiskFull) == ""
	})
}

func TestReadOnlyPrimary(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	readOnlyIn := func() string { return a.db.inspectServer(p.ctx(), a.View()).ReadOnlyIn }
	a.sql("create role app")
	a.sql("alter system set default_transaction_read_only = on")
	if file := readOnlyIn(); file != "" {
		t.Errorf("the setting in %s is reported before it has been loaded", file)
	}
	a.sql("select pg_reload_conf()")
	p.tendUntil("the outage is reported", func() bool {
		if text := a.condition(reason.DatabaseNodesDiffer); text != "" {
			t.Fatalf("the outage is reported as a warning: %s", text)
		}
		return a.condition(reason.DatabaseReadOnly) != ""
	})
	if file := readOnlyIn(); !strings.HasSuffix(file, "/postgresql.auto.conf") {
		t.Errorf("the setting is reported in %q", file)
	}

	a.sql("alter role app set default_transaction_read_only = false")
	if file := readOnlyIn(); file != "" {
		t.Errorf("the setting in %s is reported although a role overrides it", file)
	}
	a.sql("drop role app")

	p.declare(declaredSettings{Parameters: settings{readOnlyParameter: "on"}})
	p.tendUntil("the declared setting is no outage", func() bool { return a.condition(reason.DatabaseReadOnly) == "" })
}
