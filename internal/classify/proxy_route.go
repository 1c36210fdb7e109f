package classify

import "cmp"

// Proxied reports whether the environment sets a proxy for gRPC connections to endpoint.
func Proxied(endpoint string) bool { return proxyFor(endpoint) != nil }

// BypassedProxy reports whether err shows that gRPC dialled endpoint without the proxy of the environment,
// as it does with a custom dialer or with grpc.WithNoProxy.
func BypassedProxy(endpoint string, err error) bool {
	proxy := proxyFor(endpoint)
	return proxy != nil && mentions(err, "while dialing") &&
		!mentions(err, ":"+cmp.Or(proxy.Port(), "443")+": ", "connect handshake", "the HTTP request", "server HTTP response")
}
