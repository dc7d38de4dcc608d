package kube

import (
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Replicas find and trust each other by annotations of the StateObject: who may write it has all rights, and can also replace the state. Many may read a
// ConfigMap, so it has only fingerprints of certificates, and no secret.
const (
	annotationContact  = "rota-dns.org/leader-contact" // IDENTITY ADDRESS:PORT FINGERPRINT. A leader of an older version leaves that of its predecessor
	annotationStandbys = "rota-dns.org/standbys"       // fingerprints, the newest last
)

// maxStandbys limits the fingerprints. A standby whose own was dropped adds it again.
const maxStandbys = 100

// noteLocalAddress returns a context whose request sets local.
func (o *StateObject) noteLocalAddress(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		if at, ok := c.Conn.LocalAddr().(*net.TCPAddr); ok {
			o.local = at.AddrPort().Addr().Unmap()
		}
	}})
}

// LocalAddress returns the address from which Claim has reached the API server. In a pod it is that of the pod.
func (o *StateObject) LocalAddress() netip.Addr { return o.local }

// SetContact lets the next Write tell the standbys where this leader listens, and with which certificate.
func (o *StateObject) SetContact(at netip.AddrPort, fingerprint string) {
	o.contact = o.election.identity + " " + at.String() + " " + fingerprint
}

func (o *StateObject) followedAnnotation(key string) string {
	if all := o.followed.Load(); all != nil {
		return (*all)[key]
	}
	return ""
}

// Contact returns what the leader has given to SetContact.
func (o *StateObject) Contact() (at netip.AddrPort, fingerprint string, err error) {
	rest, ofLeader := strings.CutPrefix(o.followedAnnotation(annotationContact), o.followedAnnotation(annotationLeader)+" ")
	address, fingerprint, _ := strings.Cut(rest, " ")
	if at, err = netip.ParseAddrPort(address); err != nil || !ofLeader {
		return at, "", errors.New("it has not written its address into the ConfigMap " + o.Name() + ": it has just begun to lead, or has an older version")
	}
	return at, fingerprint, nil
}

// HasStandby reports whether a standby has added a fingerprint.
func (o *StateObject) HasStandby(fingerprint string) bool {
	return slices.Contains(strings.Fields(o.followedAnnotation(annotationStandbys)), fingerprint)
}

// AddStandby adds the fingerprint of this process, unless it is there. Standbys do this only when they have a request for the leader.
func (o *StateObject) AddStandby(ctx context.Context, fingerprint string) error {
	if o.HasStandby(fingerprint) {
		return nil
	}
	maps := o.election.client.ConfigMaps(o.election.namespace)
	for {
		is, err := maps.Get(ctx, o.name, metav1.GetOptions{})
		if err != nil {
			return o.wrap("read", err)
		}
		all := strings.Fields(is.Annotations[annotationStandbys])
		if slices.Contains(all, fingerprint) {
			return nil
		}
		all = append(all[max(0, len(all)-maxStandbys+1):], fingerprint)
		metav1.SetMetaDataAnnotation(&is.ObjectMeta, annotationStandbys, strings.Join(all, " "))
		if _, err = maps.Update(ctx, is, metav1.UpdateOptions{}); !apierrors.IsConflict(err) {
			return o.wrap("written", err)
		}
	}
}
