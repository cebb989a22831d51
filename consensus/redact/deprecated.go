package redact

import (
	"net/url"

	"github.com/picket-ha/picket/consensus/state"
)

// AddWhole is the former name of [Set.AddExact].
//
// Deprecated: Use [Set.AddExact] instead.
func (s *Set) AddWhole(source string, text string) { s.AddExact(source, text) }

// Forms is the former name of [Variants].
//
// Deprecated: Use [Variants] instead.
func Forms(secret string) []string { return Variants(secret) }

// AddressParts is the former name of [URLSecretParts].
//
// Deprecated: Use [URLSecretParts] instead.
func AddressParts(u *url.URL) []string { return URLSecretParts(u) }

// PageLogin is the former name of [WebLoginToken].
//
// Deprecated: Use [WebLoginToken] instead.
const PageLogin = WebLoginToken

// Option is the former name of [IPMIOption].
//
// Deprecated: Use [IPMIOption] instead.
const Option = IPMIOption

// Named is the former name of [NamedSecret].
//
// Deprecated: Use [NamedSecret] instead.
const Named = NamedSecret

// Login is the former name of [Credentials].
//
// Deprecated: Use [Credentials] instead.
const Login = Credentials

// Address is the former name of [WebhookPath].
//
// Deprecated: Use [WebhookPath] instead.
const Address = WebhookPath

// Shapes is the former name of [FindByPattern].
//
// Deprecated: Use [FindByPattern] instead.
func Shapes(text string) ([]Match, []string) { return FindByPattern(text) }

// Params is the former name of [MaskParams].
//
// Deprecated: Use [MaskParams] instead.
func Params(text string, params []state.Param) string { return MaskParams(text, params) }
