//go:build integration && slow

package bench

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/internal/comparison"
	"github.com/picket-ha/picket/integration/internal/pacemaker"
	"github.com/picket-ha/picket/integration/netlab"
)

var (
	compareLabs   = flag.Int("labs", 5, "how many clusters Compare runs at the same time")
	compareFilter = flag.String("cases", "", "a regular expression that selects cases of Compare, such as 'picket fast with BMC'")
)

// comparedCase is one configuration of one product.
type comparedCase struct {
	comparison.Result
	manager clusterManager
	// leaderCuts is true if the power of an owner that leads is cut as well.
	leaderCuts bool
	// roundSeconds estimates the duration of one round, so that the longest cases can start first.
	roundSeconds int
}

// comparedCases returns all cases in the order of the report.
func comparedCases(binary string) []*comparedCase {
	var cases []*comparedCase
	add := func(product, settings string, bmc bool, roundSeconds int, m clusterManager) *comparedCase {
		c := &comparedCase{manager: m, roundSeconds: roundSeconds}
		c.Setup = comparison.Setup{Product: product, Settings: settings, BMC: bmc}
		cases = append(cases, c)
		return c
	}
	var vrrp, tunedVRRP *comparedCase
	for _, bmc := range []bool{false, true} {
		var profiles []*comparedCase
		for i, profile := range []string{"default", "fast", "fastest"} {
			profiles = append(profiles, add(comparison.Picket, profile, bmc, 12-2*i, picketManager{binary, profile, bmc}))
		}
		if !bmc {
			add(comparison.Picket, "default, deadline off", bmc, 9, picketManager{binary, withoutDeadline, bmc})
			vrrp = add(comparison.Keepalived, comparison.Defaults, bmc, 14, defaultKeepalived)
			tunedVRRP = add(comparison.Keepalived, "advert_int 0.1", bmc, 5, tunedKeepalived("0.1"))
			add(comparison.Keepalived, "advert_int 0.01", bmc, 4, tunedKeepalived("0.01"))
		}
		stock := add(comparison.Pacemaker, comparison.Defaults, bmc, 20, pacemakerManager{pacemaker.DefaultTotem, bmc})
		tuned := add(comparison.Pacemaker, "token 1000", bmc, 13, pacemakerManager{"token: 1000\ntoken_coefficient: 0", bmc})
		for _, c := range profiles {
			c.leaderCuts, c.Peers = true, []comparison.Setup{tunedVRRP.Setup, tuned.Setup}
		}
		profiles[0].Peers = []comparison.Setup{vrrp.Setup, stock.Setup}
	}
	return cases
}

// BenchmarkCompare measures the outages of a virtual IP under picket, keepalived and Pacemaker. It fails if a
// cluster does not recover, or if two picket nodes answer at once. A missed target is only reported.
// README.md describes the method.
func BenchmarkCompare(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	filter, err := regexp.Compile(*compareFilter)
	if err != nil {
		b.Fatalf("-cases: %v", err)
	}
	if *compareLabs < 1 || opt.runs < 1 {
		b.Fatal("-labs and -runs must be at least 1")
	}
	if err := os.MkdirAll(opt.out, 0o755); err != nil {
		b.Fatal(err)
	}
	cases, began := comparedCases(buildPicket(b)), time.Now()
	busyBefore, allBefore := readMachineTicks()
	var wg sync.WaitGroup
	slots := make(chan struct{}, *compareLabs)
	longestFirst := func(x, y *comparedCase) int { return cmp.Compare(y.roundSeconds, x.roundSeconds) }
	for _, c := range slices.SortedStableFunc(slices.Values(cases), longestFirst) {
		if c.Skipped = c.skipReason(filter); c.Skipped != "" {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() { c.run(b); <-slots })
	}
	wg.Wait()
	busy, all := readMachineTicks()
	if err := writeComparison(cases, began, (busy-busyBefore)/max(1, all-allBefore)); err != nil {
		b.Fatal(err)
	}
	if !slices.ContainsFunc(cases, func(c *comparedCase) bool { return c.Skipped == "" }) {
		b.Fatal("every case was skipped")
	}
	b.ReportMetric(0, "ns/op")
}

// skipReason returns why the case cannot be measured, or "".
func (c *comparedCase) skipReason(filter *regexp.Regexp) string {
	if !filter.MatchString(c.String()) {
		return "it was not selected"
	}
	if os.Getuid() != 0 {
		return "it requires root"
	}
	for _, program := range c.manager.programs() {
		if _, err := exec.LookPath(program); err != nil {
			return program + " is not installed"
		}
	}
	return ""
}

// run measures the case in a lab of its own, whose directory it keeps after a failure.
func (c *comparedCase) run(b *testing.B) {
	began := time.Now()
	dir, err := os.MkdirTemp("", "picket-bench-")
	if err == nil {
		err = c.inLab(b, dir, func(l *comparedLab) error { return c.measure(b.Context(), l) })
	}
	switch {
	case errors.Is(err, netlab.ErrUnsupported):
		c.Skipped = err.Error()
	case err != nil:
		c.Failed = err.Error()
		printLine("%s: FAILED (its lab is kept in %s): %v", c, dir, err)
		b.Fail()
		return
	}
	printLine("%s: done after %s", c, time.Since(began).Round(time.Second))
	if !opt.keep {
		_ = os.RemoveAll(dir)
	}
}

// writeComparison writes the tables, the chart and the individual outages to the output directory.
func writeComparison(cases []*comparedCase, began time.Time, busy float64) error {
	const name = "failover-comparison"
	var results comparison.Results
	for _, c := range cases {
		results = append(results, c.Result)
	}
	command := fmt.Sprintf("make compare RUNS=%d PARALLEL=%d", opt.runs, *compareLabs)
	if *compareFilter != "" {
		command += " CASES='" + *compareFilter + "'"
	}
	text := fmt.Sprintf("\n%s\nThe processor (%s) was %.0f%% busy on average.\nVersions: %s.\n\n%s\n",
		harness.Provenance(command, began), processorModel(), 100*busy, softwareVersions(), results.Markdown())
	raw, err := json.Marshal(results)
	return errors.Join(err,
		os.WriteFile(filepath.Join(opt.out, name+".json"), raw, 0o644),
		os.WriteFile(filepath.Join(opt.out, name+".svg"), []byte(results.SVG()), 0o644),
		harness.WriteReport(opt.out, name, text))
}

func processorModel() string {
	raw, _ := os.ReadFile("/proc/cpuinfo")
	if m := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(raw); m != nil {
		return string(m[1])
	}
	return "unknown model"
}

// softwareVersions lists the versions of the kernel and of the peers that are installed.
func softwareVersions() string {
	var list []string
	number := regexp.MustCompile(`\d+(\.\d+)+`)
	for _, p := range []struct{ name, program, flag string }{
		{"Linux", "uname", "-r"}, {"keepalived", "keepalived", "--version"}, {"Pacemaker", "pacemakerd", "--version"}, {"Corosync", "corosync", "-v"},
	} {
		out, _ := exec.Command(p.program, p.flag).CombinedOutput()
		if v := number.Find(out); v != nil {
			list = append(list, p.name+" "+string(v))
		}
	}
	return strings.Join(list, ", ")
}
