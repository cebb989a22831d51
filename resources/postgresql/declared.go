package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// declaredSettings holds the keys of the cluster configuration that can change while the resource runs. The Raft log
// stores them in state.Other.Settings.
type declaredSettings struct {
	Parameters settings `json:"parameters,omitempty"`
	HBA        []string `json:"pg_hba,omitempty"`
	// MayDiffer lists the parameters and extensions that cause no warning if they differ between nodes.
	MayDiffer []string `json:"may_differ,omitempty"`
	// RestoreBackup is a shell command that restores a base backup into $PGDATA.
	RestoreBackup string `json:"restore_backup,omitempty"`
}

func decodeDeclared(c state.ResourceConfig) (d declaredSettings, err error) {
	if len(c.Other.Settings) == 0 {
		return d, nil
	}
	return decodeJSON[declaredSettings](c.Other.Settings)
}

// appliedSettings holds the declared settings that this node's PostgreSQL has last accepted. Each node checks them
// itself, because it may have been down when they were applied, or they were applied with --force.
type appliedSettings struct {
	Parameters settings `json:"parameters,omitempty"`
	HBA        []string `json:"pg_hba,omitempty"`
	// Reported holds a digest of each overridden setting for which an event has been emitted.
	Reported settings `json:"reported,omitempty"`
	// Working describes the latest successful start of the server.
	Working workingSettings `json:"working,omitzero"`
	// KeepsWildcard is true if version 0.4 or earlier has made the server listen on all addresses, and the user has not said since
	// which ones the clients need. It is nil until that has been determined.
	KeepsWildcard *bool `json:"keeps_wildcard,omitempty"`
	// Subnets is the latest result of findSubnets.
	Subnets []netip.Prefix `json:"subnets,omitempty"`
}

func (a appliedSettings) keepsWildcard() bool { return a.KeepsWildcard != nil && *a.KeepsWildcard }

func (p instanceConfig) appliedFile() string {
	return strings.TrimSuffix(p.recordFile(), ".json") + ".settings"
}

// updateApplied is like updateRecord for the appliedSettings. change must replace maps and slices instead of modifying them.
func (s *diskState) updateApplied(change func(*appliedSettings)) error {
	a := s.applied
	change(&a)
	b, err := json.Marshal(a)
	if err == nil {
		err = atomicfile.Write(s.appliedFile(), b, 0o600)
	}
	if err == nil {
		s.applied = a
		s.readSettings()
	}
	return err
}

// rejection is the reason why this node does not use some of the declared settings.
type rejection struct {
	settings string // the encoded declaredSettings
	at       time.Time
	err      error
}

// rejectionRetryDelay is how often rejected settings are retried, because the node may have been repaired.
const rejectionRetryDelay = 10 * time.Second

// applyDeclared makes the declared settings the applied ones if PostgreSQL accepts them. The next call of configure puts
// them into effect.
func (d *dbServer) applyDeclared(ctx context.Context, v resources.View, st serverStatus) {
	if v.Config.Other == nil || v.Passive {
		return
	}
	encoded := string(v.Config.Other.Settings)
	if r := d.rejected; r.err != nil && r.settings == encoded && time.Since(r.at) < rejectionRetryDelay {
		return
	}
	declared, err := decodeDeclared(v.Config)
	if err == nil {
		d.declared = declared
		parametersErr := d.applyParameters(ctx)
		hbaErr := d.applyHBA(ctx, v, st) // Rejected parameters must not hold back the access rules.
		err = cmp.Or(parametersErr, hbaErr)
	}
	if ctx.Err() == nil {
		d.rejected = rejection{encoded, time.Now(), err}
	}
}

func (d *dbServer) applyParameters(ctx context.Context) error {
	if maps.Equal(d.declared.Parameters, d.applied.Parameters) {
		return nil
	}
	problem, err := d.validateParameters(ctx, d.declared.Parameters)
	if err != nil || problem != "" {
		return cmp.Or(err, errors.New(problem))
	}
	return d.updateApplied(func(a *appliedSettings) { a.Parameters = d.declared.Parameters })
}

// applyHBA lets the running server parse the declared rules before it loads them. A server does not start with
// an invalid rule, so rules that it rejects are taken out again.
func (d *dbServer) applyHBA(ctx context.Context, v resources.View, st serverStatus) error {
	remaining := slices.DeleteFunc(slices.Clone(d.applied.HBA), func(rule string) bool { return !slices.Contains(d.declared.HBA, rule) })
	if !st.isRunning() && d.startFailed && len(remaining) < len(d.applied.HBA) { // A removed rule may be what prevents the start.
		return d.updateApplied(func(a *appliedSettings) { a.HBA = remaining })
	}
	if slices.Equal(d.declared.HBA, d.applied.HBA) || !st.isResponsive() {
		return nil
	}
	w := configWriter{dbServer: d}
	w.writeAccessRules(v, nil, d.declared.HBA)
	text, readErr := readFileIn(d.accessRulesFile(hbaFile))
	lines := []string{}
	for i, line := range strings.Split(text, "\n") {
		if isMarked(line, declaredRuleMarker) {
			lines = append(lines, strconv.Itoa(i+1))
		}
	}
	rows, err := d.query(ctx, `select min(concat('rule ', n, ' of pg_hba is invalid: ', error)) from pg_hba_file_rules,
		array_position('{`+strings.Join(lines, ",")+`}'::int[], line_number) n where type is null and n is not null`)
	if err = cmp.Or(w.err, readErr, err); err == nil && rows[0][0] != "" {
		err = errors.New(rows[0][0])
	}
	if err == nil {
		err = d.updateApplied(func(a *appliedSettings) { a.HBA = d.declared.HBA })
		d.reloaded = false
	}
	w.writeAccessRules(v, nil, d.applied.HBA)
	return cmp.Or(err, w.err)
}

// dropUnusableSettings resets the inherited settings in offered to their previous values if this node could not start with
// them. They come from the primary's files, which the primary may not have loaded yet.
func (sb *standby) dropUnusableSettings(offered settings) {
	changed := settings{}
	for _, name := range inheritedSettings {
		if name != "port" && offered[name] != "" && offered[name] != sb.rec.Settings[name] {
			changed[name] = offered[name]
		}
	}
	if r := sb.refusedSettings; r.settings != changed.format() || time.Since(r.at) > rejectionRetryDelay {
		ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
		defer cancel()
		if problem, _ := sb.validateParameters(ctx, changed); problem == "" {
			return
		}
		sb.refusedSettings = rejection{settings: changed.format(), at: time.Now()}
	}
	for name := range changed { // The primary reports its own mistake, or else that the nodes differ.
		offered[name] = sb.rec.Settings[name]
	}
}

// validationMessage matches a line in which the server rejects a parameter.
var validationMessage = lazyregexp.New(`(?m)(?:LOG|HINT|DETAIL):  (.*?)(?: in file ".*)?$`)

// validateParameters returns the reason why this node's server would not start with the given parameters, or "" if it
// finds none. err is set if the check itself failed. It does not touch the server or its files.
func (s *diskState) validateParameters(ctx context.Context, parameters settings) (problem string, err error) {
	if len(parameters) == 0 && len(s.logicalSlotsOnDisk()) == 0 { // A slot may depend on a wal_level that has been removed.
		return "", nil
	}
	dir, err := os.MkdirTemp("", "picket-postgresql-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := appendFileIn(dir, "postgresql.conf", parameters.format()); err != nil {
		return "", err
	}
	// Without postgresql.auto.conf, the server would add a message with the temporary path.
	if err := appendFileIn(dir, autoConfFile, ""); err != nil {
		return "", err
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		return "", err
	}
	// The command line keeps the messages in English and visible, whatever the parameters say.
	out, err := s.runProgram(ctx, process.Job{Resource: s.id + "/check", Action: "postgres"}, asPostgres(s.programPath("postgres"),
		"-C", "port", "-D", dir, "-c", "lc_messages=C", "-c", "log_min_messages=warning", "-c", "log_destination=stderr")...)
	if err != nil {
		return "", err
	}
	if out.Code != 0 {
		var messages []string
		for _, m := range validationMessage.FindAllStringSubmatch(out.Stderr, 4) {
			messages = append(messages, strings.TrimSuffix(m[1], "."))
		}
		return process.SanitizeLine(cmp.Or(strings.Join(messages, "; "), out.Summary())), nil
	}
	all := s.files.values()
	maps.Copy(all, parameters)
	return s.startupProblem(all), nil
}

// startupProblem checks what the server itself checks only when it starts. It returns "" if it finds no problem.
func (s *diskState) startupProblem(all settings) string {
	reserved := parseInt(cmp.Or(all["superuser_reserved_connections"], "3")) + parseInt(all["reserved_connections"])
	if n := parseInt(all["max_connections"]); n > 0 && n <= reserved {
		return fmt.Sprintf("max_connections must be greater than the %d reserved connections", reserved)
	}
	for _, name := range []string{"shared_preload_libraries", "session_preload_libraries"} {
		for library := range strings.SplitSeq(all[name], ",") {
			if library = strings.Trim(library, ` "`); library != "" && all["dynamic_library_path"] == "" && s.lacksLibrary(library) {
				return fmt.Sprintf("%s names the library %s, which is not installed", name, library)
			}
		}
	}
	if slots := s.logicalSlotsOnDisk(); len(slots) > 0 && !s.hasLogicalWAL(all) {
		return "wal_level must be logical until you drop the replication slots " + strings.Join(slots, ", ")
	}
	if canonicalValue(all["ssl"]) == "on" && s.control.system != "" {
		for _, file := range []string{cmp.Or(all["ssl_cert_file"], "server.crt"), cmp.Or(all["ssl_key_file"], "server.key"), all["ssl_ca_file"]} {
			if path := resolvePath(s.dataDir, file); !exists(path) {
				return "ssl is on, but " + path + " does not exist"
			}
		}
	}
	return s.socketDirProblem(all["unix_socket_directories"])
}

// lacksLibrary reports whether a loadable module is certainly not installed.
func (l layout) lacksLibrary(name string) bool {
	for _, dir := range []string{"../lib", "../lib/postgresql", "../lib64/pgsql", "../lib64"} {
		if dir = filepath.Join(l.binDir, dir); exists(dir + "/plpgsql.so") {
			path := resolvePath(dir, strings.TrimPrefix(name, "$libdir/"))
			return !exists(path) && !exists(path+".so")
		}
	}
	return false
}
