package config

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/kinds"
)

// defaultClientCheckGrace is enough for BGP, and for a load balancer with the usual health check settings, to find a
// group's new node.
const defaultClientCheckGrace = 30 * time.Second

// clientCheckSyntax describes the value of "client_check". A command would run on the probing node, where it says
// nothing about the path to the service unless it contacts it, so only the kinds with an address are allowed.
var clientCheckSyntax = newCheckSyntax(
	slices.DeleteFunc(slices.Clone(kinds.Checks), func(k kind.Kind) bool { return k.Name == "command" }),
	clientCheckKeys.Specs(), "'client_check: {http: http://192.168.60.200/health}'", "keep only one of them",
	map[string]string{
		"command":       "a client check can use only 'http', 'tcp' or 'postgresql_login'",
		"on_fail":       "a failed client check always moves the group",
		"args":          "a client check can use only 'http', 'tcp' or 'postgresql_login'",
		"name":          "remove it, because a group has only one client check",
		"start_timeout": "the key for the time that a service may take to become reachable is 'grace'",
	})

// clientAddressExamples adapts the advice of the kinds of checks, whose examples are loopback addresses.
var clientAddressExamples = strings.NewReplacer("write 127.0.0.1", "write the address that clients connect to, such as 192.168.60.200",
	"127.0.0.1", "192.168.60.200", "[::1]", "[fd00:60::200]")

// DiagAtClientCheck returns a Diag that holds the position of a group's client check. See [Cluster.DiagAtResource].
func (c Cluster) DiagAtClientCheck(g ids.Group) Diag { return c.diagAt("client_check/" + string(g)) }

// readClientCheck reads a group's "client_check". It returns nil if that is invalid.
func (r *clusterReader) readClientCheck(group string, f field) *state.ClientCheck {
	subject, errsBefore := "client_check of "+group, len(r.errs)
	res, common, ok := r.readProbe(subject, f.val, clientCheckSyntax)
	if !ok {
		for i := errsBefore; i < len(r.errs); i++ {
			r.errs[i].Fix = clientAddressExamples.Replace(r.errs[i].Fix)
		}
		return nil
	}
	_, target, _ := strings.Cut(string(res.ID), ":")
	c := &state.ClientCheck{
		Probe: *res.Other, Target: target, Interval: res.Monitor, Timeout: res.MonitorTimeout,
		Fall: res.Check.Fall, Rise: res.Check.Rise,
	}
	readKeys(r.document, clientCheckKeys, "%s of "+subject, common, c)
	if host := c.Host(); isOwnAddress(host) {
		r.fail(f.val, "write the address that clients use, such as the group's virtual IP",
			"%s probes %s, at which each node would reach itself and not the active node", subject, host)
	}
	if r.clientChecks++; r.clientChecks == state.MaxClientChecks+1 {
		r.fail(f.key, "remove it from the groups that need it least", "more than %d groups have a client_check", state.MaxClientChecks)
	}
	return c
}

// isOwnAddress reports whether host means the local machine on every machine.
func isOwnAddress(host string) bool {
	a, err := netip.ParseAddr(host)
	return strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") || err == nil && (a.IsLoopback() || a.IsUnspecified())
}

// warnAboutClientChecks warns about client checks that cannot move their group.
func (r *clusterReader) warnAboutClientChecks() {
	for i := range r.cfg.Groups {
		if g := &r.cfg.Groups[i]; g.ClientCheck != nil && len(g.With) > 0 {
			r.warn(r.nodeAt["client_check/"+string(g.Name)], "put it on group "+string(g.With[0])+" instead",
				"the client_check of group %s can only report a failure, because the group cannot move without group %s", g.Name, g.With[0])
		}
	}
}
