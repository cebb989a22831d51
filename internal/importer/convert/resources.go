package convert

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

// Resource is a resource of a generated group.
type Resource struct {
	Keys []Pair
	// Conf holds just enough of the resource's configuration to identify what it uses, so that importers can
	// detect conflicts between resources.
	Conf state.ResourceConfig
}

// OmittedResource returns a placeholder for a resource that was not imported. It is rendered as a comment that gives
// the reason.
func OmittedResource(reason string) Resource { return Resource{Keys: []Pair{{Note: reason}}} }

// IsImported reports whether r is a real resource rather than a placeholder from [OmittedResource].
func (r Resource) IsImported() bool { return len(r.Keys) > 0 && r.Keys[0].Key != "" }

// ConvertVirtualIP returns a virtual IP resource. If the prefix length (bits is 0) or the interface is unknown, it
// records a task for the administrator instead of guessing. resolvedBy names the program that used to look up
// these values in the routing table.
func (l *Log) ConvertVirtualIP(file string, line int, a netip.Addr, bits int, iface, resolvedBy string) Resource {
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
		r.Keys = append(r.Keys, InterfaceKeys(iface)...)
	}
	if len(missing) > 0 {
		add := "add " + strings.Join(missing, " and ")
		r.Keys[0].Note = add
		l.NoteTodo(file, line, add,
			"the network of %s is not fully specified, because %s looked it up in the routing table (run 'ip route get "+
				"%s' on the active node to see it)",
			a, resolvedBy, a)
	}
	return r
}

// InterfaceKeys returns the keys that put a virtual IP on the given interface. A loopback or dummy interface has no
// neighbors, so something else directed the traffic to the node.
func InterfaceKeys(iface string) []Pair {
	keys := []Pair{{Key: "interface", Value: iface}}
	if iface == "lo" || strings.HasPrefix(iface, "dummy") {
		keys = append(keys, Pair{Key: "announce", Value: state.AnnounceNone})
	}
	return keys
}

// ParsePrefixLength parses a prefix length or a dotted IPv4 netmask, and reports whether it is valid for the address a.
func ParsePrefixLength(s string, a netip.Addr) (int, bool) {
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

// The Filesystem agent supports these mounts, but picket's built-in resource does not (see
// resources/filesystem/options.go): types that use neither a block device nor an NFS server, certain mount
// options, and mount points that belong to the operating system.
var (
	agentOnlyTypes = []string{
		"bind", "ceph", "cifs", "fuse", "glusterfs", "lustre", "none", "overlay", "ramfs", "smb3", "smbfs", "tmpfs",
		"zfs",
	}
	agentOnlyOptions = []string{"bind", "group", "loop", "move", "owner", "rbind", "user", "users"}
	agentOnlyDirs    = []string{"/home", "/opt", "/tmp", "/usr", "/var"}
)

// knownFSTypes lists the Linux file system types that clusters use on disks and file servers. Any other type is
// usually a typo.
var knownFSTypes = []string{
	"btrfs", "bcachefs", "exfat", "ext2", "ext3", "ext4", "f2fs", "gfs", "gfs2", "jfs", "nfs", "nfs4", "nilfs2", "ntfs",
	"ntfs3", "ocfs2", "reiserfs", "vfat", "xfs",
}

// unstableDiskName matches the disk names that the kernel assigns in order of discovery.
var unstableDiskName = lazyregexp.New(`^/dev/((sd|hd|vd|xvd)[a-z]+\d*|nvme\d+n\d+(p\d+)?|dm-\d+)$`)

// nfsExport matches the beginning of SERVER:/PATH.
var nfsExport = lazyregexp.New(`^([\w.-]+|\[[\w:.%]+\]):/`)

// unjournaledType is the only file system type that picket can check and that the Filesystem agent passes to
// 'fsck -p' before every mount (is_fsck_needed in resource-agents 4.12).
const unjournaledType = "ext2"

// Mount holds the parameters of the Filesystem agent. By names the program that performed the mount, for use in
// findings.
type Mount struct{ Device, Dir, Type, Options, By string }

// normalize returns m in the form that a cluster configuration uses, and reports whether picket's built-in
// resource can mount it.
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
		!ContainsSecret(m.Options) && // Only the agent can read them from a file.
		!slices.ContainsFunc(strings.Split(m.Options, ","), needsAgent)
}

// ConvertMount returns a filesystem resource and the normalized parameters m. If only the Filesystem agent can perform
// the mount, ok is false, and the caller can pass m to the agent.
func (l *Log) ConvertMount(file string, line int, original Mount) (r Resource, m Mount, ok bool) {
	if m, ok = original.normalize(); !ok {
		return r, m, false
	}
	switch {
	case strings.HasPrefix(m.Device, "-L"):
		m.Device = "LABEL=" + strings.TrimSpace(strings.TrimPrefix(m.Device, "-L"))
	case strings.HasPrefix(m.Device, "-U"):
		m.Device = "UUID=" + strings.TrimSpace(strings.TrimPrefix(m.Device, "-U"))
	case unstableDiskName.MatchString(path.Clean(m.Device)):
		l.NoteTodo(file, line, "use its name in /dev/disk/by-id, which identifies the same disk on every node",
			"%s can refer to a different disk after a reboot or on another node", Printable(m.Device))
	}
	if strings.HasPrefix(m.Device, "/") {
		m.Device = path.Clean(m.Device)
	}
	r.Keys = []Pair{{Key: "filesystem", Value: m.Dir}, {Key: "device", Value: m.Device}}
	if m.Type == "" {
		add := "add the file system type, such as 'type: ext4' (see 'blkid " + Printable(m.Device) + "')"
		r.Keys[0].Note = add
		l.NoteTodo(file, line, add, "%s has no file system type, and picket does not guess one", Printable(m.Dir))
	} else {
		r.Keys = append(r.Keys, Pair{Key: "type", Value: m.Type})
	}
	if m.Type != "" && !slices.Contains(knownFSTypes, m.Type) {
		l.NoteTodo(file, line, "set the actual type, such as 'type: ext4' (see 'blkid "+Printable(m.Device)+"')",
			"%s has the unrecognized file system type %s", Printable(m.Dir), Printable(m.Type))
	}
	if m.Options != "" && m.Options != "defaults" {
		r.Keys = append(r.Keys, Pair{Key: "options", Value: m.Options})
	}
	if m.Type == unjournaledType {
		r.Keys = append(r.Keys, Pair{Key: "fsck", Value: "preen"})
		l.NoteMapped(file, line, "ext3 and ext4 do not need this check (add a journal with 'tune2fs -j')",
			"%s gets 'fsck: preen' so that it is checked before each mount, as %s did, because ext2 has no journal",
			Printable(m.Dir), m.By)
	}
	r.Conf = state.ResourceConfig{
		ID:         ids.Resource("filesystem:" + m.Dir),
		Filesystem: &state.FilesystemResource{Mount: m.Dir, Device: m.Device, Type: m.Type, Options: m.Options},
	}
	return r, m, true
}

// SystemdResource returns a resource for a systemd service.
func SystemdResource(unit string) Resource {
	return Resource{
		Keys: []Pair{{Key: "systemd", Value: unit}},
		Conf: state.ResourceConfig{ID: ids.Resource("systemd:" + unit), Systemd: &state.SystemdResource{Unit: unit}},
	}
}

// ConvertScript returns a resource for an init script, or for a Heartbeat resource script with its arguments.
func (l *Log) ConvertScript(file string, line int, script, style string, args []string) Resource {
	r := Resource{Keys: []Pair{{Key: "script", Value: script}, {Key: "style", Value: style}}}
	if len(args) > 0 {
		var key Pair
		key, args = l.ConvertArguments(file, line, "args", path.Base(script), "argument", args)
		r.Keys = append(r.Keys, key)
	}
	r.Conf = state.ResourceConfig{
		ID:     ids.Resource("script:" + strings.Join(append([]string{script}, args...), "::")),
		Script: &state.ScriptResource{Path: script, Style: style, Args: args},
	}
	return r
}

// MayConflict reports whether any claims of two resources conflict. Callers that compare all pairs of resources use
// it before [state.ConflictingClaim], which computes the claims for each pair.
func MayConflict(a, b []state.Claim) bool {
	for i := range a {
		for k := range b {
			if a[i].ConflictsWith(b[k]) {
				return true
			}
		}
	}
	return false
}

// ContainsSecret reports whether a value appears to contain a password, as CIFS options, URLs and command lines may. It
// errs toward true, and includes everything that a cluster configuration would be refused for.
func ContainsSecret(v string) bool {
	found, _ := redact.InArguments(v)
	return len(found) > 0 || strings.Contains(strings.ToLower(v), "password ")
}

// MaskArguments returns args with each argument that contains a secret replaced by asterisks.
func MaskArguments(args []string) []string {
	args = slices.Clone(args)
	found, _ := redact.InArguments(args...)
	for _, s := range found {
		args[s.Index] = "***"
	}
	return args
}

// FileReference returns the YAML that makes picket read a value from the file at path.
func FileReference(path string) string { return "{file: " + path + "}" }

// MoveToFile returns the path of the file that is to hold a secret value of owner, and asks the administrator to
// create it. what describes the value, so that they can find it in the old configuration.
func (l *Log) MoveToFile(file string, line int, owner, what, value string) string {
	if l.secretFiles == nil {
		l.secretFiles, l.secretFileNames = map[[2]string]string{}, map[string]bool{}
	}
	key := [2]string{owner, value}
	if l.secretFiles[key] == "" {
		l.secretFiles[key] = "/etc/picket/" + ReserveUniqueName(cmp.Or(SanitizeName(owner), "argument"), l.secretFileNames) + ".secret"
	}
	l.NoteTodo(file, line, "write it to "+l.secretFiles[key]+" (mode 0600) on every node",
		"%s contains a secret, so picket reads it from a file", what)
	return l.secretFiles[key]
}

// ConvertArguments returns the key for a list of owner's arguments, in which those with a secret are read from files. It
// also returns the list with the paths of those files in their place. noun names an element in findings.
func (l *Log) ConvertArguments(file string, line int, key, owner, noun string, args []string) (Pair, []string) {
	masked, stored, quoted := MaskArguments(args), slices.Clone(args), make([]string, len(args))
	for i, a := range args {
		if quoted[i] = YAMLScalar(a); masked[i] != a {
			stored[i] = l.MoveToFile(file, line, owner, fmt.Sprintf("%s %d of %s", noun, i+1, Printable(owner)), a)
			quoted[i] = FileReference(stored[i])
		}
	}
	return Pair{Key: key, Value: "[" + strings.Join(quoted, ", ") + "]", YAML: true}, stored
}

// SanitizeName turns s into a valid picket name, which consists of lower-case letters, digits and hyphens. It
// returns "" if s has no letter or digit.
func SanitizeName(s string) string {
	var b strings.Builder
	for _, r := range strings.ToLower(s) {
		switch {
		case r >= 'a' && r <= 'z' || r >= '0' && r <= '9':
			b.WriteRune(r)
		case b.Len() > 0 && !strings.HasSuffix(b.String(), "-"):
			b.WriteByte('-')
		}
	}
	out := strings.Trim(b.String(), "-")
	if out != "" && out[0] <= '9' {
		out = "n" + out
	}
	if len(out) > ids.MaxName-4 { // leave space for the suffix that ReserveUniqueName adds
		out = strings.Trim(out[:ids.MaxName-4], "-")
	}
	return out
}

// NodeNames returns a distinct picket node name for each host. It uses the first label of the host name if
// possible, then the whole host name, and otherwise nodeN.
func NodeNames(hosts []string) []string {
	var out []string
	used := map[string]bool{}
	for i, h := range hosts {
		label, _, _ := strings.Cut(h, ".")
		n := SanitizeName(label)
		if n == "" || used[n] {
			n = SanitizeName(h)
		}
		for k := i + 1; n == "" || used[n]; k++ {
			n = fmt.Sprintf("node%d", k)
		}
		used[n] = true
		out = append(out, n)
	}
	return out
}

// ReserveUniqueName returns name, with a numeric suffix if name is already in used. It adds the result to used.
func ReserveUniqueName(name string, used map[string]bool) string {
	out := name
	for n := 2; used[out]; n++ {
		out = fmt.Sprintf("%s-%d", name, n)
	}
	used[out] = true
	return out
}

// ClusterName returns the name that the administrator requested, or else the first usable candidate from the
// configuration, or else "picket".
func ClusterName(requested string, candidates ...string) string {
	if requested != "" {
		return requested
	}
	for _, s := range candidates {
		if n := SanitizeName(s); n != "" {
			return n
		}
	}
	return "picket"
}
