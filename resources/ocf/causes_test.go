package ocf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// A start that cannot succeed on this node says why in one sentence, and the stop that follows is a good one: nothing
// runs, so that there is nothing to fence for.
func TestNothingWasStarted(t *testing.T) {
	for name, c := range map[string]struct {
		cases string
		mode  os.FileMode
		want  string
	}{
		"no run bit":                 {"", 0o644, "is not executable: chmod +x"},
		"not installed":              {"start | stop | monitor | validate-all) exit 5 ;;", 0o755, "validate-all ended with 5, what it needs is not installed on this node"},
		"not installed, no validate": {"validate-all) exit 3 ;; start | stop | monitor) exit 5 ;;", 0o755, "start ended with 5"},
		"not configured":             {"start | stop | monitor | validate-all) echo ocf-exit-reason:no config >&2; exit 6 ;;", 0o755, "it calls its parameters wrong: no config"},
		"wrong here":                 {"start | stop | monitor) exit 2 ;;", 0o755, "start ended with 2, its parameters do not fit this node"},
		"no permission":              {"start | stop | monitor) exit 4 ;;", 0o755, "start ended with 4, it lacks a permission"},
		"a program is missing":       {"start | stop | monitor) nope-ctl; exit ;;", 0o755, "start ended with 127, a program could not be run"},
		"a library is missing":       {"start | stop | monitor) . /nope/functions ;;", 0o755, "start ended with 2"},
		"an error, and a good stop":  {"start | monitor) exit 1 ;; stop) exit 0 ;;", 0o755, "start ended with 1, an error"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			a := s.agent(c.cases, port)
			if err := os.Chmod(a.path, c.mode); err != nil {
				t.Fatal(err)
			}
			wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), c.want)
			wants(t, "stop", a.Stop(wait.Context(s.t, time.Minute)), "")
		})
	}
}

// An agent that starts its service elsewhere, as Dummy does, which only writes a file: the kernel's silence proves
// nothing then.
func TestMayStillRun(t *testing.T) {
	const elsewhere = "start) : >$D/on ;; stop) [ -e $D/stuck ] || rm -f $D/on ;; monitor) [ -e $D/on ] && exit 0; exit 7 ;;"
	for name, c := range map[string]struct {
		lose func(s *stage, a *Agent) error
		want string
	}{
		"nothing":               {func(*stage, *Agent) error { return nil }, ""},
		"the stop does nothing": {func(s *stage, _ *Agent) error { return os.WriteFile(filepath.Join(s.places.Tmp, "stuck"), nil, 0o644) }, "still says that it does"},
		"the agent is gone":     {func(_ *stage, a *Agent) error { return os.Remove(a.path) }, "not installed"},
		"it lacks something": {func(_ *stage, a *Agent) error {
			return os.WriteFile(a.path, []byte("#!/bin/sh\nexit 5\n"), 0o755)
		}, "is not installed on this node"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			a := s.agent(elsewhere, port)
			wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
			if err := c.lose(s, a); err != nil {
				t.Fatal(err)
			}
			wants(t, "stop", a.Stop(wait.Context(s.t, time.Minute)), c.want)
		})
	}
}

// Debian's agents, with what most machines lack.
func TestDebianLacks(t *testing.T) {
	if _, err := os.Stat(filepath.Join(Root, "resource.d/heartbeat/Dummy")); err != nil {
		t.Skip("Debian's resource-agents are not installed")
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

// What a look beforehand says is what the start says, and it starts nothing.
func TestExamine(t *testing.T) {
	secret := state.Param{Name: "password", File: "/nope/secret"}
	for name, c := range map[string]struct {
		cases        string
		mode         os.FileMode
		params       []state.Param
		want         string
		sure, absent bool
	}{
		"all well":        {"", 0o755, []state.Param{port}, "", false, false},
		"no run bit":      {"", 0o644, []state.Param{port}, "is not executable", true, false},
		"a parameter":     {"", 0o755, nil, "it needs the parameter 'port'", true, false},
		"a secret":        {"", 0o755, []state.Param{port, secret}, "parameter 'password' of ocf:test:Fake: the secret cannot be read", true, true},
		"its own opinion": {"validate-all) exit 5 ;;", 0o755, []state.Param{port}, "validate-all ended with 5", false, true},
	} {
		s := newStage(t)
		a := s.agent(c.cases, c.params...)
		if err := os.Chmod(a.path, c.mode); err != nil {
			t.Fatal(err)
		}
		o := a.Examine(wait.Context(s.t, time.Minute))
		if (o == nil) != (c.want == "") ||
			o != nil && (!strings.Contains(o.Text, c.want) || o.Sure != c.sure || o.Absent != c.absent) {
			t.Errorf("%s: %+v", name, o)
		}
		if s.read("pid") != "" {
			t.Errorf("%s: it was started", name)
		}
	}
}
