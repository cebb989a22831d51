package ipmi

import (
	"fmt"
	"slices"
	"strings"
)

// These ipmitool(1) options do not affect how a BMC is reached over lanplus, or only restate a default (see
// ipmi_main in ipmitool's lib/ipmi_main.c). Users paste command lines that work for them, so Parse accepts
// these options with a warning and ignores them.
const (
	// ignoredFlags lists the ignored options without a value: verbose output, comma-separated output, UTC
	// times, the address family, and those in ignoredOptionWarnings.
	ignoredFlags = "vcZ46Kgs"
	// ignoredValueOptions lists the ignored options with a value: a cache file, the console escape character,
	// log settings, sizes, local devices, the IPMI 1.5 authentication type, and one in ignoredOptionWarnings.
	ignoredValueOptions = "SeOzdDAo"
)

// defaultOnlyOptions lists the options that are accepted only with their default value, which means no bridging
// to a controller behind the BMC and no BMC key (Kg). Each function reports whether a value is the default.
var defaultOnlyOptions = map[byte]func(string) bool{
	't': matchesOneOf("0x20", "32"), // the BMC's own address (IPMI 2.0 section 5.5)
	'm': matchesOneOf("0x20", "32"),
	'b': matchesOneOf("0", "0x0", "0x00"),
	'l': matchesOneOf("0", "0x0", "0x00"),
	'k': matchesOneOf(""),
	'y': func(v string) bool { return strings.Trim(v, "0") == "" },
}

func matchesOneOf(list ...string) func(string) bool {
	return func(v string) bool {
		for _, x := range list {
			if strings.EqualFold(v, x) {
				return true
			}
		}
		return false
	}
}

// isIgnoredOption reports whether an option is ignored, and whether it requires a value.
func isIgnoredOption(letter byte) (ignored, takesValue bool) {
	_, named := defaultOnlyOptions[letter]
	takesValue = named || strings.IndexByte(ignoredValueOptions, letter) >= 0
	return takesValue || strings.IndexByte(ignoredFlags, letter) >= 0, takesValue
}

const (
	kgUnsupported       = "specifies a BMC key (Kg), which is not supported: clear the Kg in the BMC, or use another fence device"
	bridgingUnsupported = "bridges to a controller behind the BMC, which is not supported: specify the machine's own BMC with -H"
)

// ignoredOptionWarnings holds specific warnings for the ignored options that may matter for some BMCs.
var ignoredOptionWarnings = map[byte]string{
	'K': "picket does not use a BMC key (Kg) from the environment; if the BMC refuses the login, clear its Kg",
	'o': workaroundWarning, 'g': workaroundWarning, 's': workaroundWarning,
}

const workaroundWarning = "picket does not support login workarounds for old firmware; if the BMC refuses the login, update its firmware"

// ignoreOption adds a warning for an ignored option, or returns an error if the option has an unsupported
// value. Neither message includes the value.
func (p *Parsed) ignoreOption(letter byte, value string, word int) error {
	if isDefault := defaultOnlyOptions[letter]; isDefault != nil && !isDefault(value) {
		why := bridgingUnsupported
		if letter == 'k' || letter == 'y' {
			why = kgUnsupported
		}
		return fmt.Errorf("-%c (word %d) %s", letter, word, why)
	}
	why := "it has no effect in picket"
	if w := ignoredOptionWarnings[letter]; w != "" {
		why = w
	}
	p.Warnings = append(p.Warnings, fmt.Sprintf("-%c (word %d) is ignored: %s", letter, word, why))
	return nil
}

// countProgramWords returns the number of words that precede the options in a pasted command line, such as "$
// sudo ipmitool".
func countProgramWords(words []string) int {
	for i, w := range words {
		switch {
		case w == "ipmitool" || strings.HasSuffix(w, "/ipmitool"):
			return i + 1
		case w != "sudo" && w != "$":
			return 0
		}
	}
	return 0
}

// ipmitoolCommands maps the ipmitool commands that users typically test a BMC with to their subcommands.
var ipmitoolCommands = map[string]string{
	"power":   "status on off cycle reset diag soft",
	"chassis": "status power bootdev identify poh policy",
	"mc":      "info guid reset selftest",
	"bmc":     "info guid reset selftest",
	"lan":     "print",
	"sdr":     "list elist",
	"sel":     "list elist info",
	"sensor":  "list",
	"fru":     "print list",
	"sol":     "activate deactivate info",
	"user":    "list summary",
	"session": "info",
	"channel": "info getciphers",
}

// countCommandWords returns the length of the ipmitool command at the start of words, up to the next option. It
// returns 0 if words does not start with a known command.
func countCommandWords(words []string) int {
	n := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w, "-") })
	if n < 0 {
		n = len(words)
	}
	verbs, known := ipmitoolCommands[words[0]]
	if !known || n > 1 && !slices.Contains(strings.Fields(verbs), words[1]) {
		return 0
	}
	return n
}
