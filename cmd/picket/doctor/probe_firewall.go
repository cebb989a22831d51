package doctor

import (
	"context"
	"os/exec"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// The values of Facts.FirewallCommand.
const firewalldCommand, ufwCommand = "firewall-cmd", "ufw"

func findFirewallCommand() string {
	for _, name := range []string{firewalldCommand, ufwCommand} {
		_, err := exec.LookPath(name)
		if err == nil {
			return name
		}
	}
	return ""
}

// queryInbound asks the daemon to have the other nodes send test packets. If that fails, it returns the reason.
func queryInbound(ctx context.Context, c *control.Client) (in control.Inbound, whyNot string) {
	ctx, cancel := context.WithTimeout(ctx, daemonQueryTimeout)
	defer cancel()
	in, err := c.Inbound(ctx)
	switch {
	case err == nil:
		return in, ""
	case control.ExitCode(err) == control.ExitUsage:
		return in, "this node's daemon runs an older version"
	}
	return in, firstLine(err.Error())
}
