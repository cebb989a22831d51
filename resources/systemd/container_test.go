package systemd

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestExamineContainers checks that Examine warns about a container that can outlive its unit, unless it is a clone.
func TestExamineContainers(t *testing.T) {
	for command, wantWarning := range map[string]bool{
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
		"": false,
	} {
		for _, clone := range []bool{false, true} {
			u := newFakeManager(t, Props{ID: webUnit, Programs: [][]string{strings.Fields(command)}}).newUnit(t, webUnit)
			u.opt.Clone = clone
			o := u.Examine(wait.Context(t, time.Minute))
			if want := wantWarning && !clone; (o != nil) != want || o != nil && (!o.Works || o.Sure) {
				t.Errorf("%q, clone %t: obstacle = %+v, want a warning: %t", command, clone, o, want)
			}
		}
	}
}
