package ipmi

import (
	"errors"
	"fmt"
	"os"

	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/internal/secretfile"
)

// readPassword reads the password from its file or from the environment. It is called on every use, so that a
// changed file takes effect without a restart. Errors name the file but never include its content.
func (d *Device) readPassword() (string, error) {
	o := d.opts
	var pass string
	var err error
	switch {
	case o.PasswordFile != "":
		pass, err = secretfile.ReadLine(o.PasswordFile)
	case o.PasswordEnv:
		pass = os.Getenv("IPMITOOL_PASSWORD")
		if pass == "" {
			pass = os.Getenv("IPMI_PASSWORD")
		}
		if pass == "" {
			err = errors.New("neither IPMITOOL_PASSWORD nor IPMI_PASSWORD is set in the daemon's environment: set one, or use -f FILE")
		}
	default:
		err = errors.New("no password is configured: add -f FILE")
	}
	if err == nil {
		err = checkPassword(pass)
		if err != nil && o.PasswordFile != "" {
			err = fmt.Errorf("password file %s: %w", o.PasswordFile, err)
		}
	}
	if err != nil {
		return "", call.NewError(call.FaultPassword, err, "BMC at "+d.addr+": "+err.Error())
	}
	return pass, nil
}

// CheckPassword returns an error if the password cannot be read or is invalid. It does not contact the BMC.
func (d *Device) CheckPassword() error {
	_, err := d.readPassword()
	return err
}
