//go:build integration

package e2e

import (
	"context"
	"net"
	"os"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/netlab"
)

// argCapture is the argument that makes this test binary run captureMain on a lab machine.
const argCapture = "capture-traffic"

// captureFile is the name of the file in /etc/picket to which captureMain writes.
const captureFile = "traffic.capture"

// captureMain writes every frame that the machine sends or receives on the public network to captureFile, until
// it is killed.
func captureMain() error {
	nic, err := net.InterfaceByName(netlab.LinkPublic)
	if err != nil {
		return err
	}
	c, err := packet.Listen(nic, packet.Raw, unix.ETH_P_ALL, nil)
	if err != nil {
		return err
	}
	out, err := os.Create("/etc/picket/" + captureFile)
	frame := make([]byte, 1<<16)
	for err == nil {
		var n int
		if n, _, err = c.ReadFrom(frame); err == nil {
			_, err = out.Write(frame[:n])
		}
	}
	return err
}

// captureTraffic starts to record the public traffic of a node. The returned function stops, and returns the
// concatenated frames.
func (s *scenario) captureTraffic(node string) (stop func() []byte) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	go s.Lab.Run(ctx, node, "/proc/1/exe", argCapture) // Process 1 of every lab machine is this test binary.
	s.pollUntil("the capture runs", func() bool { _, err := os.Stat(s.etcPath(node, captureFile)); return err == nil })
	return func() []byte {
		cancel()
		frames, err := os.ReadFile(s.etcPath(node, captureFile))
		s.must(err)
		return frames
	}
}
