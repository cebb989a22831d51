package filesystem

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/clusterfile"
)

// An NFS file system allows fewer checks than one on a disk. There is no device to open exclusively, and no
// block device cache that another node's writes could make stale. The server, not the cluster, controls
// concurrent access. picket mounts the file system on one node.

// nfsVersions are tried in this order if the options specify no version, as mount.nfs(8) does.
var nfsVersions = []string{"4.2", "4.1", "4.0", "3"}

// IsRemote reports whether fsType is an NFS file system type.
func IsRemote(fsType string) bool { return fsType == "nfs" || fsType == "nfs4" }

// parseExport splits SERVER:/PATH, where SERVER is a host name, an IPv4 address or an IPv6 address in brackets.
func parseExport(d string) (server, path string, ok bool) {
	if rest, bracketed := strings.CutPrefix(d, "["); bracketed {
		server, path, ok = strings.Cut(rest, "]:")
		a, err := netip.ParseAddr(server)
		return server, path, ok && err == nil && a.Is6() && strings.HasPrefix(path, "/")
	}
	server, path, ok = strings.Cut(d, ":")
	return server, path, ok && server != "" && !strings.ContainsAny(server, "/@+_") && strings.HasPrefix(path, "/")
}

// CheckSource returns an error if device does not match the file system type. An NFS type requires an export,
// and any other type requires a block device.
func CheckSource(device, fsType string) error {
	_, _, isExport := parseExport(device)
	switch {
	case IsRemote(fsType) && !isExport:
		return clusterfile.NewValueError("write the device as 192.168.60.5:/export, or set 'type' to the file system on the disk",
			"a file system of type %s requires a server export, but the device is %.80q", fsType, device)
	case !IsRemote(fsType) && isExport:
		return clusterfile.NewValueError("set 'type: nfs', or specify a block device",
			"device %.80q is an NFS export", device)
	}
	return nil
}

func (f *Filesystem) isRemote() bool { return IsRemote(f.opt.Type) }

// startRemote mounts the NFS export, or adopts an existing mount of it.
func (f *Filesystem) startRemote(ctx context.Context, adopt bool) error {
	f.setRefusedMount(mount{})
	table, err := readMountsFor(f.sys, f.opt.Mount)
	if err != nil {
		return err
	}
	if at := topMount(table, f.opt.Mount); at != nil {
		if !f.matchesExport(*at) {
			f.setRefusedMount(*at)
			return fmt.Errorf("%s is already mounted on %s on this node: unmount it, "+
				"or correct the mount point in the cluster configuration", at.source, f.opt.Mount)
		}
		if !adopt {
			f.log.Warn("the file system is already mounted and is now managed by picket; make sure that /etc/fstab does not mount it at boot",
				"code", reason.ResourceAlreadyActive)
		}
		return f.verifyRemoteMount(table)
	}
	if i := slices.IndexFunc(table, func(m mount) bool { return isWithin(m.point, f.opt.Mount) }); i >= 0 {
		return fmt.Errorf("%s is mounted below %s and would be hidden: unmount it first", table[i].point, f.opt.Mount)
	}
	if err := f.prepareMountPoint(); err != nil {
		return err
	}
	if err := f.mountRemote(ctx); err != nil {
		return err
	}
	if table, err = readMountsFor(f.sys, f.opt.Mount); err != nil {
		return fmt.Errorf("cannot verify that %s is mounted: %w", f.opt.Mount, err)
	}
	return f.verifyRemoteMount(table)
}

// mountRemote resolves the server's address, which the kernel requires as an option (nfs(5)), claims the export
// and mounts it. Unless the options specify a version, it tries nfsVersions until both sides support one.
func (f *Filesystem) mountRemote(ctx context.Context) error {
	server, _, _ := parseExport(f.opt.Device)
	f.ops.SetStep("resolving " + server)
	addr, err := f.sys.ResolveServer(ctx, server)
	if err != nil {
		return fmt.Errorf("cannot resolve the server %s of %s on this node: %w", server, f.opt.Device, err)
	}
	_, dir, _ := parseExport(f.opt.Device)
	claim := state.ExportClaim(addr.String(), dir, f.flags&unix.MS_RDONLY != 0)
	if _, err := f.claimInCluster(ctx, mountedDevice{claims: []state.Claim{claim}}); err != nil {
		return fmt.Errorf("%s was not mounted: %w", f.opt.Device, err)
	}
	data := strings.Trim(f.data+",addr="+addr.String(), ",")
	versions := []string{""}
	if !slices.ContainsFunc(strings.Split(f.data, ","), func(w string) bool {
		name, _, _ := strings.Cut(w, "=")
		return name == "vers" || name == "nfsvers" || strings.HasPrefix(name, "v") && strings.Trim(name[1:], "234.") == ""
	}) {
		versions = nfsVersions
		if f.opt.Type == "nfs4" {
			versions = nfsVersions[:3]
		}
	}
	for _, v := range versions {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("%s was not mounted: %w", f.opt.Device, err)
		}
		all := data
		if v != "" {
			all += ",vers=" + v
		}
		f.ops.SetStep("mount(2)")
		if err = f.sys.Mount(f.opt.Device, f.opt.Mount, "nfs", f.flags, all); !errors.Is(err, unix.EPROTONOSUPPORT) && !errors.Is(err, unix.EPROTOTYPE) {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("mount of %s on %s failed: %w%s", f.opt.Device, f.opt.Mount, err, remoteMountHint(err))
	}
	return nil
}

// remoteMountHint returns a suffix that explains an error from mount(2) on an NFS export, or "" if it has no
// explanation.
func remoteMountHint(err error) string {
	switch {
	case errors.Is(err, unix.ENODEV):
		return " (the kernel has no NFS client: run 'modprobe nfs')"
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM):
		return " (the server does not export the path to this node: check exports(5) on the server)"
	case errors.Is(err, unix.ENOENT):
		return " (the server does not export this path)"
	case errors.Is(err, unix.ECONNREFUSED), errors.Is(err, unix.ETIMEDOUT), errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.ENETUNREACH):
		return " (the server does not respond)"
	case errors.Is(err, unix.EPROTONOSUPPORT):
		return " (the server does not support the requested NFS version)"
	case errors.Is(err, unix.EINVAL):
		return " (unknown mount option: see dmesg)"
	}
	return ""
}

// matchesExport reports whether m is a mount of the configured server and path.
func (f *Filesystem) matchesExport(m mount) bool {
	return IsRemote(m.fsType) && m.source == f.opt.Device
}

// verifyRemoteMount returns an error unless table shows the export mounted on the mount point, and writable if
// it is configured to be.
func (f *Filesystem) verifyRemoteMount(table []mount) error {
	at := topMount(table, f.opt.Mount)
	switch {
	case at == nil:
		return fmt.Errorf("%s is not mounted", f.opt.Mount)
	case !f.matchesExport(*at):
		return fmt.Errorf("%s is mounted instead of %s on %s", at.source, f.opt.Device, f.opt.Mount)
	case at.unwritableOption() != "" && f.flags&unix.MS_RDONLY == 0:
		return fmt.Errorf("%s is mounted read-only: check exports(5) on the server", f.opt.Mount)
	}
	return nil
}

func (f *Filesystem) monitorRemote(ctx context.Context) error {
	table, err := readMountsFor(f.sys, f.opt.Mount)
	if err != nil {
		return err
	}
	if err := f.verifyRemoteMount(table); err != nil {
		return err
	}
	f.checks.SetStep("statfs(2)")
	if err := f.sys.CheckResponds(f.opt.Mount); err != nil {
		return fmt.Errorf("%s does not respond: %w", f.opt.Mount, err)
	}
	return ctx.Err()
}

// waitUnmountedInOtherNamespaces waits until no other mount namespace on this machine, such as a container's, has the
// unmounted file system dev. Until then this node could still write to it.
func (f *Filesystem) waitUnmountedInOtherNamespaces(ctx context.Context, dev devno) error {
	for {
		f.ops.SetStep("searching other mount namespaces")
		who := f.sys.DescribeNamespaceMount(dev)
		if who == "" {
			return nil
		}
		if !bounded.Sleep(ctx, unmountRetryInterval) {
			return fmt.Errorf("%s was unmounted here but is still %s: unmount it there", f.opt.Device, who)
		}
	}
}
