package vmlab

import (
	"io"
	"net"
	"path/filepath"
	"time"
)

// inBandPort is where each ipmi_sim, in its own namespace, waits for its machine (ipmi_lan(5), serial).
const inBandPort = "9002"

// inBandModules make /dev/ipmi0 of the interface in inBandArgs.
var inBandModules = []string{"ipmi_devintf", "ipmi_si"}

// inBandArgs give the machine a KCS interface, as servers have.
func (m *Machine) inBandArgs() []string {
	return []string{"-chardev", "socket,id=kcs,server=on,wait=off,path=" + filepath.Join(m.dir, "kcs"),
		"-device", "ipmi-bmc-extern,id=bmc,chardev=kcs", "-device", "isa-ipmi-kcs,bmc=bmc"}
}

// proxyKCS joins that interface to the BMC whenever the machine has power, until the BMC is gone.
func (m *Machine) proxyKCS(host *netHost, exited <-chan struct{}) {
	for {
		select {
		case <-exited:
			return
		case <-time.After(50 * time.Millisecond):
		}
		machine, err := net.Dial("unix", filepath.Join(m.dir, "kcs"))
		if err != nil {
			continue
		}
		var bmc net.Conn
		if host.runInNamespace(func() (err error) { bmc, err = net.Dial("tcp4", "127.0.0.1:"+inBandPort); return err }) == nil {
			go func() { _, _ = io.Copy(bmc, machine); bmc.Close() }()
			_, _ = io.Copy(machine, bmc)
		}
		machine.Close()
	}
}
