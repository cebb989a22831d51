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

// An agent that starts its service elsewhere, as Dummy does, which only writes a file: the kernel's silence proves
// nothing then.
func TestMayStillRun(t *testing.T) {
	t.Parallel()
	const elsewhere = "start) : >$D/on ;; stop) [ -e $D/stuck ] || rm -f $D/on ;; monitor) [ -e $D/on ] && exit 0; exit 7 ;;"
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct {
		lose func(s *stage, a *Agent) error
		want string
	}{
		"nothing":               {func(*stage, *Agent) error { return nil }, ""},
		"the stop does nothing": {func(s *stage, _ *Agent) error { return os.WriteFile(filepath.Join(s.places.Tmp, "stuck"), nil, 0o644) }, "still reports that it is running"},
		"the agent is gone":     {func(_ *stage, a *Agent) error { return os.Remove(a.path) }, "not installed"},
		"it lacks something": {func(_ *stage, a *Agent) error {
			return proctest.WriteFile(a.path, []byte("#!/bin/sh\nexit 5\n"), 0o755)
		}, "is not installed on this node"},
	} {
		g.Run(name, func(t *testing.T) {
			s := newStage(t)
			a := s.agent(elsewhere, port)
			wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
			if err := c.lose(s, a); err != nil {
				t.Fatal(err)
			}
			wants(t, "stop", s.grace.Expire(t, 16*time.Second, a.Stop), c.want)
		})
	}
}

// Debian's agents, with what most machines lack.
func TestDebianLacks(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(filepath.Join(Root, "resource.d/heartbeat/Dummy")); err != nil {
		t.Skip("Debian's resource-agents are not installed")
	}
	if !apart(t) {
		return
	}
	for name, c := range map[string]struct {
		params []state.Param
		want   string
	}{
		"anything": {[]state.Param{value("binfile", "/nope/appd")}, "ocf:heartbeat:anything"},
		"Squid":    {[]state.Param{value("squid_exe", "/nope/squid"), value("squid_conf", "/nope.conf"), value("squid_pidfile", "/nope.pid"), value("squid_port", "3128")}, "ocf:heartbeat:Squid"},
		"nginx":    {[]state.Param{value("httpd", "/nope/nginx"), value("configfile", "/nope.conf")}, "ocf:heartbeat:nginx"},
		"pgsql":    {[]state.Param{value("pgctl", "/nope/pg_ctl")}, "ocf:heartbeat:pgsql"},
		"mysql":    {[]state.Param{value("binary", "/nope/mysqld")}, "ocf:heartbeat:mysql"},
		"docker":   {[]state.Param{value("image", "nope")}, "ocf:heartbeat:docker"},
		"tomcat":   {[]state.Param{value("catalina_home", "/nope"), value("java_home", "/nope")}, "ocf:heartbeat:tomcat"},
	} {
		t.Run(name, func(t *testing.T) {
			s := real(t)
			a := s.debian(name, c.params)
			wants(t, "start", a.Start(wait.Context(s.t, 2*time.Minute), 1, false), c.want)
			wants(t, "stop", a.Stop(wait.Context(s.t, 2*time.Minute)), "")
		})
	}
}
