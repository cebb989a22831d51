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

// askEvery is how often the client asks each service.
const askEvery = 200 * time.Millisecond

// programs are what this binary is inside the lab, by the name that it is called by.
func programs() map[string]func() error {
	all := map[string]func() error{"client": client, "ask": ask, "note": note, "writer": writer}
	for i := range groups {
		all[groups[i].name+"d"] = groups[i].serve
	}
	return all
}

// runProgram does not return where this process is one of programs.
func runProgram() {
	run := programs()[filepath.Base(os.Args[0])]
	if run == nil {
		return
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// here is the name of this node, whatever it calls itself just now.
func here() string {
	name, _ := os.ReadFile("/etc/hostname") // the lab writes it at each boot
	return strings.TrimSpace(string(name))
}

func byHand() bool { return os.Getenv("BY_HAND") != "" }

// note writes a word of a script into the diary: note GROUP WORD.
func note() error {
	return write(nodeShared, entry{Group: os.Args[1], Word: os.Args[2], Node: here(), ByHand: byHand()})
}

// knob reports whether the year has given the service a fault on this node.
func (g *group) knob(name string) bool {
	_, err := os.Stat("/etc/picket/knobs/" + g.name + "." + name)
	return err == nil
}

// serve is the service: it answers each datagram with the name of its life, and keeps a diary.
func (g *group) serve() error {
	term := make(chan os.Signal, 1)
	signal.Notify(term, unix.SIGTERM)
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{Port: g.port})
	if err != nil {
		return err
	}
	id, err := g.begin()
	if err != nil {
		return err
	}
	if g.knob("slow-start") {
		select {
		case <-time.After(4 * time.Second):
		case <-term:
			return write(nodeShared, ofLife(id, wordEnd))
		}
	}
	if err := os.WriteFile("/run/"+g.name+".pid", fmt.Appendln(nil, os.Getpid()), 0o644); err != nil {
		return errors.Join(err, write(nodeShared, ofLife(id, wordCrash)))
	}
	go func() {
		for b := make([]byte, 16); ; {
			if _, from, err := conn.ReadFromUDP(b); err == nil {
				_, _ = conn.WriteToUDP([]byte(id), from) // the client asks again
			}
		}
	}()
	return g.end(id, term)
}

// begin takes the lock of a new life, and writes down which others have theirs.
func (g *group) begin() (id string, err error) {
	id = fmt.Sprintf("%s.%s.%d", g.name, here(), check.Now())
	// Locked before it can be seen, and open until the process is gone.
	fd, err := unix.Open(filepath.Join(nodeShared, id), unix.O_CREAT|unix.O_RDWR, 0o644)
	if err != nil {
		return "", err
	}
	if err := errors.Join(unix.Flock(fd, unix.LOCK_EX), os.Rename(filepath.Join(nodeShared, id), filepath.Join(nodeShared, livesDir, id))); err != nil {
		return "", err
	}
	e := ofLife(id, wordBegin)
	alive, _ := living(nodeShared)
	e.ByHand, e.Beside = byHand(), slices.DeleteFunc(alive, func(x string) bool { return x == id || !strings.HasPrefix(x, g.name+".") })
	return id, write(nodeShared, e)
}

// end returns when the service has ended, in order or not.
func (g *group) end(id string, term <-chan os.Signal) error {
	for {
		select {
		case <-time.After(time.Second):
			if g.knob("crashes") {
				return errors.Join(errors.New("it crashes"), write(nodeShared, ofLife(id, wordCrash)))
			}
		case <-term:
			if err := write(nodeShared, ofLife(id, wordStopping)); err != nil || g.knob("deaf") {
				continue
			}
			if time.Sleep(g.writesOut); g.knob("slow-stop") {
				time.Sleep(3 * time.Second)
			}
			return write(nodeShared, ofLife(id, wordEnd))
		}
	}
}

// ask succeeds where the service of a group answers on this node: ask GROUP.
func ask() error {
	conn, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: groupNamed(os.Args[1]).port})
	if err != nil {
		return err
	}
	if _, err := conn.Write([]byte("?")); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 64)) // for as long as it takes, as such scripts do
	return err
}

// client asks every service at its address for ever, and writes down who answered.
func client() error {
	conn, err := net.ListenUDP("udp4", nil)
	if err != nil {
		return err
	}
	go func() {
		for range time.Tick(askEvery) {
			for _, g := range groups {
				to := netip.AddrPortFrom(netip.MustParseAddr(g.address), uint16(g.port))
				_, _ = conn.WriteToUDPAddrPort([]byte("?"), to) // no answer is what it records
			}
		}
	}()
	for b := make([]byte, 64); ; {
		n, err := conn.Read(b)
		if err == nil {
			err = write(nodeShared, ofLife(string(b[:n]), wordAnswer))
		}
		if err != nil {
			return err
		}
	}
}
