package postgresql

import (
	"io/fs"
	"path"
	"strings"
)

// FindLocalClusters returns the clusters in the directories that the distributions use, such as 17/main. root is the root of the file system.
func FindLocalClusters(root fs.FS) (out []string) {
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
			if c := version + "/" + name; clusterName.MatchString(c) {
				out = append(out, c)
			}
		}
	}
	return out
}
