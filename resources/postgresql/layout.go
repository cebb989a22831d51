package postgresql

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
)

const ctlCluster = "/usr/bin/pg_ctlcluster"

// layout describes where a node keeps the programs and files of a PostgreSQL cluster.
type layout struct {
	// debian is set if Debian's postgresql-common creates and starts the cluster.
	debian bool
	binDir string
	// configDir contains postgresql.conf. It may be the data directory.
	configDir string
	// defaultDataDir is the data directory, unless postgresql.conf sets data_directory.
	defaultDataDir string
	// picketDir contains picket's own files. It is never inside the data directory, so that they are neither copied
	// into backups nor replaced by a resynchronization.
	picketDir string
	// unit is the systemd unit with which the distribution would run the cluster.
	unit string
}

// detectLayout returns the layout for the given options. An existing cluster decides; without one, the installed
// packages do. root is the root of the file system.
func detectLayout(o options, root string) layout {
	has := func(path string) bool { return exists(filepath.Join(root, path)) }
	debianBin, pgdgBin := fmt.Sprintf("/usr/lib/postgresql/%d/bin", o.Version), fmt.Sprintf("/usr/pgsql-%d/bin", o.Version)
	debianConfig := fmt.Sprintf("/etc/postgresql/%d/%s", o.Version, o.Name)

	l := layout{binDir: o.BinDir, configDir: o.ConfigDir, defaultDataDir: o.DataDir}
	for _, dir := range []string{debianBin, pgdgBin, o.suseBinDir(), "/usr/bin"} {
		if l.binDir == "" && has(dir+"/postgres") {
			l.binDir = dir
		}
	}
	l.binDir = cmp.Or(l.binDir, debianBin)
	redHatData, unit := findRPMCluster(o, l.binDir, root)
	l.unit = unit
	isDebianData := o.DataDir == "" ||
		filepath.Clean(readConfigFiles(filepath.Join(root, debianConfig, "postgresql.conf")).values()["data_directory"]) == o.DataDir
	switch {
	case l.configDir != "":
	case isDebianData && has(debianConfig+"/postgresql.conf"):
		l.configDir = debianConfig
	case o.DataDir != "":
		l.configDir = o.DataDir
	case l.binDir != debianBin || has(redHatData) || has(redHatData+".picket"):
		l.configDir, l.defaultDataDir = redHatData, redHatData
	default:
		l.configDir = debianConfig
	}
	if l.configDir == debianConfig {
		l.debian, l.unit = isDebianData && l.binDir == debianBin, o.debianUnit()
	}
	if l.picketDir = l.configDir; l.defaultDataDir != "" && isInside(l.configDir, l.defaultDataDir) {
		l.picketDir = l.defaultDataDir + ".picket"
	}
	return l
}

func (o options) suseBinDir() string { return fmt.Sprintf("/usr/lib/postgresql%d/bin", o.Version) }

// findRPMCluster returns the data directory and the unit in the layouts of RPM packages. PGDG has a directory for each version,
// whereas Red Hat and SUSE have one for all. The programs decide only if the data does not.
func findRPMCluster(o options, binDir, root string) (dataDir, unit string) {
	has := func(path string) bool { return exists(filepath.Join(root, path)) }
	const hasData, isManaged = 1, 2
	find := func(base string) (dir string, evidence int) {
		dir = base + o.Name
		if o.Name == "main" && !has(dir) && !has(dir+".picket") { // Each distribution has its name for the default cluster.
			dir = base + "data"
		}
		version, _ := readFileIn(filepath.Join(root, dir), "PG_VERSION") // load reports an unreadable directory.
		if strings.TrimSpace(version) == strconv.Itoa(o.Version) {
			evidence = hasData
		} else if version != "" {
			return dir, 0
		}
		if has(dir + ".picket") { // The directory may be empty during a resynchronization.
			evidence |= isManaged
		}
		return dir, evidence
	}
	versioned, forVersioned := find(fmt.Sprintf("/var/lib/pgsql/%d/", o.Version))
	shared, forShared := find("/var/lib/pgsql/")
	isShared := binDir == "/usr/bin" || binDir == o.suseBinDir()
	// Leftovers of an earlier installation must not outweigh anything in the directory that belongs to the programs.
	if forShared != forVersioned && (min(forShared, forVersioned) == 0 || max(forShared, forVersioned) == hasData|isManaged) {
		isShared = forShared > forVersioned
	}
	if isShared {
		return shared, "postgresql.service"
	}
	return versioned, o.pgdgUnit()
}

// isInside reports whether path is dir or is below it.
func isInside(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

func (l layout) programPath(name string) string { return filepath.Join(l.binDir, name) }

// stderrLog returns the file that receives the server's standard error.
func (p instanceConfig) stderrLog() string {
	if p.debian {
		return fmt.Sprintf("/var/log/postgresql/postgresql-%d-%s.log", p.Version, p.Name)
	}
	return filepath.Join(p.picketDir, "server.log")
}

// serverCommand returns the command line that becomes the postmaster, with the given settings as options. Their values
// must not need quoting, because pg_ctlcluster passes them through a shell.
func (s *diskState) serverCommand(overrides settings) []string {
	var flags []string
	for _, name := range overrides.names() {
		flags = append(flags, "-c", name+"="+overrides[name])
	}
	if s.debian {
		// Only in the foreground does pg_ctlcluster omit -D, where the server looks for the files that its configuration does not name.
		flags = append(flags, "-D", "'"+strings.ReplaceAll(s.dataDir, "'", `'\''`)+"'")
		return []string{ctlCluster, "--foreground", "--stdlog", "-o", strings.Join(flags, " "), strconv.Itoa(s.Version), s.Name, "start"}
	}
	return append(asPostgres("/bin/sh", "-c", `umask 077; exec "$@" </dev/null >>"$0" 2>&1`, s.stderrLog(), s.programPath("postgres"),
		"-D", s.configDir, "-c", "config_file="+s.configDir+"/postgresql.conf", "-c", "data_directory="+s.dataDir), flags...)
}

// stopAdvice returns the command with which an operator stops a server that picket does not manage.
func (s *diskState) stopAdvice() string {
	if s.debian {
		return fmt.Sprintf("pg_ctlcluster %d %s stop", s.Version, s.Name)
	}
	return fmt.Sprintf("runuser -u postgres -- %s -D %s stop", s.programPath("pg_ctl"), s.dataDir)
}

// lacksCluster reports whether the node has no PostgreSQL cluster of this name, not even an empty one.
func (s *diskState) lacksCluster() bool {
	return s.dataDir == "" || !s.debian && s.control.system == "" && s.hasNoUserData()
}
