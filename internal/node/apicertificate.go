package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/util/clock"
)

// apiCertificatePath is where a node without the CA's key requests the certificate of its API: POST a serverRequest.
const apiCertificatePath = "/v1/api-certificate"

// serverRequest requests a server certificate. The node that signs decides for which hosts.
type serverRequest struct {
	Request []byte `json:"csr"`
}

// serverGrant has the certificate, in PEM.
type serverGrant struct {
	Cert []byte `json:"cert"`
}

// How often the certificate of the API is checked, when it is tried again after an error, and how long other nodes may
// take to sign.
const (
	apiCertificateEvery   = time.Minute
	apiCertificateAgain   = 5 * time.Second
	apiCertificateTimeout = 5 * time.Second
)

// newAPICertificate returns the certificate for `api: {tls: auto}`. It is signed by the cluster's CA; a node that runs
// alone has its own.
func (n *Node) newAPICertificate() *link.ServerCertificate {
	files := link.FilesIn(filepath.Join(n.dir, linkDir))
	return link.NewServerCertificate(link.ServerCertificateOptions{
		File: filepath.Join(n.dir, linkDir, "api.pem"), Roots: files.CA, Sign: n.signAPICertificate,
		Hosts: func() []string {
			if _, err := n.signer(); err != nil {
				return n.knownHosts(n.raft.Status().NodeID)
			}
			return n.ownHosts()
		},
	})
}

// signer returns the CA if its key is on this node. A node that runs alone makes a CA, which `rota cluster bootstrap`
// uses later.
func (n *Node) signer() (*link.CA, error) {
	files := link.FilesIn(filepath.Join(n.dir, linkDir))
	if n.net != nil {
		return n.net.signingCA()
	}
	id, err := cluster.ReadIdentity(n.dir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(files.CA), 0o700); err != nil {
		return nil, err
	}
	return loadOrMakeCA(files, id.Cluster)
}

// signAPICertificate signs here, or asks another node.
func (n *Node) signAPICertificate(ctx context.Context, csr []byte, hosts []string) ([]byte, error) {
	ca, err := n.signer()
	if err == nil {
		return ca.SignServer(csr, hosts)
	}
	if n.net == nil {
		return nil, err
	}
	errs := []error{fmt.Errorf("this node cannot sign a certificate for its API: %w", err)}
	for _, m := range n.raft.Members() {
		if m.Self || !m.Voter {
			continue
		}
		var out serverGrant
		if err := n.net.call(ctx, m.ID, http.MethodPost, apiCertificatePath, serverRequest{csr}, &out); err == nil {
			return out.Cert, nil
		} else {
			errs = append(errs, fmt.Errorf("%s did not sign it either: %w", m.Label(), err))
		}
	}
	return nil, errors.Join(errs...)
}

// serveAPICertificate signs for another node, but only for the addresses that the cluster has for that node. So no node
// gets a certificate for the API of another.
func (n *Node) serveAPICertificate(_ context.Context, from link.Identity, r serverRequest) (serverGrant, error) {
	if n.raft.State().Authority().Changing() {
		return serverGrant{}, errors.New("the cluster's CA is being replaced: try again afterwards")
	}
	ca, err := n.net.signingCA()
	if err != nil {
		return serverGrant{}, errors.New("this node does not have the CA's key")
	}
	cert, err := ca.SignServer(r.Request, n.knownHosts(from.ID))
	return serverGrant{cert}, err
}

// localNames are names that every machine has for itself.
var localNames = []string{"localhost", "127.0.0.1", "::1"}

// knownHosts returns the hosts under which clients reach a node's API, as far as its cluster knows them.
func (n *Node) knownHosts(id string) []string {
	hosts := slices.Clone(localNames)
	for _, m := range n.raft.Members() {
		if host, _, err := net.SplitHostPort(m.Address); err == nil && m.ID == id && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// ownHosts returns all names and addresses under which clients may reach the API of this node.
func (n *Node) ownHosts() []string {
	hosts := n.knownHosts(n.raft.Status().NodeID)
	cfg := n.current.Load().cfg
	add := func(h string) {
		ip, err := netip.ParseAddr(h)
		if (err == nil && !ip.IsUnspecified() || err != nil && hostName.MatchString(h)) && !slices.Contains(hosts, h) && len(hosts) < link.MaxHosts {
			hosts = append(hosts, h)
		}
	}
	add(cfg.Node.Name)
	if name, err := os.Hostname(); err == nil {
		add(name)
	}
	for _, at := range []string{cfg.API.Listen, cfg.Cluster.Advertise} {
		if host, _, err := net.SplitHostPort(at); err == nil {
			add(host)
		}
	}
	machine, _ := net.InterfaceAddrs()
	for _, a := range reachableAddresses(machine) {
		add(a.String())
	}
	return hosts
}

// hostName matches host names that certificates may have.
var hostName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9-]*(\.[A-Za-z0-9][A-Za-z0-9-]*)*$`)

// renewAPICertificate renews the certificate of the API if it is due, and logs what clients need to trust it.
func (n *Node) renewAPICertificate(ctx context.Context) error {
	renewed, err := n.apiCertificate.Renew(ctx)
	if renewed {
		cert, _ := n.apiCertificate.Get()
		n.log.Info("the API has a new certificate from the cluster's CA; commands on other machines need a copy of the CA's certificate: ROTA_CA=ca.crt rota --addr https://HOST:PORT status",
			"authority", link.FilesIn(filepath.Join(n.dir, linkDir)).CA, "hosts", append(slices.Clone(cert.Leaf.DNSNames), addressesIn(cert.Leaf.IPAddresses)...), "until", cert.Leaf.NotAfter.UTC())
	}
	return err
}

func addressesIn[T fmt.Stringer](ips []T) (out []string) {
	for _, ip := range ips {
		out = append(out, ip.String())
	}
	return out
}

// keepAPICertificate renews the certificate of the API until ctx ends. It reloads the configuration if that waits for
// the first certificate.
func (n *Node) keepAPICertificate(ctx context.Context) error {
	said := ""
	for {
		var trusts <-chan struct{} // closed when the trusted CAs may have changed
		if n.net != nil {
			trusts = n.net.creds.Changed()
		}
		wait := apiCertificateAgain
		if due := n.certificateDue.Load(); due || n.current.Load().cfg.API.AutoTLS {
			within, cancel := context.WithTimeout(ctx, apiCertificateTimeout)
			err := n.renewAPICertificate(within)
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
				_ = n.reload(ctx, "the API has got its certificate") // reload logs its own errors
			default:
				wait = apiCertificateEvery
			}
		}
		if clock.Pause(ctx, wait, trusts) != nil {
			return nil
		}
	}
}

// advice returns what could be better about this node although nothing is wrong.
func (n *Node) advice() []string {
	c := n.current.Load().cfg
	if !c.API.TokensInClear() {
		return nil
	}
	how := "write `api: {tls: auto}` into the configuration, then `rota reload`"
	if c.Cluster.CertFile != "" {
		how = "write a certificate into `api.tls` in the configuration, then `rota reload`"
	}
	return []string{fmt.Sprintf("API tokens are sent without encryption, because the API listens on %s without TLS: %s", cmp.Or(c.API.Listen, "?"), how)}
}
