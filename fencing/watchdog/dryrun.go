package watchdog

import (
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// DryRun returns a device for a node that changes nothing: it shows what this machine has, and accepts every command
// without passing it on. A device that others have open, such as sbd of Pacemaker, is shown as free, since it will be
// free after a takeover.
func (d *Device) DryRun() *Device { return New(&dryKernel{k: d.k}, d.now) }

// dryKernel passes only reading calls on to the real Kernel.
type dryKernel struct {
	k interface {
		Look() ([]Candidate, error)
		Virtual() Virtual
	}
	mu      sync.Mutex
	path    string // of the device that is open; "" for none
	timeout int
	early   int // its pre-timeout
}

func (p *dryKernel) Look() ([]Candidate, error) {
	list, err := p.k.Look()
	for i := range list {
		list[i].State, list[i].Holders = p.State(list[i].Path), nil
	}
	return list, err
}

func (p *dryKernel) Virtual() Virtual { return p.k.Virtual() }

func (p *dryKernel) State(path string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if path == p.path {
		return "active"
	}
	return "inactive"
}

func (p *dryKernel) Open(path string) (Handle, error) {
	list, err := p.k.Look()
	if err != nil {
		return nil, err
	}
	for _, c := range list {
		if c.is(path) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.path, p.timeout = c.Path, int(c.Timeout/time.Second)
			return dryHandle{p, c}, nil
		}
	}
	return nil, unix.ENOENT
}

func (p *dryKernel) Adopt(int) (Handle, error) {
	return nil, errors.New("a dry-run watchdog has no file descriptor to take over")
}

// dryHandle is an open device of a dryKernel.
type dryHandle struct {
	p *dryKernel
	c Candidate
}

// Info says what sysfs does; where that knows no options, those of nearly every driver.
func (h dryHandle) Info() (string, uint32, error) {
	if !h.c.HasOptions {
		return h.c.Identity, optSetTimeout | optMagicClose | optKeepalive, nil
	}
	return h.c.Identity, h.c.Options, nil
}

func (h dryHandle) SetTimeout(s int) error {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	h.p.timeout = s
	return nil
}

func (h dryHandle) Timeout() (int, error) {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	return h.p.timeout, nil
}

func (h dryHandle) SetPretimeout(s int) error {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	h.p.early = s
	return nil
}

func (h dryHandle) Pretimeout() (int, error) {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	return h.p.early, nil
}

func (h dryHandle) Write(b []byte) (int, error) { return len(b), nil }

func (h dryHandle) Close() error {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	h.p.path = ""
	return nil
}

func (h dryHandle) FD() int { return -1 }
