package oracle

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/version"
)

// Doubts are what does not forbid a join, and what a person should know before the
// first write: the same lines in a plan, in the events, and beside an error that they
// may explain.
func Doubts(c Case) (lines []string) {
	servers := c.Snapshot.ServerVersions()
	for _, h := range version.Hazards(servers, c.Policy.ServerVersion) {
		if h.Severity >= version.Warn {
			lines = append(lines, h.String())
		}
	}
	if ghosts := c.Snapshot.Ghosts(); len(ghosts) > 0 {
		lines = append(lines, describeGhosts(ghosts...)+"; "+ghostAdvice(c))
	}
	for _, k := range c.Knocks {
		if text := Noted(k); text != "" {
			lines = append(lines, text)
		}
	}
	if who := c.Snapshot.NoSpace(); who != "" {
		lines = append(lines, who+" has the NOSPACE alarm: nobody can write until space is made and it is disarmed")
	}
	lines = append(lines, addresses(c)...)
	ours, _ := c.Ours()
	for _, s := range c.Snapshot.Versions().Silent {
		if s.Member == uint64(ours.ID) {
			continue // it is about to be heard
		}
		lines = append(lines, fmt.Sprintf("%s did not tell its version", s))
	}
	return lines
}

// Even is what to know of an even number of voters to come; empty: they will be odd. It
// explains no failure.
func Even(c Case, act Act) string {
	voters := len(c.Snapshot.Voters()) + 1
	ours, _ := c.Ours()
	if ours.Voting() || act.Do == DoRemove && !act.Member.Learner { // it is one of them, or one of them goes
		voters--
	}
	if voters%2 != 0 || voters == 2 || c.Old != 0 {
		return ""
	}
	return fmt.Sprintf("%d voters will bear no more failures than %d: join one more soon", voters, voters-1)
}

// addresses are doubts about the peer URLs, ours beside the members'.
func addresses(c Case) (lines []string) {
	own, err := reason.PeerURLs(c.PeerURLs)
	if err != nil {
		return nil
	}
	ours, _ := c.Ours()
	others := otherPeerURLs(c.Snapshot, ours.ID)
	notes, _ := peerurl.Check(own, others) // what it refuses was refused before
	if len(notes) > 0 {
		text := notes[0].String()
		if more := len(notes) - 1; more > 0 {
			text += fmt.Sprintf(", and so with %d more", more)
		}
		lines = append(lines, text)
	}
	hosts := map[string]bool{}
	for _, u := range own {
		hosts[u.Host()] = true
	}
	if len(hosts) > 1 {
		lines = append(lines, fmt.Sprintf("peer URLs %s have %d hosts: each of them must lead to this one member", strings.Join(c.PeerURLs, ","), len(hosts)))
	}
	schemes := map[string]bool{}
	for _, raw := range others {
		if u, err := url.Parse(raw); err == nil {
			schemes[u.Scheme] = true
		}
	}
	for _, u := range own {
		if len(schemes) > 0 && !schemes[u.Scheme()] || len(schemes) > 1 {
			return append(lines, fmt.Sprintf("peer URL %s is %s, and the members' are not all: who is refused by TLS on one side only can be voted in and then stop every change", u.Raw(), u.Scheme()))
		}
	}
	return lines
}
