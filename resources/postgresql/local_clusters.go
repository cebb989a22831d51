package postgresql

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// LocalCluster is a PostgreSQL cluster that exists on this machine.
type LocalCluster struct {
	// Name is the value of the key postgresql that refers to the cluster, such as 17/main.
	Name string
	// OnlyLocalClients is set if its access rules are known to admit nobody from another machine.
	OnlyLocalClients bool
}

// localRule matches a line of pg_hba.conf that admits no client from another machine.
var localRule = regexp.MustCompile(`^\s*(#.*|local\s.*|host\w*\s+\S+\s+\S+\s+(127\.0\.0\.1/32|::1/128)\s.*)?$`)

// FindLocalClusters returns the clusters in the directories that the distributions use. root is the root of the file system.
func FindLocalClusters(root fs.FS) (out []LocalCluster) {
	for _, pattern := range []string{"etc/postgresql/*/*", "var/lib/pgsql/*/*", "var/lib/pgsql/*"} {
		files, _ := fs.Glob(root, pattern+"/postgresql.conf") // The pattern is valid.
		for _, file := range files {
			dir := path.Dir(file)
			version, name := path.Base(path.Dir(dir)), path.Base(dir)
			if strings.HasPrefix(dir, "var/") {
				b, _ := fs.ReadFile(root, dir+"/PG_VERSION") // Without it, the name is invalid.
				if version = strings.TrimSpace(string(b)); name == "data" {
					name = "main"
				}
			}
			rules, err := fs.ReadFile(root, dir+"/pg_hba.conf")
			isRemote := func(line string) bool { return !localRule.MatchString(line) }
			if c := version + "/" + name; clusterName.MatchString(c) {
				out = append(out, LocalCluster{c, err == nil && !slices.ContainsFunc(strings.Split(string(rules), "\n"), isRemote)})
			}
		}
	}
	return out
}
