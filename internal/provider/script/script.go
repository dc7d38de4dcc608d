// Package script publishes records through a program (the type exec) or a URL (the type webhook) of the operator. Both
// use one protocol.
package script

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Scripts and webhooks use the same protocol (docs/reference/protocols.md): one request and one reply, both JSON objects. Both sides ignore unknown fields, so
// later versions can add some.

type scriptRequest struct {
	Version   int            `json:"version"`
	ID        string         `json:"id"`
	Action    string         `json:"action"`
	Publisher string         `json:"publisher"`
	Zone      rota.Name      `json:"zone,omitempty"`
	Names     []rota.Name    `json:"names,omitzero"`
	Fence     *scriptChange  `json:"fence,omitempty"`
	Changes   []scriptChange `json:"changes,omitzero"`
}

// The actions.
const (
	scriptZones = "zones" // lists the zones
	scriptRead  = "read"  // lists all records of these names
	scriptWrite = "write" // applies the fence and the changes, if no old RRset has changed
)

// scriptVersion is the version of the protocol.
const scriptVersion = 1

// scriptChange is the change of one RRset.
type scriptChange struct {
	Old scriptRRset `json:"old"`
	New scriptRRset `json:"new"`
	Why string      `json:"why,omitempty"`
}

// scriptRRset is an RRset. Without data it does not exist.
type scriptRRset struct {
	Name string   `json:"name"`
	Type string   `json:"type"`
	TTL  uint32   `json:"ttl"`
	Data []string `json:"data"`
}

type scriptReply struct {
	ID     string         `json:"id"` // of the request; required in signed replies
	Zones  *[]string      `json:"zones"`
	RRsets *[]scriptRRset `json:"rrsets"`
	Error  *scriptError   `json:"error"`
}

// scriptError says why a request failed.
type scriptError struct {
	Code      provider.Code `json:"code"`
	Text      string        `json:"text"`
	Advice    string        `json:"advice"`
	Name      string        `json:"name"`
	Transient bool          `json:"transient"`
	After     float64       `json:"after"`     // seconds
	Untouched bool          `json:"untouched"` // nothing was written, and nothing will be written later
}

// codeMoved is ErrChanged in the protocol.
const codeMoved provider.Code = "moved"

// scriptCodes are the codes that a reply may have. Others become CodeScript.
var scriptCodes = map[provider.Code]bool{
	codeMoved: true, provider.CodeUnreachable: true, provider.CodeRefused: true, provider.CodeServfail: true, provider.CodeNoZone: true, provider.CodeDenied: true, provider.CodeRateLimited: true,
	provider.CodeUnsupported: true, provider.CodeQuota: true, provider.CodeOther: true, provider.CodeScript: true,
}

// reason converts the error. changes means that the request was a write.
func (e *scriptError) reason(changes bool) *provider.Reason {
	r := &provider.Reason{
		Code: e.Code, Text: text.CleanReason("%s", e.Text), Advice: text.CleanReason("%s", e.Advice), Transient: e.Transient,
		InDoubt: changes && !e.Untouched && e.Code != codeMoved,
	}
	if !scriptCodes[r.Code] {
		r.Code = provider.CodeScript
	}
	if r.Text == "" {
		r.Text = "it failed and does not say why"
	}
	if n, err := rest.ParseName(e.Name); err == nil {
		r.Name = n
	}
	if e.After > 0 {
		r.After = min(time.Duration(min(e.After, provider.MaxAfter.Seconds())*float64(time.Second)), provider.MaxAfter)
	}
	return r
}

// script is the driver for scripts and webhooks.
type script struct {
	publisher string
	fixed     []rota.Name // configured zones; empty: ask for them
	// ask sends one request and returns the reply. body is the request as JSON. Its error is a *Reason; codeMoved means ErrChanged.
	ask func(ctx context.Context, q scriptRequest, body []byte) (scriptReply, error)
}

// scriptBatch limits one write, because scripts read the whole request into memory.
const scriptBatch = 500

func (s *script) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceCompare, Unordered: true, Batch: scriptBatch, ReadsByScript: true}
}

// exchange sends a request. The id of a write is a hash of its content, so that the receiver can recognize a repeated
// write.
func (s *script) exchange(ctx context.Context, q scriptRequest) (scriptReply, error) {
	q.Version, q.Publisher = scriptVersion, s.publisher
	if q.Action == scriptWrite {
		content, err := json.Marshal(q)
		if err != nil {
			return scriptReply{}, &provider.Reason{Code: provider.CodeInternal, Text: err.Error()}
		}
		sum := sha256.Sum256(content)
		q.ID = hex.EncodeToString(sum[:16])
	} else {
		q.ID = rand.Text()
	}
	body, err := json.Marshal(q)
	if err != nil {
		return scriptReply{}, &provider.Reason{Code: provider.CodeInternal, Text: err.Error()}
	}
	reply, err := s.ask(ctx, q, body)
	if err != nil {
		return reply, err
	}
	if reply.Error != nil {
		return reply, reply.Error.reason(q.Action == scriptWrite)
	}
	return reply, nil
}

func (s *script) Zones(ctx context.Context) ([]rota.Name, error) {
	if len(s.fixed) > 0 {
		return s.fixed, nil
	}
	reply, err := s.exchange(ctx, scriptRequest{Action: scriptZones})
	if err != nil {
		return nil, err
	}
	if reply.Zones == nil {
		return nil, malformedReply("the reply to zones has no list of zones")
	}
	var out []rota.Name
	var unread error
	for _, z := range *reply.Zones {
		n, err := rest.ParseName(z)
		if err != nil {
			unread = malformedReply("the reply to zones: %v", err)
			continue
		}
		out = append(out, n)
	}
	if len(out) == 0 {
		return nil, unread
	}
	return out, nil
}

func (s *script) List(ctx context.Context, zone rota.Name, names []rota.Name) ([]rest.Record, error) {
	reply, err := s.exchange(ctx, scriptRequest{Action: scriptRead, Zone: zone, Names: names})
	if err != nil {
		return nil, err
	}
	if reply.RRsets == nil {
		return nil, malformedReply("the reply to read has no list of rrsets; one that is empty says that there are none")
	}
	var out []rest.Record
	for _, set := range *reply.RRsets {
		k, err := set.key()
		if err != nil {
			return nil, malformedReply("the reply to read: %v", err)
		}
		if !k.Name.In(zone) || k.Type == rota.TypeSOA {
			continue
		}
		for _, text := range set.Data {
			e := rest.Record{Key: k, TTL: set.TTL, ID: text}
			if e.Data, err = rest.Canonical(k.Type, text); err != nil {
				if rest.IsAddressOrAlias(k.Type) {
					return nil, malformedReply("the reply to read: %s: %v", k, err)
				}
				e.Data, e.Locked = text, fmt.Sprintf("cannot be read: %v", err)
			}
			out = append(out, e)
		}
	}
	return out, nil
}

func (s *script) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	// The receiver gets old HTTPS records as it has listed them. It would not find them with other quotes or in another order.
	listed := map[rota.Key][]string{}
	for _, e := range held {
		if e.Key.Type == rota.TypeHTTPS {
			listed[e.Key] = append(listed[e.Key], e.ID)
		}
	}
	q := scriptRequest{Action: scriptWrite, Zone: b.Zone, Fence: new(scriptChange), Changes: make([]scriptChange, len(b.Changes))}
	*q.Fence = toScript(b.Fence)
	for i, c := range b.Changes {
		if texts, ok := listed[c.Key()]; ok {
			c.Old.Data = slices.Sorted(slices.Values(texts))
		}
		q.Changes[i] = toScript(c)
	}
	_, err := s.exchange(ctx, q)
	if r, ok := errors.AsType[*provider.Reason](err); ok && r.Code == codeMoved {
		return provider.ErrChanged
	}
	return err
}

func toScript(c rota.Change) scriptChange {
	set := func(s rota.RRset) scriptRRset {
		return scriptRRset{Name: s.Name.String(), Type: dns.Type(s.Type).String(), TTL: s.TTL, Data: append([]string{}, s.Data...)}
	}
	return scriptChange{Old: set(c.Old), New: set(c.New), Why: c.Why}
}

func (s scriptRRset) key() (rota.Key, error) {
	n, err := rest.ParseName(s.Name)
	if err != nil {
		return rota.Key{}, err
	}
	t, known := dns.StringToType[strings.ToUpper(s.Type)]
	if !known {
		other, err := rota.ParseType(s.Type)
		if err != nil {
			return rota.Key{}, fmt.Errorf("%s: %w", n.Short(), err)
		}
		t = uint16(other)
	}
	if s.TTL > 1<<31-1 { // RFC 2181 §8
		return rota.Key{}, fmt.Errorf("%s: a TTL of %d", n.Short(), s.TTL)
	}
	return rota.Key{Name: n, Type: rota.Type(t)}, nil
}

func malformedReply(format string, args ...any) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeMalformed, Transient: true, Text: text.CleanReason(format, args...), Advice: "see docs/reference/protocols.md for what a reply looks like",
	}
}

// readReply reads a reply, which must be exactly one JSON object.
func readReply(body []byte) (scriptReply, error) {
	var reply scriptReply
	if !bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) {
		return reply, errors.New("it is not a JSON object")
	}
	err := json.Unmarshal(body, &reply)
	return reply, err
}
