package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/member/statefile"
)

const progressExtension = ".json"

// progressFile returns the state file for the replacement by the new member at peerURL. It is independent
// of the old member, so that a run with another one finds the unfinished replacement. The content decides,
// because earlier versions named the file after all arguments.
func (a *app) progressFile(ctx context.Context, s cluster.Snapshot, peerURL string) (statefile.File, error) {
	path, err := a.statePath(s, []string{peerURL}, progressExtension)
	if err != nil {
		return statefile.File{}, err
	}
	newest := statefile.File{Path: path}
	saved, _ := newest.Load(ctx) // Replace reports an unreadable file
	entries, _ := os.ReadDir(filepath.Dir(path))
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), s.ClusterID.String()+"-") || filepath.Ext(entry.Name()) != progressExtension {
			continue
		}
		file := statefile.File{Path: filepath.Join(filepath.Dir(path), entry.Name())}
		if n, err := file.Load(ctx); err == nil && peerurl.SameSet(n.PeerURLs, strings.Split(peerURL, ",")) && n.At.After(saved.At) {
			newest, saved = file, n
		}
	}
	return newest, nil
}
