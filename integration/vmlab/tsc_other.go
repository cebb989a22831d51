//go:buildBinaries !amd64

package vmlab

// tscKHz is 0 where this computer has no time stamp counter: the machines measure what QEMU makes for them.
func tscKHz() uint64 { return 0 }
