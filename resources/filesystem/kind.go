package filesystem

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/reservation"
)

// Kind describes the "filesystem" resource kind.
var Kind = kind.Kind{
	Name:      "filesystem",
	Keys:      keys.Specs(),
	Read:      parseEntry,
	CheckAll:  checkConflicts,
	Running:   isMounted,
	Exclusive: func(c state.ResourceConfig) bool { return !IsRemote(c.Filesystem.Type) },
	Shared:    func(c state.ResourceConfig) bool { return IsRemote(c.Filesystem.Type) },
	New: func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
		opt := Options{
			ID:         c.ID,
			Mount:      c.Filesystem.Mount,
			Device:     c.Filesystem.Device,
			Type:       c.Filesystem.Type,
			Flags:      c.Filesystem.Options,
			Fsck:       c.Filesystem.Fsck,
			DeviceWait: c.Filesystem.DeviceWait,
			Logger:     on.Log,
			OnBlocked:  on.OnBlocked,
			Claim:      on.Claim,
			ClaimKey:   on.ClaimKey,
			Known:      on.KnownNames,
			Reserve:    c.Filesystem.Reserve,
			NotedKeys:  reservation.KeyFileIn(on.StateDir),
		}
		if c.Filesystem.ReserveLife > 0 {
			opt.GrantedUntil, opt.HasFormerOwner = on.GrantedUntil, on.HasFormerOwner
		}
		create := New
		// A hung operation of the previous resource must also block its replacement.
		if before, ok := on.Previous.(*Filesystem); ok {
			create = before.WithOptions
		}
		f, err := create(opt)
		if err == nil {
			f.coveringDisks, f.reserveIsProof = c.CoveringDisks(), c.Filesystem.ReserveLife > 0
		}
		return f, err
	},
}

// parseEntry parses and validates a file system entry of the cluster configuration.
func parseEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	var fs state.FilesystemResource
	fields := keys.Read(e, &fs)
	if fs.Fsck != "" && fs.Type != "" {
		e.FailIfError(fields["fsck"].Pos(), CheckFsck(fs.Fsck, fs.Type))
	}
	if fs.Fsck == FsckOff {
		fs.Fsck = ""
	}
	if e.Bad() {
		return
	}
	if fs.Device != "" && fs.Type != "" {
		e.FailIfError(e.At, CheckSource(fs.Device, fs.Type))
	}
	if fs.Reserve {
		e.FailIfError(fields["reserve"].Pos(), CheckReserve(fs.Device, fs.Type))
	}
	if fs.Device == "" && !e.Unsure {
		e.Fail(e.At, "add the block device, such as 'device: /dev/vdb'", "the file system %s has no device", fs.Mount)
	}
	if fs.Type == "" && !e.Unsure {
		e.Fail(e.At, "add the file system type, such as 'type: ext4'", "the file system %s has no type", fs.Mount)
	}
	res.ID, res.Filesystem = ids.Resource("filesystem:"+fs.Mount), &fs
}

// commonTypes are file system types that a user would not intend as the name of a mount point.
var commonTypes = []string{"ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "jfs", "vfat", "gfs2", "ocfs2", "nfs", "nfs4"}

// SuggestKey returns the configuration key that value probably belongs to when it was given as a mount point by
// mistake: "type" or "device". It returns "" for any other value.
func SuggestKey(value string) string {
	switch {
	case slices.Contains(commonTypes, value):
		return "type"
	case CheckMount(cleanPath(value)) != nil && CheckDevice(value) == nil:
		return "device"
	}
	return ""
}

// cleanPath removes redundant slashes and "." elements from an absolute path or from the path of an NFS export.
// It returns any other string, and any path that contains "..", unchanged.
func cleanPath(s string) string {
	if strings.HasPrefix(s, "/") && !strings.HasPrefix(s, "//") && !strings.Contains(s, "..") {
		return path.Clean(s)
	}
	if server, dir, ok := strings.Cut(s, ":/"); ok && !strings.Contains(server, "/") &&
		!strings.Contains(dir, "..") { // NFS export
		return server + ":" + path.Clean("/"+dir)
	}
	return s
}

// suggestPath returns advice for correcting s, an invalid value of the key "filesystem" or "device", or "" if
// it cannot guess the intended value. It suggests only values that check accepts.
func suggestPath(key, s string, check func(string) error) string {
	candidates := []string{strings.NewReplacer(`"`, "", "'", "").Replace(s)}
	switch {
	case key != "filesystem" && key != "device":
		return ""
	case strings.Contains(s, ".."):
		return "write the path without '..'"
	}
	switch key {
	case "filesystem":
		candidates = append(candidates, "/"+s)
	case "device":
		for _, by := range []string{"PARTUUID", "PARTLABEL", "ID"} {
			if v, ok := strings.CutPrefix(s, by+"="); ok {
				candidates = append(candidates, "/dev/disk/by-"+strings.ToLower(by)+"/"+strings.Trim(v, `"'`))
			}
		}
		if !strings.ContainsAny(s, ":=") && !strings.HasPrefix(s, "/") {
			candidates = append(candidates, "/dev/"+s)
		}
	}
	for _, t := range candidates {
		if t != s && check(t) == nil {
			return "write " + t
		}
	}
	return ""
}

// isMounted reports whether the file system is mounted, regardless of who mounted it. It does not read the
// disk, which may belong to another machine or may hang.
func isMounted(_ context.Context, c state.ResourceConfig, _ kind.Node) (bool, error) {
	k := &kernel{}
	table, err := readMountsFor(k, c.Filesystem.Mount)
	if err != nil {
		return false, err
	}
	at := topMount(table, c.Filesystem.Mount)
	if at == nil || at.fsType == "autofs" {
		return false, nil
	}
	if IsRemote(c.Filesystem.Type) {
		return IsRemote(at.fsType), nil
	}
	dev, _, err := k.Device(devicePath(c.Filesystem.Device))
	return err != nil || at.isOfDevice(dev), nil // If the device's link in /dev is gone, the mount point alone identifies it.
}

var keys = clusterfile.Keys[state.FilesystemResource]{
	{
		Name: "filesystem", Default: clusterfile.Required,
		Doc: "The mount point, which picket creates if necessary. It must be an absolute path without symbolic links, and cannot " +
			"be a system directory.",
		Value: checkedText(schema.Path, "the mount point, such as /webdata", CheckMount, func(r *state.FilesystemResource, v string) { r.Mount = v }),
	},
	{
		Name: "device", Default: clusterfile.Required,
		Doc: "A path under `/dev`, `UUID=...`, `LABEL=...`, or `SERVER:/PATH` for NFS. Prefer `/dev/disk/by-id`, because a name " +
			"such as `/dev/sdb` can refer to a different disk after a reboot.",
		Value: checkedText(schema.Pattern(`^(/|UUID=|LABEL=|.+:/)`, "a path under /dev, UUID=..., LABEL=... or SERVER:/PATH"),
			"the block device, such as /dev/vdb or UUID=...", CheckDevice, func(r *state.FilesystemResource, v string) { r.Device = v }),
	},
	{
		Name: "type", Default: clusterfile.Required,
		Doc:   "The file system type, such as `ext4`, `xfs`, `btrfs` or `nfs`. For CIFS, use `ocf: heartbeat:Filesystem` instead.",
		Value: checkedText(schema.Text, "the file system type, such as ext4", CheckType, func(r *state.FilesystemResource, v string) { r.Type = v }),
	},
	{
		Name: "options",
		Doc:  "Comma-separated options, as for mount(8).",
		Value: checkedText(schema.Text, "the options of mount(8), such as noatime,nodev", checkOptions,
			func(r *state.FilesystemResource, v string) { r.Options = v }),
	},
	{
		Name: "fsck",
		Doc:  "`preen` runs `fsck -p` before each mount (ext2, ext3 and ext4 only).",
		Value: checkedText(schema.EnumOrBlank(FsckOff, FsckPreen).WithDefault(FsckOff), "off or preen", func(string) error { return nil },
			func(r *state.FilesystemResource, v string) { r.Fsck = v }),
	},
	{
		Name: "device_wait", Default: "`" + DefaultDeviceWait.String() + "`",
		Doc:   "How long to wait for the device to appear, {range}.",
		Value: clusterfile.Duration(100*time.Millisecond, 10*time.Minute, 0, func(r *state.FilesystemResource, v time.Duration) { r.DeviceWait = v }),
	},
	{
		Name:  "reserve",
		Doc:   "`true` protects the disk with a SCSI or NVMe [persistent reservation](#persistent-reservations).",
		Value: clusterfile.Bool(false, func(r *state.FilesystemResource, v bool) { r.Reserve = v }),
	},
}

// checkedText is a line of text that check accepts once cleanPath has been applied to it.
func checkedText[T any](syntax *schema.Schema, example string, check func(string) error, set func(*T, string)) clusterfile.Value[T] {
	return clusterfile.Custom(syntax, func(e *clusterfile.Entry, f clusterfile.Field, into *T) {
		s, ok := e.Text(f, f.Name, example)
		if !ok {
			return
		}
		s = cleanPath(s)
		if err := check(s); err != nil {
			text, fix, _ := strings.Cut(err.Error(), ": ")
			e.Fail(f.Val, cmp.Or(suggestPath(f.Name, s, check), fix), "%s", text)
		}
		set(into, s)
	})
}

func checkOptions(s string) error {
	_, _, err := ParseOptions(s)
	return err
}
