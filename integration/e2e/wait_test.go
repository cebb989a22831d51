//go:build integration

package e2e

import (
	"encoding/json"
	"slices"
	"strings"
)

// gatedScript records its starts in /run/starts. It fails to start while /etc/picket/broken exists, and does not
// finish stopping while /etc/picket/hold exists.
const gatedScript = `#!/bin/sh
case $1 in
start) [ -e /etc/picket/broken ] && exit 1; sleep 0.2; echo start >>/run/starts; touch /run/app ;;
stop) while [ -e /etc/picket/hold ]; do sleep 0.05; done; rm -f /run/app ;;
status) [ -e /run/app ] || exit 3 ;;
esac
`

// waitOutput is the JSON output of "picket wait" or of a changing command.
type waitOutput struct {
	Missing []struct{ Subject, Code string }
	Changed bool
	To      string
	Down    []string
	Wait    *struct{ Result string }
}

// runForJSON runs a picket command with --json, and checks that it prints one object and exits with the given code.
func (s *scenario) runForJSON(code int, node string, args ...string) (result waitOutput) {
	s.Helper()
	out, err := s.PicketQuiet(s.ctx, node, append(args, "--json")...)
	if err == nil {
		err = json.Unmarshal([]byte(out.Stdout), &result)
	}
	if err != nil || out.Code != code || slices.Contains(args, "--wait") && result.Wait == nil {
		s.Errorf("picket %s on %s: exit code %d, want %d (%v):\n%s%s", strings.Join(args, " "), node, out.Code, code, err, out.Stdout, out.Stderr)
	}
	return result
}

// assertAppOnlyOn checks, without waiting, that gatedScript runs on the given node and on no other.
func (s *scenario) assertAppOnlyOn(node string) {
	s.Helper()
	for _, n := range s.Nodes {
		if runs := s.runOn(n, "sh", "-c", "[ ! -e /run/app ] || echo yes") != ""; runs != (n == node) {
			s.Errorf("the service runs on %s: %t, but it should run only on %q", n, runs, node)
		}
	}
}
