package api

import (
	"context"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// fromBody makes a handler of a method that pages call, too. Its input is the body of the request.
func fromBody[I, O any](do func(context.Context, I) (*O, error)) func(context.Context, *struct{ Body I }) (*O, error) {
	return func(ctx context.Context, in *struct{ Body I }) (*O, error) { return do(ctx, in.Body) }
}

// fromQuery is fromBody for a method whose input is the query of the request.
func fromQuery[I, O any](do func(context.Context, I) (*O, error)) func(context.Context, *I) (*O, error) {
	return func(ctx context.Context, in *I) (*O, error) { return do(ctx, *in) }
}

// checkLengths returns an error if a text or list in a struct is longer than its tag maxLength or maxItems allows. huma has checked this for requests of the
// API, but not for those of pages.
func checkLengths(in any) error {
	v := reflect.ValueOf(in)
	for i := range v.NumField() {
		f, field := v.Type().Field(i), v.Field(i)
		var length int
		tag := f.Tag.Get("maxLength")
		switch field.Kind() {
		case reflect.String:
			length = utf8.RuneCountInString(field.String())
		case reflect.Slice:
			length, tag = field.Len(), f.Tag.Get("maxItems")
		}
		if most, err := strconv.Atoi(tag); err == nil && length > most {
			return problem(http.StatusUnprocessableEntity, "%s is too long: want at most %d, not %d", strings.ToLower(f.Name), most, length)
		}
	}
	return nil
}

// stateAfter returns the state as it would be after an event, without appending the event.
func stateAfter(st *state.State, e state.Event) (*state.State, error) {
	if e.Index = st.Index() + 1; e.At.Before(st.At()) {
		e.At = st.At()
	}
	return st.Apply(e)
}

// viewAfter returns the view with the state as it would be after an event.
func viewAfter(v *status.View, e state.Event) (*status.View, error) {
	state, err := stateAfter(v.State, e)
	if err != nil {
		return nil, err
	}
	return v.WithState(state), nil
}
