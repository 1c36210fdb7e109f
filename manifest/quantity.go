package manifest

import (
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// quantity is Kubernetes' notation for amounts: a number, then a decimal or a
// binary suffix, or an exponent.
var quantity = regexp.MustCompile(`^([0-9]+(?:\.[0-9]*)?|\.[0-9]+)(m|u|n|k|Ki|M|Mi|G|Gi|T|Ti|P|Pi|E|Ei|[eE][-+]?[0-9]{1,3})?$`)

// parseQuantity parses a Kubernetes quantity; nil if it is invalid.
func parseQuantity(text string) *big.Rat {
	parts := quantity.FindStringSubmatch(text)
	if parts == nil {
		return nil
	}
	suffix, factor := parts[2], int64(1)
	if strings.HasSuffix(suffix, "i") {
		suffix, factor = "", 1024<<(10*strings.Index("KMGTPE", suffix[:1]))
	} else if len(suffix) == 1 {
		suffix = "e" + strconv.Itoa(3*strings.Index("num kMGTPE", suffix)-9)
	}
	n, ok := new(big.Rat).SetString(parts[1] + suffix)
	if !ok {
		return nil
	}
	return n.Mul(n, big.NewRat(factor, 1))
}
