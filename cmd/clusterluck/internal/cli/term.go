package cli

import "golang.org/x/term"

// IsTerminal reports whether a stream is a terminal. It uses the stream's IsTerminal
// method if there is one, and otherwise its file descriptor.
func IsTerminal(stream any) bool {
	switch s := stream.(type) {
	case interface{ IsTerminal() bool }:
		return s.IsTerminal()
	case interface{ Fd() uintptr }:
		return term.IsTerminal(int(s.Fd()))
	}
	return false
}

// Color reports whether to use color and redraw lines on a stream. The mode is "always",
// "never" or "auto". Auto means on a terminal, unless NO_COLOR is set or TERM is "dumb".
func Color(stream any, mode string, getenv func(string) string) bool {
	switch mode {
	case "always":
		return true
	case "never":
		return false
	}
	return getenv("NO_COLOR") == "" && getenv("TERM") != "dumb" && IsTerminal(stream)
}

// Size returns the size of a terminal, or 80 by 24 if it is unknown.
func Size(stream any) (columns, lines int) {
	if s, ok := stream.(interface{ Fd() uintptr }); ok {
		if columns, lines, err := term.GetSize(int(s.Fd())); err == nil && columns > 0 && lines > 0 {
			return columns, lines
		}
	}
	return 80, 24
}
