// Package keepalived runs Debian's keepalived on the nodes of a lab.
package keepalived

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// Command is the command line of a node's daemon.
var Command = []string{"keepalived", "-n", "-l", "-G", "-f", "/etc/picket/keepalived.conf", "-p", "/run/ka.pid", "-r", "/run/ka-vrrp.pid"}

// Config describes the VRRP instance that serves the lab's virtual IP.
type Config struct {
	Options    string // further lines for the instance
	Priorities [3]int
}

// Default prefers the first node, and leaves the node that takes over at the default priority.
var Default = Config{Priorities: [3]int{150, 100, 50}}

const configFile = `global_defs {
  router_id %s
}
vrrp_instance web {
  interface eth0
  virtual_router_id 60
  priority %d
  %s
  virtual_ipaddress {
    ` + cluster.VIP + `/24 dev eth0
  }
}
`

// Write writes the configuration of the node with index i into dir.
func (c Config) Write(dir, node string, i int) error {
	return os.WriteFile(filepath.Join(dir, "keepalived.conf"), fmt.Appendf(nil, configFile, node, c.Priorities[i], c.Options), 0o600)
}

// Start starts a lab whose nodes run keepalived. If it returns a cluster, the caller closes its lab.
func (c Config) Start(ctx context.Context, o netlab.Options) (*cluster.Cluster, error) {
	o.Daemon = Command
	lab, err := cluster.StartUnformed(ctx, cluster.Options{Lab: o})
	if err != nil {
		return nil, err
	}
	for i, n := range lab.Nodes {
		err = errors.Join(err, c.Write(filepath.Join(o.Dir, "nodes", n, "etc"), n, i), lab.Lab.StartDaemon(ctx, n))
	}
	return lab, err
}
