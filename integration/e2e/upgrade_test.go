//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/history"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

// release is a released version of picket.
type release struct {
	program string
	format  int // of the Raft log
}

// sameFormat reports whether the release writes the same log format as this version. An upgrade from such a release
// needs no "picket upgrade finalize", and a downgrade to it remains possible.
func (r release) sameFormat() bool { return r.format == state.Format }

// eachRelease runs a test with the latest release, and in the slow tier with every release.
func eachRelease(t *testing.T, test func(t *testing.T, old release)) {
	t.Parallel()
	commits := history.Releases
	if !tier.Slow {
		commits = commits[len(commits)-1:]
	}
	for _, commit := range commits {
		t.Run(commit, func(t *testing.T) {
			old, err := history.Build(t.Context(), commit, t.TempDir())
			if errors.Is(err, history.ErrAbsent) {
				t.Skip(err)
			} else if err != nil {
				t.Fatal(err)
			}
			test(t, release{program: old, format: history.Formats[commit]})
		})
	}
}

// usedFile has a group of each purpose: web has the clients, app a service that hides, busy is moved all the time, idle
// is stopped by an operator.
func usedFile(nodes []string) string {
	file := clusterFile(nodes, "", "") + appGroup
	if _, err := os.Stat("/usr/lib/ocf/resource.d/heartbeat/Dummy"); err == nil {
		file += dummy
	}
	for i, g := range []string{"busy", "idle"} {
		file += fmt.Sprintf("  %s:\n    nodes: [node1, node2, node3]\n    resources:\n      - ip: 192.168.60.%d/24\n        interface: eth0\n", g, 210+i)
	}
	return file
}

// formOld makes a cluster of an old program, with the groups of usedFile.
func formOld(t *testing.T, old string) *world {
	w := form(t, func(o *cluster.Options) { o.Lab.Picket = old })
	w.story("groups", func(s *story) {
		s.everywhere("scripts/app", appScript)
		for _, n := range s.Nodes {
			s.must(os.WriteFile(filepath.Join(s.Lab.Dir(), "nodes", n, "etc", "app.secret"), []byte(canary+"\n"), 0o600))
		}
		s.apply(usedFile(s.Nodes))
		s.await("app runs", func(st cluster.Status) bool { return app(st).State == "running" })
	})
	return w
}

// What 0.1.0 brought needs no finalize: a script of that time upgrades the first release, and applies such a file. That
// closes the way back to the first release, and no other.
func TestUpgradeByFile(t *testing.T) {
	eachRelease(t, func(t *testing.T, old release) {
		w := form(t, func(o *cluster.Options) { o.Lab.Picket = old.program })
		w.story("apply", func(s *story) {
			s.everywhere("newer.yaml", clusterFile(s.Nodes, "", "    on_stop_fail: block\n"))
			known, err := s.Ask(s.ctx, s.owner, "config", "validate", "/etc/picket/newer.yaml")
			s.must(err)
			s.install(shared.picket, "picket")
			for _, n := range s.others() {
				s.byReload(n)
				if known.Code != 0 {
					s.refusedFile(n, "/etc/picket/newer.yaml")
				}
			}
			s.byReload(s.owner)
			if old.sameFormat() {
				s.picket(s.owner, "apply", "/etc/picket/newer.yaml")
				s.nothingToFinalize(s.owner)
				s.replaceAll(old.program, s.byReload)
			} else {
				s.applyDuringUpgrade(old, known.Code == 0)
			}
			s.unmoved(s.well())
			s.noFence()
			s.noOutage()
		})
	})
}

// applyDuringUpgrade applies newer.yaml before the upgrade is finalized. That must rule out a downgrade, with a warning,
// exactly if the old release does not know the file's keys.
func (s *story) applyDuringUpgrade(old release, known bool) {
	was := s.upgrade(s.owner)
	for _, args := range [][]string{{"--dry-run"}, nil} {
		if is := s.upgrade(s.owner); is == nil || was == nil || is.BackTo != was.BackTo {
			s.Fatalf("before the file is applied the way back was %+v and is %+v", was, is)
		}
		out, err := s.Must(s.ctx, s.owner, append([]string{"apply", "/etc/picket/newer.yaml"}, args...)...)
		s.must(err)
		if strings.Contains(out.Stderr, "downgrade to picket "+was.BackTo) == known {
			s.Errorf("apply %v says: %s", args, out.Stderr)
		}
	}
	if is := s.upgrade(s.owner); is == nil || (is.BackTo == was.BackTo) != known {
		s.Errorf("the way back was %+v and is %+v", was, is)
	}
	if known {
		s.replaceAll(old.program, s.byReload)
	} else {
		s.noWayBack(old.program)
	}
}

// nothingToFinalize checks that a node reports no upgrade in progress, and that finalizing changes nothing.
func (s *story) nothingToFinalize(node string) {
	s.Helper()
	if said := s.picket(node, "upgrade", "finalize"); !strings.Contains(said, "nothing to do") {
		s.Errorf("finalize on %s, with an unchanged format: %s", node, said)
	}
	if u := s.upgrade(node); u != nil {
		s.Errorf("%s reports an upgrade, with an unchanged format: %+v", node, u)
	}
}

// refusedFile demands that a cluster file is refused while a node runs an older version: by a newer leader for that
// node's sake, by an older one because it does not know the key.
func (s *story) refusedFile(node, file string) {
	s.Helper()
	out, err := s.Ask(s.ctx, node, "apply", file)
	s.must(err)
	if !(out.Code == 4 && strings.Contains(out.Stderr, s.owner+" (picket ")) &&
		!(out.Code == 2 && strings.Contains(out.Stderr, "unknown key")) {
		s.Errorf("apply of a file that %s does not know: exit code %d: %s%s", s.owner, out.Code, out.Stdout, out.Stderr)
	}
}

const socket = "/run/picket/picket.sock"

// install puts a program on all nodes, as a package does.
func (s *story) install(program, name string) {
	s.Helper()
	bin := filepath.Join(s.Lab.Dir(), "bin", name)
	b, err := os.ReadFile(program)
	s.must(err)
	s.must(os.WriteFile(bin+".new", b, 0o755))
	s.must(os.Rename(bin+".new", bin))
}

// replaceAll installs a program, and has one node after the other run it.
func (s *story) replaceAll(program string, way func(node string)) {
	s.Helper()
	s.install(program, "picket")
	for _, n := range s.Nodes {
		way(n)
	}
}

// replaced waits until a node runs the installed program, and the services run.
func (s *story) replaced(node string, how func()) {
	s.Helper()
	was := s.await("there is a status", func(cluster.Status) bool { return true }).NodeNamed(node).Incarnation
	how()
	s.await(node+" has announced itself anew", func(st cluster.Status) bool {
		n := st.NodeNamed(node)
		waits := func(g cluster.Group) bool { return g.State != "running" && g.Name != "busy" && g.Name != "idle" }
		return n.State != "lost" && n.Incarnation != was && st.Quorum.Reachable == len(s.Nodes) && !slices.ContainsFunc(st.Groups, waits)
	})
	s.on(node, "sh", "-c", fmt.Sprintf(`cmp /proc/%d/exe "$(command -v picket)"`, s.pid(node)))
}

func (s *story) byReload(n string) {
	s.Helper()
	s.replaced(n, func() { s.picket(n, "reload") })
}

// byCrash is a daemon that dies after another program was installed. Its services run on.
func (s *story) byCrash(n string) {
	s.Helper()
	pid := s.seen(n, "/run/app/pid")
	s.replaced(n, func() {
		s.must(s.Lab.Kill(s.ctx, n))
		s.must(s.Lab.StartDaemon(s.ctx, n))
	})
	if is := s.seen(n, "/run/app/pid"); is != pid || pid != "" && !s.lives(n, "/run/app/pid") {
		s.Errorf("the service on %s was process %q, and is %q", n, pid, is)
	}
}

func (s *story) byRestart(n string) {
	s.Helper()
	s.replaced(n, func() {
		s.must(s.Lab.StopDaemon(s.ctx, n))
		s.must(s.Lab.StartDaemon(s.ctx, n))
	})
}

func (s *story) byReboot(n string) {
	s.Helper()
	s.replaced(n, func() {
		s.must(s.Lab.StopDaemon(s.ctx, n))
		s.must(s.Lab.Power(s.ctx, n, false))
		s.must(s.Lab.Power(s.ctx, n, true))
		s.must(cluster.Until(s.ctx, act, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n) }))
	})
}

// upgradeBehindTheLeader upgrades the leader last. It keeps the leadership until then, each node knows that all the time,
// and nothing is made final.
func (s *story) upgradeBehindTheLeader(old release) {
	lead := s.before.Leader
	for _, n := range s.Nodes {
		if n == lead {
			continue
		}
		s.byReload(n)
		for range 10 {
			if st, err := s.StatusOf(s.ctx, n); err != nil || st.Leader != lead || st.Term != s.before.Term {
				s.Errorf("%s led in term %d, and %s says that %q leads in term %d (%v)", lead, s.before.Term, n, st.Leader, st.Term, err)
			}
			time.Sleep(300 * time.Millisecond)
		}
		if old.sameFormat() {
			s.nothingToFinalize(n)
			continue
		}
		if said := s.refused(n, "upgrade", "finalize"); !strings.Contains(said, lead+", the leader, runs an older version") {
			s.Errorf("finalize behind an older leader: %s", said)
		}
		if u := s.upgrade(n); u == nil || !slices.Contains(u.Older, lead) {
			s.Errorf("%s says of the upgrade: %+v", n, u)
		}
	}
	s.byReload(lead)
}

// final upgrades every node and finalizes the upgrade. A downgrade is then refused, unless the format is unchanged.
func (s *story) final(old release) {
	s.unnoticed(func() {
		s.replaceAll(shared.picket, s.byReload)
		if old.sameFormat() {
			s.nothingToFinalize(s.owner)
			s.replaceAll(old.program, s.byReload)
			s.replaceAll(shared.picket, s.byReload)
			return
		}
		for _, n := range s.Nodes {
			if u := s.upgrade(n); u == nil || len(u.Older) != 0 {
				s.Errorf("%s says of the upgrade: %+v", n, u)
			}
		}
		for _, want := range []string{"the upgrade is final", "nothing to do"} {
			if said := s.picket(s.owner, "upgrade", "finalize"); !strings.Contains(said, want) {
				s.Errorf("finalize says %q, not %q", said, want)
			}
		}
		if u := s.upgrade(s.owner); u != nil {
			s.Errorf("after finalize: %+v", u)
		}
		s.noWayBack(old.program)
	})
}

// noWayBack demands that a reload to an old program is refused before anything ends.
func (s *story) noWayBack(old string) {
	s.Helper()
	s.install(old, "picket")
	defer s.install(shared.picket, "picket")
	if said := s.refused(s.owner, "reload"); !strings.Contains(said, "a downgrade to it is not possible") {
		s.Errorf("a reload that goes back: %s", said)
	}
}

// openUpgrade is "upgrade" of picket status --json.
type openUpgrade struct {
	BackTo string   `json:"back_to"`
	Older  []string `json:"older"`
}

func (s *story) upgrade(node string) *openUpgrade {
	s.Helper()
	var st struct{ Upgrade *openUpgrade }
	s.decode(node, &st, "status", "--json")
	return st.Upgrade
}

// decode reads the JSON of a command, whatever its exit code says of the cluster.
func (s *story) decode(node string, into any, args ...string) {
	s.Helper()
	out, err := s.Ask(s.ctx, node, args...)
	s.must(err)
	if err := json.Unmarshal([]byte(out.Stdout), into); err != nil {
		s.Fatalf("picket %s on %s: %v: %s%s", strings.Join(args, " "), node, err, out.Stdout, out.Stderr)
	}
}

// snapshots lists the complete snapshots of all nodes.
func (s *story) snapshots() []string {
	list, _ := filepath.Glob(filepath.Join(s.Lab.Dir(), "nodes", "*", "lib", "raft", "snapshots", "*[0-9]"))
	return list
}

// use leaves the traces of a cluster's life: another file, a service that failed, a move, a fence, a new key.
func (s *story) use() {
	s.apply(usedFile(s.Nodes) + fmt.Sprintf("# changed at entry %d\n", s.before.Index))
	s.failApp()
	victim := s.moveApp()
	s.must(s.Lab.Power(s.ctx, victim, false))
	s.await("app is taken over", func(st cluster.Status) bool { return app(st).State == "running" && app(st).Owner != victim })
	s.must(s.Lab.Power(s.ctx, victim, true))
	s.well()
	s.picket(s.owner, "key", "rotate")
	s.atRest()
	if len(s.newFences()) == 0 {
		s.Error("nobody was fenced")
	}
}

// failApp kills the service of app, and waits until it has been restarted where it was.
func (s *story) failApp() {
	s.Helper()
	n := app(s.before).Owner
	pid := s.seen(n, "/run/app/pid")
	s.on(n, "kill", "-9", pid)
	s.await("app runs again", func(st cluster.Status) bool {
		return app(st).State == "running" && s.seen(n, "/run/app/pid") != pid && s.lives(n, "/run/app/pid") &&
			strings.HasSuffix(s.seen(n, "/run/app/calls"), "status\nstatus") // else the next kill would hit its start
	})
}

// atRest waits until all is well, and no key is being replaced.
func (s *story) atRest() {
	s.Helper()
	s.await("the key is replaced", func(st cluster.Status) bool { return !has(st, "KEY_ROTATING") })
	s.well()
}

// moveApp moves app to a node that does not have the clients, and demands that nothing of it stays behind.
func (s *story) moveApp() (to string) {
	s.Helper()
	s.picket(s.owner, "group", "cleanup", "app")
	st := s.well()
	from := app(st).Owner
	pid := s.seen(from, "/run/app/pid")
	to = s.Nodes[slices.IndexFunc(s.Nodes, func(n string) bool { return n != from && n != st.Group(cluster.Web).Owner })]
	s.picket(from, "group", "move", "app", "--to", to)
	s.await("app has moved", func(st cluster.Status) bool { return app(st).State == "running" && app(st).Owner == to })
	if s.seen(from, "/proc/"+pid+"/stat") != "" {
		s.Errorf("process %s still runs on %s", pid, from)
	}
	return to
}

// unnoticed demands that something changes nothing for clients and operators: while orders and failures stand, and a
// group is moved to and fro.
func (s *story) unnoticed(do func()) {
	s.Helper()
	s.failApp()
	s.failApp()
	s.await("the failures are told", func(st cluster.Status) bool { return has(st, "RESTARTED_HERE") })
	runs := app(s.before).Owner
	spare := s.Nodes[slices.IndexFunc(s.Nodes, func(n string) bool { return n != s.owner && n != runs })]
	rest := slices.DeleteFunc(slices.Clone(s.Nodes), func(n string) bool { return n == spare })
	for _, order := range []string{"node standby " + spare + " --for 1h", "group stop idle", "group ban app --node " + rest[1-slices.Index(rest, runs)]} {
		s.picket(s.owner, strings.Fields(order)...)
	}
	defer func() {
		for _, order := range []string{"node online " + spare, "group start idle", "group unban app", "group cleanup app"} {
			s.picket(s.owner, strings.Fields(order)...)
		}
	}()
	s.await("idle is stopped", func(st cluster.Status) bool { return st.Group("idle").State == "stopped" })
	before, orders, pid := s.records(), s.orders(), s.seen(runs, "/run/app/pid")
	moves := s.keepMoving("busy", rest)
	defer moves()
	do()
	s.Logf("%d moves meanwhile", moves())
	s.stillThere(before, s.records())
	s.must(cluster.Until(s.ctx, act, func() (string, error) { // a new leader has to hear of all nodes first
		if is := s.orders(); !maps.Equal(is, orders) {
			return fmt.Sprintf("the orders\n%v\nwhich are\n%v", orders, is), nil
		}
		return "", nil
	}))
	if is := s.seen(runs, "/run/app/pid"); is != pid || !s.lives(runs, "/run/app/pid") {
		s.Errorf("the service was process %s, and is %s", pid, is)
	}
	s.noFence()
	s.noOutage()
}

// keepMoving is an operator who moves a group between nodes until end is called, which counts the moves. He may be told
// to try again (exit code 3), and nothing else.
func (s *story) keepMoving(group string, nodes []string) (end func() int) {
	var over atomic.Bool
	var wrong []string
	moves := make(chan int)
	go func() {
		done := 0
		for i := 0; !over.Load() && s.ctx.Err() == nil; i++ {
			out, err := s.Ask(s.ctx, s.Nodes[i%len(s.Nodes)], "group", "move", group, "--to", nodes[i%len(nodes)])
			if err == nil && out.Code == 0 {
				done++
			} else if err != nil || out.Code != 3 {
				wrong = append(wrong, fmt.Sprintf("exit code %d: %s (%v)", out.Code, out.Stderr, err))
			}
			time.Sleep(300 * time.Millisecond)
		}
		moves <- done
	}()
	return sync.OnceValue(func() int {
		over.Store(true)
		n := <-moves
		if n == 0 || len(wrong) > 0 {
			s.Errorf("%d moves were taken, and these were not: %q", n, wrong)
		}
		return n
	})
}

// orders is who has what, and what operators have ordered, as far as it does not change by itself.
func (s *story) orders() map[string]string {
	s.Helper()
	var st struct {
		Conditions []struct{ Code, Subject string }
		Nodes      []struct{ Name, Role, Mode string }
		Groups     []struct {
			Name, Wanted, State, Owner string
			Epoch                      uint64
		}
	}
	var why struct {
		Lines []struct{ Name, Verdict, Code string }
	}
	s.decode(s.owner, &st, "status", "--json")
	s.decode(s.owner, &why, "why", "app", "--json")
	out := map[string]string{}
	for _, c := range st.Conditions {
		if c.Code == "RESTARTED_HERE" {
			out[c.Code] = c.Subject
		}
	}
	for _, n := range st.Nodes {
		out[n.Name] = fmt.Sprint(n)
	}
	for _, g := range st.Groups {
		if g.Name != "busy" {
			out[g.Name] = fmt.Sprint(g)
		}
	}
	for _, l := range why.Lines {
		if l.Verdict == "excluded" {
			out["app on "+l.Name] = l.Code
		}
	}
	return out
}

// worded are the fields that are sentences: a later version may say them better.
var worded = regexp.MustCompile(`\.(text|evidence_text)$`)

// records is what each node remembers: every cluster file, and the history of files and of fences.
func (s *story) records() map[string]string {
	s.Helper()
	out := map[string]string{}
	for _, n := range s.Nodes {
		for _, of := range []string{"config", "fence"} {
			var v any
			s.decode(n, &v, of, "history", "--json")
			leaves(n+" "+of, v, true, func(path string, v any) {
				if strings.HasSuffix(path, ".revision") {
					out[path+" text"] = s.picket(n, "config", "show", fmt.Sprintf("%.0f", v))
				}
				if _, inner := v.(map[string]any); !inner && typeOf(v) != "array" && !worded.MatchString(path) {
					out[path] = fmt.Sprint(v)
				}
			})
		}
	}
	return out
}

func (s *story) stillThere(before, now map[string]string) {
	s.Helper()
	for _, k := range slices.Sorted(maps.Keys(before)) {
		if is, ok := now[k]; !ok || is != before[k] {
			s.Errorf("%s was %q and is %q", k, before[k], is)
		}
	}
	s.Logf("%d values are compared", len(before))
}
