package acme

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/text"
)

// Files in Options.Dir.
const (
	accountFile     = "account.key"
	certificateFile = "certificate.pem" // Request.heading, the key and the chain: they are replaced together
	attemptsFile    = "attempts.json"
)

// The time between two attempts doubles from firstWait, which makes five in the first hour. Let's Encrypt forgets one failed proof a day.
const (
	firstWait    = 2 * time.Minute
	longestWait  = 24 * time.Hour
	longestAsked = 7 * 24 * time.Hour // by Retry-After
)

// Request says which certificate is wanted.
type Request struct {
	Directory string // URL of the authority
	CAFile    string // roots for that URL; empty: those of the machine
	Email     string // may be empty
	Names     []rota.Name
	Delay     time.Duration // that other name servers get to copy the TXT records
}

// heading is the same for requests that the same certificate fulfils.
func (r Request) heading() []byte {
	return fmt.Appendln(nil, r.Directory, slices.Sorted(slices.Values(r.Names)))
}

// Options connect a Keeper with a node.
type Options struct {
	Dir       string
	UserAgent string
	// SetTXT adds or removes one value, and returns when the name servers answer accordingly.
	SetTXT func(ctx context.Context, name rota.Name, value string, present bool) error
	Log    *slog.Logger
}

// Keeper has the certificate. One goroutine calls RenewIfDue; the other methods never wait for it.
type Keeper struct {
	o      Options
	obtain func(context.Context, Request) (pem []byte, err error)
	hosts  resolve.Hosts // of all orders, so that the next one avoids an address that has failed

	certificate atomic.Pointer[tls.Certificate]
	failure     atomic.Pointer[error] // of the last RenewIfDue

	text     []byte // of certificateFile
	unstored bool
}

// attempts are those since the last good certificate.
type attempts struct {
	Request string    `json:"request"` // an edit may have removed the cause
	Count   int       `json:"count"`
	Last    time.Time `json:"last"`
	Next    time.Time `json:"next"`
	Error   string    `json:"error"`
}

// Open returns a Keeper with the stored certificate, if there is one.
func Open(o Options) *Keeper {
	k := &Keeper{o: o}
	k.obtain = k.order
	if text, err := os.ReadFile(k.path(certificateFile)); err == nil {
		_ = k.use(text) // a damaged one is replaced
	}
	return k
}

func (k *Keeper) path(file string) string { return filepath.Join(k.o.Dir, file) }

func (k *Keeper) store(file string, text []byte) error {
	err := os.MkdirAll(k.o.Dir, 0o700)
	if err == nil {
		_, err = files.Write(k.path(file), bytes.NewReader(text))
	}
	return err
}

func (k *Keeper) use(text []byte) error {
	c, err := tls.X509KeyPair(text, text)
	if err == nil {
		k.text = text
		k.certificate.Store(&c)
	}
	return err
}

// Certificate returns the last certificate, or nil.
func (k *Keeper) Certificate() *tls.Certificate { return k.certificate.Load() }

// Failure returns why the certificate is not the wanted one, or nil.
func (k *Keeper) Failure() error {
	if err := k.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// renewalTime returns a time between 55 and 70 percent of the validity, which differs between certificates of the same day.
func renewalTime(c *x509.Certificate) time.Time {
	return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 1000 * time.Duration(550+crc32.ChecksumIEEE(c.Raw)%150))
}

func (k *Keeper) due(r Request) bool {
	return !bytes.HasPrefix(k.text, r.heading()) || time.Now().After(renewalTime(k.Certificate().Leaf))
}

// RenewIfDue asks the authority if a certificate is needed and the last attempt was long enough ago. It can be called often.
func (k *Keeper) RenewIfDue(ctx context.Context, r Request) {
	var err error
	if k.due(r) {
		err = k.attempt(ctx, r)
	}
	if err == nil && k.unstored {
		err = k.store(certificateFile, k.text)
		if k.unstored = err != nil; !k.unstored {
			_ = os.Remove(k.path(attemptsFile)) // otherwise later waits are only longer
		}
	}
	k.failure.Store(&err)
}

func (k *Keeper) attempt(ctx context.Context, r Request) error {
	var a attempts
	if text, err := os.ReadFile(k.path(attemptsFile)); err != nil || json.Unmarshal(text, &a) != nil || a.Request != fmt.Sprint(r) {
		a = attempts{Request: fmt.Sprint(r)}
	}
	now := time.Now()
	if now.Before(a.Next) && !now.Before(a.Last) { // otherwise the clock was ahead
		return k.explain(a)
	}
	a.Last, a.Next, a.Error = now, now.Add(min(firstWait<<min(uint(a.Count), 10), longestWait)), "rota was stopped during the last attempt"
	a.Count++
	if err := k.storeAttempts(a); err != nil {
		return err
	}
	pem, err := k.obtain(ctx, r)
	if err == nil {
		err = k.use(append(r.heading(), pem...))
	}
	switch {
	case err == nil && !k.due(r):
		k.unstored = true
		k.o.Log.Info("got a certificate", "names", r.Names, "until", k.Certificate().Leaf.NotAfter)
		return nil
	case err == nil:
		err = errors.New("the new certificate is already due for renewal: check the clock of this machine")
	case ctx.Err() != nil:
		return k.explain(a)
	}
	a.Error = text.Clean(err.Error())
	if asked := time.Now().Add(min(retryAfter(err), longestAsked)); asked.After(a.Next) {
		a.Next = asked
	}
	_ = k.storeAttempts(a) // the attempt itself is stored
	k.o.Log.Warn("cannot get a certificate", "names", r.Names, "err", err, "next_attempt", a.Next)
	return k.explain(a)
}

func (k *Keeper) storeAttempts(a attempts) error {
	text, err := json.Marshal(a)
	if err != nil {
		return err
	}
	return k.store(attemptsFile, text)
}

func (k *Keeper) explain(a attempts) error {
	return fmt.Errorf("%s; rota tries again at %s, or when you remove %s", a.Error, a.Next.UTC().Format(time.RFC3339), k.path(attemptsFile))
}
