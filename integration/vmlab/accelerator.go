package vmlab

import (
	"os"
	"regexp"
	"sync"
)

// hardwareVirtualization matches the processor flags of Intel VT-x and AMD-V in /proc/cpuinfo.
var hardwareVirtualization = regexp.MustCompile(`(?m)^flags\s*:.* (vmx|svm)\b`)

// acceleratorArgs returns the options that make QEMU use KVM if it can, and TCG otherwise. Some hosts have a /dev/kvm without
// hardware support, which boots only special kernels.
var acceleratorArgs = sync.OnceValue(func() []string {
	tcg := []string{"-accel", "tcg,thread=multi"}
	if cpuinfo, _ := os.ReadFile("/proc/cpuinfo"); !hardwareVirtualization.Match(cpuinfo) || os.Getenv("PICKET_VM_TCG") != "" {
		return tcg
	}
	return append([]string{"-accel", "kvm"}, tcg...) // QEMU uses the first one that works.
})
