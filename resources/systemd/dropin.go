package systemd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/atomicfile"
)

// ourTarget is ordered between picket.service and the units that picket runs. At a shutdown picket stops first, then
// this target, then those units and what its resources need. So picket stops them, in the order of their groups. They
// are not ordered against picket.service itself: while that stops, systemd would hold back each of their stop jobs
// until it has stopped, also those that picket asks for. The daemon starts the target when it runs, so no boot waits
// for it: ordered against picket.service, a mount of a dead server or an iSCSI portal that does not answer would keep a
// node from voting for minutes, and a mount whose server the cluster itself runs would never come.
const ourTarget = "picket-resources.target"

const targetText = `# Written by picket; gone with the next boot.
[Unit]
Description=what picket runs on this node, and what that rests on
Before=picket.service
IgnoreOnIsolate=yes
# At a shutdown these stop when everything that picket runs has been stopped.
After=remote-fs.target remote-fs-pre.target nfs-client.target rpcbind.service rpcbind.socket
After=blk-availability.service lvm2-monitor.service lvmlockd.service lvmlocks.service dlm.service zfs.target
After=iscsi.service open-iscsi.service iscsid.service iscsid.socket iscsi-shutdown.service
After=multipathd.service multipathd.socket drbd.service rbdmap.service fcoe.service nvmf-autoconnect.service
After=drbd-graceful-shutdown.service drbd-graceful-disconnect.service drbd-graceful-down.service
After=containerd.service docker.service docker.socket libvirtd.service libvirtd.socket virtqemud.service
After=virtqemud.socket virtlogd.service virtlockd.service machines.target dbus.service dbus.socket
`

// Order puts the target in force. It returns when systemd has taken it, and does not wait for the units in its After=.
func Order(ctx context.Context) error {
	l := &reconnecting{dial: dial}
	defer l.Close()
	return order(ctx, l, "")
}

func order(ctx context.Context, m Manager, root string) error {
	if _, err := put(filepath.Join(root+runtimeDir, ourTarget), targetText); err != nil {
		return fmt.Errorf("cannot write %s: %w", ourTarget, err)
	}
	p, err := m.Unit(ctx, ourTarget)
	if err == nil && (p.LoadState != "loaded" || p.NeedReload) {
		err = m.Reload(ctx)
	}
	if err == nil && (p.ActiveState != "active" || p.NeedReload) {
		_, err = m.Start(ctx, ourTarget)
	}
	if err != nil {
		return fmt.Errorf("cannot start %s: %w", ourTarget, err)
	}
	return nil
}

const dropInText = `# Written by picket, which runs this unit on one node at a time; gone with the next boot.
[Unit]
# The machine's shutdown stops picket first, which stops this unit in the order of its group.
Before=` + ourTarget + `
# It is enabled nowhere, so systemctl isolate would take it for left over.
IgnoreOnIsolate=yes
[Service]
# Whether it is started again, and where, is the cluster's to decide.
Restart=no
RestartForceExitStatus=
`

// dropInName is that of the drop-in. Of all drop-ins of a unit, wherever they are (UNIT.d, service.d, a prefix such
// as web-.service.d), the one whose name sorts last wins (systemd.unit(5)): ~ comes after every letter. oldDropIn
// is what it was called before.
const dropInName, oldDropIn = "~picket.conf", "50-picket.conf"

func (u *Unit) runtime(name string) string {
	return filepath.Join(u.opt.Root+runtimeDir, name)
}

// installDropIns writes the drop-ins and the target, and returns the family as it is then. systemd reads its files anew
// only if something has changed: at the first start after a boot.
func (u *Unit) installDropIns(ctx context.Context, m Manager, f family) (family, error) {
	changed := false
	for _, p := range f.needs() {
		is, err := put(u.runtime(p.ID+".d/"+dropInName), dropInText)
		if err != nil {
			return f, fmt.Errorf("cannot disable systemd's automatic restart of %s: %w", p.ID, err)
		}
		old := os.Remove(u.runtime(p.ID+".d/"+oldDropIn)) == nil
		changed = changed || is || old || p.NeedReload || u.overruled(p.Props) != nil
	}
	if changed {
		if err := m.Reload(ctx); err != nil {
			return f, fmt.Errorf("cannot reload systemd's unit files: %w", err)
		}
		var err error
		if f, err = u.load(ctx, m); err != nil {
			return f, err
		}
		for _, p := range f.needs() {
			if err := u.overruled(p.Props); err != nil {
				return f, err
			}
		}
	}
	return f, order(ctx, m, u.opt.Root)
}

// overruled says why the drop-in is not in force: systemd would start a service that has crashed again, and the
// cluster would never learn of it.
func (u *Unit) overruled(p Props) error {
	ours := u.runtime(p.ID + ".d/" + dropInName)[len(u.opt.Root):]
	i := slices.Index(p.DropIns, ours)
	if i < 0 {
		return fmt.Errorf("systemd has not loaded %s: check whether a file of the same name in /etc/systemd/system masks it", ours)
	}
	if p.Restart == "no" {
		return nil
	}
	after := strings.Join(p.DropIns[i+1:], ", ")
	return fmt.Errorf(
		"%s has Restart=%s, so systemd would restart it independently of the cluster: remove that line from %s, "+
			"or rename the file so that it sorts before %s",
		p.ID,
		p.Restart,
		after,
		dropInName,
	)
}

// put writes a file whole unless it is so already, and reports whether it wrote.
func put(path, text string) (bool, error) {
	if b, err := os.ReadFile(path); err == nil && string(b) == text {
		return false, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return false, err
	}
	err := atomicfile.WriteUnsynced(path, []byte(text), 0o644) // below /run
	return err == nil, err
}
