package carry

// KnownBug is the name of the etcd bug that a member.Event warns of; "" for every other event.
type KnownBug string
