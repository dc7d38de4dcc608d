package provider

import (
	"context"

	"github.com/rota-dns/rota/internal/rota"
)

// ServiceStatuses reads and writes the addresses in the status of Kubernetes Services. The zone of a source is its name, as in
// web.default.kubernetes.
//
// Errors are a *Reason if the cause is known. It is in doubt if the request may have been carried out, or may still be.
type ServiceStatuses interface {
	// Sources returns the zones of all sources.
	Sources() []rota.Name
	// Read returns the status of Services, without those that do not exist. A Read that starts after a Write has returned sees that write.
	// Read normally sends no request. It may return an old status, but after a Write that returned ErrChanged it asks the API server.
	Read(ctx context.Context, source rota.Name, services []rota.Name) ([]KubernetesStatus, error)
	// Write replaces old by next in one request. The API server refuses the request if the object no longer has old.Version, however late
	// the request arrives. Then Write returns ErrChanged.
	Write(ctx context.Context, source rota.Name, old, next KubernetesStatus) error
	// Fence returns the text that SetFence stored, or an empty one. It always asks the API server.
	Fence(ctx context.Context, source rota.Name) (string, error)
	// SetFence replaces the text old by next. If the text is no longer old, the API server refuses this, and SetFence returns ErrChanged.
	SetFence(ctx context.Context, source rota.Name, old, next string) error
}

// KubernetesStatus has the addresses in status.loadBalancer.ingress of a Kubernetes Service.
type KubernetesStatus struct {
	Service   rota.Name // as in web.default.kubernetes.
	Version   string    // of the object when it was read
	Addresses []string  // sorted, each once, in the form of netip.Addr
	Writer    string    // text that the last write stored with the addresses; a write with another one gives the object a new version
	Irregular bool      // the list also has something that rota does not write, such as a host name or another ipMode; a write removes it
	Foreign   string    // why the status belongs to somebody else, as in "another controller wrote it"; empty: it does not
	Advice    string    // with Foreign, if the cause is no other controller
}
