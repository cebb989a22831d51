package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestServiceDeadline checks which services get a deadline, which of them must not escape it, and the log format that this takes.
func TestServiceDeadline(t *testing.T) {
	const (
		web  = "resources: [{ip: 192.168.60.200/24, interface: eth0}, {systemd: dns, clone: true}, {systemd: nginx}]"
		disk = "proof: expiry, resources: [{disk: /dev/sdb}, {filesystem: /srv, device: /dev/sdb, type: xfs}, "
		nfs  = "{systemd: nfsdcld}, {systemd: nfs-server, may_run_twice: true}"
		db   = "proof: replication, resources: [{postgresql: 17/main, min_standbys: 0"
	)
	for group, want := range map[string]string{
		"proof: expiry, " + web:                            "nginx.service; format 10",
		"proof: expiry, deadline_covers: services, " + web: "remove the key and its value, because",
		db + "}]": "17/main (required); format 10",
		db + "}, {systemd: app, may_run_twice: true}]": "17/main (required); app.service; format 10",
		db + ", may_run_twice: true}]":                 "17/main; format 11",
		disk + "{systemd: app}]":                       "app.service (required); format 10",
		disk + "{systemd: app, may_run_twice: true}]":  "app.service; format 11",
		disk + "{systemd: nfs-server}]":                "if all clients mount the virtual IP",
		disk + nfs + "]":                               "format 10",
		disk + nfs + ", {systemd: smbd}]":              "nfsdcld.service (required); nfs-server.service; smbd.service (required); format 11",
		"proof: replication, resources: [{drbd: r0}]":  "format 10",
	} {
		f, err := ParseCluster("c.yaml", []byte(specimenNodes+"groups:\n  web: {nodes: [node1, node2], "+group+"}\n"))
		if err != nil {
			if strings.Contains(want, "format") || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", group, err, want)
			}
			continue
		}
		got, list := "", f.Config.Group("web").Resources
		for _, r := range list {
			if _, name, _ := strings.Cut(string(r.ID), ":"); state.NeedsCoverage(list, &r) {
				got += name + " (required); "
			} else if r.HasServiceDeadline() {
				got += name + "; "
			}
		}
		format, _ := state.RequiredFormat(&f.Config)
		if got += fmt.Sprint("format ", format); got != want {
			t.Errorf("%s: got %q, want %q", group, got, want)
		}
	}
}

// TestStoredDeadlineCovers checks that the key keeps its meaning in a stored revision.
func TestStoredDeadlineCovers(t *testing.T) {
	for value, isCovered := range map[string]bool{coversServices: true, coversAddresses: false} {
		c, err := ParseStoredCluster("c.yaml", []byte(specimenNodes+"groups:\n  web: {nodes: [node1, node2], proof: expiry, deadline_covers: "+
			value+", resources: [{ip: 192.168.60.200/24, interface: eth0}, {systemd: nginx}]}\n"))
		if err != nil || c.Config.Groups[0].Resources[1].HasServiceDeadline() != isCovered || (len(c.Unsafe) == 0) != isCovered {
			t.Errorf("%s: got %+v, %v", value, c, err)
		}
	}
}
