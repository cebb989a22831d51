package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// holderSocket is where the watchdog holder listens. holderPIDFile contains its process ID, so that a test can
// kill it and observe the kernel's reaction.
const (
	holderSocket  = "/run/ward"
	holderPIDFile = "/run/ward.pid"
)

// runWatchdogHolder implements "guest ward", a process that holds a watchdog device and executes commands on it
// one at a time. It never feeds the watchdog on its own. Tests use it to examine the kernel's behavior without
// picket.
func runWatchdogHolder() error {
	_ = os.Remove(holderSocket)
	ln, err := net.Listen("unix", holderSocket)
	if err != nil {
		return err
	}
	if err := os.WriteFile(holderPIDFile, []byte(strconv.Itoa(os.Getpid())), 0o644); err != nil {
		return err
	}
	dev := -1
	for {
		c, err := ln.Accept()
		if err != nil {
			return err
		}
		line, err := bufio.NewReader(c).ReadString('\n')
		if err == nil {
			var out string
			if out, err = runWatchdogCommand(&dev, strings.Fields(line)); err != nil {
				out = "error: " + err.Error()
			}
			fmt.Fprintln(c, out)
		}
		c.Close()
	}
}

// runWatchdogCommand performs one operation on the watchdog whose descriptor is *dev (see the kernel's
// Documentation/watchdog/watchdog-api.rst).
func runWatchdogCommand(dev *int, args []string) (string, error) {
	if len(args) == 0 {
		return "", errors.New("no step")
	}
	arg := ""
	if len(args) > 1 {
		arg = args[1]
	}
	switch args[0] {
	case "open":
		fd, err := unix.Open(arg, unix.O_WRONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return "", err
		}
		*dev = fd
		return "open", nil
	case "timeout":
		n, err := strconv.Atoi(arg)
		if err != nil {
			return "", err
		}
		if err := unix.IoctlSetPointerInt(*dev, unix.WDIOC_SETTIMEOUT, n); err != nil {
			return "", err
		}
		n, err = unix.IoctlGetInt(*dev, unix.WDIOC_GETTIMEOUT)
		return strconv.Itoa(n), err
	case "feed", "magic":
		// Writing V before closing the device is the "magic close". Any other byte only feeds the watchdog.
		b := map[string]string{"feed": "\x00", "magic": "V"}[args[0]]
		_, err := unix.Write(*dev, []byte(b))
		return args[0], err
	case "close":
		fd := *dev
		*dev = -1
		return "closed", unix.Close(fd)
	}
	return "", fmt.Errorf("%q is no step", args[0])
}

// sendToWatchdogHolder implements "guest tell". It sends one command to the watchdog holder and returns the reply.
func sendToWatchdogHolder(args []string) (string, error) {
	c, err := net.Dial("unix", holderSocket)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if _, err := fmt.Fprintln(c, strings.Join(args, " ")); err != nil {
		return "", err
	}
	b, err := io.ReadAll(c)
	out := strings.TrimSpace(string(b))
	if err == nil && (out == "" || strings.HasPrefix(out, "error: ")) {
		err = errors.New(strings.TrimPrefix(out, "error: "))
	}
	return out, err
}

// storedFDs are the descriptors that PID 1 holds for other processes, like systemd's file descriptor store (see
// sd_pid_notify_with_fds(3)).
var storedFDs []int

// keepProcessFDOpen duplicates the descriptor with which process pid has opened path, and keeps the duplicate open
// permanently.
func keepProcessFDOpen(pid int, path string) error {
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if err != nil {
		return err
	}
	for _, l := range fds {
		if to, err := os.Readlink(l); err != nil || to != path {
			continue
		}
		n, err := strconv.Atoi(filepath.Base(l))
		if err != nil {
			return err
		}
		p, err := unix.PidfdOpen(pid, 0)
		if err != nil {
			return fmt.Errorf("open process %d: %w", pid, err)
		}
		defer unix.Close(p)
		fd, err := unix.PidfdGetfd(p, n, 0)
		if err != nil {
			return fmt.Errorf("duplicate descriptor %d of process %d: %w", n, pid, err)
		}
		storedFDs = append(storedFDs, fd)
		return nil
	}
	return fmt.Errorf("process %d has no descriptor of %s", pid, path)
}
