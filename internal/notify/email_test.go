package notify

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/util/selfsigned"
	"github.com/rota-dns/rota/internal/util/text"
)

// mailServer is a small SMTP server.
type mailServer struct {
	net.Listener
	cert     tls.Certificate
	ca       string // file
	hello    string // the name in EHLO
	tls      string // as Email.TLS
	auth     string // methods that it offers after encryption
	refuse   string // recipient
	later    string // recipient that is deferred
	silent   bool   // it accepts connections and says nothing
	login    string // "user password"; for the test
	got      string // the mail
	from, to string
}

func (s *mailServer) start(t *testing.T) string {
	t.Helper()
	web := httptest.NewTLSServer(nil) // has a certificate for 127.0.0.1
	web.Close()
	s.cert, s.ca = web.TLS.Certificates[0], caFileOf(t, web.Certificate().Raw)
	var err error
	if s.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() { s.Close(); <-done })
	go func() {
		defer close(done)
		for {
			c, err := s.Accept()
			if err != nil {
				return
			}
			if s.silent {
				_, _ = io.Copy(io.Discard, c)
			} else {
				s.serve(c)
			}
			c.Close()
		}
	}()
	return s.Addr().String()
}

func (s *mailServer) serve(c net.Conn) {
	secured := s.tls == TLSOn
	if secured {
		c = tls.Server(c, &tls.Config{Certificates: []tls.Certificate{s.cert}})
	}
	r := bufio.NewReader(c)
	say := func(text string) { _, _ = io.WriteString(c, strings.ReplaceAll(text, "\n", "\r\n")+"\r\n") }
	read := func() string { line, _ := r.ReadString('\n'); return strings.TrimRight(line, "\r\n") }
	decoded := func(text string) string { b, _ := base64.StdEncoding.DecodeString(text); return string(b) }
	say("220 test")
	for {
		line := read()
		switch verb, rest, _ := strings.Cut(line, " "); strings.ToUpper(verb) {
		case "EHLO":
			s.hello = rest
			switch {
			case s.tls == TLSStart && !secured:
				say("250-test\n250 STARTTLS")
			case s.auth != "":
				say("250-test\n250 AUTH " + s.auth)
			default:
				say("250 test")
			}
		case "STARTTLS":
			say("220 go on")
			secured = true
			c = tls.Server(c, &tls.Config{Certificates: []tls.Certificate{s.cert}})
			r = bufio.NewReader(c)
		case "AUTH":
			given := ""
			if plain, ok := strings.CutPrefix(rest, "PLAIN "); ok {
				given = strings.ReplaceAll(strings.TrimPrefix(decoded(plain), "\x00"), "\x00", " ")
			} else {
				say("334 " + base64.StdEncoding.EncodeToString([]byte("Username:")))
				given = decoded(read())
				say("334 " + base64.StdEncoding.EncodeToString([]byte("Password:")))
				given += " " + decoded(read())
			}
			if given != s.login {
				say("535 wrong password " + given)
				continue
			}
			say("235 welcome")
		case "MAIL":
			s.from = rest
			say("250 ok")
		case "RCPT":
			if s.refuse != "" && strings.Contains(rest, s.refuse) {
				say("550 no such user")
				continue
			}
			if s.later != "" && strings.Contains(rest, s.later) {
				say("450 try again later")
				continue
			}
			s.to += rest + "\n"
			say("250 ok")
		case "DATA":
			say("354 go on")
			for line := read(); line != "."; line = read() {
				s.got += strings.TrimPrefix(line, ".") + "\n"
			}
			say("250 taken")
		case "QUIT":
			say("221 bye")
			return
		default:
			return
		}
	}
}

var attack = Message{Event: EventProblem, At: t0, Title: "a is DOWN\r\nBcc: victim@example.org\r\n\r\nhello ✗", Text: ".\nfine: ü\n.\nQUIT\n"}

// Mails arrive by each kind of encryption and login. Nothing in a message can add a header, a recipient or a command.
func TestEmail(t *testing.T) {
	for _, c := range []struct {
		name string
		s    mailServer
		user string
	}{
		{"STARTTLS and PLAIN", mailServer{tls: TLSStart, auth: "LOGIN PLAIN", login: "rota secret"}, "rota"},
		{"TLS and LOGIN", mailServer{tls: TLSOn, auth: "LOGIN", login: "rota secret"}, "rota"},
		{"plain", mailServer{tls: TLSOff}, ""},
		{"one of two recipients", mailServer{tls: TLSOff, refuse: "b@"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := &Email{Server: c.s.start(t), TLS: c.s.tls, User: c.user, Password: text.NewSecret("secret", ""), From: "röta <rota@example.org>", To: []string{"ops@example.org", "B <b@example.org>"}}
			e.CAFile, e.Hello = c.s.ca, c.user
			warning, err := e.Send(t.Context(), attack)
			if err != nil || (warning != "") != (c.s.refuse != "") {
				t.Fatalf("%v, %q", err, warning)
			}
			if want := cmp.Or(e.Hello, "[127.0.0.1]"); c.s.hello != want {
				t.Errorf("EHLO %s, want %s", c.s.hello, want)
			}
			if want := "TO:<ops@example.org>\n"; !strings.HasPrefix(c.s.to, want) || strings.Count(c.s.to, "\n") > 2 || !strings.Contains(c.s.from, "<rota@example.org>") {
				t.Errorf("from %s to %s", c.s.from, c.s.to)
			}
			m, err := mail.ReadMessage(strings.NewReader(c.s.got))
			if err != nil {
				t.Fatalf("%v in\n%s", err, c.s.got)
			}
			if m.Header.Get("Bcc") != "" || m.Header.Get("Auto-Submitted") != "auto-generated" || !strings.HasSuffix(m.Header.Get("Message-Id"), "@example.org>") {
				t.Errorf("the header is %v", m.Header)
			}
			if at, err := m.Header.Date(); err != nil || !at.Equal(t0) {
				t.Errorf("dated %v, %v", at, err)
			}
			if subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject")); err != nil || subject != "[rota] "+attack.Title {
				t.Errorf("subject %q, %v", subject, err)
			}
			if body, err := io.ReadAll(quotedprintable.NewReader(m.Body)); err != nil || strings.ReplaceAll(string(body), "\r", "") != attack.Text {
				t.Errorf("body %q, %v", body, err)
			}
		})
	}
}

// A recipient with a reply 4yz is to be tried again, and alone. One with a reply 5yz is not.
func TestEmailDeferred(t *testing.T) {
	for _, c := range []struct {
		s           mailServer
		only, later []string
		to          string
	}{
		{mailServer{later: "b@", refuse: "c@"}, nil, []string{"b@example.org"}, "TO:<a@example.org>\n"},
		{mailServer{later: "b@"}, []string{"b@example.org"}, []string{"b@example.org"}, ""},
		{mailServer{}, []string{"b@example.org"}, nil, "TO:<b@example.org>\n"},
		{mailServer{refuse: "b@"}, []string{"b@example.org"}, nil, ""},
	} {
		e := &Email{Server: c.s.start(t), TLS: TLSOff, From: "rota@example.org", To: []string{"a@example.org", "B <b@example.org>", "c@example.org"}}
		_, err := e.Send(t.Context(), Message{Text: "x", only: c.only})
		var later []string
		if x, ok := errors.AsType[*deferred](err); ok {
			later, err = x.recipients, nil
		}
		if err != nil || !slices.Equal(later, c.later) || c.s.to != c.to || (c.s.got == "") != (c.to == "") {
			t.Errorf("to %q: %v, deferred %q, sent to %q", c.only, err, later, c.s.to)
		}
	}
}

func TestEmailErrors(t *testing.T) {
	other, err := selfsigned.New()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		s    mailServer
		is   Email
		want string
	}{
		{"wrong password", mailServer{tls: TLSStart, auth: "PLAIN", login: "rota other"}, Email{TLS: TLSStart, User: "rota"}, "wrong password rota ***"},
		{"no STARTTLS", mailServer{tls: TLSOff}, Email{TLS: TLSStart}, "does not offer STARTTLS"},
		{"no recipient", mailServer{tls: TLSOff, refuse: "@"}, Email{TLS: TLSOff}, "no such user"},
		{"a silent server", mailServer{silent: true}, Email{TLS: TLSOff}, "no reply came in time"},
		{"an unknown certificate", mailServer{tls: TLSOn}, Email{TLS: TLSOn, CAFile: caFileOf(t, other.Certificate[0])}, "certificate signed by unknown authority"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.is.Server, c.is.Password, c.is.From, c.is.To = c.s.start(t), text.NewSecret("secret", ""), "rota@example.org", []string{"ops@example.org"}
			c.is.CAFile = cmp.Or(c.is.CAFile, c.s.ca)
			ctx, cancel := context.WithTimeout(t.Context(), map[bool]time.Duration{true: 200 * time.Millisecond, false: time.Minute}[c.s.silent])
			defer cancel()
			if _, err := c.is.Send(ctx, attack); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(fmt.Sprint(err), "secret") {
				t.Errorf("%v, want %s", err, c.want)
			}
		})
	}
}
