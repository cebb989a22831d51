package filesystem

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	maxPath    = 255  // maximum length of a mount point or device, in bytes
	maxOptions = 1024 // in bytes; the kernel's limit is one byte less than a page
)

// flagChange is the effect of one mount option on the flags of mount(2).
type flagChange struct {
	set   uintptr
	clear uintptr
}

const atimeFlags = unix.MS_NOATIME | unix.MS_RELATIME | unix.MS_STRICTATIME

var flagOptions = map[string]flagChange{
	"defaults": {}, "rw": {clear: unix.MS_RDONLY}, "ro": {set: unix.MS_RDONLY},
	"suid": {clear: unix.MS_NOSUID}, "nosuid": {set: unix.MS_NOSUID},
	"dev": {clear: unix.MS_NODEV}, "nodev": {set: unix.MS_NODEV},
	"exec": {clear: unix.MS_NOEXEC}, "noexec": {set: unix.MS_NOEXEC},
	"async": {clear: unix.MS_SYNCHRONOUS}, "sync": {set: unix.MS_SYNCHRONOUS}, "dirsync": {set: unix.MS_DIRSYNC},
	"atime": {clear: unix.MS_NOATIME}, "noatime": {set: unix.MS_NOATIME, clear: atimeFlags},
	"relatime": {set: unix.MS_RELATIME, clear: atimeFlags}, "norelatime": {clear: unix.MS_RELATIME},
	"strictatime": {set: unix.MS_STRICTATIME, clear: atimeFlags}, "nostrictatime": {clear: unix.MS_STRICTATIME},
	"diratime": {clear: unix.MS_NODIRATIME}, "nodiratime": {set: unix.MS_NODIRATIME},
	"lazytime": {set: unix.MS_LAZYTIME}, "nolazytime": {clear: unix.MS_LAZYTIME},
	"symfollow": {clear: unix.MS_NOSYMFOLLOW}, "nosymfollow": {set: unix.MS_NOSYMFOLLOW},
	"silent": {set: unix.MS_SILENT}, "loud": {clear: unix.MS_SILENT},
	"iversion": {set: unix.MS_I_VERSION}, "noiversion": {clear: unix.MS_I_VERSION},
	"mand": {set: unix.MS_MANDLOCK}, "nomand": {clear: unix.MS_MANDLOCK},
	// picket ignores which users may mount the file system, but the restrictions that mount(8) adds for these
	// options also apply to root.
	"user": {set: userMountFlags}, "users": {set: userMountFlags}, "owner": {set: ownerMountFlags}, "group": {set: ownerMountFlags},
}

const (
	ownerMountFlags = unix.MS_NOSUID | unix.MS_NODEV
	userMountFlags  = ownerMountFlags | unix.MS_NOEXEC
)

// ignoredOptions matter only to mount(8), systemd or the boot process. They are accepted and dropped, so that
// the options can be copied from a line of fstab(5).
var ignoredOptions = []string{"auto", "noauto", "_netdev", "nofail", "nouser", "nousers", "noowner", "nogroup", "bootwait",
	"nobootwait"}

// rejectedOptions maps unsupported options to advice for the user. These options would do something other than
// mount a whole device, or would change the ownership or permissions of its files.
var rejectedOptions = map[string]string{
	"remount": "picket always creates a new mount", "bind": "picket mounts only devices", "rbind": "picket mounts only devices", "move": "picket mounts only devices",
	"loop": "specify a block device", "offset": "specify a block device", "sizelimit": "specify a block device",
	"X-mount.subdir": "picket mounts the whole file system, so use the path of the subdirectory instead",
	"X-mount.idmap":  "picket does not support ID-mapped mounts; use 'ocf: heartbeat:Filesystem', which runs mount(8)",
	"X-mount.owner":  setOwnerAdvice, "X-mount.group": setOwnerAdvice, "X-mount.mode": setOwnerAdvice,
}

const setOwnerAdvice = "mount the file system manually once and run chown(1) and chmod(1), whose changes are stored on the disk"

// ParseOptions converts a comma-separated list of mount(8) options into the flags and data arguments of
// mount(2). Like mount(8), it passes unknown options to the file system in data. An error names the option that
// cannot be used.
func ParseOptions(s string) (mountFlags uintptr, data string, err error) {
	if len(s) > maxOptions {
		return 0, "", fmt.Errorf("the mount options are too long (%d bytes): use at most %d bytes", len(s), maxOptions)
	}
	if i := strings.IndexFunc(s, func(r rune) bool { return r <= ' ' || r > '~' || r == '\'' || r == '\\' }); i >= 0 {
		return 0, "", fmt.Errorf("the mount options contain the invalid character %q: write a comma-separated list, such as noatime,nodev", s[i])
	}
	if s == "" {
		return 0, "", nil
	}
	var rest []string
	for _, w := range splitOptions(s) {
		name, value, _ := strings.Cut(w, "=")
		f, known := flagOptions[w]
		switch {
		case strings.Contains(w, `"`) && !isQuotedSELinuxContext(name, value):
			return 0, "", fmt.Errorf(
				`mount option %q contains a quotation mark, which is allowed only in an SELinux context="...": remove the quotation mark`, w)
		case w == "":
			return 0, "", fmt.Errorf("the mount options %q contain an empty option: remove the extra comma", s)
		case rejectedOptions[name] != "":
			return 0, "", fmt.Errorf("mount option %q cannot be used: %s", name, rejectedOptions[name])
		case known:
			mountFlags = mountFlags&^f.clear | f.set
		case slices.Contains(ignoredOptions, w), strings.HasPrefix(w, "x-"), strings.HasPrefix(w, "X-"), name == "comment":
		default:
			rest = append(rest, w)
		}
	}
	return mountFlags, strings.Join(rest, ","), nil
}

// splitOptions splits s at the commas outside quotation marks. A quoted SELinux context may contain commas.
func splitOptions(s string) []string {
	var out []string
	from, quoted := 0, false
	for i := range len(s) {
		switch {
		case s[i] == '"':
			quoted = !quoted
		case s[i] == ',' && !quoted:
			out, from = append(out, s[from:i]), i+1
		}
	}
	return append(out, s[from:])
}

// isQuotedSELinuxContext reports whether an option is an SELinux context in quotation marks. The kernel removes
// the quotation marks itself (security/selinux).
func isQuotedSELinuxContext(name, value string) bool {
	return strings.HasSuffix(name, "context") && len(value) > 2 && value[0] == '"' && value[len(value)-1] == '"' &&
		strings.Count(value, `"`) == 2
}

// systemDirs are directories that the operating system needs. They cannot be mount points, but their
// subdirectories can, except in systemTrees.
var systemDirs = []string{"/", "/bin", "/boot", "/dev", "/etc", "/home", "/lib", "/lib32", "/lib64", "/opt", "/proc", "/root", "/run", "/sbin", "/sys", "/tmp", "/usr", "/var"}

// systemTrees are directories that cannot be or contain a mount point.
var systemTrees = []string{"/boot", "/dev", "/etc", "/proc", "/run/picket", "/sys", "/var/lib/picket"}

// CheckMount returns an error if p cannot be used as a mount point.
func CheckMount(p string) error {
	switch {
	case !strings.HasPrefix(p, "/") || path.Clean(p) != p:
		return fmt.Errorf("mount point %.80q is not a clean absolute path: write a path such as /webdata", p)
	case len(p) > maxPath || !hasOnlySafeChars(p):
		return fmt.Errorf("mount point %.80q is too long or contains invalid characters: use at most %d characters from letters, "+
			"digits, '/', '.', '_', '-', '+', '@' and ':'", p, maxPath)
	case slices.Contains(systemDirs, p), slices.ContainsFunc(systemTrees, func(d string) bool { return isWithin(p, d) }):
		return fmt.Errorf("mount point %s is a system directory: use a dedicated directory, such as /webdata", p)
	}
	return nil
}

// CheckDevice returns an error unless d is a valid device name: a path under /dev, UUID=..., LABEL=..., or an
// NFS export in the form SERVER:/PATH.
func CheckDevice(d string) error {
	if _, p, ok := parseExport(d); ok && len(d) <= maxPath && hasOnlySafeChars(strings.NewReplacer("[", "", "]", "").Replace(d)) && path.Clean(p) == p {
		return nil
	}
	for _, tag := range deviceTags {
		if v, ok := strings.CutPrefix(d, tag.prefix); ok {
			if v == "" || len(v) > 64 || !hasOnlySafeChars(v) || strings.ContainsRune(v, '/') || v[0] == '.' {
				return fmt.Errorf("device %.80q is invalid: follow %s with 1 to 64 letters, digits, '-', '_' or '.'", d, tag.prefix)
			}
			return nil
		}
	}
	if !strings.HasPrefix(d, "/dev/") || path.Clean(d) != d || len(d) > maxPath || !hasOnlySafeChars(d) {
		return fmt.Errorf("device %.80q is not a valid device name: use a path such as /dev/vdb, a link under /dev/disk, "+
			"the file system's UUID=... or LABEL=..., or SERVER:/PATH if the type is nfs", d)
	}
	return nil
}

// CheckType returns an error unless t could be the type of a file system on a block device or an NFS server.
func CheckType(t string) error {
	switch {
	case t == "" || len(t) > 32 || strings.IndexFunc(t, func(r rune) bool { return !(r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '_') }) >= 0:
		return fmt.Errorf("file system type %.40q is not a valid name: use a name from /proc/filesystems, such as ext4 or xfs", t)
	case slices.Contains([]string{"cifs", "smb3"}, t):
		return fmt.Errorf("file system type %s does not use a block device: mount it with 'ocf: "+
			"heartbeat:Filesystem' and the params device, directory and fstype", t)
	case slices.Contains([]string{"auto", "none", "bind", "tmpfs", "ramfs", "overlay", "proc", "sysfs", "devtmpfs", "fuse", "swap"}, t):
		return fmt.Errorf("file system type %s is not a disk file system: use ext4, ext3, "+
			"xfs or another type that is stored on a block device", t)
	}
	return nil
}

func hasOnlySafeChars(s string) bool {
	return strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/._-+@:", r))
	}) < 0
}

// isWithin reports whether p is dir or a path under it.
func isWithin(p, dir string) bool {
	return p == dir || strings.HasPrefix(p, strings.TrimSuffix(dir, "/")+"/")
}

// deviceTags are the prefixes that identify a device by its contents, with the directories in which udev
// maintains the corresponding links.
var deviceTags = []struct{ prefix, dir string }{{"UUID=", "/dev/disk/by-uuid/"}, {"LABEL=", "/dev/disk/by-label/"}}

// devicePath converts UUID=... or LABEL=... to the path of the udev link. It returns any other name unchanged.
func devicePath(d string) string {
	for _, tag := range deviceTags {
		if v, ok := strings.CutPrefix(d, tag.prefix); ok {
			return tag.dir + v
		}
	}
	return d
}
