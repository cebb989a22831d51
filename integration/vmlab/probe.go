package vmlab

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// portProber probes one machine through its port on the public network, regardless of cuts.
type portProber struct {
	mu sync.Mutex
	check.DirectProber
}

func (m *Machine) openPortProber() error {
	socket, from, err := check.OpenProbeSocket(tapName(m.Name, Public))
	if err != nil {
		return err
	}
	to, err := net.ParseMAC(MAC(m.Index, Public))
	m.prober = &portProber{DirectProber: check.DirectProber{
		Socket:  socket,
		From:    check.Host{MAC: from, IPv4: netip.MustParseAddr("192.168.60.252")},
		To:      check.Host{MAC: to, IPv4: Addr(m.Index, Public)},
		Timeout: 5 * time.Second,
	}}
	return err
}

// Answers reports whether the machine answers ARP or ping for an IPv4 address. It requires Options.ProbePorts, and fails
// if the machine does not even answer for its permanent address.
func (m *Machine) Answers(vip string) (bool, error) {
	m.prober.mu.Lock()
	defer m.prober.mu.Unlock()
	addr := netip.MustParseAddr(vip)
	answers, err := m.prober.Probe(addr)
	return answers[addr].Any(), err
}
