package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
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

// APICertificate is the certificate for `api: {tls: auto}`. It is signed by the cluster's CA; a node that runs alone has its own.
type APICertificate struct {
	*link.ServerCertificate
	log    *slog.Logger
	dir    string
	raft   *cluster.Node
	net    *Network // nil: the node runs alone
	config func() *config.Config
}

// NewAPICertificate returns the certificate of a node. current returns its configuration in force.
func NewAPICertificate(m *Members, current func() *config.Config) *APICertificate {
	c := &APICertificate{log: m.log, dir: m.dir, raft: m.raft, net: m.net, config: current}
	c.ServerCertificate = link.NewServerCertificate(link.ServerCertificateOptions{
		File: filepath.Join(c.dir, linkDir, "api.pem"), Roots: CertificateFiles(c.dir).CA, Sign: c.Sign,
		Hosts: func() []string {
			if _, err := c.signer(); err != nil {
				return c.knownHosts(c.raft.Status().NodeID)
			}
			return c.ownHosts()
		},
	})
	return c
}

// signer returns the CA if its key is on this node. A node that runs alone makes a CA, which `rota cluster bootstrap`
// uses later.
func (c *APICertificate) signer() (*link.CA, error) {
	files := CertificateFiles(c.dir)
	if c.net != nil {
		return c.net.signingCA()
	}
	id, err := cluster.ReadIdentity(c.dir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(files.CA), 0o700); err != nil {
		return nil, err
	}
	return loadOrMakeCA(files, id.Cluster)
}

// Sign signs here, or asks another node.
func (c *APICertificate) Sign(ctx context.Context, csr []byte, hosts []string) ([]byte, error) {
	ca, err := c.signer()
	if err == nil {
		return ca.SignServer(csr, hosts)
	}
	if c.net == nil {
		return nil, err
	}
	errs := []error{fmt.Errorf("this node cannot sign a certificate for its API: %w", err)}
	for _, m := range otherVoters(c.raft) {
		var out serverGrant
		if err := c.net.Call(ctx, m.ID, http.MethodPost, apiCertificatePath, serverRequest{csr}, &out); err == nil {
			return out.Cert, nil
		} else {
			errs = append(errs, fmt.Errorf("%s did not sign it either: %w", m.Label(), err))
		}
	}
	return nil, errors.Join(errs...)
}

// serve signs for another node, but only for the addresses that the cluster has for that node. So no node
// gets a certificate for the API of another.
func (c *APICertificate) serve(_ context.Context, from link.Identity, r serverRequest) (serverGrant, error) {
	if c.raft.State().Members().Authority().Changing() {
		return serverGrant{}, errors.New("the cluster's CA is being replaced: try again afterwards")
	}
	ca, err := c.net.signingCA()
	if err != nil {
		return serverGrant{}, errors.New("this node does not have the CA's key")
	}
	cert, err := ca.SignServer(r.Request, c.knownHosts(from.ID))
	return serverGrant{cert}, err
}

// localNames are names that every machine has for itself.
var localNames = []string{"localhost", "127.0.0.1", "::1"}

// knownHosts returns the hosts under which clients reach a node's API, as far as its cluster knows them.
func (c *APICertificate) knownHosts(id string) []string {
	hosts := slices.Clone(localNames)
	for _, m := range c.raft.Members() {
		if host, _, err := net.SplitHostPort(m.Address); err == nil && m.ID == id && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// ownHosts returns all names and addresses under which clients may reach the API of this node.
func (c *APICertificate) ownHosts() []string {
	hosts := c.knownHosts(c.raft.Status().NodeID)
	cfg := c.config()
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

// RenewIfDue renews the certificate of the API if it is due, and logs what clients need to trust it.
func (c *APICertificate) RenewIfDue(ctx context.Context) error {
	renewed, err := c.Renew(ctx)
	if renewed {
		cert, _ := c.Get()
		c.log.Info("the API has a new certificate from the cluster's CA; commands on other machines need a copy of the CA's certificate: ROTA_CA=ca.crt rota --addr https://HOST:PORT status",
			"authority", CertificateFiles(c.dir).CA, "hosts", append(slices.Clone(cert.Leaf.DNSNames), addressesIn(cert.Leaf.IPAddresses)...), "until", cert.Leaf.NotAfter.UTC())
	}
	return err
}

func addressesIn[T fmt.Stringer](ips []T) (out []string) {
	for _, ip := range ips {
		out = append(out, ip.String())
	}
	return out
}
