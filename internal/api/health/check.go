// Package health implements the health endpoint, from which external load balancers learn which node serves a group.
// DESIGN.md describes it, and rule 27 of consensus/DESIGN.md states what it guarantees.
package health

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// role is a set of parts that a node can play for a group. A check succeeds if the node plays one of them.
type role uint8

const (
	roleActive  role = 1 << iota // holds the lease for the healthy group; for a replicated resource, the primary
	roleSync                     // a replica that the primary's commits wait for
	roleAsync                    // any other replica
	roleRunning                  // runs healthy replicas or clones, whether or not it is the active node

	roleReplica = roleSync | roleAsync
)

// roles maps the last element of a path to the roles that it asks for. The names are those of Patroni's REST API.
var roles = map[string]role{
	"": roleActive, "primary": roleActive, "master": roleActive, "leader": roleActive, "read-write": roleActive,
	"replica": roleReplica,
	"sync":    roleSync, "synchronous": roleSync,
	"async": roleAsync, "asynchronous": roleAsync,
	"read-only":      roleActive | roleReplica,
	"read-only-sync": roleActive | roleSync, "read-only-synchronous": roleActive | roleSync,
	"health": roleRunning,
}

// noLagLimit is the value of check.maxLag if the request has no lag parameter.
const noLagLimit = -1

// check is the question that a request asks.
type check struct {
	group  ids.Group // "" for a path at the root
	roles  role
	maxLag int64 // in bytes
}

// refusal is the response to a request that is not a valid check. Its text never repeats a part of the request.
type refusal struct {
	status int
	text   string
}

// parseCheck returns the check that a request asks for, or else why it is refused.
func parseCheck(method string, u *url.URL) (check, *refusal) {
	if method != http.MethodGet && method != http.MethodHead && method != http.MethodOptions {
		return check{}, &refusal{http.StatusMethodNotAllowed, "the health endpoint is read-only; use GET, HEAD or OPTIONS"}
	}
	c := check{maxLag: noLagLimit}
	name, ok := strings.CutPrefix(u.Path, "/")
	if rest, inGroup := strings.CutPrefix(name, "groups/"); inGroup {
		var group string
		group, name, _ = strings.Cut(rest, "/")
		c.group, ok = ids.Group(group), ok && group != ""
	}
	if c.roles = roles[strings.TrimSuffix(name, "/")]; !ok || c.roles == 0 {
		return check{}, &refusal{http.StatusNotFound,
			"unknown path; use /groups/GROUP, which may be followed by /primary, /replica, /read-only, /sync, /async or /health"}
	}
	// Patroni ignores a parameter that it cannot read. A misspelled limit would then send clients to any replica.
	query, err := url.ParseQuery(u.RawQuery)
	lag, hasLag := query["lag"]
	if delete(query, "lag"); err != nil || len(query) > 0 {
		return check{}, &refusal{http.StatusBadRequest, "unknown query parameter; the only one is lag, as in ?lag=16MB"}
	}
	if hasLag {
		if c.maxLag, ok = parseBytes(lag[0]); !ok || len(lag) > 1 {
			return check{}, &refusal{http.StatusBadRequest,
				fmt.Sprintf("invalid lag; write one number of bytes, with an optional unit (%s), as in ?lag=16MB", strings.Join(byteUnits, ", "))}
		}
	}
	return c, nil
}

// byteUnits lists PostgreSQL's units of memory. Each is 1024 times its predecessor.
var byteUnits = []string{"B", "kB", "MB", "GB", "TB"}

var bytesPattern = lazyregexp.New(`^ *([0-9]+(?:\.[0-9]+)?) *([A-Za-z]*) *$`)

// parseBytes parses an amount such as 1048576, 16MB or 1.5 GB.
func parseBytes(text string) (n int64, ok bool) {
	m := bytesPattern.FindStringSubmatch(text)
	if m == nil {
		return 0, false
	}
	amount, err := strconv.ParseFloat(m[1], 64)
	for i, unit := range byteUnits {
		if m[2] == "" || strings.EqualFold(m[2], unit) {
			amount = math.Round(math.Ldexp(amount, 10*i))
			return int64(amount), err == nil && amount < math.MaxInt64
		}
	}
	return 0, false
}
