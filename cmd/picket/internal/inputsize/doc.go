// Package inputsize tests how the configuration readers and the importers handle very large input. It contains only
// tests, and a benchmark for docs/benchmarks.md.
package inputsize
