package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/secretfile"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

// loginKind is the key of a check that logs in to PostgreSQL. The name of the database itself belongs to a resource type.
const loginKind = "postgresql_login"

type loginOptions struct {
	Address      string `json:"postgresql_login"`
	User         string `json:"user"`
	PasswordFile string `json:"password_file"`
	Database     string `json:"database,omitempty"`
	Query        string `json:"query,omitempty"`
	CAFile       string `json:"ca_file,omitempty"`
	ServerName   string `json:"server_name,omitempty"`
	exchange
}

func (o *loginOptions) crossCheck(e *clusterfile.Entry, at map[string]clusterfile.Position) {
	switch {
	case o.User == "":
		e.Fail(at[loginKind], "add 'user: shop'", "'%s' requires a user name", loginKind)
	case o.PasswordFile == "":
		e.Fail(at["user"], "add 'password_file: /etc/picket/shop.password'", "'user' requires a password")
	case o.ServerName != "" && o.CAFile == "":
		e.Fail(at["server_name"], "add 'ca_file', or remove 'server_name'", "the server's certificate is verified only with 'ca_file'")
	}
}

func (o *loginOptions) target() string { return o.Address }

func (o *loginOptions) newProber(ids.Resource, kind.Node) (prober, error) {
	m, err := o.newMatcher()
	return loginProber{o, m}, err
}

type loginProber struct {
	*loginOptions
	want matcher
}

func (p loginProber) examine() error {
	_, err := p.newConfig()
	return err
}

// newConfig reads the files, so that they can be replaced at any time.
func (p loginProber) newConfig() (*pgconn.Config, error) {
	password, err := secretfile.ReadValue(p.PasswordFile)
	if err != nil {
		return nil, err
	}
	// An unverified server must not be given the password itself.
	params := url.Values{"application_name": {"picket-check"}, "sslmode": {"prefer"}, "require_auth": {"!password"}}
	if p.CAFile != "" {
		params = url.Values{"application_name": params["application_name"], "sslmode": {"require"}}
	}
	conf, err := pgconn.ParseConfig((&url.URL{Scheme: "postgres", Host: p.Address, RawQuery: params.Encode()}).String())
	if err != nil {
		return nil, err
	}
	conf.User, conf.Password, conf.Database = p.User, password, cmp.Or(p.Database, p.User)
	if p.CAFile != "" {
		conf.TLSConfig, err = httpProber{httpOptions: &httpOptions{CAFile: p.CAFile, ServerName: p.ServerName}}.newTLSConfig(p.Address)
	}
	return conf, err
}

func (p loginProber) probe(ctx context.Context, timeout time.Duration) error {
	conf, err := p.newConfig()
	if err != nil {
		return unavailableError{err}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := pgconn.ConnectConfig(ctx, conf)
	if err != nil {
		return p.describeError(ctx, timeout, "login", err, conf.Password)
	}
	defer conn.Close(ctx)
	rows := conn.ExecParams(ctx, cmp.Or(p.Query, "select 1"), nil, nil, nil, nil)
	var value []byte
	if rows.NextRow() && len(rows.Values()) > 0 {
		value = append(value, rows.Values()[0]...)
	}
	if _, err := rows.Close(); err != nil {
		return p.describeError(ctx, timeout, "query", err, conf.Password)
	}
	if why := p.want.mismatch(value); why != "" {
		process.RecordReply(ctx, value, conf.Password)
		return fmt.Errorf("the result of the query on %s %s", p.Address, why)
	}
	return nil
}

// describeError returns the error of a probe whose step has failed. A fault of the check itself must not move the database.
func (p loginProber) describeError(ctx context.Context, timeout time.Duration, step string, err error, password string) error {
	// A login is tried with and without TLS, and a server may admit only one of the two.
	if attempts, ok := errors.AsType[joinedErrors](err); ok {
		if i := slices.IndexFunc(attempts.Unwrap(), isFaultOfCheck); i >= 0 {
			err = attempts.Unwrap()[i]
		}
	}
	isOwnFault := isFaultOfCheck(err)
	refusal, isRefused := errors.AsType[*pgconn.PgError](err)
	switch {
	case !isRefused && strings.Contains(err.Error(), "authentication method requirement"):
		return unavailableError{fmt.Errorf("%s asks for the password in clear text, which picket sends only with 'ca_file'", p.Address)}
	case !isRefused:
		return describeNetworkError(ctx, p.Address, timeout, cmp.Or(errors.Unwrap(err), err), password)
	}
	err = fmt.Errorf("%s refuses the %s with SQLSTATE %s", p.Address, step, sanitize(refusal.Code))
	if step == "login" || strings.HasPrefix(refusal.Code, "42") { // Other messages may quote data.
		err = fmt.Errorf("%w: %s", err, sanitize(refusal.Message, password))
	}
	if isOwnFault {
		return unavailableError{err}
	}
	return err
}

type joinedErrors interface {
	error
	Unwrap() []error
}

// isFaultOfCheck reports whether the server has refused the check for a reason that no other node would remove: invalid_password, which
// PgBouncer reports without that code, invalid_catalog_name, too_many_connections, a wrong statement or a missing privilege.
func isFaultOfCheck(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (slices.Contains([]string{"28P01", "3D000", "53300"}, e.Code) || strings.HasSuffix(e.Message, "authentication failed") ||
		strings.HasPrefix(e.Code, "42"))
}
