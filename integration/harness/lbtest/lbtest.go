// Package lbtest puts a lab's cluster behind HAProxy. It provides an HTTP service for picket to run, and an observer of the
// nodes' health endpoints that shares no code with picket.
package lbtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	// HealthPort is the default port of the health endpoint, and ServicePort is the port of the HTTP service.
	HealthPort  = 6943
	ServicePort = 8080
	// Resource is the entry that runs the HTTP service, for a group's list of resources. The service responds with the name
	// of its node.
	Resource = "      - {script: /etc/picket/scripts/app, monitor: {interval: 500ms, timeout: 8s}}\n"
	// PIDFile holds the process ID of the HTTP service on its node.
	PIDFile = "/run/app.pid"
	// Self is the test binary, as a lab machine sees it.
	Self = "/proc/1/exe"
)

// The first arguments that select a helper program.
const (
	argService  = "lb-service"
	argObserver = "lb-observer"
	argStale    = "lb-stale"
)

// serviceScript is the init script of the HTTP service. Its start returns when the service listens.
const serviceScript = `#!/bin/sh
P=` + PIDFile + `
runs() { [ -f $P ] && read -r pid <$P && [ -e /proc/$pid/exe ]; }
case $1 in
start) runs || (` + Self + ` ` + argService + ` </dev/null 2>/dev/null & echo $! >$P) | read -r listens;;
stop) while runs; do kill -9 $pid; done; rm -f $P;;
status) runs || exit 3;;
*) exit 2;;
esac
`

// RunHelper runs a helper program and exits if the first argument selects one. Otherwise it returns. Call it in TestMain.
func RunHelper() {
	if len(os.Args) < 2 {
		return
	}
	helpers := map[string]func([]string) error{argService: serviceMain, argObserver: observerMain, argStale: staleMain}
	if run := helpers[os.Args[1]]; run != nil {
		fmt.Fprintln(os.Stderr, run(os.Args[2:]))
		os.Exit(1)
	}
}

func serviceMain([]string) error {
	node, err := os.Hostname()
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", fmt.Sprint(":", ServicePort))
	if err != nil {
		return err
	}
	fmt.Println("listening")
	return http.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, node) }))
}

// Prepare installs the HTTP service on every node, and enables the health endpoint as an administrator would.
func Prepare(ctx context.Context, c *cluster.Cluster) error {
	for _, n := range c.Nodes {
		etc := filepath.Join(c.Lab.Dir(), "nodes", n, "etc")
		conf, err := os.ReadFile(filepath.Join(etc, "node.yaml"))
		if err != nil {
			return err
		}
		if err := errors.Join(
			os.MkdirAll(filepath.Join(etc, "scripts"), 0o755),
			os.WriteFile(filepath.Join(etc, "scripts", "app"), []byte(serviceScript), 0o755),
			os.WriteFile(filepath.Join(etc, "node.yaml"), append(conf, "health: 0.0.0.0\n"...), 0o644),
		); err != nil {
			return err
		}
		if _, err := c.PicketChecked(ctx, n, "reload"); err != nil {
			return err
		}
	}
	return nil
}

// StartHAProxy runs HAProxy with the given configuration on the lab's client, until ctx is done or the lab is closed.
func StartHAProxy(ctx context.Context, lab *netlab.Lab, conf []byte) error {
	const name = "haproxy.cfg"
	if err := os.WriteFile(filepath.Join(lab.Dir(), "shared", name), conf, 0o644); err != nil {
		return err
	}
	argv := []string{"haproxy", "-n", "1000", "-db", "-f", filepath.Join(netlab.NodeLabDir, "shared", name)}
	out, err := lab.Run(ctx, netlab.Client, append(argv, "-c")...)
	if err != nil || out.Code != 0 {
		return errors.Join(err, fmt.Errorf("HAProxy rejects its configuration: %s%s", out.Stdout, out.Stderr))
	}
	go func() { _, _ = lab.Run(ctx, netlab.Client, argv...) }() // If HAProxy fails, its clients notice.
	return nil
}
