package main

import (
	"slices"
	"strings"
)

// releaseTiers are the tiers of packaging/dev/test.sh.
var releaseTiers = []string{"checks", "unit", "integration", "cluster", "race", "big-endian", "slow", "vm"}

// upgradeTests returns the labels of the slow tests that show the compatibility with the given released commits.
func upgradeTests(releases []string) []string {
	labels := []string{"packaging/internal/apicheck TestReleasedAPI", "integration/packages TestUnitsAfterUpgrade", "integration/packages TestAnsibleUpgrade"}
	for _, commit := range releases {
		for _, name := range []string{"TestUpgrade", "TestUpgradeOfSnapshots", "TestOldCommands", "TestOldScripts"} {
			labels = append(labels, "integration/e2e "+name+"/"+commit)
		}
		labels = append(labels, "integration/year TestYear/from_"+commit)
	}
	return labels
}

// missingForRelease lists the results that a release requires and the tiers lack. The absence of failures is not
// enough, because tests skip in a shallow clone, without root, and on a host that is too slow for virtual machines.
func missingForRelease(tiers []*tier, releases []string) (missing []string) {
	for _, name := range releaseTiers {
		if !slices.ContainsFunc(tiers, func(t *tier) bool { return t.name == name }) {
			missing = append(missing, "tier "+name+" did not run")
		}
	}
	required, passed := upgradeTests(releases), map[string]bool{}
	for _, t := range tiers {
		for _, x := range t.tests {
			mentions := func(s string) bool { return strings.Contains(x.label(), s) }
			isUpgrade := t.name == "slow" && (slices.ContainsFunc(releases, mentions) || slices.ContainsFunc(required, mentions))
			isVM := t.name == "vm" && x.name != "TestFigures" // Only make vm-figures runs that test.
			switch {
			case x.action == "skip" && (isUpgrade || isVM):
				missing = append(missing, x.label()+" was skipped")
			case x.action == "pass" && isUpgrade:
				passed[x.label()] = true
			}
		}
	}
	for _, label := range required {
		if !passed[label] {
			missing = append(missing, label+" did not pass")
		}
	}
	slices.Sort(missing)
	return missing
}
