// Package smtptest is a mail server that keeps what it gets, for tests. It speaks as much of SMTP (RFC 5321) as a client
// needs, and can be told to misbehave.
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

// Message is one mail.
type Message struct {
	From, To string
	// Greeting is how the client has named itself.
	Greeting string
	// Data is the mail as it was sent, with line ends as LF.
	Data string
	// User and Password logged in for it, Secure says that it came over TLS.
	User, Password string
	Secure         bool
}

// Header is the value of a header on one line, as it stands there.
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

// Server keeps mail. Its fields are set before Serve.
type Server struct {
	// TLS has it offer STARTTLS; nil: it does not.
	TLS *tls.Config
	// Strict has it refuse recipients where the greeting or the sender has no full domain name, as Postfix does with
	// reject_non_fqdn_helo_hostname and reject_non_fqdn_sender. An address in brackets passes.
	Strict bool
	// OnMessage is told of each mail before it is answered; it may be nil.
	OnMessage func(Message)

	mu        sync.Mutex
	messages  []Message
	rcptReply string // an answer in the place of that to RCPT; "": none
	dropAck   bool   // it takes mails and does not answer
}

// RejectRecipients has it answer each recipient with a code and a text from now on; "" ends that.
func (s *Server) RejectRecipients(reply string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rcptReply = reply
}

// DropAcks has it keep mails and hang up without an answer.
func (s *Server) DropAcks(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropAck = on
}

// Messages are those that came so far.
func (s *Server) Messages() []Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.messages)
}

// Serve answers until the listener is closed.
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
				rejection = rejectUnqualified(msg)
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

// receiveData reads a mail, and reports whether it is to be answered.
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

// rejectUnqualified is the answer to a client that has used a name without a domain; "" where it has not.
func rejectUnqualified(msg Message) string {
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

func parseAddress(s string) string {
	_, s, _ = strings.Cut(s, "<")
	s, _, _ = strings.Cut(s, ">")
	return s
}
