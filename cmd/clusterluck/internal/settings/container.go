package settings

import "github.com/spf13/pflag"

// containerDefaults are the defaults of serve in the image of deploy/Dockerfile.
var containerDefaults = []struct{ flag, value string }{
	{"host", "0.0.0.0"},
	{"http", "0.0.0.0:7080"},
	{"data-dir", "/data"},
	{"cookie-file", "/run/secrets/cookie"},
}

// Container gives a container's defaults to the filled flags that no source has set. It does
// nothing unless the flag "container" exists and is true.
//
// The image cannot pass these values as flags, which would override the user's variables. Nor can it
// set their variables, which would also make a user's own command line listen on all addresses.
func (f *Finder) Container(flags *pflag.FlagSet) error {
	if on := flags.Lookup("container"); on == nil || on.Value.String() != "true" {
		return nil
	}
	for _, d := range containerDefaults {
		// Without --host, a node listens on --hostname, and the wildcard must not widen that.
		hasHostname := d.flag == "host" && f.levels["hostname"] != levelDefault
		if f.levels[d.flag] != levelDefault || hasHostname {
			continue
		}
		if err := flags.Set(d.flag, d.value); err != nil {
			return err
		}
		f.Origins[d.flag] = FromContainer
	}
	return nil
}
