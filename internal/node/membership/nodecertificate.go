package membership

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
)

// knownIdentity returns the identity of a node from its data directory, if it was ever in a cluster. With it the node
// starts and answers queries even if its certificate is missing or expired.
func knownIdentity(cfg *config.Config, id cluster.Identity) link.Identity {
	if id.Node == "" || CountKnownNodes(cfg.Node.DataDir) == 0 {
		return link.Identity{}
	}
	return link.Identity{Cluster: id.Cluster, Role: link.Node, ID: id.Node, Name: cfg.Node.Name}
}

// IdentityOf returns the identity of the node that a data directory belongs to. If identity.json and the state files
// are lost, the certificate that rota made counts, but only if the raft log is there: it has the votes that this node
// gave. The error is fs.ErrNotExist if the directory belongs to no node yet.
func IdentityOf(cfg *config.Config) (cluster.Identity, error) {
	dir := cfg.Node.DataDir
	id, err := cluster.ReadIdentity(dir)
	if err == nil || cfg.Cluster.CertFile != "" {
		return id, err
	}
	creds, e := link.LoadCredentials(link.CredentialOptions{Files: CertificateFiles(dir)})
	if e != nil {
		return id, err
	}
	me := creds.Identity()
	proven := cluster.Identity{Cluster: me.Cluster, Node: me.ID, Name: cfg.Node.Name}
	switch done, e := cluster.RestoreIdentity(dir, proven); {
	case e != nil:
		return id, e
	case done:
		return proven, nil
	}
	if ran, e := exists(filepath.Join(dir, ConfigMarkFile)); e != nil || ran || CountKnownNodes(dir) > 0 { // otherwise joining was interrupted
		return id, errors.Join(e, lostLogError(dir, me.ID))
	}
	return id, err
}

// CountKnownNodes returns how many nodes a data directory knows, including its own. It is 0 if the node always ran
// alone.
func CountKnownNodes(dir string) int {
	for _, name := range []string{cluster.StateFile, cluster.PreviousStateFile} {
		if b, err := cluster.InspectBackup(filepath.Join(dir, name)); err == nil {
			return b.Nodes
		}
	}
	return 0
}

// checkOwnFiles returns an error if a node has no valid certificate, or no CA.
func checkOwnFiles(files link.Files) error {
	_, err := link.LoadCredentials(link.CredentialOptions{Files: files})
	_, caErr := link.LoadCA(files)
	return errors.Join(err, caErr)
}

// hasCertificateFor reports whether a node has a valid certificate of the CA that a join token names. The cluster may
// have changed its CA while the node was offline.
func hasCertificateFor(files link.Files, token string) bool {
	creds, err := link.LoadCredentials(link.CredentialOptions{Files: files})
	if err != nil {
		return false
	}
	t, err := ReadToken(token)
	return err != nil || t.Cluster != creds.Identity().Cluster ||
		slices.ContainsFunc(creds.Roots(), func(r []byte) bool { return link.PinOf(r) == t.Pin })
}

// renew signs a new certificate for this node. If the CA's key is not here, it asks other nodes.
func (w *Network) renew(ctx context.Context, csr []byte) (link.Grant, error) {
	defer w.caState.trackRequest(csr)()
	ca, err := w.signingCA()
	if err == nil {
		return ca.Sign(csr, w.Credentials.Identity())
	}
	for _, m := range w.members() {
		if m.ID == w.Credentials.Identity().ID {
			continue
		}
		g, e := link.RequestRenewal(ctx, w.Port.Client(), "https://"+m.ID+RenewPath, csr)
		if e == nil {
			return g, nil
		}
		err = errors.Join(err, e)
	}
	return link.Grant{}, err
}

// Troubles returns what is wrong with this node's certificate or CA and what repairs it.
func (w *Network) Troubles() []rota.Trouble {
	kind, err, lost := rota.TroubleNodeCertificate, w.Credentials.CertificateError(), "other nodes refuse connections of this node"
	if err == nil {
		kind, err = rota.TroubleCertificateFiles, w.Credentials.ReloadError()
		lost = fmt.Sprintf("the newest certificate files cannot be used. The certificate in use expires at %s; after a restart other nodes would refuse this node",
			w.Credentials.Expires().UTC().Format("2006-01-02 15:04Z"))
	}
	if err == nil && w.ownCA {
		if e := w.caError.Load(); e != nil {
			err = *e
		}
		kind, lost = rota.TroubleCAFiles, "no node or agent can join at this node"
	}
	if err == nil {
		return nil
	}
	do := w.newFilesAdvice(len(w.members()))
	switch {
	case errors.Is(err, errCAChanged):
		kind, lost = rota.TroubleCAReplaced, "other nodes refuse connections of this node"
	case !w.ownCA || w.Credentials.CertificateError() != nil || w.Credentials.ReloadError() != nil:
	case len(w.members()) > 1:
		do = "This node asks the other voters for the key again. If none of them has it, run `rota cluster rotate-ca` for a new CA"
	default:
		do = "To create a new CA, run `rota cluster rotate-ca`; or run `rota cluster bootstrap` here, and then all agents must join again"
	}
	return []rota.Trouble{{Kind: kind, Cause: fmt.Sprintf("%s: %s.", lost, strings.ReplaceAll(err.Error(), "\n", "; ")), Advice: do}}
}

// newFilesAdvice returns how this node gets its certificate and CA files again. nodes is the size of its cluster.
func (w *Network) newFilesAdvice(nodes int) string {
	switch {
	case !w.ownCA:
		return "Correct the files of cluster.tls; rota reads them again automatically"
	case nodes < 2:
		return "To restore the files, run `rota cluster bootstrap` here; no restart is needed"
	}
	return "To restore the files, run `rota cluster token` on another node, then `rota cluster join TOKEN` here; no restart is needed. If this node was removed meanwhile, join shows the next step"
}

// certificateEnds returns a text if a node's certificate has ended or ends soon, or "".
func (d description) certificateEnds(now time.Time) string {
	left := d.Expires.Sub(now)
	switch {
	case d.Expires.IsZero():
		return fmt.Sprintf("%s has no valid certificate", d.Name)
	case left <= 0:
		return fmt.Sprintf("the certificate of %s expired on %s", d.Name, d.Expires.UTC().Format(time.DateTime))
	case link.ExpiresSoon(d.Valid, d.Expires, now):
		return fmt.Sprintf("the certificate of %s expires in %v and was not renewed", d.Name, left.Round(time.Minute))
	}
	return ""
}

// lostLogError says that a node has lost its identity and its raft log, which had the votes that it gave. It must join
// again as a new node.
func lostLogError(dir, id string) error {
	return fmt.Errorf("identity.json and the raft log are missing in %s. Without this log the node does not know its earlier votes, so it must join again as a new node: remove it on "+
		"another node (`rota cluster remove %s`), move %s away, and let it join again (`rota cluster token` there, `rota cluster join TOKEN` here). If it was the only node: "+
		"move %s away, and run `rota cluster bootstrap`", dir, id, dir, dir)
}

// ConfigMarkFile has the hash of the configuration file that this node had last.
const ConfigMarkFile = "spoken.json"
