//go:build integration

package ocf

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// TestStopFailsIfServiceMayStillRun checks that Stop fails if the agent cannot confirm the stop of a service
// that has no processes under the supervisor. The absence of processes proves nothing for such an agent, for
// example Dummy, which only writes a file.
func TestStopFailsIfServiceMayStillRun(t *testing.T) {
	t.Parallel()
	const externalService = "start) : >$D/on ;; stop) [ -e $D/stuck ] || rm -f $D/on ;; monitor) [ -e $D/on ] && exit 0; exit 7 ;;"
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct {
		lose func(s *fixture, a *Agent) error
		want string
	}{
		"nothing":               {func(*fixture, *Agent) error { return nil }, ""},
		"the stop does nothing": {func(s *fixture, _ *Agent) error { return os.WriteFile(filepath.Join(s.dirs.Tmp, "stuck"), nil, 0o644) }, "still reports that it is running"},
		"the agent is gone":     {func(_ *fixture, a *Agent) error { return os.Remove(a.path) }, "not installed"},
		"it lacks something": {func(_ *fixture, a *Agent) error {
			return proctest.WriteExecutable(a.path, []byte("#!/bin/sh\nexit 5\n"), 0o755)
		}, "is not installed on this node"},
	} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			a := s.installAgent(externalService, portParam)
			checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
			if err := c.lose(s, a); err != nil {
				t.Fatal(err)
			}
			checkError(t, "stop", s.grace.RunWithShortGrace(t, 16*time.Second, a.Stop), c.want)
		})
	}
}

// TestDebianAgentsWithMissingSoftware checks that Start fails and Stop succeeds for Debian's agents when the
// software that they manage is not installed.
func TestDebianAgentsWithMissingSoftware(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(filepath.Join(Root, "resource.d/heartbeat/Dummy")); err != nil {
		t.Skip("Debian's resource-agents are not installed")
	}
	if !runInNamespaces(t) {
		return
	}
	for name, c := range map[string]struct {
		params []state.Param
		want   string
	}{
		"anything": {[]state.Param{newParam("binfile", "/nope/appd")}, "ocf:heartbeat:anything"},
		"Squid":    {[]state.Param{newParam("squid_exe", "/nope/squid"), newParam("squid_conf", "/nope.conf"), newParam("squid_pidfile", "/nope.pid"), newParam("squid_port", "3128")}, "ocf:heartbeat:Squid"},
		"nginx":    {[]state.Param{newParam("httpd", "/nope/nginx"), newParam("configfile", "/nope.conf")}, "ocf:heartbeat:nginx"},
		"pgsql":    {[]state.Param{newParam("pgctl", "/nope/pg_ctl")}, "ocf:heartbeat:pgsql"},
		"mysql":    {[]state.Param{newParam("binary", "/nope/mysqld")}, "ocf:heartbeat:mysql"},
		"docker":   {[]state.Param{newParam("image", "nope")}, "ocf:heartbeat:docker"},
		"tomcat":   {[]state.Param{newParam("catalina_home", "/nope"), newParam("java_home", "/nope")}, "ocf:heartbeat:tomcat"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDebianFixture(t)
			a := s.newAgent(name, c.params)
			checkError(t, "start", a.Start(wait.Context(s.t, 2*time.Minute), 1, false), c.want)
			checkError(t, "stop", a.Stop(wait.Context(s.t, 2*time.Minute)), "")
		})
	}
}
