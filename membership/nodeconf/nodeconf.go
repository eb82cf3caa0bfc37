// Package nodeconf parses a node's addresses, names its environment variables, and reads its
// cookie, token and TLS files, in the formats of "clusterluck serve". Most programs need only
// service.FromEnv, which builds a whole configuration from them.
//
// Files may be in UTF-8, or in UTF-16 with a byte order mark, and may have any line ends.
package nodeconf

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
)

// Advertise converts the value of --advertise to a Config.Advertise. The host may be a subnet.
// Without a port it uses port 0, which stands for the listening port.
func Advertise(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	if discovery.IsSubnet(text) {
		subnet, err := discovery.ParseSubnet(text)
		if err != nil {
			return "", err
		}
		subnet.Port = cmp.Or(subnet.Port, "0")
		return subnet.String(), nil
	}

	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), "0"
	}
	_, notIP := netip.ParseAddr(host)
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || notIP != nil && strings.ContainsAny(host, ":/@, ") {
		return "", fmt.Errorf("%s: want a host or host:port, such as 10.0.0.7:7022, or a subnet, such as 10.0.9.0/24", text)
	}
	return net.JoinHostPort(host, strconv.FormatUint(n, 10)), nil
}

// Seed splits a value of --meet into the expected node ID, if any, and an element of Config.Join.
func Seed(text string) (id, where string) {
	if name, ok := strings.CutPrefix(text, "dns+srv:"); ok {
		return "", "srv:" + name
	}
	if i := strings.LastIndexByte(text, '@'); i >= 0 {
		return text[:i], text[i+1:]
	}
	return "", text
}
