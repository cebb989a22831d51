package config

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/resources/kinds"
)

// kindHeadings names the section of each kind that has more than the key which selects it.
var kindHeadings = map[string]string{
	"ip": "Virtual IP", "filesystem": "File system", "script": "Script", "ocf": "OCF agent", "postgresql": "PostgreSQL",
	"pgbouncer": "PgBouncer", "follow": "Follow",
	"http": "HTTP", "tcp": "TCP", "postgresql_login": "PostgreSQL login", "command": "Command",
	"redfish": "Redfish", "proxmox": "Proxmox VE", "libvirt": "libvirt", "agent": "Fence agents",
}

// referenceTables returns the tables of keys by page and heading.
func referenceTables(t *testing.T) map[string]map[string]string {
	isIdentity := func(s clusterfile.Spec) bool { return s.Name == "identity" }
	identity := devices.All[0].Keys[slices.IndexFunc(devices.All[0].Keys, isIdentity)]
	pages := map[string]map[string]string{
		"reference/cluster-configuration.md": {
			"Top-level keys": topKeys.Specs().Table(), "Nodes": nodeKeys.Specs().Table(), "Resource groups": groupSettingKeys.Specs().Table(),
			"Read groups": replicaOfKeys.Specs().Table(), "Client check": clientCheckKeys.Specs().Table(),
			"Constraints": constraintKeys.Specs().Table(), "Connectivity": connectivityKeys.Specs().Table(), "Timing and heartbeat": timingTable(),
		},
		"reference/resources.md": {"Common keys": commonResourceKeys.Specs().Table()},
		"reference/checks.md":    {"Common keys": checkSyntaxOfEntries.common.Table()},
		"reference/fence-devices.md": {
			"Common keys": append(clusterfile.Specs{identity}, commonFenceKeys.Specs()...).Table(), "Watchdog": watchdogKeys.Specs().Table(),
		},
		"reference/alerts.md": {
			"Alert keys": slices.Concat(alertKindKeys.Specs(), commonAlertKeys.Specs(), keepaliveKeys.Specs()).Table(),
			"Email":      mailKeys.Specs().Table(), "Webhooks": webhookKeys.Specs().Table(), "Alert programs": programKeys.Specs().Table(),
		},
		"reference/node-configuration.md": {"Node keys": nodeFileKeys.Specs().Table()},
		"how-to/bootstrap.md":             {"The bootstrap configuration": bootstrapFileKeys.Specs().Table()},
	}
	addKind := func(page string, keys clusterfile.Specs) {
		keys = slices.DeleteFunc(slices.Clone(keys), isIdentity)
		if heading := kindHeadings[keys[0].Name]; heading != "" {
			pages[page][heading] = keys.Table()
		} else if len(keys) > 1 {
			t.Errorf("the kind %s needs a section with a table in docs/%s, and an entry in kindHeadings", keys[0].Name, page)
		}
	}
	for _, k := range kinds.All {
		addKind("reference/resources.md", k.Keys)
	}
	for _, k := range kinds.Checks {
		addKind("reference/checks.md", k.Keys)
	}
	for _, k := range devices.All {
		addKind("reference/fence-devices.md", k.Keys)
	}
	return pages
}

func timingTable() string {
	table := "| Key | Description | `" + strings.Join(state.Profiles, "` | `") + "` |\n|---|---|" + strings.Repeat("---|", len(state.Profiles)) + "\n"
	addRows := func(section string, keys durationKeys) {
		for _, k := range keys {
			table += fmt.Sprintf("| `%s: %s` | %s | %s |\n", section, k.name, k.doc, strings.Join(k.defaults(), " | "))
		}
	}
	addRows("heartbeat", heartbeatKeys)
	addRows("timing", timingKeys)
	return table
}

// TestReferenceTables checks that the first table of keys under each heading is the one that the keys define. With
// -update, it rewrites the tables.
func TestReferenceTables(t *testing.T) {
	for page, tables := range referenceTables(t) {
		text := readPage(t, page)
		for heading, table := range tables {
			at := regexp.MustCompile(`(?m)^#+ ` + heading + `\n(?:[^#\n].*\n|\n)*?(\| Key .*\n(?:\|.*\n)*)`).FindStringSubmatchIndex(text)
			if at == nil {
				t.Fatalf("docs/%s has no table of keys under the heading %q", page, heading)
			}
			text = text[:at[2]] + table + text[at[3]:]
		}
		if *update {
			if err := os.WriteFile("../../docs/"+page, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if text != readPage(t, page) {
			t.Errorf("docs/%s is out of date; change the table of keys in the source, and run: go test ./internal/config -update", page)
		}
	}
}
