package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
)

// minIDDigits is the minimum length of an ID that is accepted although it is absent from the member list.
// Shorter hexadecimal text, such as "db1", counts as a mistyped name.
const minIDDigits = 12

var errNoMatch = errors.New("no member has the name, ID or URL")

// resolve returns the member with the name, ID, peer URL or client URL ref.
func resolve(s cluster.Snapshot, ref string) (cluster.Member, error) {
	id := parseID(ref)
	byURLs, _ := s.ByURLs(strings.Split(ref, ","))
	var found []cluster.Member
	for _, m := range s.Members {
		names := slices.Concat([]string{m.Name}, m.PeerURLs, m.ClientURLs)
		if m.ID == id || m.ID == byURLs.ID || ref != "" && slices.Contains(names, ref) {
			found = append(found, m.Shown())
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return cluster.Member{}, usagef("%q matches several members: %v. Next: give the ID", ref, found)
	case id != 0 && len(ref) >= minIDDigits:
		return cluster.Member{ID: id}, nil
	}
	return cluster.Member{}, usagef("%w %q. Next: see etcdjoin status", errNoMatch, ref)
}

// parseID returns 0 if text is not an ID.
func parseID(text string) (id cluster.ID) {
	_ = id.UnmarshalText([]byte(text))
	return id
}

// resolveForRemoval resolves args[0] and saves the ID. The name and URLs disappear with the
// member, so a repeated run needs the saved ID to distinguish a finished removal from a typo.
func (a *app) resolveForRemoval(s cluster.Snapshot, args []string) (cluster.Member, error) {
	m, err := resolve(s, args[0])
	if err == nil && m.ID == parseID(args[0]) {
		return m, nil
	}
	path, pathErr := a.statePath(s, args, ".id")
	if pathErr != nil {
		return m, pathErr
	}
	if err == nil {
		_, err = manifest.WriteFile(path, []byte(m.ID.String()))
		return m, err
	}
	saved, _ := os.ReadFile(path) // the file is missing on the first run
	m.ID = parseID(string(saved))
	if _, listed := s.ByID(m.ID); m.ID == 0 || listed || !errors.Is(err, errNoMatch) {
		return m, err
	}
	return m, nil
}

// statePath returns a file name that is unique to the cluster and the arguments.
func (a *app) statePath(s cluster.Snapshot, args []string, extension string) (path string, err error) {
	dir := a.stateDir
	if dir == "" {
		dir, err = os.UserHomeDir()
		dir = filepath.Join(dir, ".local", "state", "etcdjoin")
	}
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return "", usagef("%w. Next: set --state-dir to a writable directory", err)
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", args))
	return filepath.Join(dir, fmt.Sprintf("%s-%x%s", s.ClusterID, sum[:8], extension)), nil
}

func (a *app) find(ctx context.Context, ref string) (cluster.Member, error) {
	s, err := cluster.Look(ctx, a.client)
	if err != nil {
		return cluster.Member{}, err
	}
	return resolve(s, ref)
}
