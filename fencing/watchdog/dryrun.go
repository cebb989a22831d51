package watchdog

import (
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// DryRunCopy returns a Device for a node that must not change anything. It lists this machine's real devices, but
// only simulates all commands. A device that another program has open, such as Pacemaker's sbd, is shown as
// free, because it will be free once picket takes over.
func (d *Device) DryRunCopy() *Device { return New(&dryKernel{real: d.kernel}, d.now) }

// dryKernel is a Kernel that passes only read-only calls to the real one and simulates the others.
type dryKernel struct {
	real interface {
		Look() ([]Candidate, error)
		Virtual() Virtual
	}
	mu         sync.Mutex
	openPath   string // path of the open device; "" if none
	timeout    int
	pretimeout int
}

func (p *dryKernel) Look() ([]Candidate, error) {
	list, err := p.real.Look()
	for i := range list {
		list[i].State, list[i].Holders = p.State(list[i].Path), nil
	}
	return list, err
}

func (p *dryKernel) Virtual() Virtual { return p.real.Virtual() }

func (p *dryKernel) State(path string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if path == p.openPath {
		return "active"
	}
	return "inactive"
}

func (p *dryKernel) Open(path string) (Handle, error) {
	list, err := p.real.Look()
	if err != nil {
		return nil, err
	}
	for _, c := range list {
		if c.hasPath(path) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.openPath, p.timeout = c.Path, int(c.Timeout/time.Second)
			return dryHandle{p, c}, nil
		}
	}
	return nil, unix.ENOENT
}

func (p *dryKernel) Adopt(int) (Handle, error) {
	return nil, errors.New("a dry-run watchdog has no file descriptor to take over")
}

// dryHandle is the Handle that dryKernel.Open returns.
type dryHandle struct {
	kernel    *dryKernel
	candidate Candidate
}

// Info returns the identity and options from sysfs. If sysfs has no options, it returns those that nearly every
// driver supports.
func (h dryHandle) Info() (string, uint32, error) {
	if !h.candidate.HasOptions {
		return h.candidate.Identity, optSetTimeout | optMagicClose | optKeepalive, nil
	}
	return h.candidate.Identity, h.candidate.Options, nil
}

func (h dryHandle) SetTimeout(s int) error {
	h.kernel.mu.Lock()
	defer h.kernel.mu.Unlock()
	h.kernel.timeout = s
	return nil
}

func (h dryHandle) Timeout() (int, error) {
	h.kernel.mu.Lock()
	defer h.kernel.mu.Unlock()
	return h.kernel.timeout, nil
}

func (h dryHandle) SetPretimeout(s int) error {
	h.kernel.mu.Lock()
	defer h.kernel.mu.Unlock()
	h.kernel.pretimeout = s
	return nil
}

func (h dryHandle) Pretimeout() (int, error) {
	h.kernel.mu.Lock()
	defer h.kernel.mu.Unlock()
	return h.kernel.pretimeout, nil
}

func (h dryHandle) Write(b []byte) (int, error) { return len(b), nil }

func (h dryHandle) Close() error {
	h.kernel.mu.Lock()
	defer h.kernel.mu.Unlock()
	h.kernel.openPath = ""
	return nil
}

func (h dryHandle) FD() int { return -1 }
