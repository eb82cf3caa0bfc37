package transport_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/transport/internal/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }
