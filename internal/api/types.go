package api

import (
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status"
)

// List is a list of items, and the event up to which they are current.
type List[T any] struct {
	Index uint64    `json:"index" doc:"Index of the last event in the state this was read from."`
	At    time.Time `json:"at" doc:"Time of that event."`
	Items []T       `json:"items" nullable:"false"`
	Next  string    `json:"next,omitempty" doc:"There are more items: ask again with this as after. Without limit, it is absent."`
}

// Plan is the changes that a publisher would make in a zone now.
type Plan struct {
	Publisher string            `json:"publisher"`
	Zone      rota.Name         `json:"zone"`
	Changes   []rota.Change     `json:"changes" nullable:"false"`
	Unchanged []rota.RRset      `json:"unchanged" nullable:"false"`
	Unmanaged []rota.RRset      `json:"unmanaged,omitempty" doc:"Records at managed names that lead clients to an address, but that rota does not change."`
	Held      []rota.HeldChange `json:"held" nullable:"false" doc:"What safety limits hold; a change may be held in part."`
	Forced    []Forced          `json:"forced" nullable:"false" doc:"Names whose held changes may be written, because a person said so."`
	Reasons   []PlanReason      `json:"reasons" nullable:"false" doc:"Why not everything is as it should be, or will not be written."`
	Owner     string            `json:"owner,omitempty" doc:"Who owns the zone, by its fence record; absent: nobody, or it could not be read."`
	Offer     string            `json:"offer,omitempty" doc:"To whom the owner offers it."`
	Error     string            `json:"error,omitempty" doc:"Why there is no plan for this zone."`

	Replacements []Replacement `json:"replacements,omitempty" doc:"Routing records of the provider that keep rota from writing their names."`
}

// Replacement says what an import would do with routing records.
type Replacement struct {
	Old   provider.RoutedRRset `json:"old"`
	New   []rota.RRset         `json:"new,omitempty" doc:"What rota would write in their place now."`
	Stays string               `json:"stays,omitempty" doc:"Why rota would not replace them now."`
}

// PlanReason says why a zone, or a name in it, is not correct or will not become correct.
type PlanReason struct {
	Code      string    `json:"code" doc:"For machines, stable: held, frozen, dry-run, released, conflict, unreachable and so on."`
	Name      rota.Name `json:"name,omitempty" doc:"When it concerns one name only."`
	Text      string    `json:"text"`
	Transient bool      `json:"transient" doc:"It may pass by itself."`
}

// OverrideRequest sets an override.
type OverrideRequest struct {
	Match  string `json:"match" minLength:"1" maxLength:"300" doc:"SERVICE, SERVICE/ADDRESS, ADDRESS, HOST, site:NAME or label:KEY=VALUE. With dead: before it, only those of these endpoints that fail their checks, in services whose clients get such an address and that have another one." example:"www.example.org/192.0.2.10"`
	Action string `json:"action" enum:"drain,maintenance,force-up,force-down"`
	For    string `json:"for,omitempty" maxLength:"20" doc:"How long, such as 90s, 2h or 3d; default 24h, at most 366d."`
	Reason string `json:"reason,omitempty" maxLength:"200" doc:"Why; required, but not in a dry run."`
	Author string `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
	DryRun bool   `json:"dry_run,omitempty" doc:"Change nothing, and answer what would be."`
	Force  bool   `json:"force,omitempty" doc:"Even if a service then has no address of a family left, or none that is up. The last answer is kept until another endpoint serves, unless on_all_down is none."`
	Here   bool   `json:"here,omitempty" doc:"If nothing can be committed: act on the name server of this node, and give the order to the next leader."`
	Reboot bool   `json:"reboot,omitempty" doc:"For the drain of a server that shuts down: leave out the endpoints that should not move, instead of refusing. The author is rota reboot. Older nodes refuse this field."`
}

// OverrideReply is the result of setting or lifting overrides.
type OverrideReply struct {
	Event   uint64               `json:"event" doc:"Index of the event; 0 in a dry run."`
	Set     []rota.Override      `json:"set,omitempty"`
	Lifted  []rota.EndpointID    `json:"lifted,omitempty"`
	Answers []status.ServiceView `json:"services" nullable:"false" doc:"The services it touches, afterwards."`

	Replaced []rota.Override `json:"replaced,omitempty" doc:"What the same author said before of these endpoints, if it was something else, and is over now."`
	Ended    []rota.Override `json:"ended,omitempty" doc:"The overrides that were lifted."`
	Standing []rota.Override `json:"standing,omitempty" doc:"Other overrides of these endpoints, which still hold: the strictest counts."`

	Skipped       []string          `json:"skipped,omitempty" doc:"Services that a partial failover has not moved."`
	StillAnswered []rota.EndpointID `json:"still_answered,omitempty" doc:"Endpoints that were taken out and are answered all the same, as nobody else can serve and on_all_down is not none."`

	LeftOut []LeftOut `json:"left_out,omitempty" doc:"With reboot: the endpoints that were not drained. If no endpoint was drained, there is no event."`
	Limited bool      `json:"limited,omitempty" doc:"With reboot: the token is limited to some names, so the endpoints of other names are neither drained nor listed."`

	Consequences []explain.Consequence `json:"consequences,omitempty" doc:"What stays after the override has ended."`

	Local *LocalOrder `json:"local,omitempty" doc:"Present if the order counts only on this node. Then there is no event."`
}
