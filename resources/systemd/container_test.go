package systemd

import (
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestExamineContainers checks that Examine refuses a container that can outlive its unit, unless it is a clone.
func TestExamineContainers(t *testing.T) {
	for command, wantRefusal := range map[string]bool{
		"/usr/bin/docker run --rm --name web web:1":          true,
		"/usr/bin/docker start --attach web":                 true,
		"/usr/bin/docker compose up":                         true,
		"/usr/bin/docker-compose -f /srv/web.yml up":         true,
		"/usr/bin/podman run --cgroups=no-conmon -d web:1":   true,
		"/usr/bin/podman start web":                          true,
		"/usr/bin/podman run --cgroups=split -d web:1":       false,
		"/usr/bin/podman run --cgroups split -d web:1":       false,
		"/usr/bin/podman run --cgroups=disabled -d web:1":    false,
		"/usr/bin/podman-compose up":                         true,
		"/usr/bin/podman kube play /srv/web.yml":             true,
		"/usr/bin/podman --remote run --cgroups=split web:1": true,
		"/usr/local/bin/nerdctl run web:1":                   true,
		"/usr/bin/env TZ=UTC docker run web:1":               true,
		"/usr/bin/env caddy run":                             false,
		"/usr/bin/podman pull web:1":                         false,
		"/usr/bin/caddy run --config /etc/caddy/docker.txt":  false,
		"/bin/sh -c cd /srv && exec docker compose up":       true,
		"/usr/bin/sudo -u web /usr/bin/docker run web:1":     true,
		"/usr/bin/ctr run web:1 web":                         true,
		"/usr/local/bin/wrapper":                             true,
		"/bin/bash /srv/plain":                               true,
		"/usr/local/bin/split":                               false,
		"/usr/local/bin/mention":                             false,
		"/usr/bin/agent run --plugin docker start":           false,
		"": false,
	} {
		for _, clone := range []bool{false, true} {
			m := newFakeManager(t, Props{ID: webUnit, Programs: [][]string{strings.Fields(command)}})
			m.writeFile(t, "/usr/local/bin/wrapper", "#!/usr/bin/env bash\nset -e\nexec docker \\\n\trun --rm web:1\n")
			m.writeFile(t, "/srv/plain", "TAG=1 docker-compose up\n")
			m.writeFile(t, "/usr/local/bin/split", "#!/bin/sh\npodman run \\\n --cgroups=split web:1\n")
			m.writeFile(t, "/usr/local/bin/mention", "#!/bin/sh\n\t# docker run web:1\necho try docker run\n")
			u := m.newUnit(t, webUnit)
			u.opt.Clone = clone
			o := u.Examine(wait.Context(t, time.Minute))
			if want := wantRefusal && !clone; (o != nil) != want || o != nil && (!o.Unsafe || o.Sure) {
				t.Errorf("%q, clone %t: obstacle = %+v, want a refusal: %t", command, clone, o, want)
			}
		}
	}
}

// TestStopOfKilledContainerClient checks that a stop fails, in every daemon process, until someone has looked after a container
// whose client was killed.
func TestStopOfKilledContainerClient(t *testing.T) {
	for _, c := range []struct {
		command, result string
		wantFailure     bool
	}{
		{"/usr/bin/docker run web:1", "timeout", true},
		{"/usr/bin/docker run web:1", "signal", true},
		{"/usr/bin/docker run web:1", "exit-code", false},
		{"/usr/bin/podman run --cgroups=split web:1", "timeout", false},
	} {
		m := newFakeManager(t, Props{ID: webUnit, ActiveState: "failed", Result: c.result, Programs: [][]string{strings.Fields(c.command)}})
		for range 2 {
			if err := m.newUnit(t, webUnit).Stop(wait.Context(t, time.Minute)); (err != nil) != c.wantFailure {
				t.Errorf("%+v: Stop = %v", c, err)
			}
		}
		m.units[webUnit].ActiveState = "inactive"
		if err := m.newUnit(t, webUnit).Stop(wait.Context(t, time.Minute)); err != nil {
			t.Errorf("%+v: Stop after reset-failed = %v", c, err)
		}
	}
}

func FuzzContainerCommands(f *testing.F) {
	f.Add("exec podman --remote run x; docker compose up # a")
	f.Fuzz(func(t *testing.T, code string) {
		for _, words := range splitCommands(code) {
			isClient := func(w string) bool { return containerClients[path.Base(w)] != "" }
			if outsideContainerRemedy(words) != "" && !slices.ContainsFunc(words, isClient) {
				t.Errorf("%q names no container client", words)
			}
		}
	})
}
