//go:build !amd64

package vmlab

// tscKHz returns 0 because this host has no time stamp counter. The guest kernels then calibrate the one that QEMU
// emulates.
func tscKHz() uint64 { return 0 }
