// Package neterr prepares the errors of network requests for the status of a resource.
package neterr

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
)

// StripVaryingDetails strips from err the details that vary between requests, such as a port number or the time. Every
// new error text causes an entry in the Raft log.
func StripVaryingDetails(err error) error {
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
		return errors.New("the server's certificate has expired or is not yet valid")
	}
	if e, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Errorf("cannot resolve the host name %s", e.Name)
	}
	if e, ok := errors.AsType[*net.OpError](err); ok {
		return e.Err
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}
