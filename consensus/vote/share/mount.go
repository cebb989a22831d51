package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/vote/internal/kit"
)

// These are the options of picket's own mounts. They disable caching, share no state with the machine's other
// mounts, and make requests time out.
const (
	nfsOptions = "soft timeo=20 retrans=1 lookupcache=none actimeo=0 nosharecache nolock"
	smbOptions = "soft echo_interval=5 cache=none actimeo=0 nolease nohandlecache nosharesock"
)

// openRoot opens the directory that the address names, mounting the share if necessary, and reports whether it
// is on an SMB share.
func (a Address) openRoot(ctx context.Context) (dir *os.File, smb bool, err error) {
	if a.host != "" {
		dir, err = a.mount(ctx)
		return dir, a.smb, err
	}
	if dir, err = os.OpenFile(a.path, unix.O_PATH|unix.O_DIRECTORY, 0); err != nil {
		return nil, false, err
	}
	var fs unix.Statfs_t
	if err = unix.Fstatfs(int(dir.Fd()), &fs); err == nil {
		if fs.Type == unix.NFS_SUPER_MAGIC {
			return dir, false, nil
		}
		err = errors.New("no NFS share is mounted at that path: mount it, or specify the file server, as in nfs:filer:/export/dir")
	}
	dir.Close()
	return nil, false, err
}

// mount mounts the share, trying each of the server's IP addresses and each NFS version.
func (a Address) mount(ctx context.Context) (*os.File, error) {
	fsType, versions := "nfs", nfsVersions
	options := append(strings.Fields(nfsOptions), "source="+a.host+":"+a.path)
	if v := a.options.Get("vers"); v != "" {
		versions = []string{v}
	}
	if a.smb {
		login, err := a.smbLoginOptions()
		if err != nil {
			return nil, err
		}
		fsType, versions = "cifs", []string{"default"}
		options = append(append(strings.Fields(smbOptions), login...), "source=//"+strings.Trim(a.host, "[]")+a.path)
	}
	if a.port != "" {
		options = append(options, "port="+a.port)
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, strings.Trim(a.host, "[]"))
	if err != nil {
		return nil, fmt.Errorf("%v: add the file server to /etc/hosts, or specify its IP address", err)
	}
	var mountErr error
	for _, ip := range ips {
		for _, v := range versions {
			dir, err := mountDetached(fsType, slices.Concat(options, a.transportOptions(ip), []string{"vers=" + v}))
			if err == nil {
				return dir, nil
			}
			// An unsupported version is less informative than the reason why the server rejects another
			// version.
			if mountErr == nil || errors.Is(mountErr, unix.EPROTONOSUPPORT) {
				mountErr = err
			}
			if errors.Is(err, unix.ETIMEDOUT) {
				break
			}
		}
	}
	return nil, mountErr
}

// transportOptions returns the mount options for one IP address of the server. The NFS client rejects an
// address whose family differs from that of the proto option.
func (a Address) transportOptions(ip string) []string {
	switch {
	case a.smb:
		return []string{"addr=" + ip}
	case strings.Contains(ip, ":"):
		return []string{"proto=tcp6", "addr=" + ip}
	}
	return []string{"proto=tcp", "addr=" + ip}
}

// smbLoginOptions returns the mount options that authenticate to an SMB share. It reads them from a credentials
// file in the format of mount.cifs(8).
func (a Address) smbLoginOptions() ([]string, error) {
	const lines = "username=NAME and password=SECRET"
	file := a.credentialsFile()
	c, err := kit.ReadCredentials(file, lines)
	if err != nil {
		// Drop the errno, which withAdvice would attribute to the server. The message already contains advice.
		return nil, errors.New(err.Error())
	}
	user, password, domain := c.Get("username", "user"), c.Get("password", "pass"), c.Get("domain", "dom", "workgroup")
	if d, u, ok := strings.Cut(strings.ReplaceAll(user, `\`, "/"), "/"); ok {
		domain, user = d, u
	}
	if user == "" || password == "" {
		return nil, fmt.Errorf("%s does not contain a user name and password: add the lines %s", file, lines)
	}
	options := []string{"username=" + user, "password=" + password}
	if domain != "" {
		options = append(options, "domain="+domain)
	}
	return options, nil
}

func (a Address) credentialsFile() string {
	return cmp.Or(a.options.Get("credentials"), kit.DefaultCredentialsFile)
}

// mountDetached creates a mount that has no mount point and that lasts until its descriptor is closed (see
// fsmount(2)).
func mountDetached(fsType string, options []string) (*os.File, error) {
	fs, err := unix.Fsopen(fsType, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("the kernel cannot mount %s for picket (%v): run 'modprobe %[1]s', "+
			"or mount the share yourself and specify its mount point", fsType, err)
	}
	defer unix.Close(fs)
	for _, o := range options {
		key, value, ok := strings.Cut(o, "=")
		if ok {
			err = unix.FsconfigSetString(fs, key, value)
		} else {
			err = unix.FsconfigSetFlag(fs, key)
		}
		if err != nil {
			return nil, fmt.Errorf("the kernel rejects the mount option %s (%v): mount the share yourself and specify its mount point", key, err)
		}
	}
	if err := unix.FsconfigCreate(fs); err != nil {
		return nil, os.NewSyscallError("mount", err)
	}
	fd, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_NODEV|unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("mount", err)
	}
	return os.NewFile(uintptr(fd), fsType), nil
}

// startMountKeeper starts a shell that holds the mount open until two seconds after the returned file is
// closed, which also happens however this process ends. The last process to release a mount blocks on the
// server, and that must not be a daemon that is restarting.
func startMountKeeper(mount *os.File) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	cmd := exec.Command("/bin/sh", "-c", "(read -r _ <&3; exec sleep 2) &", "picket-witness-mount")
	cmd.Dir, cmd.Env, cmd.ExtraFiles = "/", []string{"PATH=/usr/bin:/bin"}, []*os.File{r, mount}
	if err := cmd.Run(); err != nil {
		w.Close()
		return nil, fmt.Errorf("cannot start the shell that keeps the mount open (%v): check that /bin/sh works, "+
			"or mount the share yourself and specify its mount point", err)
	}
	return w, nil
}
