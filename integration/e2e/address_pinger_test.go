//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

const (
	// argAddressPinger makes this test binary run addressPingerMain on a lab machine.
	argAddressPinger = "ping-addresses"
	// pingRoundsFile is the name of the file in /etc/picket to which addressPingerMain writes.
	pingRoundsFile = "ping.rounds"
)

// addressPingerMain pings the addresses in rounds until it is killed. After each round, it writes a line that lists the
// addresses that did not reply.
func addressPingerMain(addresses []string) error {
	const batchSize, batchPause, replyWait = 20, 5 * time.Millisecond, 250 * time.Millisecond
	out, err := os.Create("/etc/picket/" + pingRoundsFile)
	if err != nil {
		return err
	}
	v4, err4 := openEchoSocket(unix.AF_INET, unix.IPPROTO_ICMP, ipv4.ICMPTypeEcho)
	v6, err6 := openEchoSocket(unix.AF_INET6, unix.IPPROTO_ICMPV6, ipv6.ICMPTypeEchoRequest)
	for err = errors.Join(err4, err6); err == nil; {
		replied := map[netip.Addr]bool{}
		collectAfter := func(d time.Duration) {
			time.Sleep(d)
			v4.collectReplies(replied)
			v6.collectReplies(replied)
		}
		for i, text := range addresses {
			if a := netip.MustParseAddr(text); a.Is4() {
				v4.send(&unix.SockaddrInet4{Addr: a.As4()})
			} else {
				v6.send(&unix.SockaddrInet6{Addr: a.As16()})
			}
			if i%batchSize == batchSize-1 {
				collectAfter(batchPause)
			}
		}
		collectAfter(replyWait)
		var silent []string
		for _, text := range addresses {
			if !replied[netip.MustParseAddr(text)] {
				silent = append(silent, text)
			}
		}
		_, err = fmt.Fprintln(out, strings.Join(silent, " "))
	}
	return err
}

// echoSocket is a raw ICMP socket that never blocks, so that unresolved addresses cannot delay the others.
type echoSocket struct {
	fd      int
	request []byte
}

func openEchoSocket(family, protocol int, requestType icmp.Type) (echoSocket, error) {
	request, err := (&icmp.Message{Type: requestType, Body: &icmp.Echo{ID: 1}}).Marshal(nil)
	if err != nil {
		return echoSocket{}, err
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		return echoSocket{}, err
	}
	// The socket also receives every neighbor advertisement, and is charged for requests that wait for a neighbor.
	const bufferSize = 16 << 20
	return echoSocket{fd, request}, errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, bufferSize),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, bufferSize))
}

// send sends an echo request. A request that cannot be sent counts as unanswered.
func (s echoSocket) send(to unix.Sockaddr) { _ = unix.Sendto(s.fd, s.request, 0, to) }

// collectReplies adds the senders of the pending echo replies to replied.
func (s echoSocket) collectReplies(replied map[netip.Addr]bool) {
	for b := make([]byte, 128); ; {
		_, from, err := unix.Recvfrom(s.fd, b, 0)
		if err != nil {
			return
		}
		switch from := from.(type) {
		case *unix.SockaddrInet4:
			if b[ipv4.HeaderLen] == byte(ipv4.ICMPTypeEchoReply) {
				replied[netip.AddrFrom4(from.Addr)] = true
			}
		case *unix.SockaddrInet6:
			if b[0] == byte(ipv6.ICMPTypeEchoReply) {
				replied[netip.AddrFrom16(from.Addr)] = true
			}
		}
	}
}
