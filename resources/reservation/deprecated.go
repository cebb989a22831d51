package reservation

// Ask is the former name of [CheckSupport].
//
// Deprecated: Use [CheckSupport] instead.
func Ask(number string) (bool, error) { return CheckSupport(number) }

// Twin is the former name of [SharedIdentityProblem].
//
// Deprecated: Use [SharedIdentityProblem] instead.
func Twin(number string) string { return SharedIdentityProblem(number) }

// Notes is the former name of [KeyFile].
//
// Deprecated: Use [KeyFile] instead.
type Notes = KeyFile

// Look is the former name of [Status].
//
// Deprecated: Use [Status] instead.
type Look = Status

// Newer is the former name of [NewerKeyError].
//
// Deprecated: Use [NewerKeyError] instead.
type Newer = NewerKeyError

// Refusal is the former name of [CommandError].
//
// Deprecated: Use [CommandError] instead.
type Refusal = CommandError

// Abilities is the former name of [Capabilities].
//
// Deprecated: Use [Capabilities] instead.
type Abilities = Capabilities

// ReservedBy is the former name of [CheckWritable].
//
// Deprecated: Use [CheckWritable] instead.
func ReservedBy(disks []Disk) error { return CheckWritable(disks) }

// Find is the former name of [FindDisks].
//
// Deprecated: Use [FindDisks] instead.
func Find(root string, number string) ([]Disk, error) { return FindDisks(root, number) }

// Send is the former name of [SendCommand].
//
// Deprecated: Use [SendCommand] instead.
func Send(name string, cdb []byte, data []byte, size int) ([]byte, error) {
	return SendCommand(name, cdb, data, size)
}

// Conflict is the former name of [CommandError.IsConflict].
//
// Deprecated: Use [CommandError.IsConflict] instead.
func (r CommandError) Conflict() bool { return r.IsConflict() }
