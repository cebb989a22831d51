package postgresql

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

const (
	autoConfFile = "postgresql.auto.conf"
	// replacedFile, in picketDir, receives every line that picket takes out of a configuration file.
	replacedFile = "picket-replaced.log"
	// originalSuffix marks the copy, in picketDir, of a file as it was before picket first changed it.
	originalSuffix = ".before-picket"

	confFileHeader = "# Written by picket, which undoes every change.\n"
	checksumPrefix = "# Checksum: "
	manualStart    = "# picket starts this cluster.\nmanual\n"
)

// roleConfig holds the configuration that differs between a primary and a standby.
type roleConfig struct {
	syncStandbys []ids.Node
	// slotStandbys lists the nodes that the consumers of failover slots wait for.
	slotStandbys []ids.Node
	// upstream is the value of primary_conninfo.
	upstream     string
	primaryRules map[string][]string // by file name; nil keeps the rules copied earlier
	// recovery replaces the usual recovery settings while a rebuilt standby catches up from the archive.
	recovery settings
	// refusesClients puts refusalRules before the user's access rules.
	refusesClients bool
}

// managedSettings returns the content of confFile: the parameters from the cluster configuration, and those that
// replication requires.
func (d *dbServer) managedSettings(v resources.View, r roleConfig) settings {
	set := settings{}
	maps.Copy(set, d.applied.Parameters)
	maps.Copy(set, requiredSettings(d.localSettings, d.rec.Settings, d.MaxLoss, d.walVolume().retentionLimit()))
	maps.Copy(set, d.tlsSettings())
	if list := d.planListening(v).value; list != d.localSettings[listenParameter] {
		set[listenParameter] = list
	}
	if d.MaxLoss == 0 && hidesWarnings(d.localSettings["log_min_messages"]) {
		set["log_min_messages"] = "warning"
	}
	if self := v.Node(v.Self); isAsync(self) && r.recovery == nil {
		// Feedback would keep the primary from removing dead rows while the replica is delayed or unreachable.
		set["recovery_min_apply_delay"], set["hot_standby_feedback"] = fmt.Sprintf("%dms", self.Delay.Milliseconds()), "off"
	}
	maps.Copy(set, r.recovery)
	if exists(d.linkedWALDir()) {
		set["wal_recycle"] = "off"
	}
	set["primary_conninfo"], set["primary_slot_name"] = r.upstream, slotName(v.Self)
	if set["synchronous_standby_names"] = ""; d.MaxLoss == 0 {
		set["synchronous_standby_names"] = formatStandbyNames(r.syncStandbys)
	}
	d.addLogicalSettings(set, v, r)
	return set
}

// configure writes the configuration files for a role, and makes a running server reload them.
func (d *dbServer) configure(v resources.View, r roleConfig) error {
	w := configWriter{dbServer: d}
	w.writeCertificate()
	declared := d.applied.HBA
	if r.refusesClients {
		declared = slices.Concat(refusalRules, declared)
	}
	w.writeAccessRules(v, r.primaryRules, declared)
	set := d.managedSettings(v, r)
	d.listener.allowAbsentAddresses()
	w.writeManagedSettings(set)
	w.displaceAlterSystem(set)
	w.includeManagedSettings(set)
	if exists(filepath.Join(d.configDir, "start.conf")) || d.debian {
		w.edit(d.configDir, "start.conf", 0o644, "disabled the automatic start", func(old string) string {
			if slices.Equal(parseRules(old), []string{"manual"}) {
				return old
			}
			return manualStart
		})
	}
	if w.changed || !d.reloaded {
		if pid := postmasterPID(d.processes()); pid != 0 {
			_ = unix.Kill(pid, unix.SIGHUP) // A server that has just exited reads the files when it next starts.
		}
		d.reloaded = true
	}
	if w.err != nil {
		return fmt.Errorf("cannot write the PostgreSQL configuration: %w", w.err)
	}
	d.reportOverrides(set)
	return nil
}

// configWriter changes configuration files. It keeps whatever it replaces, and reports that in events. After an error, it
// continues with the other files.
type configWriter struct {
	*dbServer
	changed bool
	err     error
}

func (w *configWriter) ok(err error) bool {
	w.err = cmp.Or(w.err, err)
	return err == nil
}

func (w *configWriter) write(dir, name, text string, mode os.FileMode) bool {
	did, err := writeFileIn(dir, name, text, mode)
	w.changed = w.changed || did
	return w.ok(err)
}

// edit changes one of the user's files. Before the first change, it saves a copy and reports what it does. It also
// reports a file that has lost that change since.
func (w *configWriter) edit(dir, name string, mode os.FileMode, what string, change func(string) string) {
	old, err := readFileIn(dir, name)
	text := change(old)
	if !w.ok(err) || text == old {
		return
	}
	if original := filepath.Base(name) + originalSuffix; !exists(filepath.Join(w.picketDir, original)) {
		if !w.write(w.picketDir, original, old, 0o600) {
			return
		}
		w.tell(reason.DatabaseFileChanged, "what", what, "file", filepath.Join(dir, name), "copy", filepath.Join(w.picketDir, original))
		w.write(dir, name, text, mode)
		return
	}
	if w.write(dir, name, text, mode) && !hasOwnLines(old) {
		w.tell(reason.DatabaseFileOverwritten, "what", what, "file", filepath.Join(dir, name))
	}
}

// replace writes a file from which the lines in removed are missing. The event names only their parameters, because a
// value may contain a password.
func (w *configWriter) replace(dir, name, text string, mode os.FileMode, removed string) {
	path := filepath.Join(dir, name)
	if removed != "" {
		entry := fmt.Sprintf("# Removed from %s at %s:\n%s", path, time.Now().UTC().Format(time.RFC3339), removed)
		if !w.ok(appendFileIn(w.picketDir, replacedFile, entry)) {
			return
		}
	}
	if w.write(dir, name, text, mode) && removed != "" {
		w.tell(reason.DatabaseSettingRemoved, "settings", strings.Join(settings{}.addFromText(removed).names(), ", "),
			"file", path, "copy", filepath.Join(w.picketDir, replacedFile))
	}
}

// splitLines divides a configuration file into the lines whose setting satisfies remove, and all others.
func splitLines(text string, remove func(name, value string) bool) (kept, removed string) {
	for line := range strings.Lines(text) {
		if name, value := parseSettingLine(line); name != "" && remove(name, value) {
			removed += strings.TrimSuffix(line, "\n") + "\n"
		} else {
			kept += line
		}
	}
	return kept, removed
}

// formatConfFile returns the text of confFile. The checksum distinguishes picket's own earlier content from a user's edit.
func formatConfFile(set settings) string {
	body := set.format()
	return fmt.Sprintf("%s%s%08x\n%s", confFileHeader, checksumPrefix, crc32.ChecksumIEEE([]byte(body)), body)
}

func (w *configWriter) writeManagedSettings(set settings) {
	// The raised limits are on the command line too. Here they serve a server that someone else starts.
	set = maps.Clone(set)
	maps.Copy(set, w.limitOptions(w.standbyLimits()))
	old, err := readFileIn(w.picketDir, confFile)
	text, removed := formatConfFile(set), ""
	if !w.ok(err) || old == text || !w.ok(w.makePicketDir()) {
		return
	}
	if strings.Contains(old, checksumPrefix) && old != formatConfFile(settings{}.addFromText(old)) {
		_, removed = splitLines(old, func(name, value string) bool { own, ok := set[name]; return !ok || own != value })
	}
	w.replace(w.picketDir, confFile, text, 0o640, removed)
	w.readSettings()
}

// includeManagedSettings makes the server read confFile after every line that contradicts it. In Debian's layout, that
// normally needs no change, because postgresql.conf ends by including conf.d.
func (w *configWriter) includeManagedSettings(set settings) {
	position, included := w.files.positions[filepath.Join(w.picketDir, confFile)]
	if included && !slices.ContainsFunc(w.files.assignments[position:], func(a assignment) bool {
		return filepath.Base(a.file) != autoConfFile && set.contradicts(a.name, a.value)
	}) {
		return
	}
	w.edit(w.configDir, "postgresql.conf", 0o644, "added a line that includes its own settings", func(old string) string {
		// A backup that is restored on another machine must start without the file.
		return withoutMarkedLines(old, ownRuleMarker) + "include_if_exists = '" + filepath.Join(w.picketDir, confFile) + "'" + ownRuleMarker + "\n"
	})
	w.readSettings()
}

// displaceAlterSystem removes the lines that contradict set from postgresql.auto.conf, which the server always reads last.
// A comment would not preserve them, because ALTER SYSTEM drops comments.
func (w *configWriter) displaceAlterSystem(set settings) {
	old, err := readFileIn(w.dataDir, autoConfFile)
	kept, removed := splitLines(old, set.contradicts)
	if !w.ok(err) || removed == "" {
		return
	}
	// picket derives its addresses from the user's, and needs the user's certificate as soon as ssl is on.
	_, moved := splitLines(removed, func(name, value string) bool {
		_, isDeclared := w.applied.Parameters[name]
		return !isDeclared && (name == listenParameter || strings.HasPrefix(name, "ssl_"))
	})
	if moved != "" {
		w.edit(w.configDir, "postgresql.conf", 0o644, "added settings from ALTER SYSTEM", func(old string) string {
			return strings.TrimSuffix(old, "\n") + "\n# Moved here from " + autoConfFile + ":\n" + moved
		})
	}
	if moved == "" || w.err == nil {
		w.replace(w.dataDir, autoConfFile, kept, 0o600, removed)
	}
	w.readSettings()
}

// writeAccessRules updates picket's lines in pg_hba.conf and pg_ident.conf. declared holds the pg_hba rules from the
// cluster configuration.
func (w *configWriter) writeAccessRules(v resources.View, primary map[string][]string, declared []string) {
	for standardName, own := range w.ownAccessRules(v) {
		dir, name := w.accessRulesFile(standardName)
		w.edit(dir, name, 0o640, "added access rules", func(old string) string {
			if standardName != hbaFile {
				return mergeRules(old, own, nil, primary[standardName])
			}
			text := mergeRules(cmp.Or(old, "local all postgres peer\n"), own, declared, primary[standardName])
			if w.needsOwnCertificate() {
				text = withoutTrustInTLS(text)
			}
			return withShields(text, w.planListening(v).shields)
		})
	}
}
