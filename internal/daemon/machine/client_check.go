package machine

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// ProbeService makes one probe of a client check. A result is marked as local if it says nothing about the service,
// because this node lacks a file, a name server or a route, or would only reach itself.
func (insp *Inspector) ProbeService(ctx context.Context, a core.ProbeService) core.ServiceProbed {
	local := func(err error) core.ServiceProbed {
		return core.ServiceProbed{Token: a.Token, Err: err.Error(), Local: true, OwnAddress: errors.Is(err, errOwnAddress)}
	}
	c := a.Check
	check, done, err := insp.openResource(state.ResourceConfig{
		ID: ids.Resource(c.Probe.Kind + ":" + c.Target), Other: &c.Probe, MonitorTimeout: c.Timeout,
	})
	if err != nil {
		return local(err)
	}
	defer done()
	// The two run concurrently, so that a slow name server does not use up the probe's timeout twice.
	route := make(chan error, 1)
	go func() { route <- checkRouteToService(ctx, c.Host()) }()
	err = check.Monitor(ctx)
	switch noRoute := <-route; {
	case noRoute != nil:
		return local(noRoute)
	case errors.Is(err, resources.ErrNotAsked):
		return local(err)
	case err != nil:
		return core.ServiceProbed{Token: a.Token, Err: err.Error()}
	}
	return core.ServiceProbed{Token: a.Token}
}

var errOwnAddress = errors.New("a probe would not reach the active node")

// checkRouteToService returns an error unless this node can send a packet to host, and host is
// another machine. The probe's own error cannot show that, because a router that has no route to the service causes
// the same error as a missing local route. Connecting a UDP socket sends nothing.
func checkRouteToService(ctx context.Context, host string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(host, "9"))
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	if err != nil {
		return fmt.Errorf("cannot send packets to %s: %w", host, err)
	}
	defer conn.Close()
	to := conn.RemoteAddr().(*net.UDPAddr).IP
	if routes, err := netlink.RouteGet(to); err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL {
		return fmt.Errorf("the node has the address %s itself, so %w", to, errOwnAddress)
	}
	return nil
}
