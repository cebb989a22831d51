//go:build slow

package state_test

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/build"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// unnoticeable lists the forced branches that no log of a release can notice, with the reason. Add an entry only if
// recording a log is impossible. A branch is named by its function and its rule or expression, with "#2" for the second
// one of that name.
var unnoticeable = []struct {
	reason string
	forced []string
}{
	{"Only other packages call it.", []string{
		"RequiredLogKinds: format <= 1 = true",
		"RequiredLogKinds: format <= 1 = false",
		"RequiredLogKinds: k.format <= max(format, 7) = true",
		"RequiredLogKinds: k.format <= max(format, 7) = false",
		"Node.Supports: n.SupportsFormat(r.Format()) = true",
		"Node.Supports: n.SupportsFormat(r.Format()) = false",
		"State.RequiredStandbys: RuleStandbyByDefault = true",
	}},
	{"A replay reaches it only for the text of a refusal, which is not part of the state.", []string{
		"State.DescribeOlderNodes: n.SupportsFormat(format) = true",
		"State.DescribeOlderNodes: n.SupportsFormat(format) = false",
		"Node.SupportsFormat: f >= format = true",
		"Node.SupportsFormat: f >= format = false",
	}},
	{"It matters only for a command with a field of format 11, which no release can decode.", []string{
		"BootstrapInstall.apply: RuleBootstrapSecretExpires = true",
		"Move.apply: RuleUnreplicatedData = true",
		"ReplicaReport.apply: RuleUnreplicatedData = true",
		"ReplicaReport.apply: RuleStalledStandbys = true",
		"ServicesCovered.apply: RuleUncoveredNeedsFencing = true",
		"applyContext.checkIdentityDrill: RuleDrillProvesIdentity = true",
		"RequiredFormat: RuleStandbyByDefault = true",
		"RequiredFormat: RuleArgumentFiles = true",
		"RequiredFormat: RuleArgumentFiles #2 = true",
		"RequiredFormat: RuleUncoveredNeedsFencing = true",
	}},
	{"It belongs to the command Migrate, which no release can decode.", []string{
		"State.NeedsMigration: s.FormatEnabled(OldestWorkingFormat) = true",
		"State.NeedsMigration: s.FormatEnabled(OldestWorkingFormat) = false",
		"Migrate.apply: cmd.To < OldestWorkingFormat = true",
		"Migrate.apply: cmd.To < OldestWorkingFormat = false",
		"Migrate.apply: cmd.To > Format = true",
		"Migrate.apply: cmd.To > Format = false",
	}},
	{"The forced outcome only removes violations, and a log that can be replayed has none.", []string{
		"CheckStep: ruleLastResort = true",
		"checkStepClaims: ruleObjectClaims = false",
		"checkStepReplicas: ruleOwnerRejoinsInSyncSet = true",
		"checkStepDevices: ruleDevicesFollowConfig = true",
		"checkWatchdogs: ruleLeaseRounds = true",
		"checkConfirmation: ruleAutomaticRollback = true",
		"checkDisks: ruleObjectClaims = true",
		"checkDrain: ruleDrain = true",
		"checkFormerOwners: ruleFormerOwners = true",
		"checkLapses: ruleAddressExpiry = true",
		"checkFormat: s.FormatEnabled(f) = true",
		"checkFormat: RuleUnreplicatedData = true",
		"checkFormat: ruleTimedByEntries = false",
		"checkFormat: ruleTimedByEntries #2 = true",
		"checkFormat: rulePowerReturn = true",
		"checkFormat: rulePowerCutRecords = true",
		"State.hasNewerReplicaFields: ruleRejoinedReplicas = true",
		"State.hasNewerReplicaFields: ruleAsyncNodes = true",
		"State.hasNewerReplicaFields: RuleUnreplicatedData = true",
		"State.hasNewerReplicaFields: RuleStalledStandbys = true",
		"State.hasNewerReplicaFields: ruleStopPosition = true",
		"State.hasNewerReplicaFields: RuleStandbyByDefault = true",
		"State.hasNewerReplicaFields: ruleReplicaCauses = true",
		"State.hasNewerReplicaFields: ruleReplicaPosition = true",
		"State.hasNewerReplicaFields: ruleFencingByReplication = true",
	}},
	{"The forced outcome only accepts a format that is newer than this version, which no release has written.", []string{
		"Raise.checkSupported: cmd.To > Format = false",
		"DecodeState: b[1] != snapshotVersion(min(int(b[1]), Format)) = false",
	}},
	{"It is evaluated only after format 11 has been enabled.", []string{
		"checkStepConfirmation: RuleStandbyByDefault #2 = true",
	}},
	{"Apply reaches it only through FenceWait, which is a command of the same format as the rule.", []string{
		"State.NeedsFenceWait: rulePowerCommandOrder = true",
	}},
	{"Raise has already refused a format that is enabled, so its target exceeds both possible results.", []string{
		"State.AvailableFormatUpgrade: s.FormatEnabled(to) = false",
	}},
	{"Before the rule, a pending power-off bars every grant, and none can begin while a new boot owns a group. " +
		"An owner with a pending power-off is therefore always marked for fencing.", []string{
		"State.exposesDataToPowerOff: rulePowerOffBarsOnlyData = true",
	}},
}

// rewrittenEnv is set for the test binary that was built from the rewritten sources.
const rewrittenEnv = "PICKET_TEST_REWRITTEN_BRANCHES"

// TestReleasedLogsNoticeFormatBranches checks that TestReleasedLogs fails if any branch on the log format is forced to
// true, or to false unless its rule is unreleased. It builds the tests of this package again, with every branch
// wrapped in a call of state.BranchHook, and continues in that binary.
func TestReleasedLogsNoticeFormatBranches(t *testing.T) {
	branches := findFormatBranches(t)
	if os.Getenv(rewrittenEnv) == "" {
		cmd := exec.Command(buildWithHooks(t, branches), "-test.run=^"+t.Name()+"$", "-test.v")
		cmd.Env = append(os.Environ(), rewrittenEnv+"=1")
		out, err := cmd.CombinedOutput()
		t.Logf("%s", out)
		if err != nil {
			t.Fatal(err)
		}
		return
	}

	exempt := map[string]bool{}
	for _, u := range unnoticeable {
		for _, name := range u.forced {
			exempt[name] = true
		}
	}
	noticedBy := forceBranches(t)
	for _, outcome := range []bool{true, false} {
		forced, noticed := 0, 0
		for n, b := range branches {
			if !outcome && b.format > state.ReleasedFormat {
				continue
			}
			name, file := fmt.Sprintf("%s = %t", b.name, outcome), noticedBy[forcing{n, outcome}]
			switch {
			case file == "" && !exempt[name]:
				t.Errorf("%s: no log notices %q; record one as DESIGN.md describes", b.start, name)
			case file != "" && exempt[name]:
				t.Errorf("%s: %s notices %q; remove it from unnoticeable", b.start, file, name)
			}
			delete(exempt, name)
			if forced++; file != "" {
				noticed++
			}
		}
		t.Logf("the logs notice %d of %d branches that are forced to %t", noticed, forced, outcome)
	}
	for _, name := range slices.Sorted(maps.Keys(exempt)) {
		t.Errorf("there is no branch %q; remove it from unnoticeable", name)
	}
}

// A forcing gives a fixed outcome to the branch with the given index.
type forcing struct {
	branch  int
	outcome bool
}

// forceBranches replays the logs, and returns the first log that notices each forcing. A forced replay is the same as
// the regular one until an assertion fails, so it suffices to repeat those assertions of the regular replay in which
// the branch had the opposite outcome.
func forceBranches(t *testing.T) map[forcing]string {
	noticedBy := map[forcing]string{}
	for _, file := range releasedLogs(t) {
		replayLog(t, file, func(assertion func() error) error {
			opposite := map[forcing]bool{}
			state.BranchHook = func(n int, outcome bool) bool {
				opposite[forcing{n, !outcome}] = true
				return outcome
			}
			if err := assertion(); err != nil {
				return err
			}
			for f := range opposite {
				if noticedBy[f] == "" && f.fails(assertion) {
					noticedBy[f] = file
				}
			}
			return nil
		})
	}
	return noticedBy
}

// fails reports whether the assertion fails or panics with the branch forced.
func (f forcing) fails(assertion func() error) (failed bool) {
	regular := state.BranchHook
	defer func() {
		state.BranchHook = regular
		failed = recover() != nil || failed
	}()
	state.BranchHook = func(n int, outcome bool) bool {
		if n == f.branch {
			return f.outcome
		}
		return outcome
	}
	return assertion() != nil
}

// A formatBranch is an expression whose value selects a behavior by the log format.
type formatBranch struct {
	name       string // the function, and the rule or else the expression
	format     int    // the format of the rule, or 0 if the expression names none
	hook       string // the function that wraps the expression
	start, end token.Position
}

// findFormatBranches returns the format branches in the sources of this package, apart from tests.
func findFormatBranches(t *testing.T) []formatBranch {
	pkg, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	f := branchFinder{
		fset:  token.NewFileSet(),
		info:  &types.Info{Types: map[ast.Expr]types.TypeAndValue{}},
		names: map[string]int{},
	}
	var files []*ast.File
	for _, name := range pkg.GoFiles {
		file, err := parser.ParseFile(f.fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	// The imports are not loaded, so there are errors, and only the types of this package are known.
	_, _ = (&types.Config{Error: func(error) {}}).Check("state", f.fset, files, f.info)
	for _, file := range files {
		for _, decl := range file.Decls {
			f.function = declarationName(decl)
			ast.Inspect(decl, f.visit)
		}
	}
	return f.found
}

func declarationName(decl ast.Decl) string {
	fn, ok := decl.(*ast.FuncDecl)
	switch {
	case !ok:
		return "package level"
	case fn.Recv == nil:
		return fn.Name.Name
	}
	return strings.TrimPrefix(types.ExprString(fn.Recv.List[0].Type), "*") + "." + fn.Name.Name
}

type branchFinder struct {
	fset     *token.FileSet
	info     *types.Info
	function string
	names    map[string]int // how often each name has occurred
	found    []formatBranch
}

var (
	ruleName     = regexp.MustCompile(`^[Rr]ule[A-Z]`)
	formatTest   = regexp.MustCompile(`\b(FormatEnabled|SupportsFormat|Has|Supports)$`)
	formatNumber = regexp.MustCompile(`[fF]ormat`)
	comparisons  = []token.Token{token.EQL, token.NEQ, token.LSS, token.LEQ, token.GTR, token.GEQ}
)

// visit finds the calls that test a rule or a format, the comparisons of format numbers, and every other use of a rule
// except for the text of a refusal.
func (f *branchFinder) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		callee, rule := types.ExprString(n.Fun), slices.IndexFunc(n.Args, f.isRule)
		switch {
		case strings.HasSuffix(callee, ".MissingRuleReason"):
			return false
		case rule >= 0 && f.is(n, types.IsBoolean):
			f.add(n, n.Args[rule], "BranchHook")
			return false
		case formatTest.MatchString(callee) && f.is(n, types.IsBoolean):
			f.add(n, n, "BranchHook")
		}
	case *ast.BinaryExpr:
		if slices.Contains(comparisons, n.Op) && (f.isFormat(n.X) || f.isFormat(n.Y)) {
			f.add(n, n, "BranchHook")
		}
	case *ast.Ident:
		if f.isRule(n) {
			f.add(n, n, "RuleHook")
		}
	}
	return true
}

func (f *branchFinder) is(e ast.Expr, kind types.BasicInfo) bool {
	if t := f.info.TypeOf(e); t != nil {
		basic, ok := t.Underlying().(*types.Basic)
		return ok && basic.Info()&kind != 0
	}
	return false
}

func (f *branchFinder) isRule(e ast.Expr) bool {
	id, ok := e.(*ast.Ident)
	return ok && ruleName.MatchString(id.Name) && f.info.Types[e].Value != nil
}

func (f *branchFinder) isFormat(e ast.Expr) bool {
	return f.is(e, types.IsInteger) && formatNumber.MatchString(types.ExprString(e))
}

// add records the expression e as a branch that is named after subject.
func (f *branchFinder) add(e, subject ast.Expr, hook string) {
	b := formatBranch{
		name:  f.function + ": " + types.ExprString(subject),
		hook:  hook,
		start: f.fset.Position(e.Pos()),
		end:   f.fset.Position(e.End()),
	}
	if f.names[b.name]++; f.names[b.name] > 1 {
		b.name += fmt.Sprintf(" #%d", f.names[b.name])
	}
	if f.isRule(subject) {
		format, _ := constant.Int64Val(f.info.Types[subject].Value)
		b.format = int(format)
	}
	f.found = append(f.found, b)
}

// wrapInHooks returns the contents of the files that have branches, with each branch wrapped in its hook.
func wrapInHooks(t *testing.T, branches []formatBranch) map[string]string {
	insertions := map[string]map[int]string{}
	for n, b := range branches {
		if insertions[b.start.Filename] == nil {
			insertions[b.start.Filename] = map[int]string{}
		}
		insertions[b.start.Filename][b.start.Offset] += fmt.Sprintf("%s(%d, ", b.hook, n)
		insertions[b.start.Filename][b.end.Offset] += ")"
	}
	sources := map[string]string{}
	for name, at := range insertions {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, offset := range slices.Backward(slices.Sorted(maps.Keys(at))) {
			source = slices.Insert(source, offset, []byte(at[offset])...)
		}
		sources[name] = string(source)
	}
	return sources
}

// buildWithHooks compiles the slow tests of this package from the rewritten sources, and returns the path of the binary.
func buildWithHooks(t *testing.T, branches []formatBranch) string {
	dir := t.TempDir()
	write := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	replace := map[string]string{}
	for name, source := range wrapInHooks(t, branches) {
		replace[name] = write(name, []byte(source))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "state.test")
	cmd := exec.Command("go", "test", "-c", "-vet=off", "-tags=slow", "-overlay", write("overlay.json", overlay), "-o", program)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("the rewritten sources do not build: %v\n%s", err, out)
	}
	return program
}
