// Package smtptest provides a mail server for tests that stores the messages it receives. It implements as much
// of SMTP (RFC 5321) as a client needs and can be configured to misbehave.
package smtptest

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// Message is an email that the server has received.
type Message struct {
	From, To string
	// Greeting is the name that the client gave in EHLO.
	Greeting string
	// Data is the message as it was sent, with line endings converted to LF.
	Data string
	// User and Password are the credentials that the client logged in with. Secure is true if the message
	// arrived over TLS.
	User, Password string
	Secure         bool
}

// Header returns the value of the named header, unfolded into one line but not decoded.
func (l Message) Header(name string) string {
	head, _, _ := strings.Cut(l.Data, "\n\n")
	value, inHeader := "", false
	for line := range strings.SplitSeq(head, "\n") {
		key, rest, ok := strings.Cut(line, ":")
		switch {
		case strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t"):
			if inHeader {
				value += " " + strings.TrimSpace(line)
			}
		default:
			if inHeader = ok && strings.EqualFold(key, name); inHeader {
				value = strings.TrimSpace(rest)
			}
		}
	}
	return value
}

// Server is an SMTP server that stores messages in memory. Set its exported fields before calling Serve.
type Server struct {
	// TLS, if not nil, makes the server offer STARTTLS.
	TLS *tls.Config
	// Strict makes the server reject recipients unless the greeting and the sender have fully qualified domain
	// names, as Postfix does with reject_non_fqdn_helo_hostname and reject_non_fqdn_sender. An IP address in
	// brackets is accepted.
	Strict bool
	// OnMessage, if not nil, is called with each message before the server acknowledges it.
	OnMessage func(Message)

	mu        sync.Mutex
	messages  []Message
	rcptReply string // if not empty, the error reply to RCPT
	dropAck   bool   // store messages without acknowledging them
}

// RejectRecipients makes the server respond to every RCPT command with reply, which consists of a code and a
// text. An empty reply restores the normal behavior.
func (s *Server) RejectRecipients(reply string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rcptReply = reply
}

// DropAcks sets whether the server disconnects after storing a message instead of acknowledging it.
func (s *Server) DropAcks(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropAck = on
}

// Messages returns the messages received so far.
func (s *Server) Messages() []Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.messages)
}

// Serve accepts connections until ln is closed, and then waits for the open connections to finish.
func (s *Server) Serve(ln net.Listener) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		wg.Go(func() {
			defer c.Close()
			_ = c.SetDeadline(time.Now().Add(time.Minute))
			s.serveConn(c)
		})
	}
}

func (s *Server) serveConn(c net.Conn) {
	var msg Message
	in := bufio.NewReader(c)
	reply := func(line string) { _, _ = c.Write([]byte(line + "\r\n")) }
	reply("220 smtptest")
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		line = strings.TrimRight(line, "\r\n")
		verb, rest, _ := strings.Cut(line, " ")
		switch strings.ToUpper(verb) {
		case "EHLO":
			msg.Greeting = rest
			reply("250-smtptest")
			if s.TLS != nil && !msg.Secure {
				reply("250-STARTTLS")
			}
			reply("250 AUTH PLAIN")
		case "STARTTLS":
			reply("220 go on")
			t := tls.Server(c, s.TLS)
			if t.Handshake() != nil {
				return
			}
			c, in, msg = t, bufio.NewReader(t), Message{Secure: true}
			reply = func(line string) { _, _ = t.Write([]byte(line + "\r\n")) }
		case "AUTH":
			b, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(rest, "PLAIN "))
			if parts := strings.Split(string(b), "\x00"); len(parts) == 3 {
				msg.User, msg.Password = parts[1], parts[2]
			}
			reply("235 welcome")
		case "MAIL":
			msg.From, msg.To = parseAddress(rest), ""
			reply("250 ok")
		case "RCPT":
			s.mu.Lock()
			rejection := s.rcptReply
			s.mu.Unlock()
			if s.Strict && rejection == "" {
				rejection = unqualifiedNameReply(msg)
			}
			if msg.To = parseAddress(rest); rejection != "" {
				reply(rejection)
				continue
			}
			reply("250 ok")
		case "DATA":
			reply("354 go on")
			if !s.receiveData(in, &msg) {
				return
			}
			reply("250 kept")
		case "QUIT":
			reply("221 bye")
			return
		default:
			reply("250 ok")
		}
	}
}

// receiveData reads and stores the content of a message. It reports whether the server should acknowledge the
// message.
func (s *Server) receiveData(in *bufio.Reader, msg *Message) bool {
	var b strings.Builder
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return false
		}
		line = strings.TrimRight(line, "\r\n")
		if line == "." {
			break
		}
		b.WriteString(strings.TrimPrefix(line, ".") + "\n")
	}
	msg.Data = b.String()
	if s.OnMessage != nil {
		s.OnMessage(*msg)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.messages = append(s.messages, *msg)
	return !s.dropAck
}

// unqualifiedNameReply returns the error reply for a client whose greeting or sender lacks a fully qualified
// domain name, or "" if both have one.
func unqualifiedNameReply(msg Message) string {
	isQualified := func(name string) bool {
		if inner, ok := strings.CutPrefix(name, "["); ok {
			inner, isIPv6 := strings.CutPrefix(strings.TrimSuffix(inner, "]"), "IPv6:")
			ip, err := netip.ParseAddr(inner)
			return err == nil && ip.Is6() == isIPv6
		}
		_, err := netip.ParseAddr(name)
		return err != nil && strings.Contains(strings.Trim(name, "."), ".")
	}
	switch {
	case !isQualified(msg.Greeting):
		return "504 5.5.2 the greeting " + msg.Greeting + " is not fully qualified"
	case !isQualified(msg.From[strings.LastIndexByte(msg.From, '@')+1:]):
		return "504 5.5.2 the sender " + msg.From + " is not fully qualified"
	}
	return ""
}

// parseAddress returns the address between the angle brackets in the argument of MAIL or RCPT.
func parseAddress(s string) string {
	_, s, _ = strings.Cut(s, "<")
	s, _, _ = strings.Cut(s, ">")
	return s
}
