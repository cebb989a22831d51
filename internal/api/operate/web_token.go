package operate

import (
	"cmp"
	"context"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// WebToken is the kind of operation that "picket web --token" sends.
const WebToken = "web-token"

// DefaultWebTTL and MaxWebTTL are the default and the maximum lifetime of a web UI login.
const (
	DefaultWebTTL = 12 * time.Hour
	MaxWebTTL     = 31 * 24 * time.Hour
)

// webToken creates a login token for the web UI. The token is signed with a key that every node has, so it
// works on every node and is not stored in the Raft log. Operators may create one, because the web UI shows
// only what they can read anyway.
var webToken = Verb{
	Kind:      WebToken,
	MayExpire: true,
	Operators: true,
	Check: func(op control.Operation) *control.Error {
		if op.For != 0 && (op.For < time.Minute || op.For > MaxWebTTL) {
			return control.Usage("the duration of a web UI login (--for) must be between 1m and %v, not %v", MaxWebTTL, op.For)
		}
		return nil
	},
	alwaysActs: true,
	RunHere: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		return r.Logins.Make(ctx, op.Operator, cmp.Or(op.For, DefaultWebTTL))
	},
}

var webList = Verb{
	Kind:      "web-list",
	Operators: true,
	Line: &Line{
		Parent: "web",
		Use:    "list",
		Short:  "List the web UI logins and who created them",
		Show:   formatTokenTable,
	},
	RunHere: func(ctx context.Context, r *Operations, _ control.Operation) (control.Answer, error) {
		return r.Logins.List(ctx), nil
	},
}

var webRevoke = Verb{
	Kind:      "web-revoke",
	Object:    "text",
	Operators: true,
	Check:     idValidator("picket web list"),
	Line: &Line{
		Parent: "web",
		Use:    "revoke ID",
		Short:  "Revoke a web UI login on every node",
		Long: `Revokes one login on every node, including browsers that currently show the web UI. The command
does not require quorum, and lists the nodes that could not be notified. "picket web list"
shows the IDs. Operators can revoke their own logins, and root can revoke any login.`,
	},
	RunHere: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		return r.Logins.Revoke(ctx, op.Operator, op.Text)
	},
}

// Logins manages the logins to the web UI. The parameter by names the requesting operator.
type Logins interface {
	Make(ctx context.Context, by string, ttl time.Duration) (control.Answer, error)
	List(ctx context.Context) control.Answer
	Revoke(ctx context.Context, by, id string) (control.Answer, error)
}
