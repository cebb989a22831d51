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

// Letter is one mail.
type Letter struct {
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
func (l Letter) Header(name string) string {
	head, _, _ := strings.Cut(l.Data, "\n\n")
	value, in := "", false
	for line := range strings.SplitSeq(head, "\n") {
		key, rest, ok := strings.Cut(line, ":")
		switch {
		case strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t"):
			if in {
				value += " " + strings.TrimSpace(line)
			}
		default:
			if in = ok && strings.EqualFold(key, name); in {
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
	// Got is told of each mail before it is answered; it may be nil.
	Got func(Letter)

	mu      sync.Mutex
	letters []Letter
	refuse  string // an answer in the place of that to RCPT; "": none
	mute    bool   // it takes mails and does not answer
}

// Refuse has it answer each recipient with a code and a text from now on; "" ends that.
func (s *Server) Refuse(answer string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuse = answer
}

// Mute has it keep mails and hang up without an answer.
func (s *Server) Mute(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mute = on
}

// Letters are those that came so far.
func (s *Server) Letters() []Letter {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.letters)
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
			s.talk(c)
		})
	}
}

func (s *Server) talk(c net.Conn) {
	var l Letter
	in := bufio.NewReader(c)
	say := func(line string) { _, _ = c.Write([]byte(line + "\r\n")) }
	say("220 smtptest")
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		line = strings.TrimRight(line, "\r\n")
		word, rest, _ := strings.Cut(line, " ")
		switch strings.ToUpper(word) {
		case "EHLO":
			l.Greeting = rest
			say("250-smtptest")
			if s.TLS != nil && !l.Secure {
				say("250-STARTTLS")
			}
			say("250 AUTH PLAIN")
		case "STARTTLS":
			say("220 go on")
			t := tls.Server(c, s.TLS)
			if t.Handshake() != nil {
				return
			}
			c, in, l = t, bufio.NewReader(t), Letter{Secure: true}
			say = func(line string) { _, _ = t.Write([]byte(line + "\r\n")) }
		case "AUTH":
			b, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(rest, "PLAIN "))
			if parts := strings.Split(string(b), "\x00"); len(parts) == 3 {
				l.User, l.Password = parts[1], parts[2]
			}
			say("235 welcome")
		case "MAIL":
			l.From, l.To = address(rest), ""
			say("250 ok")
		case "RCPT":
			s.mu.Lock()
			no := s.refuse
			s.mu.Unlock()
			if s.Strict && no == "" {
				no = unqualified(l)
			}
			if l.To = address(rest); no != "" {
				say(no)
				continue
			}
			say("250 ok")
		case "DATA":
			say("354 go on")
			if !s.data(in, &l) {
				return
			}
			say("250 kept")
		case "QUIT":
			say("221 bye")
			return
		default:
			say("250 ok")
		}
	}
}

// data reads a mail, and reports whether it is to be answered.
func (s *Server) data(in *bufio.Reader, l *Letter) bool {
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
	l.Data = b.String()
	if s.Got != nil {
		s.Got(*l)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.letters = append(s.letters, *l)
	return !s.mute
}

// unqualified is the answer to a client that has used a name without a domain; "" where it has not.
func unqualified(l Letter) string {
	full := func(name string) bool {
		if inner, ok := strings.CutPrefix(name, "["); ok {
			inner, six := strings.CutPrefix(strings.TrimSuffix(inner, "]"), "IPv6:")
			ip, err := netip.ParseAddr(inner)
			return err == nil && ip.Is6() == six
		}
		_, err := netip.ParseAddr(name)
		return err != nil && strings.Contains(strings.Trim(name, "."), ".")
	}
	switch {
	case !full(l.Greeting):
		return "504 5.5.2 the greeting " + l.Greeting + " is not fully qualified"
	case !full(l.From[strings.LastIndexByte(l.From, '@')+1:]):
		return "504 5.5.2 the sender " + l.From + " is not fully qualified"
	}
	return ""
}

func address(s string) string {
	_, s, _ = strings.Cut(s, "<")
	s, _, _ = strings.Cut(s, ">")
	return s
}
