package kubetest

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http/httptrace"
	"net/netip"
	"syscall"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Connection says whether a client reaches the server.
type Connection int

// The states of a connection.
const (
	Connected     Connection = iota
	Refused                  // requests fail at once, and watches end
	Silent                   // requests wait until their context ends or the state changes; watches hold their events back
	SilentWatches            // only watches are silent
)

// Request describes a request to [Client.Intercept].
type Request struct {
	Verb      string // get, list, watch, create, update, patch; discover for [Client.Has]
	Resource  string // such as configmaps
	Namespace string
}

// Client is the kube.API of one process.
type Client struct {
	Server  *Server
	Address netip.Addr // the local address that httptrace reports; change it only before the first request

	connection Connection
	refusals   int // how often the connection became Refused, so that no watch misses a short outage
	intercept  func(Request) error
}

// Client returns a new client with the address 127.0.0.1.
func (s *Server) Client() *Client {
	return &Client{Server: s, Address: netip.MustParseAddr("127.0.0.1")}
}

// SetConnection cuts the client off, or connects it again.
func (c *Client) SetConnection(to Connection) {
	c.Server.mu.Lock()
	defer c.Server.mu.Unlock()
	if c.connection = to; to == Refused {
		c.refusals++
	}
	c.Server.wake()
}

// Intercept sets the function that is called before each request that reaches the server; nil: none. The request fails with its error. It may sleep.
func (c *Client) Intercept(f func(Request) error) {
	c.Server.mu.Lock()
	defer c.Server.mu.Unlock()
	c.intercept = f
}

// ForbidWrites returns a function for [Client.Intercept] that refuses all writes of a resource.
func ForbidWrites(resource string) func(Request) error {
	return func(r Request) error {
		if r.Resource == resource && (r.Verb == "create" || r.Verb == "update" || r.Verb == "patch") {
			return apierrors.NewForbidden(schema.GroupResource{Resource: resource}, "", fmt.Errorf("this user cannot %s resource %q", r.Verb, resource))
		}
		return nil
	}
}

// send returns nil when the server may carry out a request.
func (c *Client) send(ctx context.Context, r Request) error {
	for ctx.Err() == nil {
		c.Server.mu.Lock()
		connection, intercept, changed := c.connection, c.intercept, c.Server.changed
		c.Server.mu.Unlock()
		if connection == Refused {
			return &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		}
		if connection == Silent {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.GotConn != nil {
			trace.GotConn(httptrace.GotConnInfo{Conn: tracedConn{local: c.Address}})
		}
		if intercept != nil {
			return cmp.Or(intercept(r), ctx.Err())
		}
		return nil
	}
	return ctx.Err()
}

// tracedConn has only a local address.
type tracedConn struct {
	net.Conn
	local netip.Addr
}

func (c tracedConn) LocalAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(c.local, 0))
}

// Has reports true, unless the function of [Client.Intercept] answers "not found".
func (c *Client) Has(ctx context.Context, r schema.GroupVersionResource) (bool, error) {
	err := c.send(ctx, Request{Verb: "discover", Resource: r.Resource})
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// ConfigMaps implements kube.API.
func (c *Client) ConfigMaps(namespace string) Objects[*corev1.ConfigMap, *corev1.ConfigMapList] {
	return objects[*corev1.ConfigMap, *corev1.ConfigMapList]{c, namespace}
}

// Events implements kube.API.
func (c *Client) Events(namespace string) Objects[*corev1.Event, *corev1.EventList] {
	return objects[*corev1.Event, *corev1.EventList]{c, namespace}
}

// Nodes implements kube.API.
func (c *Client) Nodes() Objects[*corev1.Node, *corev1.NodeList] {
	return objects[*corev1.Node, *corev1.NodeList]{c, ""}
}

// Services implements kube.API.
func (c *Client) Services(namespace string) Objects[*corev1.Service, *corev1.ServiceList] {
	return objects[*corev1.Service, *corev1.ServiceList]{c, namespace}
}

// EndpointSlices implements kube.API.
func (c *Client) EndpointSlices(namespace string) Objects[*discoveryv1.EndpointSlice, *discoveryv1.EndpointSliceList] {
	return objects[*discoveryv1.EndpointSlice, *discoveryv1.EndpointSliceList]{c, namespace}
}

// Ingresses implements kube.API.
func (c *Client) Ingresses(namespace string) Objects[*networkingv1.Ingress, *networkingv1.IngressList] {
	return objects[*networkingv1.Ingress, *networkingv1.IngressList]{c, namespace}
}

// Leases implements kube.API.
func (c *Client) Leases(namespace string) Objects[*coordinationv1.Lease, *coordinationv1.LeaseList] {
	return objects[*coordinationv1.Lease, *coordinationv1.LeaseList]{c, namespace}
}
