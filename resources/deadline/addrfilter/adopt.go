package addrfilter

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

// mapName returns the name of this network namespace's map. An interface keeps its programs when it moves to another
// namespace, so the map of an attached program may belong to another daemon.
func mapName() (string, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("cannot identify the network namespace: %w", err)
	}
	defer unix.Close(fd)
	cookie, err := unix.GetsockoptUint64(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
	if err != nil {
		return "", fmt.Errorf("cannot identify the network namespace: %w", err)
	}
	// The cookie is a counter. A name has at most 15 characters, which leaves room for 40 bits.
	return "picket_" + strconv.FormatUint(cookie%(1<<40), 32), nil
}

// findMap returns the map with the given name that one of picket's attached programs uses, or nil if there is none.
func findMap(name string) (*ebpf.Map, error) {
	var found *ebpf.Map
	err := eachInterface(context.Background(), func(ifindex int) error {
		for _, d := range directions {
			if found != nil {
				return nil
			}
			ids, err := d.attached(ifindex)
			if err != nil {
				return err
			}
			err = d.eachOwn(ids, func(_ *ebpf.Program, info *ebpf.ProgramInfo) (err error) {
				if found == nil {
					found, err = programMap(info, name)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	if found != nil {
		return found, nil
	}
	return nil, err
}

// programMap returns the program's map with the given name, or nil if it has none.
func programMap(program *ebpf.ProgramInfo, name string) (*ebpf.Map, error) {
	ids, _ := program.MapIDs()
	for _, id := range ids {
		m, err := ebpf.NewMapFromID(id)
		if err != nil {
			return nil, err
		}
		info, err := m.Info()
		if err == nil && info.Name == name {
			return m, nil
		}
		if err := errors.Join(err, m.Close()); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// eachOwn calls do for those of the programs that any version of picket has loaded.
func (d direction) eachOwn(ids []ebpf.ProgramID, do func(*ebpf.Program, *ebpf.ProgramInfo) error) error {
	for _, id := range ids {
		p, err := ebpf.NewProgramFromID(id)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.EACCES) {
			continue // it has been unloaded, or SELinux reserves it for another service
		}
		if err != nil {
			return err
		}
		info, err := p.Info()
		if err == nil && info.Name == d.name {
			err = do(p, info)
		}
		if err := errors.Join(err, p.Close()); err != nil {
			return err
		}
	}
	return nil
}
