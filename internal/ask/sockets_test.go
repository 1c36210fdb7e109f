package ask

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
)

func TestHostHasNotMovedToNameThatIsMissingOrLeadsElsewhere(t *testing.T) {
	own := ownAddresses()
	i := slices.IndexFunc(own, netip.Addr.IsGlobalUnicast)
	if i < 0 {
		t.Skip("this host has no network address")
	}
	listed := []string{"http://" + netip.AddrPortFrom(own[i], 2380).String()}
	for name, tc := range map[string]struct {
		addresses []string
		err       error
		want      bool
	}{
		"missing name":  {err: &net.DNSError{IsNotFound: true}, want: true},
		"another host":  {addresses: []string{"203.0.113.9"}, want: true},
		"this host":     {addresses: []string{"203.0.113.9", own[i].String()}},
		"Debian's name": {addresses: []string{"127.0.1.1"}},
		"failed lookup": {err: &net.DNSError{IsTimeout: true}},
	} {
		a := &Cluster{Reach: cluster.Reach{EndpointTimeout: time.Second}}
		carry.Set(&a.Reach, carry.Network{Lookup: func(context.Context, string) ([]string, error) { return tc.addresses, tc.err }})
		assert.Equal(t, tc.want, a.HasNotMoved(t.Context(), listed, []string{"http://new.example:2380"}), name)
	}
}
