//go:build integration

package e2e

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// cloneScript is a service that logs its starts and stops. It fails to start while /run/NAME.broken exists.
const cloneScript = `#!/bin/sh
N=${0##*/}
P=/run/$N.pid
case $1 in
start)
	[ -e /run/$N.broken ] && { echo "it is broken" >&2; exit 1; }
	sleep 0.2
	setsid sleep 100000 >/dev/null 2>&1 & echo $! >$P
	echo "+$N" >>/run/clones.log;;
stop) [ -f $P ] || exit 0; sleep 0.2; kill $(cat $P) 2>/dev/null; rm -f $P; echo "-$N" >>/run/clones.log;;
status) [ -f $P ] && kill -0 $(cat $P) 2>/dev/null || exit 3;;
*) exit 2;;
esac
`

const proxyGroup = `    beside: [proxy]
  proxy:
    nodes: [node3, node2, node1]
    resources:
      - {script: /etc/picket/scripts/cache, clone: true, monitor: {interval: 500ms, timeout: 8s}}
      - {script: /etc/picket/scripts/proxy, clone: true, monitor: {interval: 500ms, timeout: 8s}}
`

// awaitCloneActions waits until the log of cloneScript on each of the nodes is exactly want, and then clears
// the log. In want, "+name" is a start and "-name" is a stop.
func (s *scenario) awaitCloneActions(want string, nodes ...string) {
	s.Helper()
	for _, n := range nodes {
		s.poll(func() string {
			if did := strings.Join(strings.Fields(s.readNodeFile(n, "/run/clones.log")), " "); did != want {
				return fmt.Sprintf("on %s the scripts did %q, want %q", n, did, want)
			}
			return ""
		})
		s.runOn(n, "rm", "-f", "/run/clones.log")
	}
}

// awaitWebOwner waits until the group web runs on a node that satisfies accept, and returns that node.
func (s *scenario) awaitWebOwner(accept func(string) bool) string {
	s.Helper()
	st, err := s.AwaitWebGroupRunning(s.ctx, settleTimeout, accept)
	s.must(err)
	return st.Group(cluster.WebGroup).Owner
}

func isNode(node string) func(string) bool    { return func(n string) bool { return n == node } }
func isNotNode(node string) func(string) bool { return func(n string) bool { return n != node } }
