package rota

// KubernetesStatus has the addresses in status.loadBalancer.ingress of a Kubernetes Service.
type KubernetesStatus struct {
	Service   Name     // as in web.default.kubernetes.
	Version   string   // of the object when it was read
	Addresses []string // sorted, each once, in the form of netip.Addr
	Writer    string   // text that the last write stored with the addresses; a write with another one gives the object a new version
	Irregular bool     // the list also has something that rota does not write, such as a host name or another ipMode; a write removes it
	Foreign   string   // why the status belongs to somebody else, as in "another controller wrote it"; empty: it does not
	Advice    string   // with Foreign, if the cause is no other controller
}
