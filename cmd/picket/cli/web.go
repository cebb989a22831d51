package cli

import (
	"errors"
	"log/slog"
	"net/url"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/operate"
	"github.com/picket-ha/picket/cmd/picket/web"
)

func (r *runner) web() *cobra.Command {
	var port int
	var token, ca bool
	ttl := operate.DefaultWebTTL
	c := &cobra.Command{
		Use:     "web [--port PORT | --token [--for TIME] | --ca]",
		GroupID: "look",
		Short:   "Show the cluster in a browser: a page to look at, until ctrl-C",
		Long: `Serves a page on this machine's loopback until it is interrupted, and prints its
address, which holds a token made for this run. The page shows what you may read: what
is wrong and what to do, groups, nodes, links, fences, what a loss would do, and the
last day's events, live. It changes nothing (docs/how-to/web-ui.md).

Nodes serve the same page to the network, over HTTPS, where node.yaml has "web: ADDRESS".
With --token a login to it is made, for the page of every node; with --ca the certificate
is printed that a browser needs to believe them.`,
		Example: "  picket web\n  picket web --token --for 2h\n  picket web --ca > picket-ca.pem",
		Args:    exactly(),
		RunE: runE(func(cmd *cobra.Command, _ []string) error {
			if port < 0 || port > 65535 {
				return control.Usage("port %d does not exist: 1 to 65535, or 0 for a free one (--port)", port)
			}
			switch {
			case ca:
				return r.browserCA()
			case token:
				return r.webToken(cmd, ttl)
			}
			return r.serveWeb(cmd, port)
		}),
	}
	c.Flags().IntVar(&port, "port", 0, "a `PORT` of your own choice (default: a free one)")
	c.Flags().BoolVar(&token, "token", false, "make a login to the page that the nodes serve")
	c.Flags().DurationVar(&ttl, "for", ttl, "with --token: how long it lasts, a `TIME` from 1m to 744h")
	c.Flags().BoolVar(&ca, "ca", false, "print the CA certificate to import into a browser")
	c.MarkFlagsMutuallyExclusive("port", "token", "ca")
	c.MarkFlagsMutuallyExclusive("port", "for")
	c.AddCommand(r.verbs("web")...)
	return c
}

// browserCA prints the certificate that a browser is to believe.
func (r *runner) browserCA() error {
	b, err := r.hooks.BrowserCA(r.paths)
	if err != nil {
		return err
	}
	r.answer(string(b))
	r.say("Import it as an authority for web sites. It counts for IP addresses and names below .picket only.")
	return nil
}

// webToken prints where to look at the page, with a login in the address.
func (r *runner) webToken(cmd *cobra.Command, ttl time.Duration) error {
	n, err := config.ReadNode(r.paths.ConfigPath)
	if err != nil {
		return err
	}
	a, err := r.send(cmd, control.Operation{Kind: operate.WebToken, For: ttl})
	if err != nil {
		return err
	}
	if !n.Web.IsValid() {
		r.answer(a.Token)
		r.say("This node serves no page: write 'web: %s' into %s, then: picket reload", n.Links[0].Addr, r.paths.ConfigPath)
		return nil
	}
	r.answer(n.Page() + "#" + a.Token)
	r.say("Whoever has this address may look at the cluster until %s, at every node that serves the page.",
		a.Expires.UTC().Format(time.RFC3339))
	if a.TokenID != "" {
		r.say("To end it before: picket web revoke %s", a.TokenID)
	}
	return nil
}

func (r *runner) serveWeb(cmd *cobra.Command, port int) error {
	ctx := cmd.Context()
	var e *control.Error
	switch _, err := r.client().Status(ctx); {
	case errors.As(err, &e) && e.Class == control.ClassRefused:
		return err // who may not read now will not be let in later
	case err != nil:
		r.say("picket: %s", err)
	}
	log := slog.New(slog.NewTextHandler(r.err, &slog.HandlerOptions{Level: slog.LevelWarn}))
	at, serve, err := web.Local(ctx, r.client(), port, log)
	if err != nil {
		return control.Usage("the page cannot be served: %s; choose another --port", err)
	}
	r.answer(at)
	u, err := url.Parse(at)
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "NODE"
	}
	r.say("Open it in a browser on this machine. From another one, first: ssh -L %s:127.0.0.1:%[1]s %s", u.Port(), host)
	r.say("It changes nothing, and ends with ctrl-C.")
	if err := serve(); ctx.Err() == nil {
		return err
	}
	return nil
}
