package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/rota-dns/rota/internal/acme"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/selfsigned"
)

// How often the certificate of the API is checked, when it is tried again after an error, and how long other nodes may
// take to sign.
const (
	apiCertificateEvery   = time.Minute
	apiCertificateAgain   = 5 * time.Second
	apiCertificateTimeout = 5 * time.Second
)

// keepAPICertificate renews the certificate of the API until ctx ends. It reloads the configuration if that waits for
// the first certificate.
func (own *ownLog) keepAPICertificate(ctx context.Context) error {
	n := own.node
	said := ""
	for {
		var trusts <-chan struct{} // closed when the trusted CAs may have changed
		if own.net != nil {
			trusts = own.net.Credentials.Changed()
		}
		wait := apiCertificateAgain
		if due := n.current.Load().file.AwaitsCertificate; due || n.current.config().API.AutoTLS {
			within, cancel := context.WithTimeout(ctx, apiCertificateTimeout)
			err := n.apiCertificate.RenewIfDue(within)
			cancel()
			text := ""
			if err != nil && ctx.Err() == nil {
				text = err.Error()
			}
			if text != "" && text != said {
				n.log.Warn("the API could not get a new certificate; the node tries again", "err", err)
			}
			said = text
			switch _, none := n.apiCertificate.Get(); {
			case none != nil:
			case due:
				n.file.Ask(ctx, "the API has got its certificate")
			default:
				wait = apiCertificateEvery
			}
		}
		if clock.Pause(ctx, wait, trusts) != nil {
			return nil
		}
	}
}

const (
	acmeDir        = "acme"           // in the data directory
	challengeTime  = 30 * time.Second // to publish a challenge: long enough for an election
	secondaryDelay = 70 * time.Second // longer than the default refresh, in case a NOTIFY is lost
)

// acmeCertificate is the certificate for api.tls.acme.
type acmeCertificate struct {
	*acme.Keeper
	current  *currentConfig
	canProve func() bool
}

func newACMECertificate(n *Node) *acmeCertificate {
	setTXT := func(ctx context.Context, name rota.Name, value string, present bool) error {
		if n.dns == nil {
			return errors.New("the name server does not run: restart rota")
		}
		set := func() (any, error) { return nil, n.dns.Updates.SetChallenge(ctx, name, value, present) }
		_, err := backoff.Retry(ctx, set, backoff.WithMaxElapsedTime(challengeTime))
		return err
	}
	return &acmeCertificate{
		Keeper:   acme.Open(acme.Options{Dir: filepath.Join(n.dir, acmeDir), UserAgent: "rota/" + build.Version(), SetTXT: setTXT, Log: n.log.With("component", "acme")}),
		current:  &n.current,
		canProve: func() bool { return n.mode.Status().Leader != "" && n.ready() == nil },
	}
}

// after returns the function for handshakes. Until the authority has given a certificate, it returns that of the running API, which may be nil, or a self-signed one.
// So health checks of this node do not depend on the authority, which may need the node's answers.
func (c *acmeCertificate) after(running *api.Server) func() (*tls.Certificate, error) {
	var before *tls.Certificate
	if running != nil {
		before = running.Certificate()
	}
	own := sync.OnceValues(selfsigned.New)
	return func() (*tls.Certificate, error) {
		if cert := cmp.Or(c.Certificate(), before); cert != nil {
			return cert, nil
		}
		return own()
	}
}

// run renews the certificate until ctx ends.
func (c *acmeCertificate) run(ctx context.Context) error {
	for wait := time.Duration(0); clock.Pause(ctx, wait, nil) == nil; {
		wait = ReloadEvery
		switch cfg := c.current.config(); {
		case cfg.API.ACME == nil:
		case c.canProve():
			c.RenewIfDue(ctx, acmeRequest(cfg))
		default:
			wait = time.Second
		}
	}
	return nil
}

func acmeRequest(cfg *config.Config) acme.Request {
	a := cfg.API.ACME
	r := acme.Request{Directory: a.Directory, CAFile: a.CAFile, Email: a.Email, Names: a.Names}
	if cfg.DNS != nil && slices.ContainsFunc(cfg.DNS.Zones, func(z config.Zone) bool { return z.Transfer != nil }) {
		r.Delay = secondaryDelay
	}
	return r
}

// troubles returns the last failure.
func (c *acmeCertificate) troubles() []rota.Trouble {
	switch err, cert := c.Failure(), c.Certificate(); {
	case err == nil || c.current.config().API.ACME == nil:
		return nil
	case cert == nil:
		return []rota.Trouble{rota.Troublef(rota.TroubleACMENoCertificate, "api.tls.acme has no certificate yet: %v", err)}
	default:
		return []rota.Trouble{rota.Troublef(rota.TroubleACMERenewal, "api.tls.acme cannot replace the certificate that is valid until %s: %v", cert.Leaf.NotAfter.UTC().Format(time.DateOnly), err)}
	}
}

// expiry returns the zero time without a certificate.
func (c *acmeCertificate) expiry() time.Time {
	if cert := c.Certificate(); cert != nil && c.current.config().API.ACME != nil {
		return cert.Leaf.NotAfter
	}
	return time.Time{}
}
