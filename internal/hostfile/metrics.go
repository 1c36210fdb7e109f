package hostfile

// MetricsLocator is a [File] that derives its default metrics URL from the IP family of the member's address.
type MetricsLocator interface {
	// DefaultMetricsURL returns the local metrics URL of the member with these peer URLs. For nil, it
	// returns the URL in the ready-made config.
	DefaultMetricsURL(peerURLs []string) string
}

// MetricsURL returns the local metrics URL of the member with these peer URLs. It keeps the configured
// URL if the caller has changed it. file may be nil.
func MetricsURL(file File, configured string, peerURLs []string) string {
	locator, ok := file.(MetricsLocator)
	if !ok || configured != locator.DefaultMetricsURL(nil) {
		return configured
	}
	return locator.DefaultMetricsURL(peerURLs)
}
