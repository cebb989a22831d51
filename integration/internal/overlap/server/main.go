// Command server is the service that package overlap observes. It sends its host name to every client continuously, on the
// TCP and UDP port that its argument gives. It needs no requests, so a filter that drops only incoming packets does not
// silence it.
package main

import (
	"log"
	"net"
	"os"
	"sync"
	"time"
)

const interval = 50 * time.Millisecond

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: server PORT")
	}
	log.Fatal(serve(":" + os.Args[1]))
}

func serve(address string) error {
	name, err := os.Hostname()
	if err != nil {
		return err
	}
	line := []byte(name + "\n")
	datagrams, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	go serveDatagrams(datagrams, line)
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	for {
		c, err := listener.Accept()
		if err != nil {
			return err
		}
		go serveStream(c, line)
	}
}

func serveStream(c net.Conn, line []byte) {
	defer c.Close()
	for ; ; time.Sleep(interval) {
		if _, err := c.Write(line); err != nil {
			return
		}
	}
}

// serveDatagrams treats each datagram as a subscription, which replaces any earlier one with the same text.
func serveDatagrams(c net.PacketConn, line []byte) {
	var subscribers sync.Map
	send := func(_, to any) bool {
		_, _ = c.WriteTo(line, to.(net.Addr)) // A filter causes an error, but may pass the next datagram.
		return true
	}
	go func() {
		for range time.Tick(interval) {
			subscribers.Range(send)
		}
	}()
	buf := make([]byte, 256)
	for {
		n, from, err := c.ReadFrom(buf)
		if err != nil {
			log.Fatal(err)
		}
		subscribers.Store(string(buf[:n]), from)
		send(nil, from)
	}
}
