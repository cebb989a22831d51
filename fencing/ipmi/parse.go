package ipmi

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/state"
)

// Limits and defaults for an option string.
const (
	// MaxOptions is the maximum length of an option string, in bytes.
	MaxOptions = 4096
	// MaxUser and MaxPassword are the maximum lengths of a user name and a password, in bytes (IPMI 2.0
	// sections 22.28 and 22.30). A longer password is rejected instead of truncated, because other software
	// would not truncate it in the same way.
	MaxUser     = 16
	MaxPassword = 20
	// DefaultPort is the standard RMCP port (IPMI 2.0 section 13.1.2).
	DefaultPort = 623
	// DefaultSuite is the cipher suite that combines HMAC-SHA256 with AES-CBC-128 (IPMI 2.0 table 22-20).
	DefaultSuite = 17
	// DefaultInterval and DefaultRetries are ipmitool's defaults for -N and -R with lanplus.
	DefaultInterval = time.Second
	DefaultRetries  = 4

	maxInterval = 30
	// slowInterval is the retransmission interval, in seconds, from which one lost packet uses up a significant
	// part of an attempt's time.
	slowInterval = 5
	maxRetries   = 10
	maxHost      = 253
)

// The privilege levels (-L) that can control power. Chassis Control requires at least Operator (IPMI 2.0 table
// G-1).
const (
	Operator      = "OPERATOR"
	Administrator = "ADMINISTRATOR"
)

// Parsed is the result of parsing an option string.
type Parsed struct {
	// Opts holds the validated options, with defaults filled in.
	Opts state.IPMIOpts
	// Password is the value of -P, or empty if -P was not given. The password must not remain in the
	// configuration, which is replicated and displayed. The caller must write it to a file with mode 0600, set
	// Opts.PasswordFile to that file, and discard it. Until then, Opts has neither PasswordFile nor PasswordEnv
	// set.
	Password string `json:"-"`
	// Warnings holds messages for the operator. They contain no values from the option string.
	Warnings []string
}

// String formats the options without the password.
func (p Parsed) String() string {
	secret := "no password"
	switch {
	case p.Password != "":
		secret = "password given (-P)"
	case p.Opts.PasswordFile != "":
		secret = "password in " + p.Opts.PasswordFile
	case p.Opts.PasswordEnv:
		secret = "password from the environment"
	}
	return fmt.Sprintf("-I lanplus -H %s -p %d -U %s -L %s -C %d -N %d -R %d, %s", p.Opts.Host, p.Opts.Port, p.Opts.User,
		p.Opts.Privilege, p.Opts.Suite, p.Opts.Interval/time.Second, p.Opts.Retries, secret)
}

// GoString keeps the password out of %#v output.
func (p Parsed) GoString() string { return "ipmi.Parsed{" + p.String() + "}" }

// LogValue keeps the password out of structured logs.
func (p Parsed) LogValue() slog.Value { return slog.StringValue(p.String()) }

// Parse parses the ipmitool(1) options that specify how to reach a BMC:
//
//	-I lanplus -H HOST [-p PORT] -U USER (-f FILE | -E | -P PASSWORD) [-L LEVEL] [-C 3|17] [-N SECONDS] [-R COUNT]
//
// Values may be quoted as in a shell, and may directly follow the option letter. Errors and warnings never
// include a value, because a misplaced quote can turn any value into part of a password. They give the option
// letter and the position of the word instead.
func Parse(opts string) (Parsed, error) {
	words, err := splitWords(opts)
	if err != nil {
		return Parsed{}, err
	}
	begin := countProgramWords(words)
	p := Parsed{Opts: state.IPMIOpts{Port: DefaultPort, Privilege: Operator, Suite: DefaultSuite, Interval: DefaultInterval, Retries: DefaultRetries}}
	seen := map[byte]bool{}
	for i := begin; i < len(words); i++ {
		if n := countCommandWords(words[i:]); n > 0 {
			p.Warnings = append(p.Warnings,
				fmt.Sprintf("the command (word %d) is ignored: picket sends its own commands", i+1))
			i += n - 1
			continue
		}
		if i, err = p.parseOption(words, i, seen); err != nil {
			return Parsed{}, fmt.Errorf("ipmitool options: %w", err)
		}
	}
	if err := p.validate(seen); err != nil {
		return Parsed{}, fmt.Errorf("ipmitool options: %w", err)
	}
	return p, nil
}

// parseOption parses the option that starts at words[i] and returns the index of the last word that it
// consumed.
func (p *Parsed) parseOption(words []string, i int, seen map[byte]bool) (int, error) {
	w := words[i]
	if len(w) < 2 || w[0] != '-' {
		if name, _, ok := strings.Cut(w, "="); ok && (name == "IPMI_PASSWORD" || name == "IPMITOOL_PASSWORD") {
			return i, fmt.Errorf("word %d sets a shell variable: store the password in a file with mode 0600, and use -f FILE",
				i+1)
		}
		return i, fmt.Errorf("word %d is not an option: quote values that contain spaces, "+
			`and omit the command (picket adds "power off" itself)`, i+1)
	}
	letter, position, value := w[1], i+1, w[2:]
	ignored, takesValue := isIgnoredOption(letter)
	if ignored && !takesValue && value != "" { // several options are combined in one word
		words[i] = "-" + value
		i--
	}
	if !ignored {
		var err error
		if takesValue, err = lookupOption(letter, position); err != nil {
			return i, err
		}
		if seen[letter] {
			return i, fmt.Errorf("-%c is given twice: keep only one", letter)
		}
		if !takesValue && value != "" {
			return i, fmt.Errorf("-%c (word %d) does not accept a value", letter, position)
		}
	}
	seen[letter] = true
	if takesValue && value == "" {
		if i++; i >= len(words) {
			return i, fmt.Errorf("-%c (word %d) requires a value", letter, position)
		}
		value = words[i]
	}
	if ignored {
		return i, p.ignoreOption(letter, value, position)
	}
	return i, p.setOption(letter, value)
}

// lookupOption reports whether a supported option requires a value. It returns an error for an unsupported
// option.
func lookupOption(letter byte, word int) (takesValue bool, err error) {
	switch letter {
	case 'I', 'H', 'p', 'U', 'f', 'P', 'L', 'C', 'N', 'R':
		return true, nil
	case 'E':
		return false, nil
	case 'a':
		return false, errors.New("-a prompts for the password, but fencing runs without a terminal: use -f FILE")
	case 'Y':
		return false, fmt.Errorf("-%c (word %d) %s", letter, word, kgUnsupported)
	case 'T', 'B':
		return false, fmt.Errorf("-%c (word %d) %s", letter, word, bridgingUnsupported)
	case '-':
		return false, fmt.Errorf("word %d is a long option, which ipmitool does not have: use -I -H -p -U -f -E -P -L -C -N -R", word)
	}
	if letter <= ' ' || letter >= 0x7f {
		return false, fmt.Errorf("word %d is not an option", word)
	}
	return false, fmt.Errorf("-%c (word %d) is unknown: use only -I -H -p -U -f -E -P -L -C -N -R", letter, word)
}

// setOption validates and stores one option. Errors do not include the value.
func (p *Parsed) setOption(letter byte, value string) (err error) {
	o := &p.Opts
	switch letter {
	case 'I':
		return checkInterface(value)
	case 'H':
		o.Host, err = cleanHost(value)
	case 'p':
		var n int
		n, err = parseNumber(letter, value, 1, 65535)
		o.Port = uint16(n)
	case 'U':
		o.User, err = value, checkUser(value)
	case 'f':
		o.PasswordFile, err = value, checkPasswordPath(value)
	case 'E':
		o.PasswordEnv = true
	case 'P':
		p.Password, err = value, checkPassword(value)
		p.Warnings = append(p.Warnings, "-P: a password in the options is visible to anyone who can read them; "+
			"it was moved to a file with mode 0600 and is not shown again; use -f FILE")
	case 'L':
		name, hasPlus := strings.CutSuffix(value, "+")
		if o.Privilege, err = parsePrivilege(name); hasPlus {
			p.Warnings = append(p.Warnings, "-L: the '+' is ignored: the BMC looks up the user by name only")
		}
	case 'C':
		switch value {
		case "3", "17":
			o.Suite, _ = strconv.Atoi(value)
		default:
			err = errors.New("-C must be 3 or 17: omit it, or use -C 3 for an old BMC; " +
				"the other cipher suites have no authentication, no encryption or broken algorithms")
		}
	case 'N':
		var n int
		n, err = p.parseClamped(letter, value, maxInterval)
		if o.Interval = time.Duration(n) * time.Second; n == 0 { // as in ipmitool
			o.Interval = DefaultInterval
		}
	case 'R':
		o.Retries, err = p.parseClamped(letter, value, maxRetries)
	}
	return err
}

// validate performs the checks that require all options to have been parsed.
func (p *Parsed) validate(seen map[byte]bool) error {
	passwordSources := 0
	for _, l := range []byte{'f', 'E', 'P'} {
		if seen[l] {
			passwordSources++
		}
	}
	switch {
	case p.Opts.Host == "":
		return errors.New("-H HOST is missing: specify the BMC's address")
	case p.Opts.User == "":
		return errors.New("-U USER is missing: an anonymous login cannot be trusted for fencing")
	case passwordSources == 0:
		return errors.New("no password: add -f FILE, where FILE contains the password and has mode 0600")
	case passwordSources > 1:
		return errors.New("more than one of -f, -E and -P is given: keep only one")
	}
	if !seen['I'] {
		p.Warnings = append(p.Warnings, "-I is missing: lanplus is used (ipmitool itself would use the local interface)")
	}
	a, _ := netip.ParseAddr(p.Opts.Host) // for a host name, a is neither IPv4 nor IPv6
	if seen['4'] && !a.Is4() || seen['6'] && !a.Is6() {
		return errors.New("-4 and -6 are not supported: to choose the address family, specify the IP address with -H")
	}
	if p.Opts.PasswordEnv {
		p.Warnings = append(p.Warnings, "-E: the password is read from IPMITOOL_PASSWORD or IPMI_PASSWORD in the daemon's "+
			"environment; set it on each node")
	}
	if p.Opts.Suite == 3 {
		p.Warnings = append(p.Warnings, "-C 3 uses SHA-1: prefer -C 17 if the BMC supports it")
	}
	return nil
}

func checkInterface(v string) error {
	switch v {
	case "lanplus":
		return nil
	case "lan":
		return errors.New("-I lan is IPMI 1.5, whose commands are unencrypted and easy to forge: use -I lanplus")
	case "open", "imb", "usb":
		return errors.New("-I specifies a local interface, which reaches only the local machine, and a node cannot fence itself: " +
			"use -I lanplus -H HOST")
	}
	return errors.New("-I must be lanplus")
}

// cleanHost validates a host name or an IP address. It removes the optional brackets around an IPv6 address.
func cleanHost(v string) (string, error) {
	h := v
	if strings.HasPrefix(h, "[") && strings.HasSuffix(h, "]") {
		h = h[1 : len(h)-1]
		if !strings.Contains(h, ":") {
			return "", errors.New("-H: only an IPv6 address may be in brackets")
		}
	}
	if h == "" || len(h) > maxHost {
		return "", fmt.Errorf("-H requires a host name or address of 1 to %d bytes", maxHost)
	}
	if strings.Contains(h, ":") {
		if _, err := netip.ParseAddr(h); err != nil {
			return "", errors.New("-H contains a colon but is not an IPv6 address: specify the port with -p PORT")
		}
		return h, nil
	}
	for _, c := range []byte(h) {
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '.' && c != '_' {
			return "", errors.New("-H requires a host name or address with only letters, digits, '.', '-' and '_'")
		}
	}
	if h[0] == '-' {
		return "", errors.New("-H has no value: it is followed directly by another option")
	}
	return h, nil
}

func checkUser(v string) error {
	if v == "" || len(v) > MaxUser {
		return fmt.Errorf("-U requires a user name of 1 to %d bytes (IPMI 2.0)", MaxUser)
	}
	for _, c := range []byte(v) {
		if c <= ' ' || c >= 0x7f {
			return errors.New("-U requires printable ASCII without spaces")
		}
	}
	return nil
}

func checkPasswordPath(v string) error {
	switch {
	case v == "" || len(v) > 4095 || strings.ContainsRune(v, 0) || !utf8.ValidString(v):
		return errors.New("-f requires the path of the password file")
	case v[0] != '/':
		return errors.New("-f requires an absolute path, because the daemon does not run in your working directory")
	}
	return nil
}

// parsePrivilege validates a privilege level, ignoring case, and returns its canonical name.
func parsePrivilege(v string) (string, error) {
	switch u := strings.ToUpper(v); u {
	case Operator, Administrator:
		return u, nil
	case "ADMIN":
		return Administrator, nil
	case "USER", "CALLBACK":
		return "", errors.New("-L specifies a privilege level that cannot control power: use OPERATOR")
	}
	return "", errors.New("-L must be OPERATOR or ADMINISTRATOR")
}

func parseNumber(letter byte, v string, low, high int) (int, error) {
	n, err := strconv.Atoi(v)
	if err != nil || n < low || n > high {
		return 0, fmt.Errorf("-%c requires a whole number from %d to %d", letter, low, high)
	}
	return n, nil
}

// parseClamped parses a nonnegative number. It reduces a value above limit to limit, with a warning, because
// fencing has its own deadline.
func (p *Parsed) parseClamped(letter byte, v string, limit int) (int, error) {
	n, err := parseNumber(letter, v, 0, math.MaxInt32)
	if err == nil && n > limit {
		n = limit
		p.Warnings = append(
			p.Warnings,
			fmt.Sprintf("-%c: the maximum, %d, is used instead; fencing has its own timeout, regardless of this option",
				letter, limit),
		)
	} else if letter == 'N' && n >= slowInterval {
		p.Warnings = append(p.Warnings, "-N: each lost packet delays fencing by this interval; without -N, "+
			"a packet is resent after 1 second")
	}
	return n, err
}

// checkPassword returns an error if v is not a valid IPMI password. The error does not include the password.
func checkPassword(v string) error {
	switch {
	case v == "":
		return errors.New("the password is empty")
	case len(v) > MaxPassword:
		return fmt.Errorf("the password is %d bytes long, but IPMI 2.0 allows %d: set a shorter one in the BMC", len(v), MaxPassword)
	case strings.ContainsRune(v, 0):
		return errors.New("the password contains a NUL byte, at which IPMI truncates it: set another one in the BMC")
	}
	return nil
}

// splitWords splits s into words as a POSIX shell does (section 2.2, Quoting), but without any expansion.
func splitWords(s string) ([]string, error) {
	if len(s) > MaxOptions {
		return nil, fmt.Errorf("ipmitool options: the string is %d bytes long, but the limit is %d", len(s), MaxOptions)
	}
	var words []string
	var word []byte
	inWord, quote := false, byte(0)
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case quote == '\'' && c == '\'', quote == '"' && c == '"':
			quote = 0
		case quote == '\'':
			word = append(word, c)
		case c == '\\':
			if i++; i >= len(s) {
				return nil, errors.New("ipmitool options: the string ends with a backslash that escapes nothing")
			}
			if quote == '"' && !strings.ContainsRune("\"\\$`", rune(s[i])) {
				word = append(word, '\\')
			}
			word, inWord = append(word, s[i]), true
		case quote == '"':
			word = append(word, c)
		case c == '\'' || c == '"':
			quote, inWord = c, true
		case c == ' ' || c == '\t' || c == '\n' || c == '\r':
			if inWord {
				words = append(words, string(word))
			}
			word, inWord = word[:0], false
		default:
			word, inWord = append(word, c), true
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("ipmitool options: a quote %c is not closed", quote)
	}
	if inWord {
		words = append(words, string(word))
	}
	return words, nil
}
