package reason

// The codes that concern a setup that works, but is not safe.
const (
	ConfigOutdated Code = "CONFIG_OUTDATED"
	ConfigUnsafe   Code = "CONFIG_UNSAFE"
	NobodyAlerted  Code = "NOBODY_ALERTED"
	ResourceUnsafe Code = "RESOURCE_UNSAFE"

	ServiceUncovered Code = "SERVICE_UNCOVERED"
)

var unsafeSetupCatalogue = []definition{
	{ConfigOutdated, Warning, NeedsRepair | Standing,
		"an older version applied the cluster configuration, so {groups} cannot use the safer defaults of this version",
		Remedy{Run("apply the same file again", "picket apply FILE")}},
	{ConfigUnsafe, Warning, NeedsRepair | Standing,
		"line {line} of the cluster configuration is unsafe: {why}",
		Remedy{Run("correct the file, then run", "picket apply FILE")}},
	{NobodyAlerted, Info, Informs,
		"a group holds data, but its failure would reach nobody, because no alert target covers it and nothing reads the metrics",
		Remedy{Do("add an 'alerts' section to the cluster configuration; see docs/how-to/monitoring.md")}},
	{ResourceUnsafe, Critical, Urgent,
		"{resource} of group {group} is unsafe on {node}: {why}",
		Remedy{Do("correct that on {node}")}},
	{ServiceUncovered, Warning, NeedsRepair | Standing,
		"group {group} can fail over only after {node} is fenced, because the deadline does not cover {why}",
		Remedy{Run("if the service was started by other means, restart it, which interrupts its clients", "picket group restart {group}"),
			Do("for any other cause, see docs/concepts/service-deadline.md")}},
}
