package systemd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/resources"
)

// examineContainers refuses a service that starts a container outside its own cgroup, where Stop cannot see it.
func (u *Unit) examineContainers(f unitFamily) *resources.Obstacle {
	for _, member := range f.requiredServices() {
		if remedy := u.containerRemedy(member.Props); remedy != "" {
			return &resources.Obstacle{Unsafe: true, Works: true, TwoNodes: true, Text: u.describeMember(member.ID) + " runs a container outside " +
				"the unit's cgroup, which can outlive the unit and run on two nodes: " + remedy + " (see docs/how-to/containers.md)"}
		}
	}
	return nil
}

// abruptResults are the results of a service whose commands were killed (see systemd.exec(5), $SERVICE_RESULT).
var abruptResults = []string{"timeout", "signal", "core-dump", "watchdog", "oom-kill"}

// checkContainersStopped returns an error if a stopped service may have left its container running. systemd keeps the result
// until it is reset, so a repeated stop fails too, even in another daemon process.
func (u *Unit) checkContainersStopped(ctx context.Context, m Manager, f unitFamily) error {
	for _, member := range f.requiredServices() {
		p := member.Props
		if u.containerRemedy(p) == "" {
			continue
		}
		now, err := m.State(ctx, p.ID)
		if err == nil {
			err = m.Service(ctx, p.ID, &now)
		}
		if err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", p.ID, err)
		}
		if now.ActiveState == "failed" && slices.Contains(abruptResults, now.Result) {
			return fmt.Errorf("%s was killed (%s), so its container may still be running: stop the container, then run 'systemctl reset-failed %[1]s'",
				p.ID, now.Result)
		}
	}
	return nil
}

// containerRemedy returns advice if service p starts a container in another cgroup, and otherwise "". It also looks into
// the shell scripts that the service's commands name.
func (u *Unit) containerRemedy(p Props) string {
	if u.opt.Clone {
		return "" // A clone may run on several nodes.
	}
	for _, argv := range p.Programs {
		text := strings.Join(argv, " ")
		for i, arg := range argv {
			if i == 0 || i == 1 && isShell(argv[0]) {
				text += "\n" + readShellScript(u.opt.Root+arg, i == 1)
			}
		}
		for _, words := range splitCommands(text) {
			if remedy := outsideContainerRemedy(words); remedy != "" {
				return remedy
			}
		}
	}
	return ""
}

func isShell(program string) bool {
	return slices.Contains([]string{"sh", "bash", "dash", "ksh", "zsh"}, path.Base(program))
}

// readShellScript returns the beginning of a shell script, or "" if file is none. isKnownScript admits a file without an
// interpreter line.
func readShellScript(file string, isKnownScript bool) string {
	if st, err := os.Stat(file); err != nil || !st.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(file)
	if err != nil {
		return ""
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, 64<<10))
	first, _, _ := bytes.Cut(text, []byte("\n"))
	interpreter, ok := strings.CutPrefix(string(first), "#!")
	if !isKnownScript && !(ok && slices.ContainsFunc(strings.Fields(interpreter), isShell)) {
		return ""
	}
	return string(text)
}

// splitCommands returns the words of each simple command in shell code. It drops quotes instead of interpreting them, so
// that it also finds the commands in the argument of 'sh -c'.
func splitCommands(code string) (out [][]string) {
	code = strings.NewReplacer("\\\n", " ", `"`, "", "'", "").Replace(code)
	for line := range strings.Lines(code) {
		line, _, _ = strings.Cut(" "+line, " #")
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		for command := range strings.FieldsFuncSeq(line, func(r rune) bool { return strings.ContainsRune(";&|()`", r) }) {
			out = append(out, strings.Fields(command))
		}
	}
	return out
}

const useSplitCgroups = "start it with 'podman run --cgroups=split'"

// containerClients maps the programs that have another process run a container to the advice for them.
var containerClients = map[string]string{
	"docker":         "replace the entry with '- {ocf: heartbeat:docker, params: {name: NAME, image: IMAGE}}'",
	"docker-compose": "replace the entry with '- {ocf: heartbeat:docker-compose, params: {dirpath: DIRECTORY}}'",
	"podman":         useSplitCgroups,
	"podman-compose": useSplitCgroups,
	"podman-remote":  useSplitCgroups,
	"nerdctl":        useSplitCgroups,
	"ctr":            useSplitCgroups,
}

// outsideContainerRemedy returns advice if the command starts a container in another cgroup, and otherwise "".
func outsideContainerRemedy(words []string) string {
	runsItsArguments := []string{"env", "exec", "sudo", "runuser", "su", "nice", "nohup", "setsid", "timeout", "flock", "if", "then", "else", "do", "!", "{"}
	at := slices.IndexFunc(words, func(w string) bool { return containerClients[path.Base(w)] != "" })
	if at < 0 || at > 0 && !isShell(words[0]) && !strings.Contains(words[0], "=") && !slices.Contains(runsItsArguments, path.Base(words[0])) {
		return ""
	}
	client, args := path.Base(words[at]), strings.Fields(strings.ReplaceAll(strings.Join(words[at+1:], " "), "--cgroups ", "--cgroups="))
	hasAny := func(list ...string) bool {
		return slices.ContainsFunc(args, func(arg string) bool { return slices.Contains(list, arg) })
	}
	switch {
	case !hasAny("run", "start", "restart", "up", "play"):
		return ""
	case client == "docker" && hasAny("compose"):
		return containerClients["docker-compose"]
	case client == "podman" && (args[0] == "--remote" || args[0] == "-r"):
		return useSplitCgroups + ", without " + args[0]
	case client == "podman" && hasAny("--cgroups=split", "--cgroups=disabled"):
		return ""
	}
	return containerClients[client]
}
