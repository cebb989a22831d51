package filesystem

import (
	"cmp"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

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
