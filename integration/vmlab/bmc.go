package vmlab

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// startBMC starts the machine's BMC in its own network namespace, so that nothing at its address responds once
// it is unplugged.
func (m *Machine) startBMC() error {
	host, err := m.lab.network.addHost(m.Name+"-bmc", bridgeName(Mgmt), BMCAddr(m.Index).String())
	if err != nil {
		return err
	}
	// Use the same MAC address on every start. Otherwise the machines' ARP caches would point to the previous
	// instance.
	mac := fmt.Sprintf("52:54:00:60:%02x:ff", m.Index+1)
	if err := host.runInNamespace(func() error { return m.lab.network.runIP("link set eth0 address " + mac) }); err != nil {
		return err
	}
	guid := strings.ReplaceAll(UUID(m.Index), "-", "")
	conf := fmt.Sprintf(`name "%s"
set_working_mc 0x20
startlan 1
  addr %s 623
  priv_limit admin
  allowed_auths_callback md5
  allowed_auths_user md5
  allowed_auths_operator md5
  allowed_auths_admin md5
  guid %s
endlan
chassis_control "%s"
user 1 false "" "" user 10 md5
user 2 true "%s" "%s" admin 10 md5
`, m.Name, BMCAddr(m.Index), guid, filepath.Join(m.dir, "chassis.sh"), BMCUser, BMCPassword)
	if m.lab.inBand {
		conf += "serial 15 127.0.0.1 " + inBandPort + " codec VM\n"
	}
	emu := "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02 persist_sdr\nsel_enable 0x20 1000 0x0a\nmc_enable 0x20\n"
	bmc := filepath.Join(m.dir, "bmc")
	if err := errors.Join(os.MkdirAll(bmc+".state", 0o700), os.WriteFile(bmc+".conf", []byte(conf), 0o600), os.WriteFile(bmc+".emu", []byte(emu), 0o600)); err != nil {
		return err
	}
	out, err := os.OpenFile(bmc+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.Command("ipmi_sim", "-n", "-c", bmc+".conf", "-f", bmc+".emu", "-s", bmc+".state")
	cmd.Stdout, cmd.Stderr = out, out
	if err := host.runInNamespace(cmd.Start); err != nil {
		return fmt.Errorf("start the BMC of %s: %w", m.Name, err)
	}
	m.mu.Lock()
	m.bmc = cmd
	m.mu.Unlock()
	exited := make(chan struct{})
	go func() { _ = cmd.Wait(); close(exited) }()
	if m.lab.inBand {
		go m.proxyKCS(host, exited)
	}
	return nil
}

// UnplugBMC cuts the power of the machine's BMC only. The BMC stops responding.
func (m *Machine) UnplugBMC() {
	m.mu.Lock()
	bmc := m.bmc
	m.bmc = nil
	m.mu.Unlock()
	if bmc != nil {
		_ = bmc.Process.Kill()
		m.lab.network.removeHost(m.Name + "-bmc")
	}
}

// PlugBMC restores the power of the machine's BMC. It does nothing if the BMC is running.
func (m *Machine) PlugBMC() error {
	m.mu.Lock()
	unplugged := m.bmc == nil
	m.mu.Unlock()
	if !unplugged {
		return nil
	}
	return m.startBMC()
}

// UnplugPower cuts the power of both the machine and its BMC, so that neither responds.
func (m *Machine) UnplugPower() error {
	m.UnplugBMC()
	m.lab.recordPowerAction(m.Name, "cord")
	return m.PowerOff()
}

// PlugPower restores the power of the BMC and powers the machine on.
func (m *Machine) PlugPower() error {
	if err := m.PlugBMC(); err != nil {
		return err
	}
	return m.PowerOn()
}

func isChassisProgram() bool { return len(os.Args) > 2 && os.Args[1] == argChassis }

// serveChassis listens for the power queries and commands of the machine's BMC, and writes the script through
// which ipmi_sim sends them.
func (m *Machine) serveChassis() error {
	path := filepath.Join(m.dir, "chassis")
	_ = os.Remove(path)
	ln, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				b, err := io.ReadAll(io.LimitReader(c, 256))
				if err == nil {
					fmt.Fprint(c, m.handleChassisCommand(strings.TrimSpace(string(b))))
				}
			}()
		}
	}()
	script := fmt.Sprintf("#!/bin/sh\nexec %s %s %s \"$@\"\n", m.lab.executable, argChassis, path)
	return os.WriteFile(path+".sh", []byte(script), 0o755)
}

// handleChassisCommand executes a command that ipmi_sim passed to its chassis program (see chassis_control in
// ipmi_sim(1)). It reports the power as off only after QEMU has exited.
func (m *Machine) handleChassisCommand(command string) string {
	var err error
	switch {
	case strings.HasSuffix(command, "get power"):
		if m.IsOn() {
			return "power:1\n"
		}
		return "power:0\n"
	case strings.HasSuffix(command, "set power 0"):
		m.log.Info("the BMC switches off")
		m.lab.recordPowerAction(m.Name, "off")
		err = m.PowerOff()
	case strings.HasSuffix(command, "set power 1"):
		m.log.Info("the BMC switches on")
		m.lab.recordPowerAction(m.Name, "on")
		err = m.PowerOn()
	case strings.HasSuffix(command, "set reset 1"):
		m.lab.recordPowerAction(m.Name, "reset")
		err = m.Reset()
	default:
		err = errors.New("this chassis cannot do that")
	}
	if err != nil {
		m.log.Error("the BMC's order failed", "order", command, "err", err)
		return "error:" + err.Error() + "\n"
	}
	return "ok\n"
}

// chassisMain is the chassis program that ipmi_sim runs. It forwards the command to the lab and returns an exit
// code.
func chassisMain(socket string, args []string) int {
	c, err := net.Dial("unix", socket)
	if err == nil {
		_, err = io.WriteString(c, strings.Join(args, " "))
	}
	if err == nil {
		err = c.(*net.UnixConn).CloseWrite()
	}
	var b []byte
	if err == nil {
		b, err = io.ReadAll(c)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if strings.HasPrefix(string(b), "error:") {
		fmt.Fprint(os.Stderr, string(b))
		return 1
	}
	if strings.HasPrefix(string(b), "power:") {
		fmt.Print(string(b))
	}
	return 0
}
