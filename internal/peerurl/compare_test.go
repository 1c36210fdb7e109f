package peerurl

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSameIgnoresURLSpellingButDoesNotResolveNames(t *testing.T) {
	for name, tc := range map[string]struct {
		a, b string
		want bool
	}{
		"identical":                 {"http://a:1", "http://a:1", true},
		"other case":                {"http://A:1", "HTTP://a:1", true},
		"trailing dot":              {"http://a.:1", "http://a:1", true},
		"mapped IPv4":               {"http://[::ffff:10.0.0.1]:1", "http://10.0.0.1:1", true},
		"port with a zero in front": {"http://a:01", "http://a:1", true},
		"other scheme":              {"http://a:1", "https://a:1", false},
		"other port":                {"http://a:1", "http://a:2", false},
		"other host":                {"http://a:1", "http://b:1", false},
		"other zone":                {"http://[fe80::1%25a]:1", "http://[fe80::1%25b]:1", false},
		"a name is not resolved":    {"http://localhost:1", "http://127.0.0.1:1", false},
		"sockets differ in case":    {"unix://a:1", "unix://A:1", false},
		"invalid and identical":     {"bad", "bad", true},
		"invalid and different":     {"bad", "Bad", false},
		"invalid and valid":         {"a:1", "http://a:1", false},
		"both empty":                {"", "", true},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, tc.want, Same(tc.a, tc.b))
			assert.Equal(t, tc.want, Same(tc.b, tc.a))
		})
	}
}

func TestSameSetIgnoresOrderSpellingAndDuplicates(t *testing.T) {
	for name, tc := range map[string]struct {
		as, bs []string
		want   bool
	}{
		"other order":              {[]string{"http://a:1", "http://b:1"}, []string{"http://B:1", "http://a.:1"}, true},
		"duplicate in one list":    {[]string{"http://a:1", "http://A:1"}, []string{"http://a:1"}, true},
		"duplicates in both lists": {[]string{"http://a:1", "http://A:1", "http://b:1"}, []string{"http://b:1", "http://b:1", "http://a:1"}, true},
		"additional URL":           {[]string{"http://a:1", "http://b:1"}, []string{"http://a:1"}, false},
		"one URL differs":          {[]string{"http://a:1", "http://b:1"}, []string{"http://a:1", "http://c:1"}, false},
		"both empty":               {nil, []string{}, true},
		"one list empty":           {nil, []string{"http://a:1"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, tc.want, SameSet(tc.as, tc.bs))
			assert.Equal(t, tc.want, SameSet(tc.bs, tc.as))
		})
	}
}

func TestEndpointMatchesHostAndPortInAnySpelling(t *testing.T) {
	urls := []string{"https://A:2379", "unix:///run/etcd.sock"}
	for endpoint, want := range map[string]struct{ host, port, localhost bool }{
		"a:2379":                {true, true, false},
		"http://a.:02379/":      {true, true, false},
		"a:6379":                {true, false, false},
		"127.0.0.1:2379":        {false, true, true},
		"[::1]:1":               {false, false, true},
		"LOCALHOST:1":           {false, false, true},
		"127.0.0.2:1":           {false, false, false},
		"unix:///run/etcd.sock": {true, true, false},
		"a":                     {false, false, false},
	} {
		u := ParseEndpoint(endpoint)
		assert.Equal(t, []bool{want.host, want.port, want.localhost}, []bool{u.HostIn(urls), u.PortIn(urls), u.Localhost()}, endpoint)
	}
}
