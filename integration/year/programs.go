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

// requestInterval is how often the client sends a request to each service.
const requestInterval = 200 * time.Millisecond

// labPrograms returns the programs that this binary provides inside the lab, keyed by the name under which it
// is invoked.
func labPrograms() map[string]func() error {
	all := map[string]func() error{"client": runClient, "ask": runAskProgram, "note": runNoteProgram, "writer": runDatabaseWriter}
	for i := range scriptGroups {
		all[scriptGroups[i].name+"d"] = scriptGroups[i].serve
	}
	return all
}

// runLabProgram runs the lab program that this process was invoked as, and exits. It returns only if the
// process is not a lab program.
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

// localNodeName returns the name of this node, even while an event has changed its host name.
func localNodeName() string {
	name, _ := os.ReadFile("/etc/hostname") // The lab writes it at each boot.
	return strings.TrimSpace(string(name))
}

func isManualRun() bool { return os.Getenv("BY_HAND") != "" }

// runNoteProgram implements the lab program "note GROUP TYPE", with which a script appends an entry to the service
// log.
func runNoteProgram() error {
	return appendLogEntry(nodeShared, logEntry{Group: os.Args[1], Word: os.Args[2], Node: localNodeName(), ByHand: isManualRun()})
}

// isFaultKnobSet reports whether an event has enabled the named fault for the service on this node.
func (g *groupSpec) isFaultKnobSet(name string) bool {
	_, err := os.Stat("/etc/picket/knobs/" + g.name + "." + name)
	return err == nil
}

// serve runs the group's service. The service responds to each datagram with its instance ID, and records its
// start and exit in the service log.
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
	if g.isFaultKnobSet("slow-start") {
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
				_, _ = conn.WriteToUDP([]byte(id), from) // The client will retry.
			}
		}
	}()
	return g.awaitShutdownOrCrash(id, term)
}

// registerInstance creates and locks the file of a new instance, and logs its start together with the other
// running instances of the group.
func (g *groupSpec) registerInstance() (id string, err error) {
	id = fmt.Sprintf("%s.%s.%d", g.name, localNodeName(), check.Now())
	// The file is locked before it appears in instancesDir, and stays open until the process exits.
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

// awaitShutdownOrCrash blocks until the service shuts down gracefully or simulates a crash, and logs that.
func (g *groupSpec) awaitShutdownOrCrash(id string, term <-chan os.Signal) error {
	for {
		select {
		case <-time.After(time.Second):
			if g.isFaultKnobSet("crashes") {
				return errors.Join(errors.New("it crashes"), appendLogEntry(nodeShared, newInstanceEntry(id, entryCrashed)))
			}
		case <-term:
			if err := appendLogEntry(nodeShared, newInstanceEntry(id, entryStopping)); err != nil || g.isFaultKnobSet("deaf") {
				continue
			}
			if time.Sleep(g.shutdownTime); g.isFaultKnobSet("slow-stop") {
				time.Sleep(3 * time.Second)
			}
			return appendLogEntry(nodeShared, newInstanceEntry(id, entryExited))
		}
	}
}

// runAskProgram implements the lab program "ask GROUP", which succeeds if the group's service responds on this node.
func runAskProgram() error {
	conn, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: findGroup(os.Args[1]).port})
	if err != nil {
		return err
	}
	if _, err := conn.Write([]byte("?")); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 64)) // There is no timeout, as is typical of such scripts.
	return err
}

// runClient implements the lab program "client". It sends requests to the virtual IP of every script group
// forever, and logs which instance responded.
func runClient() error {
	conn, err := net.ListenUDP("udp4", nil)
	if err != nil {
		return err
	}
	go func() {
		for range time.Tick(requestInterval) {
			for _, g := range scriptGroups {
				to := netip.AddrPortFrom(netip.MustParseAddr(g.address), uint16(g.port))
				_, _ = conn.WriteToUDPAddrPort([]byte("?"), to) // A failure shows up as a missing response.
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
