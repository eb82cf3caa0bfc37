package entity

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// A field that eraseKind forgets would be ignored without an error.
func TestDefinitionHasEveryFieldOfKind(t *testing.T) {
	for field := range reflect.TypeFor[Kind[int]]().Fields() {
		var k Kind[int]
		switch v := reflect.ValueOf(&k).Elem().FieldByIndex(field.Index); v.Kind() {
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case reflect.Func:
			v.Set(reflect.MakeFunc(v.Type(), nil))
		case reflect.Interface:
			v.Set(reflect.ValueOf(struct{ Store }{}))
		default:
			v.Set(reflect.ValueOf(1).Convert(v.Type()))
		}
		if got := reflect.ValueOf(eraseKind(&k)).Elem().FieldByName(field.Name); !got.IsValid() || got.IsZero() {
			t.Errorf("the definition lacks Kind.%s", field.Name)
		}
	}
}

// The size of a user's compiled package stands in for its compile time, because load does not change it.
func TestCompiledSizeOfAKind(t *testing.T) {
	if !testenv.Long() {
		t.Skip("compiles two packages; run with -long")
	}
	size := func(kinds int) int64 {
		source := []byte("package p\nimport \"github.com/clusterluck/clusterluck/membership/entity\"\n")
		for i := range kinds {
			source = fmt.Appendf(source, "type S%[1]d struct{ N%[1]d int }\nvar K%[1]d entity.Kind[S%[1]d]\n", i)
		}
		file := filepath.Join(t.TempDir(), "p.go")
		if err := os.WriteFile(file, source, 0o666); err != nil {
			t.Fatal(err)
		}
		archive, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", file).Output()
		if err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(strings.TrimSpace(string(archive)))
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}

	const limit = 500_000
	if added := size(2) - size(1); added > limit {
		t.Errorf("a second kind adds %d bytes to a package, want at most %d", added, limit)
	}
}
