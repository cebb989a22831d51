package process

import (
	"slices"
	"testing"
)

// TestRelationTo checks how processes outside the cgroup are classified by their evidence.
func TestRelationTo(t *testing.T) {
	neverStarted := history{}
	ran := history{Up: true, SeenAlive: true, Procs: []knownProc{{PID: 7, Start: 100, Program: "/usr/sbin/appd", Args: "a"}}}
	same, other, older := knownProc{PID: 8, Start: 200, Program: "/usr/sbin/appd", Args: "a"},
		knownProc{PID: 8, Start: 200, Program: "/usr/sbin/appd", Args: "b"}, knownProc{PID: 8, Start: 50, Program: "/usr/sbin/appd", Args: "a"}
	sshd := knownProc{PID: 8, Start: 200, Program: "/usr/sbin/sshd", Args: "a"}
	for _, c := range []struct {
		name string
		was  history
		x    candidate
		want relation
	}{
		{"restarted, in its pid file", ran, candidate{knownProc: same, inPIDFile: true, serviceLost: true}, relationService},
		{"restarted with other arguments, in its pid file", ran, candidate{knownProc: other, inPIDFile: true, queried: true}, relationService},
		{"restarted, and asked for", ran, candidate{knownProc: same, queried: true, serviceLost: true}, relationService},
		{"restarted, and nothing names it", ran, candidate{knownProc: same, serviceLost: true}, relationSimilar},
		{"another instance, beside a service that runs", ran, candidate{knownProc: same}, relationUnrelated},
		{"another instance, from before", ran, candidate{knownProc: older, serviceLost: true}, relationUnrelated},
		{"another instance, with other arguments", ran, candidate{knownProc: other, serviceLost: true}, relationUnrelated},
		{"updated to another program", ran, candidate{knownProc: sshd, inPIDFile: true, queried: true, serviceLost: true}, relationSimilar},
		{"a service that its own needs", ran, candidate{knownProc: sshd, inPIDFile: true, serviceLost: true}, relationUnrelated},
		{"a pid that was used again", ran, candidate{knownProc: sshd, queried: true, pidReused: true, serviceLost: true}, relationUnrelated},
		{"started at boot", neverStarted, candidate{knownProc: same, inPIDFile: true, queried: true, serviceLost: true}, relationService},
		{"started at boot, a service that its own needs", neverStarted, candidate{knownProc: same, inPIDFile: true, serviceLost: true}, relationUnrelated},
		{"a unit that it asks for", neverStarted, candidate{knownProc: same, inPIDFile: true, queried: true, inOtherUnit: true}, relationUnrelated},
		{"started at boot, without a pid file", neverStarted, candidate{knownProc: same, queried: true, serviceLost: true}, relationSimilar},
		{"started at boot, a pid that was used again", neverStarted, candidate{knownProc: same, queried: true, pidReused: true}, relationUnrelated},
	} {
		if got := c.was.relationTo(c.x); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// TestParseTraceQueries checks that the queried PIDs and the pid files are extracted from a trace.
func TestParseTraceQueries(t *testing.T) {
	pids, files, asking := parseTraceQueries("+ PIDFILE=/run/appd.pid\n+ [ -f /run/docker.pid ]\n++ cat /run/appd.pid\nkill 99\n" +
		"+ kill -s 0 4711\n+ '[' -d /proc/4712 ']'\n+ echo 98\n+ start-stop-daemon --status --pidfile=/run/appd.pid\n")
	if len(pids) != 2 || !pids[4711] || !pids[4712] || !slices.Equal(files, []string{"/run/appd.pid", "/run/docker.pid"}) ||
		!slices.Equal(asking, []string{"/run/appd.pid"}) {
		t.Errorf("%v %v %v", pids, files, asking)
	}
}
