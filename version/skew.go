package version

import (
	"errors"
	"fmt"
)

// ErrSkew matches every [*SkewError].
var ErrSkew = errors.New("this etcd version cannot join a cluster of that version")

// SkewError reports that the joiner's version is incompatible with the cluster's.
type SkewError struct {
	Joiner  Version
	Cluster Version // the lowest version of all members
}

func (e *SkewError) Error() string {
	return fmt.Sprintf("%v: the joiner runs %s, the cluster %d.%d (lowest member %s); "+
		"it must be the same minor version or one above", ErrSkew, e.Joiner, e.Cluster.Major(), e.Cluster.Minor(), e.Cluster)
}

// Is makes errors.Is(err, ErrSkew) true.
func (e *SkewError) Is(target error) bool { return target == ErrSkew }

// Skew checks the joiner's version against the lowest member version, which determines the cluster
// version. The joiner's minor version must be the same, or one higher as during an upgrade. Patch
// levels and pre-releases do not matter.
//
// An older etcd refuses to start ("incompatible with current running cluster", exit code 1). One
// that is two or more minor versions newer passes etcd's check and then panics (tested with 3.7
// joining 3.5). etcd lets 3.4.32 with --next-cluster-version-compatible join 3.5, but Skew refuses
// that, because the flag is meant for downgrades.
//
// Skew returns nil if the joiner's version is unknown, [ErrNoVersion] if only the cluster's is
// unknown, and a [*SkewError] for a mismatch.
func Skew(joiner Version, cluster []Version) error {
	if joiner.IsZero() {
		return nil
	}
	low := Lowest(cluster...)
	if low.IsZero() {
		return fmt.Errorf("%w: the joiner runs %s", ErrNoVersion, joiner)
	}
	above := joiner.Minor() - low.Minor()
	if joiner.Major() != low.Major() || above < 0 || above > 1 {
		return &SkewError{Joiner: joiner, Cluster: low}
	}
	return nil
}
