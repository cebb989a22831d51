package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// requiredUnitSettings lists the properties that picket.service needs. Each entry has the value as "systemctl
// show" prints it, the consequence of a different value, and the unit file setting that fixes it.
var requiredUnitSettings = []struct{ prop, want, why, remedy string }{
	{"KillMode", "process", "stopping the unit would kill this node's resources instead of stopping them gracefully", "KillMode=process"},
	{"Restart", "always", "the daemon is not restarted after a crash, so the node would be fenced", "Restart=always"},
	{"OOMScoreAdjust", "-1000", "the OOM killer can kill the daemon, so the node could be fenced", "OOMScoreAdjust=-1000"},
	{"Delegate", "yes", "processes that agents start do not get a control group that systemd leaves alone", "Delegate=yes"},
	{"OOMPolicy", "continue", "an OOM kill of a service also stops the daemon, so the node would be fenced", "OOMPolicy=continue"},
	{"FileDescriptorStoreMax", "4", "systemd does not keep the watchdog open if the daemon crashes", "FileDescriptorStoreMax=4"},
	// The watchdog period itself cannot be compared, because the daemon changes it at run time.
	{"TimeoutAbortUSec", "500ms", "a hung daemon is not killed and restarted, so the node would be fenced", "WatchdogSec=30s and TimeoutAbortSec=500ms"},
	{"LimitMEMLOCK", "infinity", "the daemon's memory cannot be locked", "LimitMEMLOCK=infinity"},
}

// inheritedLimitProps are the resource limits that administrators commonly raise for managed services. None of
// picket's units sets them.
var inheritedLimitProps = []string{"LimitNOFILESoft", "LimitNPROC", "LimitSTACKSoft", "LimitCORESoft"}

// isHigherLimit reports whether limit a is higher than limit b. Each is a number or "infinity", as "systemctl
// show" prints it.
func isHigherLimit(a, b string) bool {
	x, errA := strconv.ParseUint(a, 10, 64)
	y, errB := strconv.ParseUint(b, 10, 64)
	return errB == nil && (a == "infinity" || errA == nil && x > y)
}

// agentDepsTarget is the systemd target to which packages and administrators add the dependencies of resource
// agents.
const agentDepsTarget = "resource-agents-deps.target"

func (j *checker) checkSystemdUnit() {
	u := j.facts.Unit
	if u.Why != "" {
		j.reportSkipped(u.Why)
		return
	}
	if u.Props["LoadState"] != "loaded" {
		j.report("", Warn,
			"systemd has no picket.service (LoadState is "+u.Props["LoadState"]+"), so the daemon does not start at boot",
			"reinstall the package, or run make install")
		return
	}
	if j.facts.NoNode && j.facts.Daemon == nil {
		j.reportSkipped("picket.service was not checked; it is enabled when this machine becomes a cluster node")
		return
	}
	if s := u.Props["UnitFileState"]; s != "enabled" {
		j.report("", Warn, "picket.service is not enabled ("+s+"), so the daemon does not start at boot", "systemctl enable picket")
	}
	for _, path := range u.Files.Kept {
		text, remedy := u.Files.DescribeOverride(path)
		j.report(path, Warn, text, remedy)
	}
	switch changes := strings.Join(u.Files.Changes(), ", "); {
	case changes == "":
	case u.Files.Ours:
		j.report("files", Warn, "the installed systemd units are from a different version: "+changes, "picket reload")
	case u.Files.Packaged != "":
		j.report("files", Warn, "picket.service starts "+u.Files.Runs+" and overrides the units in "+u.Files.Packaged+" with: "+changes,
			"reinstall the package, or run make install")
	}
	for _, w := range requiredUnitSettings {
		if got, ok := u.Props[w.prop]; ok && got != w.want {
			j.report(w.prop, Warn, fmt.Sprintf("picket.service has %s=%s: %s", w.prop, got, w.why), "set "+w.remedy+" in the unit; to see the current settings, run: systemctl cat picket")
		}
	}
	switch {
	case u.Launcher == "" && u.Props["NoNewPrivileges"] == "yes":
		j.report("NoNewPrivileges", Warn, "picket.service is sandboxed, but the daemon does not know that, so agents and scripts inherit the restrictions",
			"set Environment=PICKET_CONFINED=1 in the unit; to see the current settings, run: systemctl cat picket")
	case u.Launcher != "" && u.Launcher != "loaded":
		j.report("launcher", Warn, "picket-launcher.service is "+u.Launcher+", so a fallback launcher starts agents and scripts without that unit's settings",
			"systemctl unmask picket-launcher, or reinstall the package; then run: systemctl start picket-launcher")
	}
	for _, prop := range inheritedLimitProps {
		if own, theirs := u.Props[prop], u.ServiceLimits[prop]; u.Launcher == "loaded" && isHigherLimit(own, theirs) {
			limit := strings.TrimSuffix(prop, "Soft")
			j.report(limit, Warn, fmt.Sprintf("picket.service has %s=%s, but managed services get %s, because they inherit their limits from picket-launcher.service", limit, own, theirs),
				"if the limit is meant for managed services, set it on the launcher: systemctl edit picket-launcher, then systemctl restart picket-launcher")
		}
	}
	if after := u.Props["After"]; after != "" && !slices.Contains(strings.Fields(after), agentDepsTarget) {
		j.report("After", Warn, "picket.service is not ordered after "+agentDepsTarget+
			", so the dependencies of agents may start too late at boot and stop too early at shutdown",
			"set After="+agentDepsTarget+" and Wants="+agentDepsTarget+" in the unit; to see the current settings, run: systemctl cat picket")
	}
	if u.Needrestart {
		j.report("needrestart", Warn,
			"needrestart restarts the daemon when a library used by an agent or script is upgraded, which moves every group off this node",
			`echo '$nrconf{override_rc}{qr(^picket(-launcher.*|-services)?\.service$)} = 0;' > /etc/needrestart/conf.d/picket.conf`)
	}
	if u.Props["NeedDaemonReload"] == "yes" {
		j.report("", Warn, "picket.service has changed on disk, and systemd has not reloaded it", "systemctl daemon-reload")
	}
	j.reportOKIfNoFindings("picket.service is enabled and has the required settings")
}

func (j *checker) checkSuspendSettings() {
	s := j.facts.Sleep
	switch {
	case s.Why != "":
		j.reportSkipped(s.Why)
	case !s.Can:
		j.reportOK("the kernel supports neither suspend nor hibernation")
	case len(s.Open) > 0:
		text := "this machine can be suspended (" + strings.Join(s.Open, ", ") +
			"); a suspended node loses its groups or is fenced"
		j.report("", Warn, text, "systemctl mask sleep.target")
	default:
		j.reportOK("suspend and hibernation are disabled")
	}
}
