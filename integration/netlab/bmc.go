package netlab

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/redfishsim"
)

// nodeBMC is the simulated BMC of a node. It has its own network namespace with one interface on the management
// network, so that after a power loss nothing is left that could respond, not even to refuse a connection.
type nodeBMC struct {
	ns      *netns
	ipmi    *bmcsim.BMC
	redfish *redfishsim.BMC // the Redfish service of the same BMC; faults do not affect it
}

// chassis lets a simulated BMC switch a machine on and off.
type chassis struct{ m *machine }

// IsOn reports whether the node has power.
func (c chassis) IsOn() bool { return c.m.isOn() }

// PowerOff kills the node and returns when all of its processes have been reaped.
func (c chassis) PowerOff() error { return c.m.powerOff("bmc") }

// PowerOn boots the node.
func (c chassis) PowerOn() error { return c.m.powerOn("bmc") }

// startBMC connects the node's BMC to the management network and starts its IPMI and Redfish services.
func (m *machine) startBMC() error {
	addr := Addr(m.index, LinkBMC)
	ns, err := newNetns(m.name + "-bmc")
	if err != nil {
		return err
	}
	err = m.lab.sw.connect(m.name, ns, []cable{{link: LinkBMC, name: "eth0", mac: MAC(m.index, LinkBMC), addr: addr}})
	if err != nil {
		ns.close()
		return fmt.Errorf("connect the BMC of %s: %w", m.name, err)
	}
	var conn net.PacketConn
	err = ns.do(func() (err error) {
		conn, err = net.ListenUDP("udp4", &net.UDPAddr{IP: addr.AsSlice(), Port: 623})
		return err
	})
	if err != nil {
		ns.close()
		return fmt.Errorf("open the BMC port of %s: %w", m.name, err)
	}
	sim, err := bmcsim.New(bmcsim.Options{
		Conn:     conn,
		User:     BMCUser,
		Password: BMCPassword,
		GUID:     UUID(m.index),
		Chassis:  chassis{m},
		Log:      &m.eventLog,
		Logger:   m.lab.log.With("bmc", m.name),
		Record:   m.recordBMCEvent,
	})
	if err != nil {
		ns.close()
		return fmt.Errorf("start the BMC of %s: %w", m.name, err)
	}
	web, err := m.startRedfish(ns)
	if err != nil {
		_ = sim.Close()
		ns.close()
		return fmt.Errorf("start the Redfish service of %s: %w", m.name, err)
	}
	m.mu.Lock()
	m.bmc = &nodeBMC{ns: ns, ipmi: sim, redfish: web}
	m.mu.Unlock()
	return nil
}

// startRedfish starts the Redfish service of the BMC in ns.
func (m *machine) startRedfish(ns *netns) (*redfishsim.BMC, error) {
	var l net.Listener
	err := ns.do(func() (err error) {
		l, err = net.ListenTCP("tcp4", &net.TCPAddr{IP: Addr(m.index, LinkBMC).AsSlice(), Port: 443})
		return err
	})
	if err != nil {
		return nil, err
	}
	return redfishsim.New(redfishsim.Options{
		User:     BMCUser,
		Password: BMCPassword,
		Listener: l,
		Systems:  []*redfishsim.System{{ID: "1", UUID: UUID(m.index), Machine: chassis{m}}},
		Record: func(resetType, from string) {
			op := map[string]string{"ForceOff": "down", "On": "up"}[resetType]
			m.recordBMCEvent(bmcsim.Event{Time: time.Now(), Kind: bmcsim.EventPower, Op: op, From: from})
		},
	})
}

// recordBMCEvent adds an event of the node's BMC to check.StreamBMC.
func (m *machine) recordBMCEvent(e bmcsim.Event) {
	text := string(e.Kind)
	if e.Op != "" {
		text += " " + e.Op
	}
	if e.Lied {
		text += " (answered OK and did nothing)"
	}
	if e.Err != "" {
		text += ": " + e.Err
	}
	m.lab.rec.Add(check.Record{Stream: check.StreamBMC, Kind: string(e.Kind), Node: m.name, Source: e.From, Text: text, Wall: e.Time.UnixNano()})
}

// unplugPower simulates pulling the power cable: the node and its BMC go down together.
func (m *machine) unplugPower() error {
	m.mu.Lock()
	b := m.bmc
	m.plugged, m.bmc = false, nil
	m.mu.Unlock()
	var errs []error
	if b != nil {
		b.ipmi.SetFaults(bmcsim.Faults{Dead: true}) // stop responding now, even to requests that are in flight
		errs = append(errs, m.lab.sw.disconnect(m.name, LinkBMC))
	}
	errs = append(errs, m.powerOff("lab"))
	if b != nil {
		// The BMC is closed after the node is off, because Close waits for any chassis call in progress.
		errs = append(errs, b.ipmi.Close())
		b.redfish.Close()
		b.ns.close()
	}
	return errors.Join(errs...)
}

// plugPower restores power. The BMC starts and the node boots, as with the power restore policy "always on".
func (m *machine) plugPower() error {
	m.mu.Lock()
	wasPlugged := m.plugged
	m.plugged = true
	m.mu.Unlock()
	if !wasPlugged {
		if err := m.startBMC(); err != nil {
			return err
		}
	}
	return m.powerOn("lab")
}

// setBMCFaults replaces the active faults of the node's BMC. It fails if the BMC has no power.
func (m *machine) setBMCFaults(f bmcsim.Faults) error {
	m.mu.Lock()
	b := m.bmc
	m.mu.Unlock()
	if b == nil {
		return fmt.Errorf("the BMC of %s has no power; run: picket-lab plug %s", m.name, m.name)
	}
	b.ipmi.SetFaults(f)
	return nil
}
