package main

import (
	"slices"
	"strings"
)

// releaseTiers are the tiers of make test-all and make vm.
var releaseTiers = []string{"checks", "big-endian", "race", "slow", "simulation", "labs", "vm"}

// upgradeTests are the labels of the tests that show the compatibility with the last release.
var upgradeTests = []string{
	"packaging/internal/apicheck TestReleasedAPI", "integration/packages TestUnitsAfterUpgrade", "integration/packages TestAnsibleUpgrade",
	"integration/e2e TestUpgrade", "integration/e2e TestUpgradeOfSnapshots", "integration/e2e TestOldCommands", "integration/e2e TestOldScripts",
	"integration/e2e TestPostgreSQLFromRelease", "integration/year TestYear/upgrade",
}

// missingForRelease lists the results that a release requires and the tiers lack. The absence of failures is not
// enough, because tests skip in a shallow clone, without root, and on a host that is too slow for virtual machines.
func missingForRelease(tiers []*tier) (missing []string) {
	for _, name := range releaseTiers {
		if !slices.ContainsFunc(tiers, func(t *tier) bool { return t.name == name }) {
			missing = append(missing, "tier "+name+" did not run")
		}
	}
	passed := map[string]bool{}
	for _, t := range tiers {
		for _, x := range t.tests {
			isUpgrade := slices.ContainsFunc(upgradeTests, func(label string) bool { return strings.HasPrefix(x.label()+"/", label+"/") })
			if x.action == "skip" && (isUpgrade || t.name == "vm") {
				missing = append(missing, x.label()+" was skipped")
			}
			passed[x.label()] = x.action == "pass"
		}
	}
	for _, label := range upgradeTests {
		if !passed[label] {
			missing = append(missing, label+" did not pass")
		}
	}
	slices.Sort(missing)
	return missing
}
