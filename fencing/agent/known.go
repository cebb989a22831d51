package agent

// debianPackageOf returns the name of the Debian package that contains the agent.
func debianPackageOf(name string) string {
	if name == "fence_virt" || name == "fence_xvm" {
		return "fence-virt"
	}
	return "fence-agents"
}
