package config

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/state"
)

// schema is what may stand below a key, as far as it takes to tell where a line belongs (layout.go).
type schema struct {
	// keys are those of a mapping, or of each entry of a list, and below what may follow each of them.
	keys     []string
	children map[string]*schema
	// isList says that it has entries with dashes. heads are the keys of which an entry has one, and texts says that an
	// entry may be plain text.
	isList, allowsText bool
	kindKeys           []string
	// anyKey is what follows any key of a mapping whose keys are chosen by the user: names, or else parameters.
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
		"resources": {isList: true, keys: resourceKeys.known, kindKeys: resourceKindNames, children: map[string]*schema{
			"params": paramsSchema,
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

// childSchema is what may follow a key that has no value on its line.
func (s *schema) childSchema(key string) *schema {
	switch {
	case s.anyKey != nil:
		return s.anyKey
	case s.children[key] != nil:
		return s.children[key]
	}
	return textListSchema
}
