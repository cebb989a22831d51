package sim

// powerState is the stage of a machine's power cycle. Faults that stall a running machine, such as a freeze, are
// recorded separately.
type powerState uint8

const (
	// poweredOff means that the machine has no power and no memory image. powerOn boots it, which leads to poweredOn.
	poweredOff powerState = iota
	// poweredOn means that the machine has booted. powerOff leads to poweredOff, reset to resetting, and hibernate to
	// hibernated.
	poweredOn
	// resetting means that the machine is between a reset and its next boot: it has power, but nothing runs. The boot
	// leads to poweredOn, and powerOff to poweredOff.
	resetting
	// hibernated means that the machine's memory is saved on its disk. powerOn resumes the same boot, which leads to
	// poweredOn. powerOff leads to poweredOff while the image is still being written, and has no effect afterwards.
	hibernated
)

// isOn reports whether a machine has booted and has not been switched off, reset or hibernated since.
func (m *machine) isOn() bool { return m.power == poweredOn }

// isOff reports whether a machine has no power, and no memory image from which it could resume.
func (m *machine) isOff() bool { return m.power == poweredOff }
