package ip

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/ip/internal/routing"
)

// With "announce: bgp", the routing daemon derives the route from the address in the kernel. The code in this file
// only checks the result, so a stop does not involve the daemon at all (see DESIGN.md).

const (
	// routingTimeout bounds one query of the routing daemon.
	routingTimeout = 2 * time.Second
	// routeWait is how long the daemon may take to advertise a new address.
	routeWait = 2 * time.Second
	// The daemon is polled for a new route after a quarter of the time that has passed, but within these bounds. The
	// next resource of the group thus starts soon after the route has appeared.
	minRoutePollInterval = time.Millisecond
	maxRoutePollInterval = 100 * time.Millisecond
	// maxHoldTimeWithoutBFD is the longest hold time that causes no warning.
	maxHoldTimeWithoutBFD = 10 * time.Second
	// maxListedSessions bounds the number of sessions in a message.
	maxListedSessions = 3
)

const bgpPage = "docs/how-to/bgp.md"

// routingFault is a state of the routing daemon in which the address certainly is not advertised, as opposed to a
// failure to query the daemon.
type routingFault struct{ error }

// connectToRoutingDaemon returns the routing daemon and its sessions. It returns a routingFault if the daemon is not
// running, or if none of its sessions could carry the route. The connection ends with ctx.
func (a *Address) connectToRoutingDaemon(ctx context.Context) (routing.Daemon, []routing.Session, error) {
	addr := a.opt.Prefix.Addr()
	daemon, err := routing.Connect(ctx, a.opt.BGPSocket)
	if errors.Is(err, routing.ErrNotRunning) {
		return nil, nil, routingFault{fmt.Errorf("%s cannot be advertised because %w: start BIRD or FRR's bgpd, "+
			"or set 'bgp_socket' to its control socket", addr, err)}
	}
	var sessions []routing.Session
	if err == nil {
		sessions, err = daemon.Sessions()
	}
	if err != nil {
		return nil, nil, a.routingQueryError(ctx, err)
	}
	if !slices.ContainsFunc(sessions, func(s routing.Session) bool { return s.Carries(addr) }) {
		family := map[bool]string{true: "IPv4", false: "IPv6"}[addr.Is4()]
		return nil, nil, routingFault{fmt.Errorf("%s cannot be advertised because %s has no established BGP session for %s (%s): "+
			"check the link to the router, and the BGP configuration on both sides", addr, daemon.Name(), family, describeSessions(sessions, family))}
	}
	return daemon, sessions, nil
}

// describeSessions lists the states of the first few sessions, none of which carries the given address family.
func describeSessions(sessions []routing.Session, family string) string {
	if len(sessions) == 0 {
		return "no session is configured"
	}
	var states []string
	for _, s := range sessions[:min(len(sessions), maxListedSessions)] {
		if s.State == "Established" {
			states = append(states, s.Name+" does not carry "+family)
		} else {
			states = append(states, s.Name+" is "+s.State)
		}
	}
	if more := len(sessions) - len(states); more > 0 {
		states = append(states, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(states, ", ")
}

// routingQueryError describes a query that failed with err. A daemon that hangs also stops serving its sessions, so
// repeated timeouts fail the health check. Other errors say nothing about the route.
func (a *Address) routingQueryError(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, ctx.Err())
	}
	if ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w: the routing daemon may need a restart, because it did not respond in time to a query about %s",
			resources.ErrUnsure, a.opt.Prefix.Addr())
	}
	return fmt.Errorf("%w: a query to the routing daemon about %s failed (%v): check 'bgp_socket', and that the daemon is BIRD 2 "+
		"or later, or FRR", resources.ErrNotAsked, a.opt.Prefix.Addr(), err)
}

// awaitRoute waits until the routing daemon advertises the address. It fails at once if the daemon is not running
// or has no session, so that the group can move to another node without delay.
// The result is always that of the last query, because the daemon can hang or lose its sessions during the wait.
func (a *Address) awaitRoute(ctx context.Context) error {
	began, limit := time.Now(), routeWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2) // The last query needs time too.
	}
	for {
		waited := time.Since(began)
		retry, err := a.queryRoute(ctx)
		if !retry || waited >= limit {
			return err
		}
		if !bounded.Sleep(ctx, min(max(waited/4, minRoutePollInterval), maxRoutePollInterval)) {
			return a.routingQueryError(ctx, ctx.Err())
		}
	}
}

// queryRoute returns an error unless the routing daemon advertises the address now. retry is set if the daemon may just
// not have noticed the address yet, or if it rejected the query, which may name a session that has just ended.
func (a *Address) queryRoute(ctx context.Context) (retry bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, routingTimeout)
	defer cancel()
	daemon, sessions, err := a.connectToRoutingDaemon(ctx)
	if err != nil {
		return false, err
	}
	switch advertised, err := daemon.Advertises(a.opt.Prefix, sessions); {
	case err != nil:
		return ctx.Err() == nil, a.routingQueryError(ctx, err)
	case advertised:
		return false, nil
	}
	return true, routingFault{fmt.Errorf("%s does not advertise %s to any peer: configure it to import the addresses of %s, "+
		"and to export this one to the router (see %s)", daemon.Name(), a.opt.Prefix, a.opt.Interface, bgpPage)}
}

// checkRoute is like awaitRoute, but succeeds if the address has expired, because the route must then be missing.
func (a *Address) checkRoute(ctx context.Context) error {
	if a.hasExpired() {
		return nil
	}
	if err := a.awaitRoute(ctx); err != nil && !a.hasExpired() {
		return err
	}
	return nil
}

// hasExpired reports whether the address has a lifetime and is not on this node.
func (a *Address) hasExpired() bool {
	if a.opt.Lifetime == 0 {
		return false
	}
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	return err == nil && len(found) == 0
}

// examineRouting returns what would keep the routing daemon from advertising the address, or else a warning about a
// setting that would leave the router with a route to the wrong node. present tells whether this node has the address.
// An export filter cannot be checked in advance, because there is no route to test it with.
func (a *Address) examineRouting(ctx context.Context, present bool) *resources.Obstacle {
	ctx, cancel := context.WithTimeout(ctx, routingTimeout)
	defer cancel()
	daemon, sessions, err := a.connectToRoutingDaemon(ctx)
	if err != nil {
		_, sure := errors.AsType[routingFault](err)
		return &resources.Obstacle{Text: err.Error(), Sure: sure}
	}
	warning := func(format string, args ...any) *resources.Obstacle {
		return &resources.Obstacle{Text: fmt.Sprintf(format, args...) + " (see " + bgpPage + ")", Works: true}
	}
	if advertised, _ := daemon.Advertises(a.opt.Prefix, sessions); advertised && !present {
		return warning("%s advertises %s although the node does not have that address, so clients can be sent to the wrong node: "+
			"remove the static route or 'network' statement, or restart the routing daemon if it has neither", daemon.Name(), a.opt.Prefix)
	}
	for _, s := range sessions {
		switch {
		case !s.Carries(a.opt.Prefix.Addr()):
		case s.GracefulRestart:
			return warning("the BGP session %s uses graceful restart, so the router can keep the route to a failed node for minutes: "+
				"turn graceful restart off", s.Name)
		case !s.BFD && (s.HoldTime == 0 || s.HoldTime > maxHoldTimeWithoutBFD):
			duration := "for up to " + s.HoldTime.String()
			if s.HoldTime == 0 {
				duration = "indefinitely"
			}
			return warning("the BGP session %s has no BFD, so the router can keep the route to a failed node %s: "+
				"enable BFD on the node and the router, or shorten the hold time", s.Name, duration)
		}
	}
	return nil
}
