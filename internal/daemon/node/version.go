package node

// Version is the product version. The Makefile sets it through the linker, including the commit. Otherwise,
// package main derives it from the source tree and from what the go command recorded in the binary.
var Version = DevVersion

// DevVersion is the initial value of Version in a binary that was built without make.
const DevVersion = "dev"
