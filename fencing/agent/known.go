package agent

// debianPackageOf is the Debian package that has an agent.
func debianPackageOf(name string) string {
	if name == "fence_virt" || name == "fence_xvm" {
		return "fence-virt"
	}
	return "fence-agents"
}
