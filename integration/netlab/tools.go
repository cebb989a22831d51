package netlab

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// commandTimeout limits one run of ip or nft.
const commandTimeout = 5 * time.Second

// netTools runs and logs ip(8) and nft(8). The lab uses these tools so that every change to its network can be
// read, repeated by hand and looked up in a manual page.
type netTools struct {
	mu        sync.Mutex
	listeners map[int]func(string)
	nextID    int
	log       io.Writer
}

// subscribe calls f with every command that is run until stop is called.
func (s *netTools) subscribe(f func(string)) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listeners == nil {
		s.listeners = make(map[int]func(string))
	}
	id := s.nextID
	s.nextID++
	s.listeners[id] = f
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.listeners, id)
	}
}

func (s *netTools) echo(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintln(s.log, line)
	for _, f := range s.listeners {
		f(line)
	}
}

// ip runs a batch of ip(8) commands in ns, in order, and stops at the first failure.
func (s *netTools) ip(ns *netns, lines ...string) error {
	for _, l := range lines {
		s.echo(fmt.Sprintf("[%s] ip %s", ns.label(), l))
	}
	return s.run(ns, strings.Join(lines, "\n")+"\n", "ip", "-batch", "-")
}

// nft runs an nft(8) script in the switch as one transaction.
func (s *netTools) nft(script string) error {
	sc := bufio.NewScanner(strings.NewReader(script))
	for sc.Scan() {
		s.echo("[switch] nft " + sc.Text())
	}
	return s.run(nil, script, "nft", "-f", "-")
}

func (s *netTools) run(ns *netns, stdin, name string, args ...string) error {
	path, err := findTool(name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Stdin = strings.NewReader(stdin)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	// A child inherits the namespace of the thread that forks it.
	if err := ns.do(cmd.Start); err != nil {
		return fmt.Errorf("start %s in %s: %w", name, ns.label(), err)
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%s in %s: %w: %s", name, ns.label(), err, strings.TrimSpace(out.String()))
	}
	return nil
}

// findTool returns the path of a system tool. It also searches the standard directories, because the PATH of an
// unprivileged user often lacks /sbin and /usr/sbin.
func findTool(name string) (string, error) {
	if p, err := exec.LookPath(name); err == nil {
		return p, nil
	}
	for _, d := range []string{"/usr/sbin/", "/sbin/", "/usr/bin/", "/bin/"} {
		if p, err := exec.LookPath(d + name); err == nil {
			return p, nil
		}
	}
	pkg := map[string]string{"ip": "iproute2", "nft": "nftables"}[name]
	return "", fmt.Errorf("%w: %s is missing (on Debian: apt install %s)", ErrUnsupported, name, pkg)
}
