package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources/process"
)

const (
	ctlCluster = "/usr/bin/pg_ctlcluster"
	// poll is the pause between two looks at what is waited for.
	poll = 10 * time.Millisecond
	// quiet is how long a server may do nothing towards its end before it is asked more firmly.
	quiet = 2 * time.Second
)

// until polls until done, or the end of ctx.
func until(ctx context.Context, done func() bool) bool {
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(poll):
		}
	}
	return true
}

// job runs a program, and returns its output. Programs of one lane run one after the other.
func (p place) job(ctx context.Context, j process.Job, argv ...string) (string, error) {
	programs, err := p.on.Programs()
	if err != nil {
		return "", err
	}
	j.Path, j.Args = argv[0], argv[1:]
	j.Env = []string{"PATH=" + process.Path, "LC_ALL=C.UTF-8", "PGPASSFILE=" + filepath.Join(p.etc, passwordFile)}
	out, err := programs.Run(ctx, j)
	if err == nil && out.Code != 0 {
		err = fmt.Errorf("%s failed: %s", j.Action, cmp.Or(out.Say(), "exit code "+strconv.Itoa(out.Code)))
	}
	return out.Stdout, err
}

// run runs a program as the user postgres.
func (p place) run(ctx context.Context, lane ids.Resource, argv ...string) (string, error) {
	as := []string{"/usr/bin/setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", "--"}
	return p.job(ctx, process.Job{Resource: lane, Action: filepath.Base(argv[0])}, append(as, argv...)...)
}

// untilPidFile runs its arguments, and ends when that process has written itself into the file $0, or has ended.
// pg_ctlcluster itself would sleep for two seconds.
const untilPidFile = `"$@" & while kill -0 $! 2>/dev/null; do grep -qsx $! "$0" && exit 0; sleep 0.02; done; exit 1`

// start starts the server, in the place of whatever is left of one. It does not wait for connections.
func (s *site) start(ctx context.Context) error {
	if err := s.stop(ctx); err != nil {
		return err
	}
	pidFile := filepath.Join(s.data, "postmaster.pid")
	_ = os.Remove(pidFile) // after a reboot its number may be that of another process
	_, err := s.job(ctx, process.Job{Resource: s.id, Action: "pg_ctlcluster", Service: true}, "/bin/sh", "-c", untilPidFile, pidFile,
		ctlCluster, "--foreground", "--stdlog", strconv.Itoa(s.Version), s.Name, "start")
	if err != nil {
		return fmt.Errorf("%w; %w", err, s.lastWords())
	}
	return nil
}

// lastWords is why a server has ended, by its log.
func (p place) lastWords() error {
	dir, name := "/var/log/postgresql", fmt.Sprintf("postgresql-%d-%s.log", p.Version, p.Name)
	var tail []byte
	if f, err := os.OpenInRoot(dir, name); err == nil {
		defer f.Close()
		_, _ = f.Seek(-4096, io.SeekEnd) // a shorter one is read whole
		tail, _ = io.ReadAll(f)
	}
	said := whyEnded(string(tail))
	if said != "" {
		said = ": " + process.Clean(said)
	}
	return fmt.Errorf("the server is not running%s (see %s/%s)", said, dir, name)
}

// whyEnded finds the cause in the end of a log, or "". What sessions say when they are ended is none, unless nothing else
// is told; why one was refused is none at all. Debian's log_line_prefix names user@database in the lines of sessions.
func whyEnded(log string) (said string) {
	for line := range strings.Lines(log) {
		if _, text, ok := strings.Cut(line, "LOG:  "); ok {
			switch text = strings.TrimSpace(text); {
			case strings.HasPrefix(text, "starting PostgreSQL"), strings.HasPrefix(text, "database system is ready"):
				said = ""
			case strings.HasPrefix(text, "received ") && strings.HasSuffix(text, " shutdown request"):
				said = "it " + text
			}
		}
		for _, level := range []string{"FATAL: ", "PANIC: "} {
			prefix, text, ok := strings.Cut(line, level)
			ended := strings.Contains(text, "terminating ")
			refused := strings.Contains(text, "the database system is") || level == "FATAL: " && !ended && strings.Contains(prefix, "@")
			if ok && !refused && (said == "" || !ended) {
				said = strings.TrimSpace(text)
			}
		}
	}
	return said
}

// proc is a process of the server.
type proc struct {
	pid, parent int
	child, busy bool
}

// procs is scan for callers that draw no conclusion about safety from an empty list.
func (s *site) procs() []proc {
	list, _ := s.scan("/proc")
	return list
}

// scan lists the server's processes in the process table at root. It also finds a server that picket did not start, and
// processes whose postmaster or data directory is gone. If it returns an error, the list may be incomplete.
func (s *site) scan(root string) (list []proc, failed error) {
	note := func(err error) {
		// A process may end meanwhile, and a security module may hide one that is not this server's.
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ESRCH) && !errors.Is(err, fs.ErrPermission) {
			failed = cmp.Or(failed, err)
		}
	}
	space, _ := os.Readlink(root + "/self/ns/pid")
	entries, failed := os.ReadDir(root)
	for _, e := range entries {
		if number(e.Name()) == 0 {
			continue
		}
		dir := root + "/" + e.Name()
		stat, err := os.ReadFile(dir + "/stat")
		note(err)
		_, rest, ok := strings.Cut(string(stat), " (postgres) ")
		if !ok {
			_, rest, _ = strings.Cut(string(stat), " (postmaster) ")
		}
		f := strings.Fields(rest)
		if len(f) < 2 || f[0] == "Z" {
			continue
		}
		title, err := os.ReadFile(dir + "/cmdline")
		note(err)
		cwd, _ := os.Readlink(dir + "/cwd")
		matches := s.data != "" && strings.TrimSuffix(cwd, " (deleted)") == s.data ||
			strings.Contains(string(title), "config_file="+s.etc+"/") ||
			strings.HasPrefix(string(title), fmt.Sprintf("postgres: %d/%s: ", s.Version, s.Name))
		if !matches {
			continue
		}
		its, err := os.Readlink(dir + "/ns/pid") // that of a container may have the same paths
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ESRCH) && exists(dir) {
			failed = cmp.Or(failed, err)
		}
		if its == space {
			list = append(list, proc{int(number(e.Name())), int(number(f[1])), strings.HasPrefix(string(title), "postgres: "), f[0] == "R" || f[0] == "D"})
		}
	}
	if failed != nil {
		return list, fmt.Errorf("cannot determine whether %s is running: %w", s.Describe(), failed)
	}
	return list, nil
}

// postmaster is the process that has started the others; 0 for none.
func postmaster(list []proc) int {
	for _, p := range list {
		if !p.child && !slices.ContainsFunc(list, func(o proc) bool { return o.pid == p.parent }) {
			return p.pid
		}
	}
	return 0
}

func busy(list []proc) bool { return slices.ContainsFunc(list, func(p proc) bool { return p.busy }) }

// inProduction reports whether a primary runs, without asking it.
func (s *site) inProduction() bool {
	pidFile, _ := readIn(s.data, "postmaster.pid")
	return s.control.state == "in production" && strings.Contains(pidFile, "\nready") && len(s.procs()) > 0
}

// stop ends the server, and returns nil only when none of its processes is left. A clean end sends the standbys all,
// and may take half of the time while it computes or writes. One that waits, for a standby or for nothing, is cut short.
// With max_loss above 0 a standby may then lack acknowledged commits; see handOver.
func (s *site) stop(ctx context.Context) error {
	list, err := s.scan("/proc")
	if len(list) == 0 {
		return err
	}
	group, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", list[0].pid))
	for _, sig := range []unix.Signal{unix.SIGINT, unix.SIGQUIT, unix.SIGKILL} {
		head := postmaster(list)
		if sig == unix.SIGINT && head == 0 {
			continue
		}
		end, _ := ctx.Deadline()
		began, active, share := time.Now(), time.Now(), time.Until(end)/2
		told := map[int]bool{}
		until(ctx, func() bool {
			for _, p := range list {
				if !told[p.pid] && (sig != unix.SIGINT || p.pid == head) {
					told[p.pid], _ = true, unix.Kill(p.pid, sig)
				}
			}
			if list, err = s.scan("/proc"); busy(list) && sig == unix.SIGINT {
				active = time.Now()
			}
			return len(list) == 0 || sig != unix.SIGKILL && (time.Since(active) > quiet || !end.IsZero() && time.Since(began) > share)
		})
	}
	if len(list) > 0 {
		return fmt.Errorf("process %d of %s did not exit, even after SIGKILL", list[0].pid, s.Describe())
	}
	if err != nil {
		return err
	}
	if strings.Contains(string(group), "/"+s.unit()) { // its ExecStop is yet to come, and would hit the next server
		_, _ = s.job(ctx, process.Job{Resource: s.id, Action: "systemctl"}, "/bin/systemctl", "stop", s.unit())
	}
	return nil
}

// create makes the cluster on a node that has none.
func (s *site) create(ctx context.Context, port string) error {
	_, err := s.job(ctx, process.Job{Resource: s.id, Action: "pg_createcluster"},
		"/usr/bin/pg_createcluster", "--start-conf=manual", "--port="+port, strconv.Itoa(s.Version), s.Name)
	return errors.Join(err, s.load(ctx))
}
