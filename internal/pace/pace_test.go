package pace

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestSpreadOfLongestDurationDoesNotOverflow(t *testing.T) {
	for range 100 {
		assert.Greater(t, Spread(math.MaxInt64), 24*time.Hour)
	}
}
