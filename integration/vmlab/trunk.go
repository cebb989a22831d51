package vmlab

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// StartTrunk connects eth0 and eth1 of every machine to one switch, which carries the public network as a tagged VLAN, so
// that the machines can bond them. This process adds and removes the tags, because the host's kernel may lack 802.1Q.
// The caller must call stop before it closes the lab.
func (l *Lab) StartTrunk(vlan uint16) (stop func() error, err error) {
	for _, m := range l.Machines {
		err = errors.Join(err, l.network.runIP("link set "+tapName(m.Name, Public)+" master "+bridgeName(Heartbeat)))
	}
	if err != nil {
		return nil, err
	}
	access, err := l.network.openTap("access", bridgeName(Public))
	if err != nil {
		return nil, err
	}
	trunk, err := l.network.openTap("trunk", bridgeName(Heartbeat))
	if err != nil {
		return nil, errors.Join(err, access.Close())
	}
	tag := binary.BigEndian.AppendUint32(nil, unix.ETH_P_8021Q<<16|uint32(vlan))
	l.wg.Go(func() { relayFrames(access, trunk, nil, tag) })
	l.wg.Go(func() { relayFrames(trunk, access, tag, nil) })
	return func() error { return errors.Join(access.Close(), trunk.Close()) }, nil
}

// relayFrames forwards the frames that have oldTag, which it replaces with newTag, until from is closed.
func relayFrames(from, to *os.File, oldTag, newTag []byte) {
	const tagOffset = 12 // after the two MAC addresses
	frame := make([]byte, 1<<16)
	for {
		n, err := from.Read(frame)
		if err != nil {
			return
		}
		rest, hasTag := bytes.CutPrefix(frame[tagOffset:n], oldTag)
		if hasTag {
			_, _ = to.Write(slices.Concat(frame[:tagOffset], newTag, rest)) // A switch may drop frames.
		}
	}
}

// openTap adds a port to a bridge, and returns the file through which its frames pass.
func (vn *virtualNetwork) openTap(name, bridge string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err == nil {
		err = vn.addTap(name, bridge)
	}
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("attach to the port %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}
