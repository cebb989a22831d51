package cli

import (
	"errors"
	"log/slog"
	"net/url"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/api/web"
	"github.com/picket-ha/picket/internal/config"
)

func (r *runner) webCommand() *cobra.Command {
	var port int
	var token, ca bool
	ttl := operate.DefaultWebTTL
	c := &cobra.Command{
		Use:     "web [--port PORT | --token [--for TIME] | --ca]",
		GroupID: "look",
		Short:   "Serve the read-only web UI until interrupted",
		Long: `Serves the web UI on this machine's loopback address until interrupted, and prints its URL,
which contains a token for this run only. The web UI shows live what you are permitted to read:
problems and how to fix them, groups, nodes, links, fencing, the effect of a node failure, and
the events of the last day. It cannot change the cluster. See docs/how-to/web-ui.md.

A node whose node.yaml has "web: ADDRESS" also serves the web UI to the network over HTTPS.
--token creates a login that is valid on all such nodes, and --ca prints the CA certificate
that a browser needs in order to trust them.`,
		Example: "  picket web\n  picket web --token --for 2h\n  picket web --ca > picket-ca.pem",
		Args:    exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			if port < 0 || port > 65535 {
				return control.Usage("invalid --port %d: use 1 to 65535, or 0 for any free port", port)
			}
			switch {
			case r.jsonRequested && !token:
				return control.Usage("--json applies only to --token")
			case ca:
				return r.printBrowserCA()
			case token:
				return r.createAndPrintWebLogin(cmd, ttl)
			}
			return r.serveWeb(cmd, port)
		}),
	}
	c.Flags().IntVar(&port, "port", 0, "`PORT` to listen on (default: any free port)")
	c.Flags().BoolVar(&token, "token", false, "create a login for the web UI that the nodes serve over HTTPS")
	c.Flags().DurationVar(&ttl, "for", ttl, "with --token: lifetime of the login, a `TIME` from 1m to 744h")
	c.Flags().BoolVar(&ca, "ca", false, "print the CA certificate to import into a browser")
	addJSONFlag(c, new(bool))
	c.MarkFlagsMutuallyExclusive("port", "token", "ca")
	c.MarkFlagsMutuallyExclusive("port", "for")
	c.AddCommand(r.verbCommands("web")...)
	return c
}

// printBrowserCA prints the CA certificate to import into a browser.
func (r *runner) printBrowserCA() error {
	b, err := r.hooks.BrowserCA(r.paths)
	if err != nil {
		return err
	}
	r.printText(string(b))
	r.notef("Import this certificate as an authority for websites. It is valid only for IP addresses and names under .picket.")
	return nil
}

// webLoginResult is the output of "picket web --token --json".
type webLoginResult struct {
	control.Answer
	// URL is the address of this node's web UI, including the token. It is empty if the node does not serve it.
	URL string `json:"url,omitempty"`
}

// createAndPrintWebLogin creates a login and prints the URL of this node's web UI, which includes the token. If this
// node does not serve the web UI, it prints only the token.
func (r *runner) createAndPrintWebLogin(cmd *cobra.Command, ttl time.Duration) error {
	n, err := config.ReadNode(r.paths.ConfigPath)
	if err != nil {
		return err
	}
	a, err := r.sendOperation(cmd, control.Operation{Kind: operate.WebToken, For: ttl})
	if err != nil {
		return err
	}
	if r.jsonRequested {
		out := webLoginResult{Answer: a}
		if n.Web.IsValid() {
			out.URL = n.WebURL() + "#" + a.Token
		}
		return r.printJSON(out)
	}
	if !n.Web.IsValid() {
		r.printText(a.Token)
		r.notef("This node does not serve the web UI. Add 'web: %s' to %s, then run: picket reload", n.Links[0].Addr, r.paths.ConfigPath)
		return nil
	}
	r.printText(n.WebURL() + "#" + a.Token)
	r.notef("Anyone who has this URL can view the cluster until %s, on every node that serves the web UI.",
		a.Expires.UTC().Format(time.RFC3339))
	if a.TokenID != "" {
		r.notef("To revoke the login earlier, run: picket web revoke %s", a.TokenID)
	}
	return nil
}

func (r *runner) serveWeb(cmd *cobra.Command, port int) error {
	ctx := cmd.Context()
	var e *control.Error
	switch _, err := r.client().Status(ctx); {
	case errors.As(err, &e) && e.Class == control.ClassRefused:
		return err // A user who may not read the status now will not be allowed to later.
	case err != nil:
		r.notef("picket: %s", err)
	}
	log := slog.New(slog.NewTextHandler(r.stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	address, serve, err := web.ListenLocal(ctx, r.client(), port, log)
	if err != nil {
		return control.Usage("cannot serve the web UI: %s; choose a different --port", err)
	}
	r.printText(address)
	u, err := url.Parse(address)
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "NODE"
	}
	r.notef("Open this URL in a browser on this machine. From another machine, first run: ssh -L %s:127.0.0.1:%[1]s %s", u.Port(), host)
	r.notef("The web UI is read-only. Press Ctrl-C to stop it.")
	if err := serve(); ctx.Err() == nil {
		return err
	}
	return nil
}
