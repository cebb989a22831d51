//go:build integration

package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// runPicket runs a picket command on node and returns its standard output. The command must succeed.
func (s *scenario) runPicket(node string, args ...string) string {
	s.Helper()
	out, err := s.PicketChecked(s.ctx, node, args...)
	s.must(err)
	return out.Stdout
}

// runPicketRefused runs a picket command that must be refused (exit code 4) and returns its standard error.
func (s *scenario) runPicketRefused(node string, args ...string) string {
	s.Helper()
	out, err := s.PicketQuiet(s.ctx, node, args...)
	s.must(err)
	if out.Code != 4 {
		s.Errorf("picket %s: exit code %d, not 4: %s%s", strings.Join(args, " "), out.Code, out.Stdout, out.Stderr)
	}
	return out.Stderr
}

// retryPicket repeats a picket command until it succeeds, as the message of a temporary refusal advises, and
// returns its standard output.
func (s *scenario) retryPicket(node string, args ...string) (stdout string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, 3*settleTimeout, func() (string, error) {
		out, err := s.PicketQuiet(s.ctx, node, args...)
		if stdout = out.Stdout; err == nil && out.Code != 0 {
			s.Log(out.Stderr)
			return out.Stderr, nil
		}
		return "", err
	}))
	return stdout
}

func (s *scenario) applyConfig(text string) {
	s.Helper()
	s.must(s.Apply(s.ctx, text))
}

// runOn runs a program on a node or on the lab's client and returns its standard output. The program must
// succeed.
func (s *scenario) runOn(node string, argv ...string) string {
	s.Helper()
	out, err := s.Lab.Run(s.ctx, node, argv...)
	s.must(err)
	if out.Code != 0 {
		s.Fatalf("%v on %s: exit code %d: %s%s", argv, node, out.Code, out.Stdout, out.Stderr)
	}
	return out.Stdout
}

// runOnClient runs a program on the lab's client and returns its trimmed output. The program must succeed.
func (s *scenario) runOnClient(argv ...string) string {
	s.Helper()
	return strings.TrimSpace(s.runOn(netlab.Client, argv...))
}

// retryShell repeats a shell command on node until it succeeds.
func (s *scenario) retryShell(node, command string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, 2*settleTimeout, func() (string, error) {
		out, err := s.Lab.Run(s.ctx, node, "sh", "-c", command)
		if out.Code != 0 {
			return command + ": " + out.Stdout + out.Stderr, err
		}
		return "", err
	}))
}

// readNodeFile returns the trimmed contents of a file on node, or "" if the file does not exist.
func (s *scenario) readNodeFile(node, file string) string {
	s.Helper()
	out, err := s.Lab.Run(s.ctx, node, "cat", file)
	s.must(err)
	return strings.TrimSpace(out.Stdout)
}

// writeNodeFile writes text to a file on node.
func (s *scenario) writeNodeFile(node, file, text string) {
	s.Helper()
	s.runOn(node, "sh", "-c", `printf %s "$1" >"$2"`, "-", text, file)
}

// setFileOnAllNodes writes an executable file under /etc/picket on every node. If text is empty, it removes the
// file.
func (s *scenario) setFileOnAllNodes(name, text string) {
	s.Helper()
	for _, n := range s.Nodes {
		file := filepath.Join(s.Lab.Dir(), "nodes", n, "etc", name)
		if text == "" {
			s.must(os.RemoveAll(file))
			continue
		}
		s.must(os.MkdirAll(filepath.Dir(file), 0o755))
		s.must(os.WriteFile(file, []byte(text), 0o755))
	}
}

// isProcessAlive reports whether the process whose pid is stored in file is running on node.
func (s *scenario) isProcessAlive(node, file string) bool {
	s.Helper()
	pid := s.readNodeFile(node, file)
	if _, err := strconv.Atoi(pid); err != nil {
		return false
	}
	stat := s.readNodeFile(node, "/proc/"+pid+"/stat")
	return stat != "" && !strings.Contains(stat, ") Z ")
}

func (s *scenario) daemonPID(node string) int {
	s.Helper()
	n, err := s.Lab.Node(s.ctx, node)
	s.must(err)
	return n.DaemonPID
}

// cutLinks drops the traffic on the given links of node in direction d.
func (s *scenario) cutLinks(node string, d netlab.Direction, links ...string) {
	s.Helper()
	for _, l := range links {
		s.must(s.Lab.Cut(s.ctx, node, l, d))
	}
}

// isolate cuts the public and heartbeat links of node, which connect it to the other nodes and the clients.
func (s *scenario) isolate(node string, d netlab.Direction) {
	s.Helper()
	// The public link comes last, because a node that has lost only that link hands over its groups.
	s.cutLinks(node, d, netlab.LinkHeartbeat, netlab.LinkPublic)
}

// wipeNode erases picket's state and node configuration from a machine whose daemon is stopped.
func (s *scenario) wipeNode(node string) {
	dir := filepath.Join(s.Lab.Dir(), "nodes", node)
	s.must(os.Remove(filepath.Join(dir, "etc", "node.yaml")))
	list, err := os.ReadDir(filepath.Join(dir, "lib"))
	s.must(err)
	for _, e := range list {
		s.must(os.RemoveAll(filepath.Join(dir, "lib", e.Name())))
	}
}

// reinstallNode erases picket's state and node configuration from an unplugged machine, and plugs it in again.
func (s *scenario) reinstallNode(node string) {
	s.Helper()
	home := filepath.Join(s.Lab.Dir(), "nodes", node)
	files, err := filepath.Glob(filepath.Join(home, "lib", "*"))
	s.must(err)
	for _, path := range append(files, filepath.Join(home, "etc", "node.yaml")) {
		s.must(os.RemoveAll(path))
	}
	s.must(s.Lab.PlugPower(s.ctx, node))
}
