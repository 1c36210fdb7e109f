package manual

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(fixture.Tests(m)) }
