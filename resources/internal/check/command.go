package check

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

const commandExample = "a list of the program and its arguments, such as [/usr/bin/pg_isready, -q]"

// commandOptions has either Args or Shell.
type commandOptions struct {
	Args  []string `json:"command,omitempty"`
	Shell string   `json:"shell,omitempty"`
	// User is USER or USER:GROUP.
	User string `json:"user,omitempty"`
	// FileArgs lists the indexes of the Args that are paths of files, whose contents are passed instead.
	FileArgs []int `json:"file_args,omitempty"`
}

var (
	userPattern = lazyregexp.New(`^\w[\w.@$-]{0,63}(:\w[\w.@$-]{0,63})?$`)
	// plainWordPattern matches a word that a shell takes literally.
	plainWordPattern = lazyregexp.New(`^[\w/.+@-]{1,200}$`)
)

func readCommandUser(e *clusterfile.Entry, f clusterfile.Field, o *commandOptions) {
	s, ok := e.Text(f, "user", "a user name, such as postgres")
	o.User = s
	if ok && !userPattern.MatchString(s) {
		e.Fail(f.Val, "write a name such as postgres", "'user' must be USER or USER:GROUP")
	}
}

func readCommand(e *clusterfile.Entry, f clusterfile.Field, o *commandOptions) {
	switch {
	case e.IsList(f):
		o.Args, o.FileArgs = e.Arguments(f, "command", commandExample, "an argument")
		switch {
		case len(o.Args) == 0 || o.Args[0] == "" || slices.Contains(o.FileArgs, 0):
			e.Fail(f.Val, "write "+commandExample, "'command' names no program")
		case len(strings.Join(o.Args, " ")) > maxTextBytes:
			e.Fail(f.Val, "move it into a script", "'command' is longer than %d bytes", maxTextBytes)
		case !filepath.IsAbs(o.Args[0]) && strings.ContainsAny(o.Args[0], "/ "):
			e.Fail(f.Val, "write "+commandExample, "the first element of 'command' must be the name or the absolute path of a program")
		}
	default:
		o.Shell = readRawText(e, f, commandExample)
		if o.Shell != "" && (strings.TrimSpace(o.Shell) == "" || strings.ContainsRune(o.Shell, 0)) {
			e.Fail(f.Val, "write "+commandExample, "'command' is blank or contains a NUL character")
		}
	}
}

func (o *commandOptions) crossCheck(e *clusterfile.Entry, at map[string]clusterfile.Position) {
	if p := o.program(); strings.Contains(p, "/") && !filepath.IsAbs(p) {
		e.Warn(at["command"], "give the program's absolute path on the nodes", "'%s' is a relative path, but a check does not run in the directory of this file", p)
	}
}

// program returns the program that the command runs first, or "" if only a shell can tell.
func (o *commandOptions) program() string {
	if len(o.Args) > 0 {
		return o.Args[0]
	}
	if words := strings.Fields(o.Shell); len(words) > 0 && plainWordPattern.MatchString(words[0]) {
		return words[0]
	}
	return ""
}

// target omits the arguments, which may contain secrets.
func (o *commandOptions) target() string {
	if name := filepath.Base(o.program()); o.program() != "" && plainWordPattern.MatchString(name) {
		return name
	}
	return "sh"
}

func (o *commandOptions) newProber(id ids.Resource, on kind.Node) (prober, error) {
	return commandProber{o, id, on}, nil
}

type commandProber struct {
	*commandOptions
	job  ids.Resource // identifies the command's processes to the supervisor
	node kind.Node
}

func (p commandProber) examine() error {
	_, err := p.newJob()
	return err
}

func (p commandProber) probe(ctx context.Context, timeout time.Duration) error {
	job, err := p.newJob()
	if err != nil {
		return unavailableError{err}
	}
	supervisor, err := p.node.Programs()
	if err != nil {
		return unavailableError{err}
	}
	ctx, cancel := context.WithTimeout(ctx, process.AddTerminationReserve(timeout))
	defer cancel()
	out, err := supervisor.Run(ctx, job)
	said := ""
	if line := sanitize(out.Summary()); line != "" {
		said = ": " + line
	}
	switch {
	case process.IsLaunchFailure(err) && ctx.Err() == nil:
		return unavailableError{err}
	case err != nil:
		return timeoutError{fmt.Errorf("the command did not finish within %v%s", timeout, said)}
	case out.Code != 0:
		return fmt.Errorf("the command exited with code %d%s", out.Code, said)
	}
	return nil
}

// newJob returns the job that runs the command, or the reason why this node cannot run it.
func (p commandProber) newJob() (job process.Job, err error) {
	argv, secrets, err := process.ReadArguments(p.Args, p.FileArgs)
	if err != nil {
		return job, err
	}
	uid := os.Geteuid()
	if p.Shell != "" {
		argv = []string{"/bin/sh", "-c", p.Shell}
	} else if argv[0], err = findProgram(argv[0]); err != nil {
		return job, err
	}
	job = process.Job{Resource: p.job, Action: "check", Env: process.Environment(p.node.Name, 0), Hide: secrets}
	line := strings.Join(argv, " ")
	found, _ := redact.FindByPattern(line)
	for _, m := range found {
		job.Hide = append(job.Hide, line[m.From:m.To])
	}
	program := argv[0]
	if filepath.IsAbs(p.program()) {
		program = p.program()
	}
	if p.User != "" {
		u, err := lookUpUser(p.User)
		if err != nil {
			return job, err
		}
		// Changing the groups requires root, which a daemon that already has the right IDs may not be.
		if u.Uid != strconv.Itoa(uid) || u.Gid != strconv.Itoa(os.Getegid()) {
			setpriv, err := findProgram("setpriv")
			if err != nil {
				return job, fmt.Errorf("'user' requires setpriv from util-linux: %w", err)
			}
			argv = append([]string{setpriv, "--reuid=" + u.Uid, "--regid=" + u.Gid, "--init-groups", "--"}, argv...)
		}
		uid, _ = strconv.Atoi(u.Uid) // It is a number on Linux.
		job.Env = append(slices.DeleteFunc(job.Env, func(v string) bool { return strings.HasPrefix(v, "HOME=") }),
			"HOME="+u.HomeDir, "USER="+u.Username, "LOGNAME="+u.Username)
	}
	job.Path, job.Args = argv[0], argv[1:]
	return job, checkProgram(program, uid)
}

// lookUpUser resolves USER or USER:GROUP.
func lookUpUser(spec string) (*user.User, error) {
	name, group, _ := strings.Cut(spec, ":")
	u, err := user.Lookup(name)
	if err != nil {
		return nil, fmt.Errorf("the user %s is not in /etc/passwd on this node", name)
	}
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			return nil, fmt.Errorf("the group %s is not in /etc/group on this node", group)
		}
		u.Gid = g.Gid
	}
	return u, nil
}

// findProgram returns the absolute path of a program. It searches process.SearchPath, not the daemon's own PATH.
func findProgram(name string) (string, error) {
	if filepath.IsAbs(name) {
		return name, nil
	}
	for _, dir := range filepath.SplitList(process.SearchPath) {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return filepath.Join(dir, name), nil
		}
	}
	return "", fmt.Errorf("%s: %w in %s", name, fs.ErrNotExist, process.SearchPath)
}

// checkProgram returns an error unless path is a program that only root and the user uid, who runs it, can change.
func checkProgram(path string, uid int) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w on this node", path, fs.ErrNotExist)
	} else if err != nil {
		return err
	}
	switch owner := info.Sys().(*syscall.Stat_t).Uid; {
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", path)
	case info.Mode()&0o111 == 0:
		return fmt.Errorf("%s is not executable: run 'chmod +x %[1]s'", path)
	case owner != 0 && owner != uint32(uid) && os.Geteuid() == 0:
		return fmt.Errorf("%s is owned by user %d, who could make the check run anything: run 'chown root %[1]s', or set 'user'", path, owner)
	case info.Mode()&0o022 != 0:
		return fmt.Errorf("%s is writable by users other than its owner: run 'chmod go-w %[1]s'", path)
	}
	return nil
}
