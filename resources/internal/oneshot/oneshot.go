// Package oneshot sends the HTTP requests of health checks, each over a connection of its own.
//
// It replaces http.Transport, which rejects a valid response in two cases that depend on timing: if the response
// arrives before the transport has begun to send the request (readLoop in net/http/transport.go), and if the request
// cannot be written because the server has already answered and closed the connection (roundTrip). Small health
// responders do both, and a rejected response can restart or move a healthy service.
package oneshot

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"syscall"
)

// maxHeaderBytes limits the headers of a response, together with any informational responses that precede it.
const maxHeaderBytes = 64 << 10

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// Transport is an http.RoundTripper for HTTP/1.1. It never reuses a connection, because that could outlive the
// listener that clients need. It uses no proxy, which would report on another machine's view of the service.
type Transport struct {
	// TLS holds the settings for https URLs, and must not be nil. Its ServerName defaults to the host of the URL.
	TLS *tls.Config
}

// RoundTrip implements http.RoundTripper. The connection ends when the body of the response is closed, or with the
// context of the request.
func (t Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	message, err := encodeRequest(req)
	if err != nil {
		return nil, err
	}
	ctx, host, port := req.Context(), req.URL.Hostname(), defaultPorts[req.URL.Scheme]
	if host == "" || port == "" {
		return nil, errors.New("the URL is not an HTTP or HTTPS URL")
	}
	tcp, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, cmp.Or(req.URL.Port(), port)))
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = tcp.Close() })
	conn := tcp
	hangUp := func() { // Closing a TLS connection writes an alert, which ctx must still be able to interrupt.
		_ = conn.Close()
		stop()
	}
	if req.URL.Scheme == "https" {
		conf := t.TLS.Clone()
		conf.ServerName = cmp.Or(conf.ServerName, host)
		secure := tls.Client(tcp, conf)
		conn, err = secure, secure.HandshakeContext(ctx)
	}
	var resp *http.Response
	if err == nil {
		resp, err = exchange(conn, req, message)
	}
	if err != nil {
		hangUp()
		return nil, cmp.Or(ctx.Err(), err)
	}
	resp.Body = &body{reader: resp.Body, endsWithConnection: resp.ContentLength < 0 && len(resp.TransferEncoding) == 0, hangUp: hangUp}
	return resp, nil
}

// encodeRequest returns the bytes of a request, and closes its body. Encoding it beforehand separates an invalid
// request from a failure to send it.
func encodeRequest(req *http.Request) ([]byte, error) {
	last := *req
	last.Close = true
	var message bytes.Buffer
	err := last.Write(&message)
	return message.Bytes(), err
}

// exchange sends message, which is the encoded form of req, and reads the headers of the final response.
func exchange(conn net.Conn, req *http.Request, message []byte) (*http.Response, error) {
	// A write fails if the server has closed the connection, but Linux still delivers what the server sent before.
	_, writeErr := conn.Write(message)
	limited := &io.LimitedReader{R: conn, N: maxHeaderBytes}
	reader := bufio.NewReader(limited)
	if _, err := reader.Peek(1); errors.Is(err, io.EOF) {
		return nil, cmp.Or(writeErr, errors.New("the server closed the connection without a response"))
	} else if err != nil {
		return nil, err
	}
	for {
		resp, err := http.ReadResponse(reader, req)
		switch {
		case err != nil && limited.N == 0:
			return nil, fmt.Errorf("the headers of the response are longer than %d KiB", maxHeaderBytes>>10)
		case err != nil:
			return nil, err
		case resp.StatusCode/100 != 1 || resp.StatusCode == http.StatusSwitchingProtocols:
			limited.N = math.MaxInt64
			return resp, nil
		}
	}
}

// body is the body of a response. Unlike the body that http.ReadResponse returns, it does not read the remainder when
// it is closed, because that may be endless.
type body struct {
	reader io.Reader
	// endsWithConnection is set if the response does not declare where its body ends.
	endsWithConnection bool
	hangUp             func()
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.reader.Read(p)
	// If a server closes the connection without having read the request, its kernel sends a reset instead of a FIN.
	if b.endsWithConnection && errors.Is(err, syscall.ECONNRESET) {
		err = io.EOF
	}
	return n, err
}

func (b *body) Close() error {
	b.hangUp()
	return nil
}
