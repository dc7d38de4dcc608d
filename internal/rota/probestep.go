package rota

import "time"

// ProbeStep is one phase of a probe.
type ProbeStep struct {
	Name string        `json:"name" doc:"connect, tls, request, first byte, body, send, expect, echo, …"`
	At   time.Duration `json:"at_ns" doc:"From the start of the probe."`
	Took time.Duration `json:"took_ns"`
	Note string        `json:"note,omitempty"`
}

// ProbeTLS describes a TLS handshake.
type ProbeTLS struct {
	Version           string             `json:"version"`
	Cipher            string             `json:"cipher"`
	ServerName        string             `json:"server_name,omitempty" doc:"Sent as SNI."`
	ClientCertificate bool               `json:"client_certificate" doc:"The server asked for one."`
	Chain             []ProbeCertificate `json:"chain" nullable:"false" doc:"As sent, leaf first."`
}

// ProbeCertificate describes a certificate.
type ProbeCertificate struct {
	Subject   string    `json:"subject"`
	Issuer    string    `json:"issuer"`
	Names     []string  `json:"names" nullable:"false"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
}
