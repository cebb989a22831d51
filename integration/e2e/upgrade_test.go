//go:build integration

package e2e

import (
	"context"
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
)

// release is a released version of picket.
type release struct {
	program string
	format  int // format version of the Raft log
}

// hasCurrentFormat reports whether the release writes the same log format as this version. An upgrade from such
// a release needs no "picket upgrade finalize", and a downgrade to it remains possible.
func (r release) hasCurrentFormat() bool { return r.format == state.Format }

// buildLastRelease builds the last release when the first test needs it.
var buildLastRelease = sync.OnceValues(func() (string, error) {
	return history.Build(context.Background(), history.Last(), suite.dir)
})

// lastRelease returns the release from which clusters upgrade node by node.
func lastRelease(t *testing.T) release {
	t.Helper()
	program, err := buildLastRelease()
	if errors.Is(err, history.ErrCommitNotFound) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	return release{program: program, format: history.Formats[history.Last()]}
}

// upgradeClusterFile returns the configuration for the upgrade tests. The group web serves the client, app runs
// appScript, busy is moved continually, and idle is stopped by an operator.
func upgradeClusterFile(nodes []string) string {
	file := clusterFile(nodes, "", "") + appGroup
	if _, err := os.Stat("/usr/lib/ocf/resource.d/heartbeat/Dummy"); err == nil {
		file += dummyResource
	}
	for i, g := range []string{"busy", "idle"} {
		file += fmt.Sprintf("  %s:\n    nodes: [node1, node2, node3]\n    resources:\n      - ip: 192.168.60.%d/24\n        interface: eth0\n", g, 210+i)
	}
	return file
}

// newReleaseCluster creates a cluster that runs the binary old with the groups of upgradeClusterFile.
func newReleaseCluster(t *testing.T, old string) *testCluster {
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Picket = old })
	tc.runScenario("groups", func(s *scenario) {
		s.setFileOnAllNodes("scripts/app", appScript)
		for _, n := range s.Nodes {
			s.must(os.WriteFile(filepath.Join(s.Lab.Dir(), "nodes", n, "etc", "app.secret"), []byte(secretCanary+"\n"), 0o600))
		}
		s.applyConfig(upgradeClusterFile(s.Nodes))
		s.awaitStatus("app runs", func(st cluster.Status) bool { return appStatus(st).State == "running" })
	})
	return tc
}

// TestUpgradeByFile checks that the features of 0.1.0 need no "picket upgrade finalize", because scripts from
// that time upgrade the first release and then simply apply a configuration that uses them. Doing so must rule
// out a downgrade to the first release, but not to any other.
func TestUpgradeByFile(t *testing.T) {
	old := lastRelease(t)
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Picket = old.program })
	tc.runScenario("apply", func(s *scenario) {
		s.setFileOnAllNodes("newer.yaml", clusterFile(s.Nodes, "", "    on_stop_fail: block\n"))
		known, err := s.PicketQuiet(s.ctx, s.owner, "config", "validate", "/etc/picket/newer.yaml")
		s.must(err)
		s.installProgram(suite.binary, "picket")
		for _, n := range s.otherMembers() {
			s.replaceByReload(n)
			s.runForJSON(0, n, "wait", "healthy")
			s.runForJSON(0, s.owner, "wait", "healthy") // The owner's daemon is still the old one.
			if known.Code != 0 {
				s.assertConfigRefused(n, "/etc/picket/newer.yaml")
			}
		}
		s.replaceByReload(s.owner)
		if old.hasCurrentFormat() {
			s.runPicket(s.owner, "apply", "/etc/picket/newer.yaml")
			s.assertNothingToFinalize(s.owner)
			s.replaceAllDaemons(old.program, s.replaceByReload)
		} else {
			s.applyDuringUpgrade(old, known.Code == 0)
		}
		s.assertNotMoved(s.awaitHealthy())
		s.assertNoFencing()
		s.assertNoOutage()
	})
}

// applyDuringUpgrade applies newer.yaml before the upgrade is finalized. That must rule out a downgrade, with a warning,
// exactly if the old release does not know the file's keys.
func (s *scenario) applyDuringUpgrade(old release, known bool) {
	was := s.pendingUpgrade(s.owner)
	for _, args := range [][]string{{"--dry-run"}, nil} {
		if current := s.pendingUpgrade(s.owner); current == nil || was == nil || current.BackTo != was.BackTo {
			s.Fatalf("before the file is applied the way back was %+v and is %+v", was, current)
		}
		out, err := s.PicketChecked(s.ctx, s.owner, append([]string{"apply", "/etc/picket/newer.yaml"}, args...)...)
		s.must(err)
		if strings.Contains(out.Stderr, "downgrade to picket "+was.BackTo) == known {
			s.Errorf("apply %v says: %s", args, out.Stderr)
		}
	}
	if current := s.pendingUpgrade(s.owner); current == nil || (current.BackTo == was.BackTo) != known {
		s.Errorf("the way back was %+v and is %+v", was, current)
	}
	if known {
		s.replaceAllDaemons(old.program, s.replaceByReload)
	} else {
		s.assertDowngradeRefused(old.program)
	}
}

// assertNothingToFinalize checks that a node reports no upgrade in progress, and that finalizing changes nothing.
func (s *scenario) assertNothingToFinalize(node string) {
	s.Helper()
	if output := s.runPicket(node, "upgrade", "finalize"); !strings.Contains(output, "nothing to do") {
		s.Errorf("finalize on %s, with an unchanged format: %s", node, output)
	}
	if u := s.pendingUpgrade(node); u != nil {
		s.Errorf("%s reports an upgrade, with an unchanged format: %+v", node, u)
	}
}

// assertConfigRefused checks that a configuration is refused while the owner runs an older version. A newer
// leader refuses it because of that node, and an older leader because of the unknown key.
func (s *scenario) assertConfigRefused(node, file string) {
	s.Helper()
	out, err := s.PicketQuiet(s.ctx, node, "apply", file)
	s.must(err)
	if !(out.Code == 4 && strings.Contains(out.Stderr, s.owner+" (picket ")) &&
		!(out.Code == 2 && strings.Contains(out.Stderr, "unknown key")) {
		s.Errorf("apply of a file that %s does not know: exit code %d: %s%s", s.owner, out.Code, out.Stdout, out.Stderr)
	}
}

// installProgram atomically installs program under name on all nodes, as a package manager would.
func (s *scenario) installProgram(program, name string) {
	s.Helper()
	bin := filepath.Join(s.Lab.Dir(), "bin", name)
	b, err := os.ReadFile(program)
	s.must(err)
	s.must(os.WriteFile(bin+".new", b, 0o755))
	s.must(os.Rename(bin+".new", bin))
}

// replaceAllDaemons installs program as picket and calls replace for one node after another.
func (s *scenario) replaceAllDaemons(program string, replace func(node string)) {
	s.Helper()
	s.installProgram(program, "picket")
	for _, n := range s.Nodes {
		replace(n)
	}
}

// replaceDaemon calls replace and waits until node has announced a new incarnation and the services run. It
// checks that the daemon runs the installed binary.
func (s *scenario) replaceDaemon(node string, replace func()) {
	s.Helper()
	was := s.awaitStatus("there is a status", func(cluster.Status) bool { return true }).NodeNamed(node).Incarnation
	replace()
	s.awaitStatus(node+" has announced itself anew", func(st cluster.Status) bool {
		n := st.NodeNamed(node)
		waits := func(g cluster.Group) bool { return g.State != "running" && g.Name != "busy" && g.Name != "idle" }
		return n.State != "lost" && n.Incarnation != was && st.Quorum.Reachable == len(s.Nodes) && !slices.ContainsFunc(st.Groups, waits)
	})
	s.runOn(node, "sh", "-c", fmt.Sprintf(`cmp /proc/%d/exe "$(command -v picket)"`, s.daemonPID(node)))
}

func (s *scenario) replaceByReload(n string) {
	s.Helper()
	s.replaceDaemon(n, func() { s.runPicket(n, "reload") })
}

// replaceByCrash kills and restarts the daemon on node n, and checks that its service keeps running.
func (s *scenario) replaceByCrash(n string) {
	s.Helper()
	pid := s.readNodeFile(n, "/run/app/pid")
	s.replaceDaemon(n, func() {
		s.must(s.Lab.Kill(s.ctx, n))
		s.must(s.Lab.StartDaemon(s.ctx, n))
	})
	if current := s.readNodeFile(n, "/run/app/pid"); current != pid || pid != "" && !s.isProcessAlive(n, "/run/app/pid") {
		s.Errorf("the service on %s was process %q, and is %q", n, pid, current)
	}
}

func (s *scenario) replaceByRestart(n string) {
	s.Helper()
	s.replaceDaemon(n, func() {
		s.must(s.Lab.StopDaemon(s.ctx, n))
		s.must(s.Lab.StartDaemon(s.ctx, n))
	})
}

func (s *scenario) replaceByReboot(n string) {
	s.Helper()
	s.replaceDaemon(n, func() {
		s.must(s.Lab.StopDaemon(s.ctx, n))
		s.must(s.Lab.SetPower(s.ctx, n, false))
		s.must(s.Lab.SetPower(s.ctx, n, true))
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n) }))
	})
}

// upgradeLeaderLast reloads the followers first and the leader last. Until then, it checks that each upgraded
// node keeps recognizing the old leader and that the upgrade cannot be finalized.
func (s *scenario) upgradeLeaderLast(old release) {
	// s.before may be outdated, because a leader that owns groups hands over to a node that owns none.
	before := s.awaitStatus("there is a leader", func(st cluster.Status) bool { return st.Leader != "" })
	lead := before.Leader
	for _, n := range s.Nodes {
		if n == lead {
			continue
		}
		s.replaceByReload(n)
		for range 10 {
			if st, err := s.StatusFromNode(s.ctx, n); err != nil || st.Leader != lead || st.Term != before.Term {
				s.Errorf("%s led in term %d, and %s says that %q leads in term %d (%v)", lead, before.Term, n, st.Leader, st.Term, err)
			}
			time.Sleep(300 * time.Millisecond)
		}
		if old.hasCurrentFormat() {
			s.assertNothingToFinalize(n)
			continue
		}
		if output := s.runPicketRefused(n, "upgrade", "finalize"); !strings.Contains(output, lead+", the leader, runs an older version") {
			s.Errorf("finalize behind an older leader: %s", output)
		}
		if u := s.pendingUpgrade(n); u == nil || !slices.Contains(u.Older, lead) {
			s.Errorf("%s says of the upgrade: %+v", n, u)
		}
	}
	s.replaceByReload(lead)
}

// upgradeAndFinalize upgrades every node and finalizes the upgrade. A downgrade must then be refused, unless
// the format is unchanged.
func (s *scenario) upgradeAndFinalize(old release) {
	s.assertNonDisruptive(func() {
		s.replaceAllDaemons(suite.binary, s.replaceByReload)
		if old.hasCurrentFormat() {
			s.assertNothingToFinalize(s.owner)
			s.replaceAllDaemons(old.program, s.replaceByReload)
			s.replaceAllDaemons(suite.binary, s.replaceByReload)
			return
		}
		for _, n := range s.Nodes {
			if u := s.pendingUpgrade(n); u == nil || len(u.Older) != 0 {
				s.Errorf("%s says of the upgrade: %+v", n, u)
			}
		}
		for _, want := range []string{"the upgrade is final", "nothing to do"} {
			if output := s.runPicket(s.owner, "upgrade", "finalize"); !strings.Contains(output, want) {
				s.Errorf("finalize says %q, not %q", output, want)
			}
		}
		if u := s.pendingUpgrade(s.owner); u != nil {
			s.Errorf("after finalize: %+v", u)
		}
		s.assertDowngradeRefused(old.program)
	})
}

// assertDowngradeRefused checks that a reload into the binary old is refused before the running daemon is
// affected.
func (s *scenario) assertDowngradeRefused(old string) {
	s.Helper()
	s.installProgram(old, "picket")
	defer s.installProgram(suite.binary, "picket")
	if output := s.runPicketRefused(s.owner, "reload"); !strings.Contains(output, "a downgrade to it is not possible") {
		s.Errorf("a reload that goes back: %s", output)
	}
}

// upgradeStatus is the field "upgrade" of "picket status --json".
type upgradeStatus struct {
	BackTo string   `json:"back_to"`
	Older  []string `json:"older"`
}

func (s *scenario) pendingUpgrade(node string) *upgradeStatus {
	s.Helper()
	var st struct{ Upgrade *upgradeStatus }
	s.decodeOutput(node, &st, "status", "--json")
	return st.Upgrade
}

// decodeOutput runs a picket command and decodes its JSON output. It ignores the exit code, which may only
// reflect the cluster's health.
func (s *scenario) decodeOutput(node string, into any, args ...string) {
	s.Helper()
	out, err := s.PicketQuiet(s.ctx, node, args...)
	s.must(err)
	if err := json.Unmarshal([]byte(out.Stdout), into); err != nil {
		s.Fatalf("picket %s on %s: %v: %s%s", strings.Join(args, " "), node, err, out.Stdout, out.Stderr)
	}
}

// listSnapshots returns the paths of the complete Raft snapshots on all nodes.
func (s *scenario) listSnapshots() []string {
	list, _ := filepath.Glob(filepath.Join(s.Lab.Dir(), "nodes", "*", "lib", "raft", "snapshots", "*[0-9]"))
	return list
}

// exerciseCluster gives the cluster some history: a configuration change, a service failure, a move, a fence
// and a key rotation.
func (s *scenario) exerciseCluster() {
	s.applyConfig(upgradeClusterFile(s.Nodes) + fmt.Sprintf("# changed at entry %d\n", s.before.Index))
	s.killAppService()
	victim := s.moveApp()
	s.must(s.Lab.SetPower(s.ctx, victim, false))
	s.awaitStatus("app is taken over", func(st cluster.Status) bool { return appStatus(st).State == "running" && appStatus(st).Owner != victim })
	s.must(s.Lab.SetPower(s.ctx, victim, true))
	s.awaitHealthy()
	s.runPicket(s.owner, "key", "rotate")
	s.awaitQuiescent()
	if len(s.newFences()) == 0 {
		s.Error("nobody was fenced")
	}
}

// killAppService kills the service of the group app and waits until it has been restarted on the same node.
func (s *scenario) killAppService() {
	s.Helper()
	n := appStatus(s.before).Owner
	pid := s.readNodeFile(n, "/run/app/pid")
	s.runOn(n, "kill", "-9", pid)
	s.awaitStatus("app runs again", func(st cluster.Status) bool {
		return appStatus(st).State == "running" && s.readNodeFile(n, "/run/app/pid") != pid && s.isProcessAlive(n, "/run/app/pid") &&
			// Wait for two health checks, or the next kill would interrupt the start.
			strings.HasSuffix(s.readNodeFile(n, "/run/app/calls"), "status\nstatus")
	})
}

// awaitQuiescent waits until no key rotation is in progress and the cluster is healthy.
func (s *scenario) awaitQuiescent() {
	s.Helper()
	s.awaitStatus("the key is replaced", func(st cluster.Status) bool { return !hasCondition(st, "KEY_ROTATING") })
	s.awaitHealthy()
}

// moveApp moves the group app to a node that does not run web, and returns that node. It checks that the
// service is gone from the former owner.
func (s *scenario) moveApp() (to string) {
	s.Helper()
	s.runPicket(s.owner, "group", "cleanup", "app")
	st := s.awaitHealthy()
	from := appStatus(st).Owner
	pid := s.readNodeFile(from, "/run/app/pid")
	to = s.Nodes[slices.IndexFunc(s.Nodes, func(n string) bool { return n != from && n != st.Group(cluster.WebGroup).Owner })]
	s.runPicket(from, "group", "move", "app", "--to", to)
	s.awaitStatus("app has moved", func(st cluster.Status) bool { return appStatus(st).State == "running" && appStatus(st).Owner == to })
	if s.readNodeFile(from, "/proc/"+pid+"/stat") != "" {
		s.Errorf("process %s still runs on %s", pid, from)
	}
	return to
}

// assertNonDisruptive calls do and checks that clients and operators notice nothing. Beforehand, it causes
// failures and sets a standby, a stop and a ban, all of which must persist. While do runs, it moves the group
// busy back and forth.
func (s *scenario) assertNonDisruptive(do func()) {
	s.Helper()
	s.killAppService()
	s.killAppService()
	s.awaitStatus("the failures are told", func(st cluster.Status) bool { return hasCondition(st, "RESTARTED_HERE") })
	appOwner := appStatus(s.before).Owner
	spare := s.Nodes[slices.IndexFunc(s.Nodes, func(n string) bool { return n != s.owner && n != appOwner })]
	rest := slices.DeleteFunc(slices.Clone(s.Nodes), func(n string) bool { return n == spare })
	for _, order := range []string{"node standby " + spare + " --for 1h", "group stop idle", "group ban app --node " + rest[1-slices.Index(rest, appOwner)]} {
		s.runPicket(s.owner, strings.Fields(order)...)
	}
	defer func() {
		for _, order := range []string{"node online " + spare, "group start idle", "group unban app", "group cleanup app"} {
			s.runPicket(s.owner, strings.Fields(order)...)
		}
	}()
	s.awaitStatus("idle is stopped", func(st cluster.Status) bool { return st.Group("idle").State == "stopped" })
	before, assignments, pid := s.storedHistory(), s.assignments(), s.readNodeFile(appOwner, "/run/app/pid")
	moves := s.keepMoving("busy", rest)
	defer moves()
	do()
	s.Logf("%d moves meanwhile", moves())
	s.assertHistoryPreserved(before, s.storedHistory())
	// Poll, because a new leader must first hear from all nodes.
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		if current := s.assignments(); !maps.Equal(current, assignments) {
			return fmt.Sprintf("the orders\n%v\nwhich are\n%v", assignments, current), nil
		}
		return "", nil
	}))
	if current := s.readNodeFile(appOwner, "/run/app/pid"); current != pid || !s.isProcessAlive(appOwner, "/run/app/pid") {
		s.Errorf("the service was process %s, and is %s", pid, current)
	}
	s.assertNoFencing()
	s.assertNoOutage()
}

// keepMoving moves a group between the nodes until end is called, which returns the number of moves. The only
// acceptable failure of a move is a request to retry (exit code 3).
func (s *scenario) keepMoving(group string, nodes []string) (end func() int) {
	var over atomic.Bool
	var wrong []string
	moves := make(chan int)
	go func() {
		done := 0
		for i := 0; !over.Load() && s.ctx.Err() == nil; i++ {
			out, err := s.PicketQuiet(s.ctx, s.Nodes[i%len(s.Nodes)], "group", "move", group, "--to", nodes[i%len(nodes)])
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

// assignments returns the group owners and the operators' settings, omitting everything that changes on its
// own.
func (s *scenario) assignments() map[string]string {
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
	s.decodeOutput(s.owner, &st, "status", "--json")
	s.decodeOutput(s.owner, &why, "why", "app", "--json")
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

// proseFields matches the paths of JSON fields that contain sentences, which a later version may reword.
var proseFields = regexp.MustCompile(`\.(text|evidence_text)$`)

// storedHistory returns each node's configuration history, including the text of every revision, and its fence
// history, flattened into a map.
func (s *scenario) storedHistory() map[string]string {
	s.Helper()
	out := map[string]string{}
	for _, n := range s.Nodes {
		for _, subject := range []string{"config", "fence"} {
			var v any
			s.decodeOutput(n, &v, subject, "history", "--json")
			walkJSON(n+" "+subject, v, true, func(path string, v any) {
				if strings.HasSuffix(path, ".revision") {
					out[path+" text"] = s.runPicket(n, "config", "show", fmt.Sprintf("%.0f", v))
				}
				if _, inner := v.(map[string]any); !inner && jsonType(v) != "array" && !proseFields.MatchString(path) {
					out[path] = fmt.Sprint(v)
				}
			})
		}
	}
	return out
}

func (s *scenario) assertHistoryPreserved(before, now map[string]string) {
	s.Helper()
	for _, k := range slices.Sorted(maps.Keys(before)) {
		if current, ok := now[k]; !ok || current != before[k] {
			s.Errorf("%s was %q and is %q", k, before[k], current)
		}
	}
	s.Logf("%d values are compared", len(before))
}
