package unusual_test

import (
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/version"
)

// A row states how all hosts of a site differ from ordinary hosts. Only the name is required.
type row struct {
	name  string
	needs requirement // zero if namespaces and iproute2 are enough

	// host changes the addresses or the Spec of a host, for one boot.
	host func(*host)
	// router prepares the site's router for a host, before its first boot.
	router func(*site, host)
	// boot has shell commands that run on each host at each boot, with the variables of [host.variables].
	// "$@" is the command line of the program, which "set --" can change.
	boot string
	// program changes the program, once at its start.
	program func(*program) error

	// omits has the reason for each call that does not fit these hosts.
	omits map[call]string
	// warns has the reason for each warning that is useful on these hosts. The key is a regular expression for "CALL: TEXT".
	warns map[string]string
}

// A requirement is a feature of the machine.
type requirement struct {
	what   string
	script string // fails in new namespaces if the feature is missing
}

func rowNamed(name string) row {
	return table[slices.IndexFunc(table, func(r row) bool { return r.name == name })]
}

// A host has the settings of one host during one boot. The site and the program both compute them from the row.
type host struct {
	number, boot int // both start at 1
	name, dir    string
	address      string // of its network interface
	peerURL      string
	clientURL    string
	spec         manifest.Spec
}

// hostAt returns the settings of a host. An ordinary host has the address 10.77.NUMBER.1, and uses no TLS.
func (r row) hostAt(number, boot int) host {
	h := host{number: number, boot: boot, name: fmt.Sprint("host", number)}
	h.dir = siteDir + "/" + h.name
	h.spec = manifest.Spec{Version: version.MustParse(kit.NewestRelease), DataDir: h.dir + "/disk/etcd", Settings: map[string]string{}}
	h.setAddress(1)
	if r.host != nil {
		r.host(&h)
	}
	return h
}

// subnet returns the first three bytes of the addresses that the router sends to this host.
func (h host) subnet() string { return fmt.Sprint("10.77.", h.number) }

// setAddress sets the last byte of the address, and the URLs.
func (h *host) setAddress(last int) {
	h.address = fmt.Sprint(h.subnet(), ".", last)
	h.peerURL, h.clientURL = "http://"+h.address+":2380", "http://"+h.address+":2379"
}

// variables returns the environment of the scripts for this host.
func (h host) variables() []string {
	return []string{"NAME=" + h.name, "DIR=" + h.dir, "DATA=" + h.spec.DataDir, "ADDRESS=" + h.address, "SUBNET=" + h.subnet()}
}
