// Package config parses and validates picket's two YAML files. [ParseCluster] converts the replicated cluster
// configuration to a state.Config, and [ReadNode] reads the local node configuration into a [Node]. The package
// also defines the default paths and ports, and the options of the init, join and daemon commands.
//
// Parsing is strict: unknown keys are rejected. Each error gives the file, line and column, and explains how to
// fix the problem.
package config
