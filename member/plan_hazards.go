package member

import "github.com/etcdjoin/etcdjoin/version"

// hazardJSON is a known etcd bug in the JSON of a Plan. The embedded Finding yields the capitalised keys.
// Go's decoder ignores case, so a key that differs from one of those only in case must have the same value.
// That is why the version ranges have keys with other names.
type hazardJSON struct {
	version.Finding
	Name        string            `json:"name"`
	Severity    version.Severity  `json:"severity"`
	ServerRange string            `json:"serverRange,omitempty"`
	JoinerRange string            `json:"joinerRange,omitempty"`
	Together    bool              `json:"together"`
	What        string            `json:"what"`
	Do          string            `json:"do"`
	Issues      []string          `json:"issues,omitempty"`
	Condition   string            `json:"condition,omitempty"`
	Found       []version.Version `json:"found,omitempty"`
	By          version.Version   `json:"by,omitzero"`
}

func encodeHazards(findings []version.Finding) (hazards []hazardJSON) {
	for _, f := range findings {
		hazards = append(hazards, hazardJSON{f, f.Name, f.Severity, f.Servers.String(), f.Joiner.String(),
			f.Together, f.What, f.Do, f.Issues, f.Condition, f.Found, f.By})
	}
	return hazards
}

// decodeHazards reverses encodeHazards. A missing or invalid version range is left empty.
func decodeHazards(hazards []hazardJSON) (findings []version.Finding) {
	for _, h := range hazards {
		h.Servers, _ = version.ParseRange(h.ServerRange)
		h.Joiner, _ = version.ParseRange(h.JoinerRange)
		findings = append(findings, h.Finding)
	}
	return findings
}
