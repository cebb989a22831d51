package doctor

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// The values of Facts.FirewallCommand.
const firewalldCommand, ufwCommand = "firewall-cmd", "ufw"

// ufwConfigFile records whether ufw is enabled.
const ufwConfigFile = "/etc/ufw/ufw.conf"

// findFirewallCommand returns the installed firewall program. If both are installed, it prefers ufw only if ufwConfig enables it.
func findFirewallCommand(ufwConfig string) string {
	names := []string{firewalldCommand, ufwCommand}
	settings, _ := os.ReadFile(ufwConfig) // A missing file means that ufw is not enabled.
	if slices.Contains(strings.Split(string(settings), "\n"), "ENABLED=yes") {
		slices.Reverse(names)
	}
	for _, name := range names {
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
	if err != nil {
		return in, firstLine(err.Error())
	}
	return in, ""
}
