package entitytest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/internal/harness"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// acceptVariable names the environment variable that makes CheckShapes record any change.
const acceptVariable = "ENTITYTEST_ACCEPT"

// CheckShapes compares the encoded shapes of the kinds' states, requests and replies with those in a
// JSON file, which belongs in version control. It fails the test for each change that would break a
// rollout or a rollback, and says what to do instead. It does not need [testing/synctest.Test].
//
// If all changes are compatible, CheckShapes records them in the file. With ENTITYTEST_ACCEPT=1 in the
// environment, it records any change. If the file is missing, it creates it and fails once.
//
// CheckShapes calls Kind.Upgrade with a decode function that always fails, to learn the types that it
// converts. It cannot see the events of Kind.Init, or inside interfaces and types with marshalers.
//
// It also reports alarms that were added, removed, moved or changed. It calls their time functions on sample states,
// so it sees the last two only for an alarm that follows a time.Time outside a map or a slice.
func CheckShapes(t testing.TB, file string, kinds ...Kind) {
	t.Helper()
	current, err := shapesOf(kinds)
	if err != nil {
		t.Fatalf("entitytest: %v", err)
	}
	recorded, err := readShapes(file)
	missing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !missing {
		t.Fatalf("entitytest: %s: %v", file, err)
	}
	if reflect.DeepEqual(recorded, current) {
		return
	}

	accept := os.Getenv(acceptVariable) == "1"
	if faults := compareReleases(recorded, current); len(faults) > 0 && !accept {
		t.Errorf("entitytest: the types are not compatible with those in %s:\n\n%s\n\n"+
			"See docs/how-to/change-entity-types.md. If you have taken these steps, or the recorded types\n"+
			"were never deployed, run this test once with %s=1.", file, strings.Join(faults, "\n\n"), acceptVariable)
		return
	}
	// A compatible change must be recorded too, or the later removal of a new field would go unnoticed.
	switch err := writeShapes(file, current); {
	case err != nil:
		t.Errorf("entitytest: record the shapes: %v", err)
	case missing && !accept:
		t.Errorf("entitytest: created %s, so nothing was compared; check it in", file)
	default:
		t.Logf("entitytest: updated %s. Use a new field or method only once every host has it.", file)
	}
}

// A release holds the shapes of one version of a program, by kind. It is the format of the file.
type release map[string]kindShapes

// kindShapes holds the shapes of one kind.
type kindShapes struct {
	State    shape                    `json:"state"`
	Upgrades []shape                  `json:"upgrades,omitempty"` // the types that Kind.Upgrade converts
	Handlers map[string]handlerShapes `json:"handlers"`           // by "method NAME" or "view NAME"

	// DropsUnknown is set only in a file from a release whose hosts dropped the unknown fields of this kind's states.
	DropsUnknown bool `json:"drops_unknown_fields,omitempty"`

	// The files of releases before store format 2 lack these fields.
	Optional []string `json:"optional_fields,omitempty"` // the paths that State or one of Upgrades can omit
	Alarms   []string `json:"alarms"`                    // see describeAlarm; nil if they are unknown
}

// handlerShapes holds the shapes of a method or a view.
type handlerShapes struct {
	Request shape `json:"request"`
	Reply   shape `json:"reply"`
}

func shapesOf(kinds []Kind) (release, error) {
	var described []harness.Types
	hooks := &harness.Hooks{Describe: func(types harness.Types) { described = append(described, types) }}
	for _, kind := range kinds {
		if _, err := kind.Start(harness.NewContext(context.Background(), hooks), nil); err != nil {
			return nil, err
		}
	}
	if len(described) == 0 {
		return nil, errors.New("CheckShapes needs at least one kind")
	}

	var errs []error
	shapeOf := func(t reflect.Type) shape {
		s, err := wire.Shape(t)
		errs = append(errs, err)
		return s
	}
	r := make(release)
	for _, types := range described {
		if _, repeated := r[types.Kind]; repeated {
			return nil, fmt.Errorf("two kinds have the name %q", types.Kind)
		}
		k := kindShapes{State: shapeOf(types.State), Handlers: make(map[string]handlerShapes)}
		k.Optional = wire.OptionalFields(types.State)
		for _, t := range types.Upgrades {
			k.Upgrades = append(k.Upgrades, shapeOf(t))
			k.Optional = append(k.Optional, wire.OptionalFields(t)...)
		}
		slices.Sort(k.Optional)
		k.Optional = slices.Compact(k.Optional)
		k.Alarms = make([]string, len(types.Alarms))
		for i, when := range types.Alarms {
			k.Alarms[i] = describeAlarm(types.State, when)
		}
		for _, h := range types.Handlers {
			name := "method " + h.Name
			if h.View {
				name = "view " + h.Name
			}
			k.Handlers[name] = handlerShapes{shapeOf(h.Request), shapeOf(h.Reply)}
		}
		r[types.Kind] = k
	}
	return r, errors.Join(errs...)
}

func readShapes(file string) (release, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return parseShapes(data)
}

// parseShapes refuses any other JSON, which would pass as compatible and be overwritten.
func parseShapes(data []byte) (release, error) {
	var r release
	if err := json.Unmarshal(bytes.TrimPrefix(data, []byte("\ufeff")), &r); err != nil {
		return nil, fmt.Errorf("invalid file of shapes: %w", err)
	}
	if len(r) == 0 {
		return nil, errors.New("invalid file of shapes: it has no kind")
	}
	for name, k := range r {
		shapes := append([]shape{k.State}, k.Upgrades...)
		for _, h := range k.Handlers {
			shapes = append(shapes, h.Request, h.Reply)
		}
		for _, s := range shapes {
			if !s.complete() {
				return nil, fmt.Errorf("invalid file of shapes: a shape of the kind %q is missing or incomplete", name)
			}
		}
	}
	return r, nil
}

func writeShapes(file string, r release) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		return err
	}
	return os.WriteFile(file, append(data, '\n'), 0o666)
}
