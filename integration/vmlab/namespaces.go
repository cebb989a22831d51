package vmlab

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	insideEnv  = "PICKET_VMLAB_INSIDE"
	argChassis = "__picket-vmlab-chassis"
)

// EnterNamespaces re-executes the test binary as PID 1 of new user, PID, mount, network and IPC namespaces, and
// exits with the child's exit status. In the child, it returns. The lab therefore cannot affect the host's
// network or mounts, and the kernel kills all machines when the process ends for any reason.
//
// TestMain must call it first, except for steps that need the host's network, such as FindKernel.
func EnterNamespaces() error {
	if isChassisProgram() {
		os.Exit(chassisMain(os.Args[2], os.Args[3:]))
	}
	if os.Getenv(insideEnv) != "" {
		return setUpMounts()
	}
	runtime.LockOSThread() // The parent-death signal is tied to the thread that forks.
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), insideEnv+"=1")
	mapToRoot := func(id int) []syscall.SysProcIDMap {
		return []syscall.SysProcIDMap{{ContainerID: 0, HostID: id, Size: 1}}
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Pdeathsig:   syscall.SIGKILL,
		Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWIPC,
		UidMappings: mapToRoot(os.Getuid()),
		GidMappings: mapToRoot(os.Getgid()),
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%w: namespaces: %w", ErrUnavailable, err)
	}
	c := make(chan os.Signal, 1)
	signal.Notify(c, unix.SIGINT, unix.SIGTERM, unix.SIGQUIT)
	go func() {
		for s := range c {
			_ = cmd.Process.Signal(s)
		}
	}()
	err := cmd.Wait()
	var exit *exec.ExitError
	switch {
	case err == nil:
		os.Exit(0)
	case errors.As(err, &exit) && exit.ExitCode() >= 0:
		os.Exit(exit.ExitCode())
	}
	fmt.Fprintln(os.Stderr, "vmlab:", err)
	os.Exit(1)
	return nil
}

func isChassisProgram() bool { return len(os.Args) > 2 && os.Args[1] == argChassis }

// setUpMounts makes the mounts of the new namespace private, and mounts a /proc for the new PID namespace.
func setUpMounts() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	return nil
}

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
