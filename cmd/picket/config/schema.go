package config

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/state"
)

// schema describes what may be nested under a key, in just enough detail for layout.go to infer where a line
// belongs.
type schema struct {
	// keys are the keys of the mapping, or of each entry if the value is a list. children holds the schemas of
	// their values.
	keys     []string
	children map[string]*schema
	// isList is set if the value is a list, and allowsText if an entry may be plain text. Each other entry has
	// one of kindKeys.
	isList, allowsText bool
	kindKeys           []string
	// entryKeys, if set, narrows keys to those that suit an entry which already has the given keys.
	entryKeys func(present []string) []string
	// anyKey is the schema of every value in a mapping whose keys the user chooses. Those keys are node or
	// group names if hasNameKeys is set, and parameter names otherwise.
	anyKey      *schema
	hasNameKeys bool
}

var (
	textListSchema = &schema{isList: true, allowsText: true}
	paramsSchema   = &schema{anyKey: &schema{keys: []string{"file"}}}

	nodeSchema = &schema{keys: nodeKeys.known, children: map[string]*schema{
		"fence": {isList: true, keys: fenceKeys.known, kindKeys: append(slices.Clone(deviceKindNames), "watchdog"), children: map[string]*schema{
			"params":   paramsSchema,
			"watchdog": {keys: watchdogKeys.known},
		}},
	}}
	groupSchema = &schema{keys: groupKeys.known, children: map[string]*schema{
		"checks":       {isList: true, keys: checkKeys.known, kindKeys: checkKindNames, children: map[string]*schema{"headers": paramsSchema}},
		"replay_delay": paramsSchema,
		"client_check": {keys: clientCheckSyntax.keys.known, children: map[string]*schema{"headers": paramsSchema}},
		"resources": {isList: true, keys: resourceKeys.known, kindKeys: resourceKindNames, entryKeys: keysOfResource, children: map[string]*schema{
			"params":     paramsSchema,
			"parameters": paramsSchema,
			"monitor": {keys: monitorKeys.known, children: map[string]*schema{
				"depth": {isList: true, keys: monitorKeys.known, kindKeys: []string{"depth"}},
			}},
		}},
	}}
	clusterSchema = func() *schema {
		timing, heartbeat := timingKeys(&state.Timing{})
		return &schema{keys: topKeys.known, children: map[string]*schema{
			"timing":    {keys: append(slices.Sorted(maps.Keys(timing)), "profile")},
			"heartbeat": {keys: slices.Sorted(maps.Keys(heartbeat))},
			"connectivity": {keys: connectivityKeys.known, children: map[string]*schema{
				"ping": {isList: true, allowsText: true, keys: pingKeys.known, kindKeys: []string{"name"}},
			}},
			"nodes":  {anyKey: nodeSchema, hasNameKeys: true},
			"groups": {anyKey: groupSchema, hasNameKeys: true},
			"alerts": {isList: true, keys: alertKeys.known, kindKeys: slices.Sorted(maps.Keys(alertKinds)), children: map[string]*schema{
				"mail":    {keys: mailKeys.known},
				"webhook": {keys: webhookKeys.known},
				"params":  paramsSchema,
			}},
		}}
	}()
	nodeFileSchema = &schema{keys: nodeFileKeys.known, children: map[string]*schema{
		"links": {isList: true, keys: linkKeys.known, kindKeys: []string{"interface"}},
	}}
)

// childSchema returns the schema of the lines nested under key. The default is a list of plain text.
func (s *schema) childSchema(key string) *schema {
	switch {
	case s.anyKey != nil:
		return s.anyKey
	case s.children[key] != nil:
		return s.children[key]
	}
	return textListSchema
}
