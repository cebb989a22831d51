package ipmi

import (
	"fmt"
	"slices"
	"strings"
)

// Options of ipmitool(1) that change nothing about how a BMC is reached by lanplus, or only say what is so anyway (what
// each does: ipmi_main in its lib/ipmi_main.c). People paste a line that works; these are taken with a warning and
// dropped.
const (
	// More output, comma separated, times in UTC; the family of the address that is given; see without.
	ignoredFlags = "vcZ46Kgs"
	// A cache, the console's escape character, logs, sizes, local devices, the authentication of IPMI 1.5; see without.
	ignoredValueOptions = "SeOzdDAo"
)

// defaultOnlyOptions are options that may name only what is used anyway: the BMC itself, not one behind it, and no Kg.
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

// isIgnoredOption reports whether an option is dropped, and whether it takes a value.
func isIgnoredOption(letter byte) (ignored, takesValue bool) {
	_, named := defaultOnlyOptions[letter]
	takesValue = named || strings.IndexByte(ignoredValueOptions, letter) >= 0
	return takesValue || strings.IndexByte(ignoredFlags, letter) >= 0, takesValue
}

const (
	kgUnsupported       = "specifies a BMC key (Kg), which is not supported: clear the Kg in the BMC, or use another fence device"
	bridgingUnsupported = "bridges to a controller behind the BMC, which is not supported: specify the machine's own BMC with -H"
)

// ignoredOptionWarnings are the warnings for options that are dropped although they may matter.
var ignoredOptionWarnings = map[byte]string{
	'K': "picket does not use a BMC key (Kg) from the environment; if the BMC refuses the login, clear its Kg",
	'o': workaroundWarning, 'g': workaroundWarning, 's': workaroundWarning,
}

const workaroundWarning = "picket does not support login workarounds for old firmware; if the BMC refuses the login, update its firmware"

// ignoreOption leaves an option out. Neither the error nor the warning holds its value.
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

// countProgramWords counts the words before the options of a line that was pasted as a whole.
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

// ipmitoolCommands are those of ipmitool that people try a BMC with, and what follows their first word.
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

// countCommandWords counts the words of a command of ipmitool, up to the next option; 0 where there is none.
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
