package node

// Version is the product version. The Makefile sets it through the linker, including the commit. Otherwise,
// package main sets it to the version of the source tree.
var Version = DevVersion

// DevVersion is the initial value of Version in a binary that was built without make.
const DevVersion = "dev"
