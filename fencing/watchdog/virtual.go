package watchdog

import (
	"slices"
	"strings"
)

// Virtual holds the signs that a machine is virtual, as reported by the kernel. CPUFlags are the flags in
// /proc/cpuinfo, where only x86 has a hypervisor flag. Vendor and Product are DMI's sys_vendor and
// product_name. Hypervisor is /sys/hypervisor/type. DeviceTree is the compatible string in
// /proc/device-tree/hypervisor, or the name of an IBM Power partition.
type Virtual struct {
	CPUFlags, Vendor, Product, Hypervisor, DeviceTree string
	// Firmware means that the BIOS characteristics describe a virtual machine (DSP0134 section 7.1.2.2, bit 4).
	// Not all virtual machines set that bit.
	Firmware bool
}

// virtualVendors are the DMI vendor and product names of virtual machines. systemd-detect-virt recognizes the
// same ones.
var virtualVendors = []string{"kubevirt", "qemu", "kvm", "vmware", "innotek", "virtualbox", "xen", "bochs", "parallels", "bhyve", "openstack", "google compute engine", "virtual machine", "apple virtualization"}

// Reason briefly describes the evidence that the machine is virtual. It returns "" on bare metal.
func (v Virtual) Reason() string {
	if slices.Contains(strings.Fields(v.CPUFlags), "hypervisor") {
		return "the processor reports a hypervisor"
	}
	if v.Hypervisor != "" {
		return "the kernel runs under " + v.Hypervisor
	}
	if v.DeviceTree != "" {
		return "the device tree names a hypervisor, " + v.DeviceTree
	}
	if v.Firmware {
		return "the firmware reports a virtual machine"
	}
	dmi := strings.ToLower(v.Vendor + " " + v.Product)
	if strings.Contains(dmi, "amazon ec2") && !strings.Contains(dmi, ".metal") { // EC2 also offers bare-metal instances.
		return "DMI identifies the machine as " + strings.TrimSpace(v.Vendor+" "+v.Product)
	}
	for _, s := range virtualVendors {
		if strings.Contains(dmi, s) {
			return "DMI identifies the machine as " + strings.TrimSpace(v.Vendor+" "+v.Product)
		}
	}
	return ""
}
