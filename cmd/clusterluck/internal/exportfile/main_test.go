package exportfile

import (
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }
