package control

import "context"

// Inbound is the response of GET /v1/inbound. It shows which packets of the other nodes reach the responding node.
type Inbound struct {
	// Ports has an entry for each TCP port and each node that was asked to connect to it.
	Ports []PortTest `json:"ports,omitempty"`
	// ReversePaths has an entry for each interface and address family in which this node can have a virtual IP.
	ReversePaths []ReversePathTest `json:"reverse_paths,omitempty"`
}

// The values of PortTest.Purpose.
const (
	PortCluster = "cluster"
	PortHealth  = "health"
	PortService = "service"
)

// The values of PacketResult.Result.
const (
	PacketArrived  = "arrived"
	PacketRefused  = "refused" // nothing listens on the port, or a firewall pretends so
	PacketBlocked  = "blocked"
	PacketUntested = "untested"
)

// PacketResult is the fate of a test packet.
type PacketResult struct {
	// From is the sending node, if there is one.
	From string `json:"from,omitempty"`
	// Result is "arrived", "refused", "blocked" or "untested".
	Result string `json:"result"`
	// Detail is the error, or the reason why there was no test.
	Detail string `json:"detail,omitempty"`
}

// PortTest is another node's attempt to connect to a TCP port of this node.
type PortTest struct {
	// PacketResult is the outcome.
	PacketResult
	// Purpose is "cluster", "health" or "service".
	Purpose string `json:"purpose"`
	// Subject is the link's interface for "cluster", and the group for "service".
	Subject string `json:"subject,omitempty"`
	// Addr is the address that was tried.
	Addr string `json:"addr"`
	// Port is the port that was tried.
	Port int `json:"port"`
}

// ReversePathTest shows whether a virtual IP receives packets from outside its subnet.
type ReversePathTest struct {
	// PacketResult is the outcome of sending such a packet.
	PacketResult
	// Addr is the virtual IP.
	Addr string `json:"addr"`
	// Interface is the interface of the virtual IP.
	Interface string `json:"interface"`
	// ReplyInterface is the interface of the default route. It is absent if there is none or it is unknown. If it equals
	// Interface, no reverse path filter applies, and no packet is sent.
	ReplyInterface string `json:"reply_interface,omitempty"`
	// Strict is true if Addr is an IPv4 address and rp_filter is strict on Interface.
	Strict bool `json:"strict,omitempty"`
	// SubnetInterface is set if rp_filter is strict on Interface, and replies to the subnet of Addr leave through this other
	// interface. The kernel then drops even the packets of clients in that subnet.
	SubnetInterface string `json:"subnet_interface,omitempty"`
}

// Inbound makes the other nodes send test packets to the responding node (GET /v1/inbound).
func (c *Client) Inbound(ctx context.Context) (in Inbound, err error) {
	return in, c.doJSON(ctx, "GET", "/v1/inbound", nil, &in)
}
