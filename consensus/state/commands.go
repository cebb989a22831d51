package state

import (
	"errors"
	"reflect"

	"github.com/picket-ha/picket/consensus/ids"
)

// Command is the operation in a Raft log entry. The set of commands is closed, and each is defined in its own
// file, cmd_*.go. Commands that nodes report to the leader also implement the interfaces in report.go.
type Command interface {
	// apply updates c.s or returns a refusal. After a refusal, Apply discards any changes.
	apply(c applyContext) Result
	// describe returns a noun phrase that names the command in a refusal message for operators.
	describe() string
	// event describes the effect of the command. s is the state after the entry with the given index was
	// applied.
	event(s *State, index uint64) Event
}

// commands lists all kinds of commands, indexed by the byte that identifies each on disk, with the format that
// introduced it. Append a new command with the newest Format, as DESIGN.md describes, and never reuse a number.
// packaging/release/release.sh parses this table.
var commands = [...]commandKind{
	1:  kindOf[NodeAdmit](1),
	2:  kindOf[NodeRemove](1),
	3:  kindOf[NodeUp](1),
	4:  kindOf[NodeLeave](1),
	5:  kindOf[ConfigSet](1),
	6:  kindOf[LeaseTick](1),
	7:  kindOf[FenceIntent](1),
	8:  kindOf[FenceBegin](1),
	9:  kindOf[FenceEnd](1),
	10: kindOf[FenceConfirm](1),
	11: kindOf[Grant](1),
	12: kindOf[Started](1),
	13: kindOf[Revoke](1),
	14: kindOf[Released](1),
	15: kindOf[StartFailed](1),
	16: kindOf[StopFailed](1),
	17: kindOf[MonitorFailed](1),
	18: kindOf[NodeMode](1),
	19: kindOf[GroupMode](1),
	20: kindOf[Move](1),
	21: kindOf[Cleanup](1),
	22: kindOf[TokenMint](1),
	23: kindOf[NoteCmd](1),
	24: kindOf[NodeLinks](1),
	25: kindOf[KeyRotate](1),
	26: kindOf[NodeWatchdog](1),
	27: kindOf[NodeMaintenance](1),
	28: kindOf[GroupManage](1),
	29: kindOf[GroupBan](1),
	30: kindOf[Expire](1),
	31: kindOf[NodeQuarantine](1),
	32: kindOf[Settled](1),
	33: kindOf[GroupRestart](1),
	// Raise was added with format 7, but must be usable before it. Its apply method checks what every node
	// supports.
	34: kindOf[Raise](1),
	35: kindOf[Addition](7),
	36: kindOf[ClaimDisk](7),
	37: kindOf[Lapse](7),
	38: kindOf[Lapsed](7),
	39: kindOf[Alert](7),
	40: kindOf[Alerted](7),
	41: kindOf[CARotate](8),
	42: kindOf[TokenEnd](8),
	43: kindOf[ReplicaReport](8),
	44: kindOf[ReplicaSet](8),
	45: kindOf[ReplicaAccept](8),
	46: kindOf[AttributeSet](8),
	47: kindOf[WitnessSet](8),
	48: kindOf[FenceWait](8),
	49: kindOf[VoteRecordSet](9),
	50: kindOf[Renumber](9),
	51: kindOf[BootstrapInstall](9),
	52: kindOf[BootstrapRevoke](9),
	53: kindOf[BootstrapToken](9),
	54: kindOf[ConfigConfirm](9),
	55: kindOf[ConfigWait](9),
	56: kindOf[ConfigRollback](9),
	57: kindOf[NodeDrain](9),
	58: kindOf[ReadReport](9),
	59: kindOf[NodeDeadline](9),
	60: kindOf[FormerOwnerStopped](10),
	61: kindOf[KeepEnded](10),
	62: kindOf[ServicesCovered](10),
	63: kindOf[DrillSurvived](11),
	64: kindOf[Migrate](11),
}

// NewestKind is the highest command kind that this version supports. A log may contain any kind up to it.
const NewestKind = len(commands) - 1

// RequiredLogKinds returns the value that a program must support in `picket daemon --check --log-kinds` to read a log
// with the given format. It is the number of command kinds, plus one for each format after 7. Version 0.1.0
// compares only this number and does not consider formats in that check.
func RequiredLogKinds(format int) int {
	if format <= 1 {
		return 33 // A log of format 1 contains no Raise.
	}
	newest := 0
	for i, k := range commands {
		if k.format <= max(format, 7) {
			newest = i
		}
	}
	return newest + max(0, format-7)
}

// commandKind describes one command type and how to decode it.
type commandKind struct {
	typ    reflect.Type
	format int // the format that must be enabled before the command is used
	decode func(*Decoder, []byte) (Entry, error)
}

// kindOf returns the table element for command type T, which the given format introduced.
func kindOf[T Command](format int) commandKind {
	return commandKind{reflect.TypeFor[T](), format, decodeEntry[T]}
}

// kindByType maps each command type to its kind byte.
var kindByType = func() map[reflect.Type]byte {
	out := map[reflect.Type]byte{}
	for i, k := range commands[1:] {
		out[k.typ] = byte(i + 1)
	}
	return out
}()

// decodeEntry decodes the body of an entry with a command of type T, and validates the command if T has a
// checkSupported method.
func decodeEntry[T Command](d *Decoder, b []byte) (Entry, error) {
	var body struct {
		At  int64  `json:"at"`
		Cmd *T     `json:"cmd"`
		ID  string `json:"id"`
	}
	if err := d.unmarshal(b, &body); err != nil {
		return Entry{}, err
	}
	if body.Cmd == nil {
		return Entry{}, errors.New("command: not a JSON object")
	}
	e := Entry{At: body.At, Cmd: *body.Cmd, ID: body.ID}
	if x, ok := e.Cmd.(interface{ checkSupported() error }); ok {
		return e, x.checkSupported()
	}
	return e, nil
}

// Holds reports whether the encoded entry b contains a command of type T. It reads only the header.
func Holds[T Command](b []byte) bool {
	return len(b) > 2 && b[0] == entryMagic && b[2] == kindByType[reflect.TypeFor[T]()]
}

// Entry is a Raft log entry. At is the proposer's wall-clock time in Unix milliseconds. It is used for display,
// for the expiry of join tokens, and where it can only cause a delay. Safety never depends on it.
type Entry struct {
	At  int64
	Cmd Command
	// ID optionally identifies an operator's command, so that it is applied only once even if it appears in the
	// log several times (see apply.go).
	ID string
}

// AffectedGroup returns the only group whose owner cmd can affect, or "" if it may affect any group. A command
// that releases resources is of the second sort, because another group may take them over.
func AffectedGroup(cmd Command) ids.Group {
	if c, ok := cmd.(interface{ affectedGroup() ids.Group }); ok {
		return c.affectedGroup()
	}
	return ""
}
