package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
)

// requestInterval is how often the client asks each service.
const requestInterval = 200 * time.Millisecond

// labPrograms are what this binary is inside the lab, by the name that it is called by.
func labPrograms() map[string]func() error {
	all := map[string]func() error{"client": runClient, "ask": runProbe, "note": runNote, "writer": runWriter}
	for i := range scriptGroups {
		all[scriptGroups[i].name+"d"] = scriptGroups[i].serve
	}
	return all
}

// runLabProgram does not return where this process is one of programs.
func runLabProgram() {
	run := labPrograms()[filepath.Base(os.Args[0])]
	if run == nil {
		return
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// localNodeName is the name of this node, whatever it calls itself just now.
func localNodeName() string {
	name, _ := os.ReadFile("/etc/hostname") // the lab writes it at each boot
	return strings.TrimSpace(string(name))
}

func isManualRun() bool { return os.Getenv("BY_HAND") != "" }

// runNote writes a word of a script into the diary: note GROUP WORD.
func runNote() error {
	return appendLogEntry(nodeShared, logEntry{Group: os.Args[1], Word: os.Args[2], Node: localNodeName(), ByHand: isManualRun()})
}

// hasKnob reports whether the year has given the service a fault on this node.
func (g *groupSpec) hasKnob(name string) bool {
	_, err := os.Stat("/etc/picket/knobs/" + g.name + "." + name)
	return err == nil
}

// serve is the service: it answers each datagram with the name of its life, and keeps a diary.
func (g *groupSpec) serve() error {
	term := make(chan os.Signal, 1)
	signal.Notify(term, unix.SIGTERM)
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{Port: g.port})
	if err != nil {
		return err
	}
	id, err := g.registerInstance()
	if err != nil {
		return err
	}
	if g.hasKnob("slow-start") {
		select {
		case <-time.After(4 * time.Second):
		case <-term:
			return appendLogEntry(nodeShared, newInstanceEntry(id, entryExited))
		}
	}
	if err := os.WriteFile("/run/"+g.name+".pid", fmt.Appendln(nil, os.Getpid()), 0o644); err != nil {
		return errors.Join(err, appendLogEntry(nodeShared, newInstanceEntry(id, entryCrashed)))
	}
	go func() {
		for b := make([]byte, 16); ; {
			if _, from, err := conn.ReadFromUDP(b); err == nil {
				_, _ = conn.WriteToUDP([]byte(id), from) // the client asks again
			}
		}
	}()
	return g.waitForExit(id, term)
}

// registerInstance takes the lock of a new life, and writes down which others have theirs.
func (g *groupSpec) registerInstance() (id string, err error) {
	id = fmt.Sprintf("%s.%s.%d", g.name, localNodeName(), check.Now())
	// Locked before it can be seen, and open until the process is gone.
	fd, err := unix.Open(filepath.Join(nodeShared, id), unix.O_CREAT|unix.O_RDWR, 0o644)
	if err != nil {
		return "", err
	}
	if err := errors.Join(unix.Flock(fd, unix.LOCK_EX), os.Rename(filepath.Join(nodeShared, id), filepath.Join(nodeShared, instancesDir, id))); err != nil {
		return "", err
	}
	e := newInstanceEntry(id, entryStarted)
	alive, _ := listInstances(nodeShared)
	e.ByHand, e.Beside = isManualRun(), slices.DeleteFunc(alive, func(x string) bool { return x == id || !strings.HasPrefix(x, g.name+".") })
	return id, appendLogEntry(nodeShared, e)
}

// waitForExit returns when the service has ended, in order or not.
func (g *groupSpec) waitForExit(id string, term <-chan os.Signal) error {
	for {
		select {
		case <-time.After(time.Second):
			if g.hasKnob("crashes") {
				return errors.Join(errors.New("it crashes"), appendLogEntry(nodeShared, newInstanceEntry(id, entryCrashed)))
			}
		case <-term:
			if err := appendLogEntry(nodeShared, newInstanceEntry(id, entryStopping)); err != nil || g.hasKnob("deaf") {
				continue
			}
			if time.Sleep(g.shutdownTime); g.hasKnob("slow-stop") {
				time.Sleep(3 * time.Second)
			}
			return appendLogEntry(nodeShared, newInstanceEntry(id, entryExited))
		}
	}
}

// runProbe succeeds where the service of a group answers on this node: ask GROUP.
func runProbe() error {
	conn, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: findGroup(os.Args[1]).port})
	if err != nil {
		return err
	}
	if _, err := conn.Write([]byte("?")); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 64)) // for as long as it takes, as such scripts do
	return err
}

// runClient asks every service at its address for ever, and writes down who answered.
func runClient() error {
	conn, err := net.ListenUDP("udp4", nil)
	if err != nil {
		return err
	}
	go func() {
		for range time.Tick(requestInterval) {
			for _, g := range scriptGroups {
				to := netip.AddrPortFrom(netip.MustParseAddr(g.address), uint16(g.port))
				_, _ = conn.WriteToUDPAddrPort([]byte("?"), to) // no answer is what it records
			}
		}
	}()
	for b := make([]byte, 64); ; {
		n, err := conn.Read(b)
		if err == nil {
			err = appendLogEntry(nodeShared, newInstanceEntry(string(b[:n]), entryResponse))
		}
		if err != nil {
			return err
		}
	}
}
