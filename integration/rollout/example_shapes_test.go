package rollout_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

var sales = switched()

func TestShapes(t *testing.T) {
	entitytest.CheckShapes(t, "testdata/shapes.json", sales)
}

// An errorLog records the errors of a test instead of failing it.
type errorLog struct {
	testing.TB
	text string
}

func (l *errorLog) Errorf(format string, args ...any) { l.text += fmt.Sprintf(format, args...) }

func TestShapeCheckAgreesWithTheGuide(t *testing.T) {
	t.Setenv("ENTITYTEST_ACCEPT", "")
	file := filepath.Join(t.TempDir(), "shapes.json")
	for _, step := range []struct{ release, want string }{
		{"original", "check it in"},
		{"hasty", "in the reply of method record, $.Price was replaced by $.Cents"},
		{"switch", "First deploy a release that keeps the old type"},
		{"prepare", ""},
		{"switch", ""},
		{"clean up", "clusterluck entity rewrite sales"},
	} {
		log := &errorLog{TB: t}
		entitytest.CheckShapes(log, file, releases[step.release].kind(nil))
		t.Log(log.text)
		if (log.text == "") != (step.want == "") || !strings.Contains(log.text, step.want) {
			t.Errorf("%s: got the error above, want %q", step.release, step.want)
		}
	}
}
