package convert

import (
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Resource is a resource of a group.
type Resource struct {
	Keys []Pair
	// Conf has as much of its configuration as tells what it uses.
	Conf state.ResourceConfig
}

// Omitted is a comment in the place of a resource.
func Omitted(reason string) Resource { return Resource{Keys: []Pair{{Note: reason}}} }

// IsImported reports whether it is a resource and not a comment.
func (r Resource) IsImported() bool { return len(r.Keys) > 0 && r.Keys[0].Key != "" }

// Address makes a resource of a service address. What is not known of its network (bits is 0) and its NIC is left to
// the administrator; by names who had found it out.
func (l *Log) Address(file string, line int, a netip.Addr, bits int, iface, resolvedBy string) Resource {
	ip := &state.IPResource{Prefix: netip.PrefixFrom(a, a.BitLen()), Interface: iface}
	r := Resource{Conf: state.ResourceConfig{ID: ids.Resource("ip:" + a.String()), IP: ip}}
	var missing []string
	text := a.String()
	switch {
	case bits > 0:
		text += fmt.Sprintf("/%d", bits)
	case a.Is4():
		missing = append(missing, "the prefix length (--bits)")
	default:
		missing = append(missing, "the prefix length, such as /64")
	}
	r.Keys = append(r.Keys, Pair{Key: "ip", Value: text})
	if iface == "" {
		missing = append(missing, "the network interface (--interface)")
	} else {
		r.Keys = append(r.Keys, Pair{Key: "interface", Value: iface})
	}
	if len(missing) > 0 {
		add := "add " + strings.Join(missing, " and ")
		r.Keys[0].Note = add
		l.Todo(file, line, add,
			"the network of %s is not fully specified, because %s looked it up in the routing table (run 'ip route get "+
				"%s' on the active node to see it)",
			a, resolvedBy, a)
	}
	return r
}

// MaskBits reads a prefix length, or a netmask in four numbers.
func MaskBits(s string, a netip.Addr) (int, bool) {
	if n, err := strconv.ParseUint(s, 10, 8); err == nil {
		return int(n), n >= 1 && int(n) <= a.BitLen()
	}
	m, err := netip.ParseAddr(s)
	if err != nil || !m.Is4() || !a.Is4() {
		return 0, false
	}
	b := m.As4()
	v := uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])
	for n := 1; n <= 32; n++ {
		if v == ^uint32(0)<<(32-n) {
			return n, true
		}
	}
	return 0, false
}

// What the agent Filesystem mounts, and picket does not: what lies on no block device and on no NFS server, mounts with
// these options, and file systems on directories that belong to the machine itself (resources/filesystem, options.go).
var (
	agentOnlyTypes = []string{
		"bind", "ceph", "cifs", "fuse", "glusterfs", "lustre", "none", "overlay", "ramfs", "smb3", "smbfs", "tmpfs",
		"zfs",
	}
	agentOnlyOptions = []string{"bind", "group", "loop", "move", "owner", "rbind", "user", "users"}
	agentOnlyDirs    = []string{"/home", "/opt", "/tmp", "/usr", "/var"}
)

// knownFSTypes are the file systems of Linux that clusters have on disks and servers. Another word is most often a slip.
var knownFSTypes = []string{
	"btrfs", "bcachefs", "exfat", "ext2", "ext3", "ext4", "f2fs", "gfs", "gfs2", "jfs", "nfs", "nfs4", "nilfs2", "ntfs",
	"ntfs3", "ocfs2", "reiserfs", "vfat", "xfs",
}

// unstableDiskName matches the names that the kernel gives to disks in the order in which it finds them.
var unstableDiskName = regexp.MustCompile(`^/dev/((sd|hd|vd|xvd)[a-z]+\d*|nvme\d+n\d+(p\d+)?|dm-\d+)$`)

// nfsExport matches the begin of SERVER:/PATH.
var nfsExport = regexp.MustCompile(`^([\w.-]+|\[[\w:.%]+\]):/`)

// unjournaledType is what the agent Filesystem gives to 'fsck -p' before each mount (is_fsck_needed, resource-agents
// 4.12), of the types that picket can check.
const unjournaledType = "ext2"

// Mount is a file system as the agent Filesystem takes it. By is the cluster manager that ran the agent.
type Mount struct{ Device, Dir, Type, Options, By string }

// normalize says it in the words of the cluster file, and reports whether picket mounts such a file system itself.
func (m Mount) normalize() (Mount, bool) {
	m.Dir, m.Type = path.Clean(m.Dir), strings.ToLower(m.Type)
	if m.Type == "auto" {
		m.Type = ""
	}
	if m.Type == "" && nfsExport.MatchString(m.Device) {
		m.Type = "nfs"
	}
	if m.Type == "nfs3" {
		m.Type, m.Options = "nfs", strings.Trim("vers=3,"+m.Options, ",")
	}
	needsAgent := func(o string) bool { return slices.Contains(agentOnlyOptions, o) }
	return m, !slices.Contains(agentOnlyTypes, m.Type) && !slices.Contains(agentOnlyDirs, m.Dir) &&
		!slices.ContainsFunc(strings.Split(m.Options, ","), needsAgent)
}

// Mount makes a resource of a file system. It is not ok if only the agent can mount it: then m is what the agent needs.
func (l *Log) Mount(file string, line int, original Mount) (r Resource, m Mount, ok bool) {
	if m, ok = original.normalize(); !ok {
		return r, m, false
	}
	switch {
	case strings.HasPrefix(m.Device, "-L"):
		m.Device = "LABEL=" + strings.TrimSpace(strings.TrimPrefix(m.Device, "-L"))
	case strings.HasPrefix(m.Device, "-U"):
		m.Device = "UUID=" + strings.TrimSpace(strings.TrimPrefix(m.Device, "-U"))
	case unstableDiskName.MatchString(path.Clean(m.Device)):
		l.Todo(file, line, "use its name in /dev/disk/by-id, which identifies the same disk on every node",
			"%s can refer to a different disk after a reboot or on another node", Printable(m.Device))
	}
	if strings.HasPrefix(m.Device, "/") {
		m.Device = path.Clean(m.Device)
	}
	r.Keys = []Pair{{Key: "filesystem", Value: m.Dir}, {Key: "device", Value: m.Device}}
	if m.Type == "" {
		add := "add the file system type, such as 'type: ext4' (see 'blkid " + Printable(m.Device) + "')"
		r.Keys[0].Note = add
		l.Todo(file, line, add, "%s has no file system type, and picket does not guess one", Printable(m.Dir))
	} else {
		r.Keys = append(r.Keys, Pair{Key: "type", Value: m.Type})
	}
	if m.Type != "" && !slices.Contains(knownFSTypes, m.Type) {
		l.Todo(file, line, "set the actual type, such as 'type: ext4' (see 'blkid "+Printable(m.Device)+"')",
			"%s has the unrecognized file system type %s", Printable(m.Dir), Printable(m.Type))
	}
	if m.Options != "" && m.Options != "defaults" {
		r.Keys = append(r.Keys, Pair{Key: "options", Value: m.Options})
	}
	if m.Type == unjournaledType {
		r.Keys = append(r.Keys, Pair{Key: "fsck", Value: "preen"})
		l.Mapped(file, line, "ext3 and ext4 do not need this check (add a journal with 'tune2fs -j')",
			"%s gets 'fsck: preen' so that it is checked before each mount, as %s did, because ext2 has no journal",
			Printable(m.Dir), m.By)
	}
	r.Conf = state.ResourceConfig{
		ID:         ids.Resource("filesystem:" + m.Dir),
		Filesystem: &state.FilesystemResource{Mount: m.Dir, Device: m.Device, Type: m.Type, Options: m.Options},
	}
	return r, m, true
}

// Unit makes a resource of a service of systemd.
func Unit(unit string) Resource {
	return Resource{
		Keys: []Pair{{Key: "systemd", Value: unit}},
		Conf: state.ResourceConfig{ID: ids.Resource("systemd:" + unit), Systemd: &state.SystemdResource{Unit: unit}},
	}
}

// Script makes a resource of an init script, or of one of Heartbeat's scripts with its arguments.
func Script(path, style string, args []string) Resource {
	r := Resource{
		Keys: []Pair{{Key: "script", Value: path}, {Key: "style", Value: style}},
		Conf: state.ResourceConfig{
			ID:     ids.Resource("script:" + strings.Join(append([]string{path}, args...), "::")),
			Script: &state.ScriptResource{Path: path, Style: style, Args: args},
		},
	}
	if len(args) > 0 {
		r.Keys = append(r.Keys, ListPair("args", args))
	}
	return r
}
