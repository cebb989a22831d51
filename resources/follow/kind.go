package follow

import (
	"context"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/script"
)

// Kind describes the follow resource type.
var Kind = kind.Kind{
	Name: "follow",
	Keys: keys.Specs(),
	Read: parseConfigEntry,
	New: func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
		f := &Follower{id: c.ID, node: on}
		return f, c.Other.DecodeOptions(&f.opt)
	},
	Running: func(context.Context, state.ResourceConfig, kind.Node) (bool, error) { return false, nil },
}

// defaultInterval and defaultTimeout apply to the leader check unless the cluster configuration overrides them.
const defaultInterval, defaultTimeout = 200 * time.Millisecond, time.Second

// options holds the configured settings. Exactly one of URL and Path is set.
type options struct {
	URL    string   `json:"url,omitempty"`
	CA     string   `json:"ca,omitempty"`
	Path   string   `json:"path,omitempty"`
	Args   []string `json:"args,omitempty"`
	Expect string   `json:"expect,omitempty"`
	// FileArgs lists the indexes of the Args that are paths of files, whose contents are passed instead.
	FileArgs []int `json:"file_args,omitempty"`
}

// secretPattern matches a URL query that contains a secret.
var secretPattern = lazyregexp.New(`(?i)(password|passwd|secret|token)=`)

const (
	targetExample = "a URL such as http://127.0.0.1:8008/primary, or a script such as /etc/picket/scripts/leads"
	secretAdvice  = "write a script in /etc/picket/scripts that reads the secret from a file with mode 0600, and set 'follow' to that script"
)

var keys = clusterfile.Keys[options]{
	{
		Name: "follow", Default: clusterfile.Required,
		Doc: "An `http://` or `https://` URL, or a script in one of the directories that [`script`](#script) allows. The check " +
			"succeeds on HTTP status 200 or exit code 0. picket sends a GET request, and does not use proxies, redirects or " +
			"authentication.",
		Value: clusterfile.Custom(schema.Pattern(schema.URLSyntax+`|^/`, "an http:// or https:// URL, or the path of a script"), readTarget),
	},
	{
		Name: "args",
		Doc:  "Up to 32 arguments for the script. Write `{file: PATH}` for a [secret](../security.md#secrets).",
		Value: clusterfile.Custom(schema.Arguments(0), func(e *clusterfile.Entry, f clusterfile.Field, r *options) {
			r.Args, r.FileArgs = e.Arguments(f, "args of "+e.What, "[6379], the script's arguments", "an argument of "+e.What)
		}),
	},
	{
		Name: "expect",
		Doc: "Text that the response body or the script's output must also contain. picket searches the first 16 KiB of a body, " +
			"or the last 16 KiB of output.",
		Value: clusterfile.Text("text that the response contains only on the leader, such as role:master", func(r *options, v string) { r.Expect = v }),
	},
	{
		Name: "ca", Default: "The system's certificates",
		Doc:   "A PEM file with the certificates to trust for `https://`.",
		Value: clusterfile.Text("a CA certificate file, such as /etc/picket/patroni-ca.pem", func(r *options, v string) { r.CA = v }),
	},
}

func readTarget(e *clusterfile.Entry, f clusterfile.Field, o *options) {
	if s, ok := e.Text(f, "follow", targetExample); ok {
		o.URL, o.Path = parseTarget(e, f, s)
	}
}

// parseConfigEntry implements kind.Kind.Read.
func parseConfigEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	var o options
	fields := keys.Read(e, &o)
	switch {
	case e.Bad():
	case o.URL != "" && len(o.Args) > 0:
		e.Fail(fields["args"].Pos(), "remove 'args'", "'args' applies only to a script, but 'follow' is a URL")
	case o.CA != "" && !strings.HasPrefix(o.URL, "https:"):
		e.Fail(fields["ca"].Pos(), "remove 'ca', or use an https:// URL", "'ca' applies only to an https:// URL")
	case o.CA != "" && !filepath.IsAbs(o.CA):
		e.Fail(fields["ca"].Pos(), "write the full path, such as /etc/picket/patroni-ca.pem", "'ca' is not an absolute path")
	default:
		e.FailIfError(fields["args"].Pos(), script.CheckArgs(state.StyleHeartbeat, o.Args))
	}
	res.ID = ids.Resource("follow:" + strings.Join(append([]string{o.URL + o.Path}, o.Args...), "::"))
	res.Other, res.Copies = state.NewOther("follow", o), state.Followed
	if len(o.FileArgs) > 0 {
		res.Other.Format = state.RuleArgumentFiles.Format()
	}
	if res.Monitor == 0 {
		res.Monitor = defaultInterval
	}
}

// parseTarget parses the value of the follow key, and returns either a URL or the path of a script.
func parseTarget(e *clusterfile.Entry, f clusterfile.Field, s string) (address, path string) {
	u, err := url.Parse(s)
	switch web := err == nil && (u.Scheme == "http" || u.Scheme == "https"); {
	case web && (u.User != nil || secretPattern.MatchString(u.RawQuery)):
		e.Fail(f.Val, secretAdvice, "the URL contains credentials or a secret, which anyone with access to the configuration could read")
	case web && u.Hostname() != "" && len(s) <= 200 && !strings.Contains(s, " "):
		return u.String(), ""
	case script.CheckPath(s) == nil:
		return "", s
	case strings.Contains(s, " ") && script.CheckPath(strings.Fields(s + " .")[0]) == nil:
		e.Fail(f.Val, "move the arguments to a separate list: 'args: [...]'", "'follow' accepts only the path "+
			"of the script, without arguments")
	default:
		e.Fail(f.Val, "write "+targetExample+"; to run any other command, wrap it in such a script",
			"'follow' must be an http:// or https:// URL of at most 200 bytes, or a script in %s", strings.Join(script.Dirs(), ", "))
	}
	return "", ""
}
