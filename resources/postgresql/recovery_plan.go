package postgresql

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/resources"
)

// recoveryTargets lists the parameters of which at most one says where a recovery ends.
var recoveryTargets = []string{"recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_xid"}

// RecoveryOptions is the argument of RequestRecover. Each setting that is not empty replaces that of the restored directory.
type RecoveryOptions struct {
	// ID identifies the request in OrderStatus. Without it, the node only returns its plan.
	ID string `json:"id,omitempty"`
	// TargetParameter is a name such as recovery_target_time, and Target is its value.
	TargetParameter string `json:"target_parameter,omitempty"`
	Target          string `json:"target,omitempty"`
	Timeline        string `json:"timeline,omitempty"`
	RestoreCommand  string `json:"restore_command,omitempty"`
}

// RecoveryPlan describes what a recovery will do.
type RecoveryPlan struct {
	DataDir string `json:"data_dir"`
	// BackupTime is when the backup began, if that is known.
	BackupTime string `json:"backup_time,omitempty"`
	// Target describes where the recovery ends.
	Target string `json:"target"`
	// FirstStart is set if the group has never had a primary, so that it has no writes to discard.
	FirstStart bool `json:"first_start,omitempty"`
	// Running is the ID of the request that is already carrying out this plan.
	Running string `json:"running,omitempty"`

	// lines is appended to postgresql.auto.conf. It is empty if the data has already been recovered.
	lines string
}

// abandonedTimeline is the newest timeline that existed before a recovery.
type abandonedTimeline struct {
	System   string `json:"system"`
	Timeline int64  `json:"timeline"`
	At       string `json:"at"`
}

// abandonedAttribute holds a list of the latest maxAbandoned values of abandonedTimeline.
const abandonedAttribute, maxAbandoned = "abandoned-timelines", 8

// configuredTarget returns the recovery target of the configuration files, or empty strings.
func (s *diskState) configuredTarget() (parameter, value string) {
	for _, a := range slices.Backward(s.files.assignments) {
		if slices.Contains(recoveryTargets, a.name) && s.localSettings[a.name] != "" {
			return a.name, s.localSettings[a.name]
		}
	}
	return "", ""
}

// restoreCommand returns the command that fetches WAL for a restored backup. The backup program's own takes precedence,
// because it names the repository that the backup came from.
func (s *diskState) restoreCommand() string {
	return cmp.Or(settings{}.addFromText(s.dataFile(autoConfFile))["restore_command"], s.localSettings["restore_command"])
}

// recoveredTo returns the target of a recovery that has finished, or "" if the data is not the result of one.
func (s *diskState) recoveredTo() string {
	target, ok := strings.CutPrefix(s.dataFile(stampFile), recoveryStamp)
	if !ok || s.control.system == "" || s.hasFile(recoverySignal) || s.hasFile(backupLabel) {
		return ""
	}
	return target
}

// planRecovery checks that the data directory can be recovered, and decides how.
func (s *diskState) planRecovery(v resources.View, o RecoveryOptions) (RecoveryPlan, error) {
	label := parseFields(s.dataFile(backupLabel))
	p := RecoveryPlan{DataDir: s.dataDir, BackupTime: label["START TIME"], FirstStart: !v.Founded}
	parameter, value := s.configuredTarget()
	if o.Target != "" {
		parameter, value = o.TargetParameter, o.Target
	}
	if p.Target = "the end of the archive"; value != "" {
		p.Target = fmt.Sprintf("%s = '%s'", parameter, value)
	}
	command, timeline := cmp.Or(o.RestoreCommand, s.restoreCommand()), cmp.Or(o.Timeline, s.localSettings["recovery_target_timeline"])
	// In a backup, the default value may be left from an earlier recovery.
	timelineChosen := o.Timeline != "" || timeline != "" && (timeline != "latest" || strings.HasPrefix(s.dataFile(stampFile), recoveryStamp))
	switch done := s.recoveredTo(); {
	case o.Target != "" && !slices.Contains(recoveryTargets, parameter):
		return p, fmt.Errorf("%q is not a recovery target", parameter)
	case s.control.system == "", s.hasUnfinishedResync() && s.restoreEvidence() == "":
		return p, fmt.Errorf("%s contains no complete database: restore a backup there, and wait until the restore has finished", cmp.Or(s.dataDir, s.configDir))
	case s.dataLossReason() == "", s.restoreEvidence() == "" && (!v.Founded || s.hasNoUserData()):
		return p, fmt.Errorf("%s has not been restored: run 'picket group stop %s', and restore a backup there", s.dataDir, v.Group)
	case done != "" && (o.Target != "" && done != p.Target || timeline != s.localSettings["recovery_target_timeline"]):
		return p, fmt.Errorf("%s has already been recovered to %s: for another target, restore the backup again", s.dataDir, done)
	case done != "":
		p.Target = done
		return p, nil
	case command == "" && canonicalValue(cmp.Or(s.localSettings["archive_mode"], "off")) != "off":
		return p, errors.New("restore_command is not set, so the recovery could neither fetch WAL nor avoid the archive's timelines: " +
			"pass --restore-command, with the value false if the archive is lost")
	case o.Target == "" && o.Timeline == "" && !s.hasFile(backupLabel) && !s.awaitsRecovery():
		// A cold copy, or data that was recovered by hand, only needs a timeline that the archive does not have yet.
		p.Target, value, timeline = "the state that the directory has now", "", "current"
		if newest, _ := s.readTimelineHistory(); newest > s.control.timeline {
			timeline = fmt.Sprint(newest)
		}
		command = "case %f in *.history) ;; *) exit 1;; esac; " + cmp.Or(command, "false")
	case command == "" && value == "":
		p.Target = "the end of the WAL in the directory"
	case !timelineChosen && command != "" && parameter != "recovery_target":
		if err := s.checkSingleHistory(v, cmp.Or(parseInt(label["START TIMELINE"]), s.control.timeline)); err != nil {
			return p, err
		}
	}
	// The server rejects even an empty target that follows another one, so the real target comes last.
	set := settings{"restore_command": cmp.Or(command, "false"), "recovery_target_timeline": cmp.Or(timeline, "latest")}
	for _, name := range recoveryTargets {
		if s.localSettings[name] != "" {
			set[name] = ""
		}
	}
	if p.lines = set.format(); value != "" {
		p.lines += settings{parameter: value}.format()
	}
	return p, nil
}

// checkSingleHistory fails if an earlier recovery has branched the history since a backup of the given timeline. PostgreSQL
// would follow the newest branch, and silently miss a target that lies on the abandoned one.
func (s *diskState) checkSingleHistory(v resources.View, timeline int64) error {
	var choices []string
	for _, a := range readAttribute[[]abandonedTimeline](v, s.id, abandonedAttribute) {
		if a.System == s.control.system && a.Timeline >= timeline {
			choices = append(choices, fmt.Sprintf("--target-timeline %d for the history before the recovery of %s", a.Timeline, a.At))
		}
	}
	if len(choices) == 0 {
		return nil
	}
	return fmt.Errorf("the database has been recovered since this backup, so the archive has several histories: pass %s, "+
		"or --target-timeline latest for the current one", strings.Join(choices, ", "))
}
