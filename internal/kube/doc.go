// Package kube turns the Services of a Kubernetes cluster into services of rota.
//
// A Source watches Services, EndpointSlices, Nodes, and the other kinds of kind.go. translate, a pure function, decides which nodes serve
// which Service, under which names, and how they are checked. Whether a node is up, and so what is published, is decided by internal/rota as for
// any other service.
//
// Who has a name (nameowner.go), a port at an address (guard.go) or a status (owner.go) keeps it. What is free goes to the oldest object, and the others
// get an Event.
//
// Only this package uses client-go. internal/node connects it with the rest.
//
// # Files
//
//   - The API server: api.go, connect.go, kubeconfig.go, requesterror.go
//   - Watching objects: kube.go, source.go, watch.go, informers.go, kind.go, trim.go
//   - The translation of each kind: translate.go, service.go, ingress.go, gateway.go, route.go, dnsendpoint.go
//   - Names behind an ingress controller or a Gateway: webname.go, proxy.go, precedence.go, gatewayapi.go
//   - Whether an address serves a host: verdict.go, coverage.go, backend.go, routestatus.go, lastingfault.go, checkrequest.go
//   - What an object asks for: annotation.go, ignoredannotation.go, name.go, target.go
//   - Nodes and their checks: node.go, servingnodes.go, handover.go, check.go
//   - Who gets a name, a port or a status: nameowner.go, keptname.go, orphan.go, sharedname.go, steering.go, guard.go, owner.go
//   - Writing statuses and Events: status.go, event.go
//   - The election by a Lease, and the stored state: lease.go, renewal.go, stepdown.go, stateobject.go, contact.go
package kube
