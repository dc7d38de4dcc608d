package kube

import (
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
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

// contactOf returns what the present leader has given to SetContact, or zero values.
func contactOf(m *corev1.ConfigMap) (_ netip.AddrPort, fingerprint string) {
	contact, isCurrent := strings.CutPrefix(m.Annotations[annotationContact], m.Annotations[annotationLeader]+" ")
	address, fingerprint, _ := strings.Cut(contact, " ")
	if at, err := netip.ParseAddrPort(address); err == nil && isCurrent {
		return at, fingerprint
	}
	return netip.AddrPort{}, ""
}

// These two ask the API server, because after its outage Follow may be up to a minute behind.

// HasStandby reports whether a standby has added a fingerprint.
func (o *StateObject) HasStandby(ctx context.Context, fingerprint string) (bool, error) {
	is, err := o.election.client.ConfigMaps(o.election.namespace).Get(ctx, o.name, metav1.GetOptions{})
	return err == nil && slices.Contains(strings.Fields(is.Annotations[annotationStandbys]), fingerprint), o.wrap("read", err)
}

// AddStandby adds the fingerprint of this process, unless it is there, and returns what the leader has given to SetContact.
func (o *StateObject) AddStandby(ctx context.Context, fingerprint string) (leader netip.AddrPort, ofLeader string, err error) {
	maps := o.election.client.ConfigMaps(o.election.namespace)
	for {
		is, err := maps.Get(ctx, o.name, metav1.GetOptions{})
		if err != nil {
			return leader, "", o.wrap("read", err)
		}
		if leader, ofLeader = contactOf(is); !leader.IsValid() {
			return leader, "", errors.New("it has not written its address into the ConfigMap " + o.Name() + ": it has just begun to lead, or has an older version")
		}
		all := strings.Fields(is.Annotations[annotationStandbys])
		if !slices.Contains(all, fingerprint) {
			all = append(all[max(0, len(all)-maxStandbys+1):], fingerprint)
			metav1.SetMetaDataAnnotation(&is.ObjectMeta, annotationStandbys, strings.Join(all, " "))
			_, err = maps.Update(ctx, is, metav1.UpdateOptions{})
		}
		if !apierrors.IsConflict(err) {
			return leader, ofLeader, o.wrap("written", err)
		}
	}
}
