package embedded

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// file returns the content of File; nil if it is unreadable.
func (s *Server) file() []byte {
	data, _ := os.ReadFile(s.File)
	return data
}

// requested returns the file that a Restart would write; nil if the Spec or the current file is faulty.
func (s *Server) requested(name string) []byte {
	current, _ := manifest.Read(manifest.ConfigFile, s.File, s.file())
	own := manifest.InitialMember{Name: name, PeerURLs: current.Spec.AdvertisePeerURLs} // spelled as in the member list
	spec, err := s.spec().For(member.StartSpec{Name: name, PeerURLs: own.PeerURLs, InitialCluster: manifest.InitialCluster{own}.String(), Restart: true})
	if err != nil {
		return nil
	}
	file, _ := spec.Render(manifest.ConfigFile) // For has validated it
	return file
}

// isOutdated reports whether the file differs from the Spec.
func (s *Server) isOutdated(name string) bool { return !sameSettings(s.file(), s.requested(name)) }

// failedFile returns the path for a copy of the last file with which a start has leaked.
func (s *Server) failedFile() string {
	dir, name := filepath.Split(s.File)
	return filepath.Join(dir, "."+name+".failed")
}

func (s *Server) hasFailed(file []byte) bool {
	failed, err := os.ReadFile(s.failedFile())
	return err == nil && sameSettings(failed, file)
}

// sameSettings compares two files of the library. It ignores the lines that matter only for a member's first start,
// and the changes of an editor: comments, empty lines and line ends.
func sameSettings(a, b []byte) bool {
	settings := func(file []byte) (lines []string) {
		for line := range strings.Lines(string(file)) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") && !strings.HasPrefix(line, "initial-cluster") {
				lines = append(lines, line)
			}
		}
		return lines
	}
	return slices.Equal(settings(a), settings(b))
}
