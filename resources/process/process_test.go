package process

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/resources/internal/mounttable"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// daemonEnv is the environment variable that makes the test binary run as a daemon that starts one service. Its
// value is the argument of runTestDaemon.
const daemonEnv = "PICKET_TEST_LIFE"

func TestMain(m *testing.M) {
	tempdir.UseShort()
	if IsKeeper(os.Args) {
		os.Exit(RunKeeper())
	}
	if s := os.Getenv(launcherEnv); s != "" {
		panic(launcher.Serve(context.Background(), s))
	}
	if s := os.Getenv(daemonEnv); s != "" {
		os.Exit(runTestDaemon(s))
	}
	if err := MarkCloseOnExec(); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// runTestDaemon acts as a daemon that runs one job, which the test may interrupt by killing it. s holds the
// options and the job as JSON.
func runTestDaemon(s string) int {
	var l struct {
		Opt Options
		Job Job
	}
	if err := json.Unmarshal([]byte(s), &l); err != nil {
		panic(err)
	}
	sv, err := NewSupervisor(l.Opt)
	if err != nil {
		panic(err)
	}
	_, err = sv.Run(context.Background(), l.Job)
	fmt.Println("the operation ended", err)
	return 0
}

// containmentModes lists the ways of tracking processes that are tested. The integration tier adds cgroups.
var containmentModes = []string{"tree"}

// forEachContainment runs f as a subtest for each containment mode in turn.
func forEachContainment(t *testing.T, f func(t *testing.T, opt Options)) {
	for _, mode := range containmentModes {
		t.Run(mode, func(t *testing.T) { f(t, containmentOptions(t, mode)) })
	}
}

// spaceCount makes the Options.Space of each test unique.
var spaceCount atomic.Int32

// containmentOptions returns the options for a containment mode, with a Space that no other test uses. It skips
// the test if the mode needs cgroups and they are unavailable.
func containmentOptions(t *testing.T, mode string) Options {
	space := fmt.Sprintf("%x-%x", os.Getpid(), spaceCount.Add(1))
	opt := Options{Dir: t.TempDir(), Space: space, NoCgroup: mode == "tree", Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	if opt.NoCgroup {
		return opt
	}
	sv := newTestSupervisor(t, opt)
	if sv.baseCgroup == "" {
		t.Skip("no control group can be made here: " + sv.Containment())
	}
	t.Cleanup(func() { // Remove all cgroups, including those of services that were not stopped.
		var dirs []string
		_ = filepath.WalkDir(sv.baseCgroup, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return nil
		})
		for _, d := range slices.Backward(dirs) {
			err := unix.Rmdir(d)
			for end := time.Now().Add(20 * time.Second); err != nil && time.Now().Before(end); err = unix.Rmdir(d) {
				_ = os.WriteFile(filepath.Join(d, "cgroup.kill"), []byte("1"), 0) // A failed test may have left processes behind.
				time.Sleep(pollInterval)
			}
			if err != nil {
				t.Errorf("cgroup %s was not removed: %v", d, err)
			}
		}
	})
	return opt
}

// nearDeadlineContext is a context whose deadline is always near, but which ends only with its parent. The
// Supervisor therefore times programs out quickly, yet has as long as it needs to see them exit.
type nearDeadlineContext struct {
	context.Context
	left  time.Duration
	while func() bool // If while is set, the deadline is near only as long as it returns true.
}

func (c nearDeadlineContext) Deadline() (time.Time, bool) {
	if c.while != nil && !c.while() {
		return c.Context.Deadline()
	}
	return time.Now().Add(c.left), true
}

func newTestSupervisor(t *testing.T, opt Options) *Supervisor {
	t.Helper()
	sv, err := NewSupervisor(opt)
	if err != nil {
		t.Fatal(err)
	}
	return sv
}

// writeScript writes an executable shell script with the given body and returns its path.
func writeScript(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "agent")
	if err := proctest.WriteExecutable(path, []byte("#!/bin/sh\n"+text), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

var plainEnv = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}

// TestRun checks that a program gets its arguments, a clean environment and normal scheduling, and that its
// exit code and output are returned.
func TestRun(t *testing.T) {
	forEachContainment(t, func(t *testing.T, opt Options) {
		t.Setenv("SECRET_OF_THE_DAEMON", "x")
		t.Setenv("NOTIFY_SOCKET", "/run/x")
		sv := newTestSupervisor(t, opt)
		// Use real-time scheduling, as the daemon does for all its threads. If that is not permitted, there is
		// nothing to restore.
		runtime.LockOSThread()
		realtime := unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 1}, 0) == nil
		fds := filepath.Join(t.TempDir(), "fds")
		j := Job{
			Resource: "script:/etc/init.d/x",
			Action:   "status",
			Path:     writeScript(t, `ls /proc/$$/fd >`+fds+`; echo "args: $*"; pwd; umask; env -u _ | sort; cut -d' ' -f41 /proc/$$/stat; echo trouble >&2; exit 7`),
			Args:     []string{"a b", "status"},
			Env:      append(plainEnv, "X=1"),
		}
		out, err := sv.Run(wait.Context(t, time.Minute), j)
		if realtime {
			_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr}, 0)
		}
		runtime.UnlockOSThread()
		if err != nil || out.Code != 7 || out.Summary() != "trouble" {
			t.Errorf("%+v %v", out, err)
		}
		want := "args: a b status\n/\n0022\n" + strings.Join([]string{"PATH=" + plainEnv[0][5:], "PICKET_CLASS=probe", "PICKET_RESOURCE=script:/etc/init.d/x", "PICKET_SPACE=" + opt.Space, "PWD=/", "X=1"}, "\n") + "\n0"
		if strings.TrimSpace(out.Stdout) != want {
			t.Errorf("the program's arguments and environment were\n%s\nwant\n%s", out.Stdout, want)
		}
		// Descriptors 10 and 11 belong to the shell.
		if got := strings.ReplaceAll(readWords(fds)+" ", "11 ", ""); got != "0 1 10 2 " {
			t.Errorf("the program's open file descriptors = %s, want 0 1 10 2", got)
		}
		if !realtime {
			t.Log("SCHED_RR is not permitted here, so the test did not verify that it is not inherited")
		}
	})
}

// TestOutputIsBounded checks that only the end of a very large output is kept.
func TestOutputIsBounded(t *testing.T) {
	t.Parallel()
	forEachContainment(t, func(t *testing.T, opt Options) {
		sv := newTestSupervisor(t, opt)
		j := Job{Resource: "ocf:heartbeat:Talks", Action: "monitor", Path: writeScript(t, `head -c 20000000 /dev/zero | tr '\0' x; echo; echo the end; echo bad >&2; exit 1`), Env: plainEnv}
		out, err := sv.Run(wait.Context(t, time.Minute), j)
		if err != nil || out.Code != 1 || len(out.Stdout) > MaxTail || !strings.HasSuffix(out.Stdout, "x\nthe end") || out.Summary() != "bad" {
			t.Errorf("got %d bytes of output, exit code %d, error %v; want the last MaxTail bytes at most, exit code 1 and summary \"bad\"", len(out.Stdout), out.Code, err)
		}
	})
}

// readWords returns the words in file, separated by single spaces.
func readWords(file string) string {
	b, _ := os.ReadFile(file)
	return strings.Join(strings.Fields(string(b)), " ")
}

// TestSecretsAreRedacted checks that secrets are removed from a program's output, including a secret whose
// beginning was dropped.
func TestSecretsAreRedacted(t *testing.T) {
	forEachContainment(t, func(t *testing.T, opt Options) {
		sv := newTestSupervisor(t, opt)
		secret := "canary-of-many-letters\nsecond-canary"
		j := Job{Resource: "ocf:heartbeat:Tells", Action: "start", Path: writeScript(t, `echo "login $PW" >&2; exec cat /proc/$$/cmdline`), Env: append(plainEnv, "PW="+secret), Hide: []string{secret, ""}}
		out, err := sv.Run(wait.Context(t, time.Minute), j)
		if err != nil || out.Stderr != "login ***" || strings.Contains(out.Stdout, "canary") || out.Stdout == "" {
			t.Errorf("%+v %v", out, err)
		}
	})
	s := bounded.Tail{Limit: MaxTail}
	fmt.Fprint(&s, strings.Repeat("x", 10), "canary-of-many-letters", strings.Repeat("y", MaxTail-10))
	if got := redactedText(&s, []string{"canary-of-many-letters"}); strings.Contains(got, "letters") {
		t.Errorf("the end of a truncated secret was not redacted: %.40s", got)
	}
}

// TestCheckProgram checks that a program is accepted only if it resolves to a file in an allowed directory and
// only its owner can write to both.
func TestCheckProgram(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	for _, d := range []string{dir, other} {
		for _, n := range []string{"good", "open", "plain"} {
			mode := map[string]os.FileMode{"good": 0o755, "open": 0o777, "plain": 0o644}[n]
			if err := proctest.WriteExecutable(filepath.Join(d, n), []byte("#!/bin/sh\n"), mode); err != nil {
				t.Fatal(err)
			}
			if err := os.Chmod(filepath.Join(d, n), mode); err != nil {
				t.Fatal(err)
			}
		}
	}
	link := func(from, to string) {
		if err := os.Symlink(to, filepath.Join(dir, from)); err != nil {
			t.Fatal(err)
		}
	}
	link("inside", filepath.Join(dir, "good"))
	link("outside", filepath.Join(other, "good"))
	link("dangling", filepath.Join(dir, "nothing"))
	if err := os.Mkdir(filepath.Join(dir, "dir"), 0o755); err != nil {
		t.Fatal(err)
	}
	dirs := []string{dir}
	for path, want := range map[string]string{
		dir + "/good": "", dir + "/inside": "",
		dir + "/outside": "which is outside", dir + "/dangling": ErrMissing.Error(), dir + "/nothing": ErrMissing.Error(), dir + "/dir": "is not a regular file",
		dir + "/open": "writable by users other than its owner", dir + "/plain": "is not executable",
		other + "/good": "is not directly in", dir + "/../" + filepath.Base(other) + "/good": "is not a clean absolute path", dir + "/dir/x": "is not directly in",
		"good": "is not a clean absolute path", dir + "/a b": "characters other than", dir + "/-x": "characters other than", dir + "/" + strings.Repeat("x", 201): "path is too long",
	} {
		err := CheckProgram(path, dirs)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := CheckProgram(dir+"/good", dirs); err == nil || !strings.Contains(err.Error(), "writable by users other than its owner") {
		t.Errorf("CheckProgram in a world-writable directory = %v, want an error that other users can write to it", err)
	}
}

// TestOwnCgroupDir checks that the daemon's cgroup is found under various mount layouts, and that different
// resources get different file names.
func TestOwnCgroupDir(t *testing.T) {
	const v2 = "30 23 0:26 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw\n"
	const hybrid = "31 23 0:28 / /sys/fs/cgroup rw - tmpfs tmpfs rw\n41 31 0:38 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
	for _, c := range []struct{ mounts, own, want string }{
		{v2, "0::/system.slice/picket.service\n", "/sys/fs/cgroup/system.slice/picket.service"},
		{hybrid, "12:cpu:/x\n0::/\n", "/sys/fs/cgroup/unified"},
		{"30 23 0:26 /a /mnt/c\\040g rw - cgroup2 cgroup2 rw\n", "0::/a/b\n", "/mnt/c g/b"},
		{"30 23 0:26 /a /mnt rw - cgroup2 cgroup2 rw\n", "0::/ab\n", ""},
		{v2, "0::/../x\n", ""}, {v2, "1:cpu:/\n", ""}, {"", "0::/\n", ""},
	} {
		got, err := ownCgroupDir(parsedMounts(c.mounts), c.own)
		if got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%q %q: %q %v", c.mounts, c.own, got, err)
		}
	}
	if a, b := escapeFileName("ocf:heartbeat:a_3a"), escapeFileName("ocf:heartbeat:a:"); a == b {
		t.Errorf("two resource IDs map to the same file name %s", a)
	}
}

// TestParseStat checks that /proc/PID/stat is parsed correctly, even if the process name looks like further
// fields.
func TestParseStat(t *testing.T) {
	line, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		t.Fatal(err)
	}
	self, ok := parseStat(string(line))
	if !ok || self.PID != os.Getpid() || self.parent != os.Getppid() || self.start == 0 || !isAlive(self.PID, self.start) || isAlive(self.PID, self.start+1) {
		t.Errorf("%+v %v", self, ok)
	}
	odd, ok := parseStat("7 (a) R 1) S 5 6 7" + strings.Repeat(" 0", 15) + " 99 1 2 3")
	if !ok || odd.Name != "a) R 1" || odd.parent != 5 || odd.session != 7 || odd.start != 99 {
		t.Errorf("%+v %v", odd, ok)
	}
}

func FuzzStat(f *testing.F) {
	f.Add("7 (a) R 1) S 5 6 7" + strings.Repeat(" 0", 15) + " 99 1 2 3")
	f.Fuzz(func(t *testing.T, s string) {
		if p, ok := parseStat(s); ok && strings.ContainsAny(p.Name, "\n\x1b") {
			t.Errorf("%q", p.Name)
		}
	})
}

func FuzzOwnGroup(f *testing.F) {
	f.Add("30 23 0:26 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw\n", "0::/system.slice/picket.service\n")
	f.Fuzz(func(t *testing.T, mounts, own string) {
		if dir, err := ownCgroupDir(parsedMounts(mounts), own); err == nil && dir == "" {
			t.Error("ownCgroupDir returned neither a directory nor an error")
		}
	})
}

// FuzzTail checks that a tail stays bounded and reveals no secret however the output is split into
// writes, and that Summary returns one printable line.
func FuzzTail(f *testing.F) {
	f.Add([]byte("a\nb\x1b[31m\n\n"), "b", 3, uint16(1))
	f.Fuzz(func(t *testing.T, b []byte, secret string, cut int, times uint16) {
		s := bounded.Tail{Limit: MaxTail}
		for range times%2000 + 1 {
			at := 0
			if len(b) > 0 {
				at = ((cut % len(b)) + len(b)) % len(b)
			}
			_, _ = s.Write(b[:at])
			_, _ = s.Write(b[at:])
		}
		out := Outcome{Stderr: redactedText(&s, []string{secret})}
		if len(s.Bytes) > MaxTail {
			t.Errorf("the buffer holds %d bytes, want at most MaxTail", len(s.Bytes))
		}
		for _, w := range secretVariants([]string{secret}) {
			if !strings.Contains("***", w) && !strings.Contains(w, "*") && strings.Contains(out.Stderr, w) && !strings.Contains(w, "?") {
				t.Errorf("secret %q was not redacted", w)
			}
		}
		if say := out.Summary(); len(say) > maxLineLen+3 || strings.ContainsAny(say, "\n\r\x1b\x00") {
			t.Errorf("%q", say)
		}
	})
}

// FuzzRecord checks that parseActionRecord accepts only records with a valid process and a single-line action.
func FuzzRecord(f *testing.F) {
	f.Add([]byte(`{"pid":1,"start":2,"action":"start"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := parseActionRecord(b)
		if err == nil && (r.PID <= 1 || r.Start == 0 || slices.Contains([]byte(r.Action), '\n')) {
			t.Errorf("%+v", r)
		}
	})
}

func parsedMounts(text string) []mounttable.Entry {
	table, _ := mounttable.Parse(text)
	return table
}
