package vmlab

import (
	"io"
	"net"
	"path/filepath"
	"time"
)

// inBandPort is the TCP port on which each ipmi_sim, in its own namespace, accepts its machine's in-band
// connection (see "serial" in ipmi_lan(5)).
const inBandPort = "9002"

// inBandModules are the kernel modules that expose the interface from kcsQEMUArgs as /dev/ipmi0.
var inBandModules = []string{"ipmi_devintf", "ipmi_si"}

// kcsQEMUArgs returns the QEMU arguments that give the machine a KCS interface to its BMC, as physical servers
// have.
func (m *Machine) kcsQEMUArgs() []string {
	return []string{"-chardev", "socket,id=kcs,server=on,wait=off,path=" + filepath.Join(m.dir, "kcs"),
		"-device", "ipmi-bmc-extern,id=bmc,chardev=kcs", "-device", "isa-ipmi-kcs,bmc=bmc"}
}

// proxyKCS connects the machine's KCS interface to the BMC on host whenever the machine has power. It returns
// after exited is closed.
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
