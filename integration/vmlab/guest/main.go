// Command guest is PID 1 of a lab machine. It sets the machine up, executes the lab's requests from a serial
// port, and acts as the service manager for picket. By default, the machine's only other programs are busybox
// and picket.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// respawnDelay is the pause before a daemon that has exited is restarted. It corresponds to RestartSec in
// picket.service.
const respawnDelay = 100 * time.Millisecond

func main() {
	// The kernel passes unrecognized command-line parameters to init as arguments, so PID 1 must not interpret
	// its arguments as a subcommand.
	if os.Getpid() != 1 {
		if len(os.Args) > 1 {
			runSubcommand(os.Args[1], os.Args[2:])
		}
		fmt.Fprintln(os.Stderr, "guest: this program runs only as the init process of a virtual machine in picket's tests")
		os.Exit(2)
	}
	os.Setenv("PATH", proto.SearchPath)
	if err := setUpMachine(); err != nil {
		logf("the machine failed to boot: %v", err)
		rebootOrPowerOff(unix.LINUX_REBOOT_CMD_POWER_OFF)
	}
	if args, err := kernelArgs(); err == nil && args[proto.ArgRoot] != "" {
		logf("the machine failed to boot: %v", switchRoot(args[proto.ArgRoot]))
		rebootOrPowerOff(unix.LINUX_REBOOT_CMD_POWER_OFF)
	}
	go supervisePicket()
	if name, boot, err := hostAndBootID(); err != nil {
		logf("the writer failed to start: %v", err)
	} else {
		go runDiskWriter(name, boot)
	}
	if err := serveRequests("/dev/virtio-ports/" + proto.PortName); err != nil {
		logf("the control channel ended: %v", err)
	}
	rebootOrPowerOff(unix.LINUX_REBOOT_CMD_POWER_OFF)
}

// runSubcommand implements the few commands that the lab needs and busybox lacks, such as an immediate reset
// and watchdog operations. It does not return.
func runSubcommand(verb string, args []string) {
	var err error
	switch verb {
	case "serve":
		os.Setenv("PATH", proto.SearchPath)
		err = serveRequests("/dev/virtio-ports/" + proto.PortName)
	case "ward":
		err = runWatchdogHolder()
	case "tell":
		var out string
		if out, err = sendToWatchdogHolder(args); err == nil {
			fmt.Println(out)
			os.Exit(0)
		}
	case "rows":
		err = writeSyncedLines(args)
	case "reset":
		rebootOrPowerOff(unix.LINUX_REBOOT_CMD_RESTART)
	case "poweroff":
		rebootOrPowerOff(unix.LINUX_REBOOT_CMD_POWER_OFF)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "guest:", err)
		os.Exit(1)
	}
	fmt.Fprintf(os.Stderr, "guest: unknown command %q: use reset, poweroff, rows, serve, ward or tell\n", verb)
	os.Exit(2)
}

func rebootOrPowerOff(cmd int) {
	_ = unix.Reboot(cmd)
	select {}
}

// logf writes a line to the console, which the lab records.
func logf(format string, args ...any) {
	fmt.Printf("lab: "+format+"\n", args...)
}

// setUpMachine mounts the virtual file systems, loads the kernel modules, and configures the host name, the
// control port, the network and the private disk.
func setUpMachine() error {
	for _, m := range []struct{ kind, at, opts string }{
		{"proc", "/proc", ""}, {"sysfs", "/sys", ""}, {"devtmpfs", "/dev", ""}, {"tmpfs", "/run", "mode=755"}, {"tmpfs", "/tmp", ""},
		{"cgroup2", "/sys/fs/cgroup", ""}} {
		if err := os.MkdirAll(m.at, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(m.kind, m.at, m.kind, 0, m.opts); err != nil {
			return fmt.Errorf("mount %s: %w", m.at, err)
		}
	}
	args, err := kernelArgs()
	if err != nil {
		return err
	}
	if err := unix.Sethostname([]byte(args[proto.ArgName])); err != nil {
		return fmt.Errorf("set the host name: %w", err)
	}
	for _, m := range strings.Split(args[proto.ArgModules], ",") {
		if err := insmod(filepath.Join("/lib/modules", m)); err != nil {
			return fmt.Errorf("load %s: %w", m, err)
		}
	}
	if err := linkControlPort(); err != nil {
		return err
	}
	if err := configureNetwork(args[proto.ArgAddr]); err != nil {
		return err
	}
	if err := writeMachineID(); err != nil {
		return err
	}
	return mountPrivateDisk()
}

// writeMachineID derives machine-id(5) from the machine's UUID, as systemd does in a virtual machine.
func writeMachineID() error {
	b, err := os.ReadFile("/sys/class/dmi/id/product_uuid")
	if err != nil {
		return fmt.Errorf("read the machine's uuid: %w", err)
	}
	id := strings.ToLower(strings.ReplaceAll(strings.TrimSpace(string(b)), "-", ""))
	return os.WriteFile("/etc/machine-id", []byte(id+"\n"), 0o444)
}

func hostAndBootID() (name, boot string, err error) {
	if name, err = os.Hostname(); err != nil {
		return "", "", err
	}
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return name, strings.TrimSpace(string(b)), err
}

func kernelArgs() (map[string]string, error) {
	b, err := os.ReadFile("/proc/cmdline")
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for _, w := range strings.Fields(string(b)) {
		if k, v, ok := strings.Cut(w, "="); ok {
			out[k] = v
		}
	}
	return out, nil
}

func insmod(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.FinitModule(int(f.Fd()), "", 0); err != nil && err != unix.EEXIST {
		return err
	}
	return nil
}

// linkControlPort creates the link to the control port in /dev/virtio-ports, which udev would normally do. It
// finds the port by its name in sysfs.
func linkControlPort() error {
	if err := os.MkdirAll("/dev/virtio-ports", 0o755); err != nil {
		return err
	}
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		list, _ := filepath.Glob("/sys/class/virtio-ports/*/name")
		for _, p := range list {
			b, err := os.ReadFile(p)
			if err != nil || strings.TrimSpace(string(b)) != proto.PortName {
				continue
			}
			err = os.Symlink("/dev/"+filepath.Base(filepath.Dir(p)), "/dev/virtio-ports/"+proto.PortName)
			if err == nil || os.IsExist(err) {
				return nil
			}
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("no serial port %s: is it on QEMU's command line?", proto.PortName)
		}
	}
}

// configureNetwork names each interface and assigns its address. list is the value of proto.ArgAddr, which
// identifies interfaces by MAC address.
func configureNetwork(list string) error {
	if err := runBusybox("ip", "link", "set", "lo", "up"); err != nil {
		return err
	}
	for _, spec := range strings.Split(list, ",") {
		f := strings.Split(spec, "=")
		if len(f) != 3 {
			return fmt.Errorf("%s: want NAME=MAC=ADDRESS/LENGTH", spec)
		}
		current, err := findInterfaceByMAC(f[1])
		if err != nil {
			return err
		}
		if current != f[0] {
			if err := runBusybox("ip", "link", "set", current, "name", f[0]); err != nil {
				return err
			}
		}
		if err := runBusybox("ip", "addr", "add", f[2], "brd", "+", "dev", f[0]); err != nil {
			return err
		}
		if err := runBusybox("ip", "link", "set", f[0], "up"); err != nil {
			return err
		}
	}
	return nil
}

func findInterfaceByMAC(mac string) (string, error) {
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		list, _ := filepath.Glob("/sys/class/net/*/address")
		for _, p := range list {
			if b, err := os.ReadFile(p); err == nil && strings.TrimSpace(string(b)) == mac {
				return filepath.Base(filepath.Dir(p)), nil
			}
		}
	}
	return "", fmt.Errorf("no NIC has the address %s", mac)
}

// mountPrivateDisk mounts the machine's own disk, which preserves /etc/picket, /var/lib/picket and /var/log
// across reboots.
func mountPrivateDisk() error {
	if err := unix.Mount("/dev/vda", "/disk", "ext4", unix.MS_NOATIME, ""); err != nil {
		return fmt.Errorf("mount the machine's own disk: %w", err)
	}
	for from, to := range map[string]string{"/disk/etc": "/etc/picket", "/disk/lib": "/var/lib/picket", "/disk/log": "/var/log"} {
		if err := os.MkdirAll(from, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(from, to, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("bind %s: %w", to, err)
		}
	}
	return nil
}

// supervisePicket keeps the picket daemon running, as systemd would, once picket init or picket join has
// created node.yaml. It does not start the daemon while /run/no-picket exists.
func supervisePicket() {
	for {
		if _, err := os.Stat("/etc/picket/node.yaml"); err != nil {
			time.Sleep(200 * time.Millisecond)
			continue
		}
		if _, err := os.Stat("/run/no-picket"); err == nil {
			time.Sleep(100 * time.Millisecond)
			continue
		}
		// Write synchronously, because the last lines before a reset matter most.
		log, err := os.OpenFile("/var/log/picket", os.O_CREATE|os.O_APPEND|os.O_WRONLY|os.O_SYNC, 0o600)
		if err != nil {
			logf("picket's log: %v", err)
			time.Sleep(time.Second)
			continue
		}
		cmd := exec.Command("/bin/picket", "daemon")
		cmd.Stdout, cmd.Stderr = log, log
		cmd.Env = []string{"PATH=" + proto.SearchPath, "HOME=/"}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		logf("picket starts")
		err = cmd.Run()
		logf("picket ended: %v", err)
		log.Close()
		time.Sleep(respawnDelay)
	}
}

func runBusybox(argv ...string) error {
	out, err := exec.Command("/bin/busybox", argv...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// writeSyncedLines implements "guest rows FILE [PAUSE]". It writes numbered lines to a new file until that fails. After each
// successful fsync, it prints the line's number on the console, whose log outlives the machine.
func writeSyncedLines(args []string) error {
	if len(args) != 1 && len(args) != 2 {
		return errors.New("rows takes the path of a file, and optionally the pause between two lines")
	}
	pause, err := time.ParseDuration(append(args, "50ms")[1])
	if err != nil {
		return err
	}
	console, err := os.OpenFile("/dev/console", os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer console.Close()
	f, err := os.OpenFile(args[0], os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	for n := 1; ; n++ {
		if _, err := fmt.Fprintln(f, n); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		fmt.Fprintf(console, "<%s %d>\n", filepath.Base(args[0]), n)
		time.Sleep(pause)
	}
}
