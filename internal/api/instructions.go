package api

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// InstructionRequest asks something of publishers.
type InstructionRequest struct {
	Verb      string   `json:"verb" enum:"apply,refresh,import,release,remove,keep" doc:"apply: look now, and write what is held of names; refresh: write names again, the live records first; import: take a zone over; release: stop keeping a zone; remove: remove the records of names, which are removed services; keep: leave these records in the DNS and forget them."`
	Publisher string   `json:"publisher,omitempty" maxLength:"128" doc:"Empty, not of import and release: every one."`
	Zone      string   `json:"zone,omitempty" maxLength:"300" doc:"Empty, of apply and refresh: every one."`
	Names     []string `json:"names,omitempty" maxItems:"20000" doc:"Of apply: whose held changes may be written; of import: whose existing records are taken over, all without it; of remove and keep: the removed services."`
	From      string   `json:"from,omitempty" maxLength:"128" doc:"Of import: the owner that the zone is taken from."`
	Replace   []string `json:"replace,omitempty" maxItems:"20000" doc:"Of import: the ids of the routing records to replace, from the replacements of the plan. Save these first."`
	To        string   `json:"to,omitempty" maxLength:"128" doc:"Of release: the owner that the zone is offered to."`
	For       string   `json:"for,omitempty" maxLength:"20" doc:"How long it is in force, such as 30m; 10m by default, at most 24h. A release is until an import."`
	Reason    string   `json:"reason" maxLength:"200"`
	Author    string   `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed only over the unix socket."`
}

// InstructionReply is the instruction that was stored.
type InstructionReply struct {
	Event       uint64           `json:"event" doc:"Index of the event."`
	Instruction state.Instructed `json:"instruction"`
}

// instruction parses a request.
func (in InstructionRequest) instruction(now time.Time) (state.Instruction, error) {
	x := state.Instruction{Verb: state.Verb(in.Verb), Publisher: in.Publisher, From: in.From, To: in.To, Replace: in.Replace}
	read := func(s string) (rota.Name, error) {
		n, err := rota.ParseName(s)
		if err != nil {
			return "", statusError(http.StatusUnprocessableEntity, "%v", err)
		}
		return n, nil
	}
	var err error
	if in.Zone != "" {
		if x.Zone, err = read(in.Zone); err != nil {
			return x, err
		}
	}
	for _, s := range in.Names {
		n, err := read(s)
		if err != nil {
			return x, err
		}
		x.Names = append(x.Names, n)
	}
	if in.For != "" {
		life, err := parseLife(in.For)
		if err != nil {
			return x, err
		}
		x.Until = now.Add(life)
	}
	return x, nil
}

// Instruct gives publishers an instruction in the name of the request's caller.
func (s *Writer) Instruct(ctx context.Context, in InstructionRequest) (*InstructionReply, error) {
	ctx = withAuthor(ctx, in.Author)
	if err := cmp.Or(checkLengths(in), s.takesOrders()); err != nil {
		return nil, err
	}
	c, v := auth.CallerOf(ctx), s.view()
	now := v.Now.UTC().Round(0)
	x, err := in.instruction(now)
	if err != nil {
		return nil, err
	}
	reason := text.CleanReason("%s", strings.TrimSpace(in.Reason))
	if reason == "" {
		return nil, statusError(http.StatusUnprocessableEntity, "say why: what is asked of publishers needs a reason")
	}
	if p := x.Publisher; p != "" && !v.Publishers.Has(p) {
		return nil, statusError(http.StatusNotFound, "no publisher %q; `rota get publishers` lists them", p)
	}
	who := c.Author(in.Author)
	e := state.Event{At: now, Kind: state.EventInstruct, Actor: who, Reason: reason, Instruction: &x}
	if _, err := viewAfter(v, e); err != nil { // do not append what no node could apply
		return nil, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	if e, err = s.append(ctx, e); err != nil {
		return nil, appendProblem(err)
	}
	ordered := state.Instructed{Instruction: x, Index: e.Index, At: e.At, Actor: who, Reason: reason}
	out := &InstructionReply{Event: e.Index, Instruction: ordered}
	for _, y := range s.source.State().Publishing().Instructed() {
		if y.Index == e.Index {
			out.Instruction = y
		}
	}
	return out, nil
}
