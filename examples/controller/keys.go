package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// A Key is the configuration of one member, such as a key of a ConfigMap. The member's server reads
// it at each start, and cannot start without it.
//
// A sealed key names only its own member in InitialCluster. A server that has lost its data then
// exits. Otherwise it would return as an empty voter, which can lose acknowledged writes.
type Key struct {
	Member
	ClusterID, MemberID cluster.ID // 0 if the member founds the cluster and is not sealed yet
	InitialCluster      string
}

// KeyStore holds one [Key] per member name. It must store all fields, because a key that differs is saved again at each pass.
type KeyStore interface {
	// List returns the current keys. It must bypass caches.
	List(context.Context) ([]Key, error)
	// Save creates or replaces a key, with the initial cluster state "existing".
	Save(context.Context, Key) error
	Delete(context.Context, Key) error
}

func sealedKey(m Member, clusterID, id cluster.ID) Key {
	return Key{Member: m, ClusterID: clusterID, MemberID: id, InitialCluster: m.Name + "=" + m.PeerURL}
}

// saveKey saves key, unless the store has it already or has the sealed key for the same ID.
func saveKey(ctx context.Context, store KeyStore, key Key) error {
	keys, err := store.List(ctx)
	if err != nil || slices.Contains(keys, key) || slices.Contains(keys, sealedKey(key.Member, key.ClusterID, key.MemberID)) {
		return err
	}
	return store.Save(ctx, key)
}

// withKeyHooks returns config with hooks that write the key of m, and seal it before the promotion.
func withKeyHooks(config member.Config, store KeyStore, m Member, clusterID cluster.ID) member.Config {
	config.Start = func(ctx context.Context, spec member.StartSpec) error {
		return saveKey(ctx, store, Key{Member: m, ClusterID: clusterID, MemberID: spec.MemberID, InitialCluster: spec.InitialCluster})
	}
	approve := config.MayPromote
	config.MayPromote = func(ctx context.Context, learner cluster.Member) error {
		if err := saveKey(ctx, store, sealedKey(m, clusterID, learner.ID)); err != nil || approve == nil {
			return err
		}
		return approve(ctx, learner)
	}
	return config
}

// sealVoters seals the keys of voters that this controller did not promote, such as the founder.
func sealVoters(ctx context.Context, store KeyStore, s cluster.Snapshot, keys []Key, desired []Member) error {
	own := slices.Clone(desired)
	for _, key := range keys {
		own = append(own, key.Member)
	}
	for _, m := range own {
		entry, _ := m.in(s)
		sealed := sealedKey(m, s.ClusterID, entry.ID)
		hasRun := len(entry.ClientURLs) > 0 // a founder is listed with its name before it runs
		if !entry.Voting() || !hasRun || slices.Contains(keys, sealed) {
			continue
		}
		if err := saveKey(ctx, store, sealed); err != nil {
			return err
		}
	}
	return nil
}

// checkCluster rejects a snapshot of another cluster, in which every member would seem to be removed.
func checkCluster(s cluster.Snapshot, keys []Key) error {
	for _, key := range keys {
		if key.ClusterID != 0 && key.ClusterID != s.ClusterID {
			return fmt.Errorf("%w: the key of %s is for cluster %s, but cluster %s responds. Cluster not changed. "+
				"Next: correct the endpoints; after a restore, delete the old keys", cluster.ErrWrongCluster, key.Name, key.ClusterID, s.ClusterID)
		}
	}
	return nil
}

// unused reports whether the key's member seems to be removed, and no other member has taken over its pod.
func (k Key) unused(s cluster.Snapshot) bool {
	_, byID := s.ByID(k.MemberID)
	_, byName := s.ByName(k.Name)
	_, byURL := k.in(s)
	listed := byID || byName || byURL
	return k.MemberID != 0 && !listed
}
