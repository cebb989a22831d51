package cli

import (
	"bytes"
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
)

// TestMisplacedLinks checks that the error for a link that does not match this machine's interfaces contains
// the complete corrected command.
func TestMisplacedLinks(t *testing.T) {
	link := func(nic, addr string) config.Link {
		return config.Link{Interface: nic, Addr: netip.MustParseAddr(addr)}
	}
	wrong := &config.LinksError{
		Text:  "10.0.0.2 is on eth1, not on eth0",
		Given: []config.Link{link("eth0", "10.0.0.2")},
		Right: []config.Link{link("eth1", "10.0.0.2")},
	}
	hooks := Hooks{
		Init: func(context.Context, config.InitOptions) (config.InitResult, error) {
			return config.InitResult{}, wrong
		},
		Join: func(_ context.Context, o config.JoinOptions) (config.JoinResult, error) {
			if len(o.Confirmed) > 0 {
				return config.JoinResult{}, nil
			}
			return config.JoinResult{}, wrong
		},
	}
	for _, c := range []struct {
		args string
		code int
		says string
	}{
		{"init --name node1 --link eth0=10.0.0.2", control.ExitUsage, "not on eth0\nRun: picket init --name node1 --link eth1=10.0.0.2\n"},
		{"join 10.0.0.1 --token t --name node2 --link=eth0=10.0.0.2", control.ExitUsage, "Run: picket join 10.0.0.1 --token-file - --name node2 --link=eth1=10.0.0.2\n"},
		{"join 10.0.0.1 --token t --name node2 --link eth0=10.0.0.2 --allow-missing 10.0.0.3", control.ExitUsage, "'10.0.0.3' does not match the address of any --link"},
		{"join 10.0.0.1 --token t --name node2 --link eth0=10.0.0.2 --allow-missing 10.0.0.2", control.ExitOK, ""},
	} {
		var out, errs bytes.Buffer
		code := Run(t.Context(), strings.Fields(c.args), strings.NewReader(""), &out, &errs, hooks)
		if code != c.code || !strings.Contains(errs.String(), c.says) {
			t.Errorf("%s: exit %d: %s", c.args, code, errs.String())
		}
	}
}
