// Package inputsize tests how the configuration readers and the importers handle very large input. It contains only
// tests, and the benchmark of docs/evidence/input-size.md.
package inputsize
