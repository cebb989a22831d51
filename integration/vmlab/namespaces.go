package vmlab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	insideEnv  = "PICKET_VMLAB_INSIDE"
	argChassis = "__picket-vmlab-chassis"
)

// ReexecInNamespaces re-executes the test binary as PID 1 of new user, PID, mount, network and IPC namespaces, and
// exits with the child's exit status. In the child, it returns. The lab therefore cannot affect the host's
// network or mounts, and the kernel kills all machines when the process ends for any reason.
//
// TestMain must call it first, except for steps that need the host's network, such as FindOrFetchKernel.
func ReexecInNamespaces() error {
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
