package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// failing returns a kind whose update "fail" and view "broken" return err.
func failing(err error) entity.Kind[tally] {
	fail := func(context.Context, *tally, int) (int, error) { return 0, err }
	return entity.Kind[tally]{
		Init: func(_ context.Context, e *entity.Entity[tally]) error {
			entity.Update(e, "fail", fail)
			return nil
		},
		Handlers: []entity.Handler[tally]{
			entity.Handle(tallyMethod("fail"), func(context.Context, *entity.Tx[tally], int) (int, error) { return 0, err }),
			entity.HandleView(brokenView, fail),
		},
	}
}

var brokenView = entity.View[int, int]{Kind: "tally", Name: "broken"}

func TestHandlerErrorKeepsItsMessage(t *testing.T) {
	for _, tt := range []struct {
		name     string
		err, is  error
		variants []variant
	}{
		{"coded", errTallyRefused, errTallyRefused, allVariants},
		{"wrapped", fmt.Errorf("cart of ada: %w", errTallyRefused), errTallyRefused, memoryVariants},
		{"plain", errors.New("out of tea"), nil, memoryVariants},
		{"of transport", fmt.Errorf("not yours: %w", transport.ErrDenied), transport.ErrDenied, memoryVariants},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withVariants(t, tt.variants, 2, failing(tt.err), func(t *testing.T, f *fixture) {
				check := func(how string, err error) {
					t.Helper()
					if err == nil || err.Error() != tt.err.Error() {
						t.Errorf("%s: got error %q, want %q", how, err, tt.err)
					}
					if tt.is != nil && !errors.Is(err, tt.is) || entity.SafeToRetry(err) {
						t.Errorf("%s: error %q does not match its cause, or is safe to retry", how, err)
					}
				}

				// The text is the same for a remote caller and a local one, through every API.
				key := f.keysOf("n2", 1)[0]
				for _, from := range []string{"n1", "n2"} {
					_, err := f.call(from, key, "fail", 0)
					check("call from "+from, err)
					if request, ok := err.(*genserver.RequestError); !ok || !strings.Contains(request.Ref, key) {
						t.Errorf("call from %s: got %#v, want a RequestError that names the key", from, err)
					}

					_, err = entity.Admin{Kernel: f.Node("n1").Kernel(), Node: from}.Call(t.Context(), "tally", key, "fail", 0)
					check("Admin.Call through "+from, err)
					if !errors.As(err, new(*genserver.Error)) {
						t.Errorf("Admin.Call through %s: got %#v, want a genserver.Error", from, err)
					}
					if f.model != methodModel {
						continue
					}
					_, err = brokenView.Call(t.Context(), f.Node(from), key, 0)
					check("view from "+from, err)
					for _, err := range brokenView.Watch(t.Context(), f.Node(from), key, 0) {
						check("watch from "+from, err)
						break
					}
				}
			})
		})
	}
}

func TestOwnErrorBeforeANestedOneKeepsItsCode(t *testing.T) {
	detailed := &genserver.Error{Code: protocol.CodeOf(errTallyRefused), Data: []byte("own")}
	both := errors.Join(errTallyRefused, &genserver.Error{Code: "field", Data: detailed.Data})
	coded := &genserver.Error{Code: "empty", Data: []byte("nested")}
	for own, data := range map[error]string{errTallyRefused: "", detailed: "own", both: "own"} {
		for _, cause := range []error{coded, &genserver.Error{Text: "no row"}, transport.ErrNoServer} {
			failure := fmt.Errorf("charge: %w: %w", own, &genserver.RequestError{Ref: "bank", Event: "charge", Err: cause})
			withVariants(t, memoryVariants, 2, failing(failure), func(t *testing.T, f *fixture) {
				_, err := f.call("n1", f.keysOf("n2", 1)[0], "fail", 0)
				got, _ := errors.AsType[*genserver.Error](err)
				if !errors.Is(err, errTallyRefused) || entity.SafeToRetry(err) || string(got.Data) != data {
					t.Errorf("got %#v for %q, want the code and data of the first error", got, failure)
				}
			})
		}
	}
}

// Unlike the handler's own error, any other needs the entity's name to be understood.
func TestOtherErrorsNameTheEntity(t *testing.T) {
	withVariants(t, memoryVariants, 2, entity.Kind[tally]{MaxState: 100}, func(t *testing.T, f *fixture) {
		key := f.keysOf("n2", 1)[0]
		for _, from := range []string{"n1", "n2"} {
			for event, arg := range map[string]int{"pad": 1000, "sleep": 2000, "unknown": 0} {
				if _, err := f.callWithin(time.Second, from, key, event, arg); err == nil || !strings.Contains(err.Error(), "tally/"+key) {
					t.Errorf("%s from %s: got error %v, want one that names the entity", event, from, err)
				}
				elapse(2 * time.Second)
			}
		}
	})
}
