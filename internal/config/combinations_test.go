package config

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A combination describes the group "g" of a test configuration. A row and a column of a table each supply a part of it.
type combination struct {
	label string
	// resource holds the keys of the resource under test, and before lists the entries that precede it.
	resource, before string
	// group holds keys of the group, reader those of a second group, and node those of every node.
	group, reader, node string
}

const (
	sampleDisk       = "disk: /dev/disk/by-id/wwn-0x5000c500a0b1c2d5"
	sampleFilesystem = "filesystem: /srv/data, device: /dev/disk/by-id/wwn-0x5000c500a0b1c2d5-part1, type: ext4"
	sampleVolume     = "{" + sampleDisk + "}, {lvm: shared}, {filesystem: /srv/data, device: /dev/shared/data, type: ext4}"
)

var sampleResources = []combination{
	{label: "`ip`", resource: "ip: 192.168.60.201/24, interface: eth0"},
	{label: "`filesystem` on a disk", resource: sampleFilesystem},
	{label: "`filesystem` on NFS", resource: "filesystem: /srv/data, device: 'nas:/data', type: nfs"},
	{label: "`filesystem` with `reserve: true`", resource: sampleFilesystem + ", reserve: true"},
	{label: "`filesystem` after `disk`", resource: sampleFilesystem, before: "{" + sampleDisk + "}"},
	{label: "`filesystem` after `drbd`", resource: "filesystem: /srv/data, device: /dev/drbd0, type: ext4", before: "{drbd: r0}"},
	{label: "`disk`", resource: sampleDisk},
	{label: "`lvm`", resource: "lvm: shared"},
	{label: "`lvm` after `disk`", resource: "lvm: shared", before: "{" + sampleDisk + "}"},
	{label: "`systemd`, stateless", resource: "systemd: haproxy"},
	{label: "`systemd: mariadb` with `data: external`", resource: "systemd: mariadb, data: external"},
	{label: "`systemd: mariadb` after `disk`, `lvm` and `filesystem`", resource: "systemd: mariadb", before: sampleVolume},
	{label: "`script`, unknown", resource: "script: /etc/init.d/app"},
	{label: "`script` with `may_run_twice: true`", resource: "script: /etc/init.d/app, may_run_twice: true"},
	{label: "`ocf`, stateless", resource: "ocf: 'heartbeat:nginx'"},
	{label: "`ocf` with `promote: true`", resource: "ocf: 'heartbeat:redis', promote: true"},
	{label: "`postgresql`", resource: "postgresql: 17/main"},
	{label: "`postgresql` with `max_loss` above 0", resource: "postgresql: 17/main, max_loss: 16MB"},
	{label: "`pgbouncer`", resource: "pgbouncer: 192.168.60.50, databases: [app], password_file: /etc/picket/pool.secret, ca: /etc/picket/pool.pem"},
	{label: "`drbd`", resource: "drbd: r0"},
	{label: "`follow`", resource: "follow: 'http://127.0.0.1:8008/primary'"},
}

func groupSetting(s string) combination    { return combination{label: "`" + s + "`", group: s} }
func resourceSetting(s string) combination { return combination{label: "`" + s + "`", resource: s} }

func joinEntries(entries ...string) string {
	return strings.Join(slices.DeleteFunc(entries, func(s string) bool { return s == "" }), ", ")
}

func (c combination) with(o combination) combination {
	return combination{
		label: c.label, resource: joinEntries(c.resource, o.resource), before: joinEntries(c.before, o.before),
		group: joinEntries(c.group, o.group), reader: joinEntries(c.reader, o.reader), node: joinEntries(c.node, o.node),
	}
}

// validate parses the configuration. The virtual IP comes first, which every resource type permits.
func (c combination) validate() error {
	resources := joinEntries("{ip: 192.168.60.200/24, interface: eth0}", c.before, "{"+c.resource+"}")
	if !strings.Contains(resources, "min_standbys") { // Two replicas require the key.
		resources = strings.Replace(resources, "postgresql: 17/main", "postgresql: 17/main, min_standbys: 0", 1)
	}
	text := "cluster: prod\nnodes:\n"
	for n := 1; n <= 3; n++ {
		text += fmt.Sprintf("  node%d: {%s}\n", n, c.node)
	}
	text += "groups:\n  g: {" + joinEntries("nodes: [node1, node2]", c.group, "resources: ["+resources+"]") + "}\n"
	if c.reader != "" {
		text += "  reader: {nodes: [node1, node2], " + c.reader + ", resources: [{ip: 192.168.60.202/24, interface: eth0}]}\n"
	}
	_, err := ParseCluster("cluster.yaml", []byte(text))
	return err
}

// isAccepted reports whether c is valid with one of the resources. With -v, it logs each refusal for review.
func (c combination) isAccepted(t *testing.T, resources []combination) bool {
	return slices.ContainsFunc(resources, func(r combination) bool {
		err := r.with(c).validate()
		if err != nil && len(resources) == 1 {
			first, _, _ := strings.Cut(err.Error(), "\n")
			t.Logf("%s and %s: %s", r.label, c.label, first)
		}
		return err == nil
	})
}

// combinationTable returns a Markdown table. It requires a "Yes" in every column, because a mistake in a
// sample would otherwise be published as a restriction.
func combinationTable(t *testing.T, corner string, rows, columns []combination, accepts func(row, column combination) bool) string {
	text, unused := "| "+corner, map[string]bool{}
	for _, c := range columns {
		text += " | " + c.label
		unused[c.label] = true
	}
	text += " |\n" + strings.Repeat("|---", len(columns)+1) + "|\n"
	for _, r := range rows {
		text += "| " + r.label
		for _, c := range columns {
			if !accepts(r, c) {
				text += " | No"
				continue
			}
			text += " | Yes"
			delete(unused, c.label)
		}
		text += " |\n"
	}
	for label := range unused {
		t.Errorf("%s is valid in no combination; correct its sample", label)
	}
	return text
}

const combinationsPage = `# Valid combinations

<!-- Generated by "go test ./internal/config -run TestCombinations -update". Do not edit. -->

Each cell is the result of validating a configuration. "Yes" means that picket accepts the file, possibly with a warning. When you
apply it, picket also checks the nodes and their disks. [Choose a setup](../choose-a-setup.md) explains what each proof guarantees.

## Resource types and proofs

The group has a virtual IP and the [resource](resources.md). In the last column, it also has a synchronous PostgreSQL database, which
that proof requires unless the group uses DRBD.

%s
MariaDB stands for any unit, script or agent that picket recognizes by its name as storing data. [Stateless and stateful
services](resources.md#stateless-and-stateful-services) lists the names that it knows.

## Resource types and settings

The group has a virtual IP and the resource, and relies on fencing. The first two settings are
[keys of the resource](resources.md#common-keys), and the others are [keys of a group](cluster-configuration.md#resource-groups).

%s
## Settings and proofs

"Yes" means that the pair is valid with at least one of the resources above.

%s`

// TestCombinations checks docs/reference/combinations.md against the parser, which includes the validation of the state
// machine. With -update, it first rewrites the page.
func TestCombinations(t *testing.T) {
	for _, kind := range resourceKindNames {
		if !slices.ContainsFunc(sampleResources, func(c combination) bool { return strings.HasPrefix(c.resource, kind+":") }) {
			t.Errorf("add a resource of type %s to sampleResources", kind)
		}
	}
	for _, c := range sampleResources {
		if err := c.validate(); err != nil {
			t.Errorf("the sample %s is invalid: %v", c.label, err)
		}
	}
	replication, keep := groupSetting("proof: "+proofReplication), groupSetting("on_quorum_loss: keep")
	proofs := []combination{{label: "Fencing (no `proof` key)"}, groupSetting("proof: " + proofExpiry), replication}
	settings := []combination{
		resourceSetting("clone: true"), resourceSetting("on_fail: ignore"), groupSetting("parallel: true"), keep,
		{label: "`async_nodes`", group: "async_nodes: [node3]"},
		{label: "Named in another group's `replica_of`", reader: "replica_of: g"},
	}
	byResource := func(resource, setting combination) bool {
		if setting == replication && !strings.HasPrefix(resource.resource, "postgresql:") {
			// Some types must precede the database, and others must follow it.
			const database = "postgresql: 17/main"
			after := combination{label: resource.label, before: joinEntries(resource.before, "{"+resource.resource+"}"), resource: database}
			return setting.isAccepted(t, []combination{after, resource.with(combination{before: "{" + database + "}"})})
		}
		return setting.isAccepted(t, []combination{resource})
	}
	watchdog := combination{label: "A watchdog", node: "fence: [{watchdog: {timeout: 10s}}]"}
	further := []combination{
		resourceSetting("min_standbys: 1"), watchdog,
		combination{label: "A watchdog and " + keep.label}.with(watchdog).with(keep),
	}
	got := fmt.Sprintf(combinationsPage,
		combinationTable(t, "Resource", sampleResources, proofs, byResource),
		combinationTable(t, "Resource", sampleResources, settings, byResource),
		combinationTable(t, "Setting", slices.Concat(settings[2:], further), proofs, func(setting, proof combination) bool {
			return setting.with(proof).isAccepted(t, sampleResources)
		}))

	const page = "reference/combinations.md"
	if *update {
		if err := os.WriteFile("../../docs/"+page, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if d := cmp.Diff(readPage(t, page), got); d != "" {
		t.Errorf("%s is out of date; run make golden (-page +parser):\n%s", page, d)
	}
}
