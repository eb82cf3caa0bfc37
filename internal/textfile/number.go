package textfile

import (
	"encoding/json"
	"math"
	"strconv"
)

// NumberText returns a number of a JSON file in the form that a flag accepts. JSON has no integers, so programs write
// 5 as 5.0, or 1000000 as 1e+06. Any other text is returned unchanged.
func NumberText(n json.Number) string {
	const maxExact = 1 << 53
	f, err := n.Float64()
	if err != nil || f != math.Trunc(f) || math.Abs(f) >= maxExact {
		return n.String()
	}
	return strconv.FormatInt(int64(f), 10)
}
