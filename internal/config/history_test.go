package config

import (
	"fmt"
	"strings"
	"testing"
)

// TestFindMissedAdditions checks that a file based on an outdated copy is distinguished from a file from which
// something was removed deliberately.
func TestFindMissedAdditions(t *testing.T) {
	file := func(groups ...string) string {
		s := "cluster: prod\nnodes: {node1: {fence: []}, node2: {fence: []}}\ngroups:\n"
		for i, g := range groups {
			name, more, _ := strings.Cut(g, " ")
			s += fmt.Sprintf("  %s: {nodes: [node1, node2], resources: [{ip: 192.0.2.%d/24, interface: eth0}%s]}\n", name, i+1, more)
		}
		return s
	}
	const second = ", {ip: 192.0.2.99/24, interface: eth0}"
	web, both := file("web"), file("web", "shop")
	for name, c := range map[string]struct {
		versions []string
		file     string
		want     string
	}{
		"the copy from before":            {[]string{web, both}, web, "[group shop of 2]"},
		"the same, with a change":         {[]string{web, both}, file("web", "mail"), "[group shop of 2]"},
		"one taken out of the newest":     {[]string{web, both, file("web", "shop", "db")}, file("web", "shop"), "[group db of 3]"},
		"that, beside what came with it":  {[]string{web, file("web", "shop", "db")}, file("web", "shop"), "[]"},
		"what was there from the begin":   {[]string{both, file("web", "shop", "db")}, file("web", "", "db"), "[]"},
		"a resource":                      {[]string{web, file("web " + second)}, web, "[resource ip:192.0.2.99 of group web of 2]"},
		"two versions back":               {[]string{web, both, file("web", "shop", "db")}, web, "[group db of 3 group shop of 2]"},
		"nothing is missing":              {[]string{web, both}, file("web", "shop", "db"), "[]"},
		"the first file":                  {nil, web, "[]"},
		"a version whose text is dropped": {[]string{"", both}, web, "[]"},
	} {
		var list []Version
		for i, s := range c.versions {
			list = append(list, Version{Revision: uint64(i + 1), Source: s})
		}
		in := strings.ReplaceAll(c.file, "  : {nodes", "  x: {nodes")
		f, err := ParseCluster("c.yaml", []byte(in))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []string
		for _, l := range FindMissedAdditions(list, f) {
			got = append(got, fmt.Sprintf("%s of %d", l.Thing, l.Added.Revision))
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}
