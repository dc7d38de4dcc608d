package script

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/provider/rfc2136"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/text"
)

// ExecKind describes publishers of the type exec.
var ExecKind = settings.PublisherKind{
	Type: "exec",
	New:  func() settings.Publisher { return &ExecOptions{Mode: ExecJSON, Timeout: provider.CommandTimeout} },
}

// Values of ExecOptions.Mode.
const (
	ExecJSON   = "json"   // requests and replies in JSON (docs/reference/protocols.md)
	ExecSimple = "simple" // one call adds or deletes one record
)

// ExecOptions configure a script that writes the records.
type ExecOptions struct {
	Name    string        // of the publisher, passed to the script
	Command []string      // absolute path of the script, and arguments; no secrets
	Zones   []rota.Name   // none: the script is asked
	Timeout time.Duration // of one run; 0: 10 seconds, at most a minute
	Mode    string        // ExecJSON or ExecSimple
	// Servers are the name servers from which records are read with ExecSimple. They must show a change when the script has ended.
	Servers rfc2136.Options
	Run     provider.Run
}

// Keys names the keys of the configuration.
func (o *ExecOptions) Keys(k settings.PublisherKeys) {
	k.Command(&o.Command, "command", settings.Required, "Program and arguments; no shell reads them.")
	k.Word(&o.Mode, "mode", []string{ExecJSON, ExecSimple}, "json (default): what to do is on its standard input; simple: run once for each record, which is in its environment.")
	k.Timeout(&o.Timeout)
	k.Servers(&o.Servers.Servers, "servers", settings.Optional, "Name servers that are asked what the DNS says, with mode simple.")
	k.Zones()
	k.Check(func() {
		switch {
		case o.Mode == ExecSimple && !k.Has("servers"):
			k.Refuse("", "write servers: [ADDRESS]", "a command of mode simple only writes: what the DNS says has to be asked of its name servers")
		case o.Mode == ExecJSON && k.Has("servers"):
			k.Refuse("servers", "remove it, or write mode: simple", "a command of mode json is asked itself what the DNS says")
		}
	})
}

// Open returns the backend with these options.
func (o *ExecOptions) Open(c provider.Common) (_ provider.Backend, err error) {
	x := *o
	x.Name, x.Zones, x.Run = c.Publisher, c.Zones, c.Run
	if x.Command, err = c.Find(o.Command); err != nil {
		return nil, err
	}
	return NewExec(x)
}

// execKeep limits the reply of a script, in bytes. 100,000 records fit.
const execKeep = 16 << 20

// NewExec returns a Backend that runs a script. It checks the options and does not run the script. Names and data are
// passed by standard input and environment, never through a shell.
func NewExec(o ExecOptions) (provider.Backend, error) {
	var err error
	if o.Timeout, err = provider.CheckCommand("exec", o.Command, o.Timeout, o.Run); err != nil {
		return nil, err
	}
	if o.Mode != ExecSimple {
		return rest.NewBackend(&script{publisher: o.Name, fixed: o.Zones, ask: o.ask}, 0), nil
	}
	servers := o.Servers
	servers.Zones = slices.Concat(servers.Zones, o.Zones)
	read, err := rfc2136.New(servers)
	if err != nil {
		return nil, fmt.Errorf("exec: %w", err)
	}
	return &simpleExec{Backend: read, o: o}, nil
}

func (o ExecOptions) environment(action string, zone rota.Name) []string {
	return []string{
		"ROTA_VERSION=" + strconv.Itoa(scriptVersion), "ROTA_PUBLISHER=" + o.Name, "ROTA_ACTION=" + action, "ROTA_ZONE=" + string(zone),
	}
}

// ask runs the script for one request.
func (o ExecOptions) ask(ctx context.Context, q scriptRequest, body []byte) (scriptReply, error) {
	c := process.Command{Argv: o.Command, Env: o.environment(q.Action, q.Zone), Stdin: body, Keep: execKeep, Timeout: o.Timeout}
	changes := q.Action == scriptWrite
	out, err := o.Run(ctx, c)
	if err != nil {
		return scriptReply{}, provider.FailedCommand(c, out, err, changes)
	}
	if out.Code == 0 && changes && len(bytes.TrimSpace(out.Stdout)) == 0 {
		return scriptReply{}, nil // exit code 0 is enough
	}
	reply, err := readReply(out.Stdout)
	switch {
	case err == nil && reply.Error != nil:
		reply.Error.Text = text.HideArgumentsIn(reply.Error.Text, o.Command)
		reply.Error.Advice = text.HideArgumentsIn(reply.Error.Advice, o.Command)
		return reply, nil
	case out.Code != 0:
		return scriptReply{}, provider.FailedCommand(c, out, nil, changes)
	case err == nil && out.Truncated:
		err = errors.New("it is longer than 16 MiB, or something that the script left behind keeps its output open")
	}
	if err != nil {
		r := malformedReply("%s: the reply to %s cannot be read: %v", o.Command[0], q.Action, err)
		r.InDoubt = changes
		return scriptReply{}, r
	}
	return reply, nil
}

// simpleExec is the Backend for ExecSimple. It reads by DNS, and the script adds and deletes single records.
type simpleExec struct {
	*rfc2136.Backend
	o ExecOptions
}

// simpleBatch limits one write, because each record needs a run of the script.
const simpleBatch = 20

// Capabilities has FenceCompare, because the script writes some time after the records were read.
func (b *simpleExec) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceCompare, Batch: simpleBatch}
}

// Write compares the records, and then runs the script for each one: first for the fence, then for new records, then
// for removed ones.
func (b *simpleExec) Write(ctx context.Context, batch provider.Batch) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, provider.WriteWithin)
	defer cancel()
	batch.Changes = batch.Changes[:rest.Fitting(batch.Changes, simpleBatch, rest.EachIsOne)]
	n := len(batch.Changes)
	keys := []rota.Key{batch.Fence.Key()}
	editor := simpleExecEditor{b, []rota.Type{rota.TypeTXT, rota.TypeA, rota.TypeAAAA, rota.TypeCNAME}}
	for _, c := range batch.Changes {
		keys = append(keys, c.Key())
		if t := c.Key().Type; !slices.Contains(editor.types, t) {
			editor.types = append(editor.types, t)
		}
	}
	have, err := b.Read(ctx, batch.Zone, keys)
	if err != nil {
		return n, err
	}
	held := providerRecordsOf(have.Sets)
	if err := rest.CheckUnchanged(batch, held); err != nil {
		return n, err
	}
	batch, refused := b.WithoutRefusedAliases(ctx, batch)
	urgency := provider.UrgencyOf(ctx)
	if len(refused) == 0 {
		err = rest.Stepwise(ctx, editor, rest.DefaultSettle, batch, held)
		return len(urgency.Interruption.Begun(batch.Changes)), err
	}
	if len(batch.Changes) == 0 && refused[0].RefusesName() {
		return n, refused[0] // The script need not run for the fence alone.
	}

	urgency.Interruption = nil // It would count the written changes without those of the refused names.
	err = rest.Stepwise(provider.WithUrgency(ctx, urgency), editor, rest.DefaultSettle, batch, held)
	alsoRefused, onlyNamesFailed := errors.AsType[provider.NamesRefused](err)
	if err != nil && !onlyNamesFailed {
		return n, err
	}
	for i, reason := range refused {
		refused[i] = provider.InDoubt(reason) // The fence and the other names were written.
	}
	return n, append(refused, alsoRefused...)
}

func providerRecordsOf(sets []rota.RRset) []rest.Record {
	var out []rest.Record
	for _, s := range sets {
		for _, d := range s.Data {
			out = append(out, rest.Record{Key: s.Key(), TTL: s.TTL, Data: d})
		}
	}
	return out
}

// simpleExecEditor is the rest.RecordEditor of simpleExec.
type simpleExecEditor struct {
	b     *simpleExec
	types []rota.Type // TXT for the fence, addresses, CNAME, and those of the batch
}

// List reads the records of the names, with one query for each type.
func (e simpleExecEditor) List(ctx context.Context, zone rota.Name, names []rota.Name) ([]rest.Record, error) {
	var keys []rota.Key
	for _, n := range names {
		for _, t := range e.types {
			keys = append(keys, rota.Key{Name: n, Type: t})
		}
	}
	have, err := e.b.Read(ctx, zone, keys)
	for _, n := range names {
		if r := have.Blocked[n]; r != nil && r.Transient {
			return nil, r // The name's records are unknown, not missing.
		}
	}
	return providerRecordsOf(have.Sets), err
}

func (e simpleExecEditor) Create(ctx context.Context, zone rota.Name, r rest.Record) error {
	return e.b.call(ctx, "add", zone, r)
}

func (e simpleExecEditor) Retime(ctx context.Context, zone rota.Name, r rest.Record, ttl uint32) error {
	r.TTL = ttl
	return e.b.call(ctx, "add", zone, r)
}

func (e simpleExecEditor) Remove(ctx context.Context, zone rota.Name, r rest.Record) error {
	return e.b.call(ctx, "delete", zone, r)
}

// call runs the script for one record.
func (b *simpleExec) call(ctx context.Context, action string, zone rota.Name, r rest.Record) error {
	c := process.Command{Argv: b.o.Command, Timeout: b.o.Timeout, Env: append(b.o.environment(action, zone),
		"ROTA_NAME="+r.Key.Name.String(), "ROTA_TYPE="+dns.Type(r.Key.Type).String(), "ROTA_TTL="+strconv.FormatUint(uint64(r.TTL), 10), "ROTA_DATA="+r.Data)}
	out, err := b.o.Run(ctx, c)
	if err != nil || out.Code != 0 {
		return provider.FailedCommand(c, out, err, true)
	}
	return nil
}
