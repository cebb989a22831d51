package state

import (
	"reflect"

	"github.com/picket-ha/picket/consensus/ids"
)

// Command is what an entry of the log says is to be done: a closed set. Each is in a file of its own (cmd_*.go), with
// all that is asked of every command; who reports what to the leader says more of it (report.go).
type Command interface {
	// apply changes the state, or refuses.
	apply(c applyContext) Result
	// describe names the command where it is refused, in an operator's words.
	describe() string
	// event is what it did, as the state shows it after the entry with that index.
	event(s *State, index uint64) Event
}

// commands are all kinds of commands, by the byte that names each on disk, with the format that each came with. A new one
// comes last, with the newest Format; DESIGN.md has the recipe. A byte is never used anew.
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
	34: kindOf[Raise](1), // it came with 7, and is what puts that in force: apply asks what every node knows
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
}

// NewestKind is the newest kind that this version knows. A log may hold any kind up to it.
const NewestKind = len(commands) - 1

// LogKinds is what a program must count to, as `picket daemon --check --log-kinds` counts, to read a log in which that
// format is in force: the kinds of commands, and one more for each format after 7. The programs of 0.1.0 compare this
// number alone, and know nothing of formats there.
func LogKinds(format int) int {
	if format <= 1 {
		return 33 // Raise is not in such a log
	}
	newest := 0
	for i, k := range commands {
		if k.format <= max(format, 7) {
			newest = i
		}
	}
	return newest + max(0, format-7)
}

// commandKind is how the commands of one kind are known and read.
type commandKind struct {
	typ    reflect.Type
	format int // no entry has the command before that is in force
	decode func([]byte) (Command, error)
}

func kindOf[T Command](format int) commandKind {
	return commandKind{reflect.TypeFor[T](), format, decodeCommand[T]}
}

// kindByType are the bytes of the kinds.
var kindByType = func() map[reflect.Type]byte {
	out := map[reflect.Type]byte{}
	for i, k := range commands[1:] {
		out[k.typ] = byte(i + 1)
	}
	return out
}()

// decodeCommand is the command of one type.
func decodeCommand[T Command](b []byte) (Command, error) {
	var c T
	err := unmarshalStrict(b, &c)
	if x, ok := any(c).(interface{ checkSupported() error }); err == nil && ok {
		err = x.checkSupported()
	}
	return c, err
}

// Holds reports whether an encoded entry has a command of that kind, without a look at the rest.
func Holds[T Command](b []byte) bool {
	return len(b) > 2 && b[0] == entryMagic && b[2] == kindByType[reflect.TypeFor[T]()]
}

// Entry is a command with the proposer's wall clock (ms since 1970), which is used for display, for
// the life of join tokens, and where it can only delay something; nothing is safe because of it.
type Entry struct {
	At  int64
	Cmd Command
	// ID names the command of an operator, which is carried out once however often it is in the log (dedup.go).
	ID string
}

// AffectedGroup is the one group for whose owner an entry may have changed something; "" where it may be any. What is given back
// may be taken over by another group.
func AffectedGroup(cmd Command) ids.Group {
	if c, ok := cmd.(interface{ affectedGroup() ids.Group }); ok {
		return c.affectedGroup()
	}
	return ""
}
