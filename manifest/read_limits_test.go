package manifest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestReadRefusesUnitOrEnvironmentFileWithTooManyWords(t *testing.T) {
	for form, in := range map[Form]string{
		Environment: strings.Repeat("A=1\n", maxWords+1),
		SystemdUnit: "[Service]\nExecStart=/bin/etcd" + strings.Repeat(" -a", maxWords),
	} {
		_, err := Read(form, "", []byte(in))
		assert.ErrorContains(t, err, "the limit is 200000 words", form)
	}
}
