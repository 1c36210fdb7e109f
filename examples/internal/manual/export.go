package manual

import (
	"github.com/etcdjoin/etcdjoin/member"
)

// WithSeal calls withSeal, which keeps the name that docs/hosts.md shows.
func WithSeal(config member.Config, store func(initialCluster string) error) member.Config {
	return withSeal(config, store)
}
