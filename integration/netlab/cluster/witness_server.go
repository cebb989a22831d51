package cluster

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/picket-ha/picket/integration/netlab"
)

// WitnessServer is a "picket witness serve" process on the lab's client machine.
type WitnessServer struct {
	// Address is the argument for "picket witness use".
	Address string
	signals chan os.Signal
	cancel  func()
	done    chan struct{}
}

// ServeWitness starts a witness server for the cluster named "demo", using the given picket binary. The server
// runs until Close is called.
func (c *Cluster) ServeWitness(ctx context.Context, picket string) (*WitnessServer, error) {
	const dir = "/run/witness"
	out, err := c.Lab.Run(ctx, netlab.Client, picket, "witness", "add", "demo", "--state-dir", dir, "--host", "192.168.60.250")
	_, rest, found := strings.Cut(out.Stdout, "picket witness use ")
	if err != nil || !found {
		return nil, fmt.Errorf("picket witness add: %+v, %v", out, err)
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	m := &WitnessServer{Address: strings.Fields(rest)[0], signals: make(chan os.Signal), done: make(chan struct{})}
	ctx, m.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(m.done)
		defer null.Close()
		_, _ = c.Lab.Exec(ctx, netlab.Client, []string{picket, "witness", "serve", "--state-dir", dir}, nil, [3]*os.File{null, null, null}, m.signals)
	}()
	const listens = "until ss -Hltn 'sport = :6943' | grep -q .; do sleep 0.05; done"
	if out, err := c.Lab.Run(ctx, netlab.Client, "timeout", "20", "sh", "-c", listens); err != nil || out.Code != 0 {
		m.Close()
		return nil, fmt.Errorf("the witness is not listening: %+v, %v", out, err)
	}
	return m, nil
}

// Hang suspends the server with SIGSTOP until resume is called.
func (m *WitnessServer) Hang() (resume func()) {
	m.signal(syscall.SIGSTOP)
	return func() { m.signal(syscall.SIGCONT) }
}

func (m *WitnessServer) signal(s os.Signal) {
	select {
	case m.signals <- s:
	case <-m.done:
	}
}

// Close kills the server and waits for it to exit.
func (m *WitnessServer) Close() {
	m.cancel()
	<-m.done
}
