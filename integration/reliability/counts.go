package main

import (
	"bufio"
	"encoding/json"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// A count is a named number that a check reports, such as its cases or faults.
type count struct {
	What string  `json:"what"`
	N    float64 `json:"n"`
}

// counts holds counts in order of first appearance.
type counts []count

func (c *counts) add(what string, n float64) {
	what = strings.NewReplacer("-", " ", "_", " ").Replace(what)
	for i := range *c {
		if (*c)[i].What == what {
			(*c)[i].N += n
			return
		}
	}
	*c = append(*c, count{what, n})
}

// get returns a count, and whether the check reported it.
func (c counts) get(what string) (n float64, ok bool) {
	for _, found := range c {
		if found.What == what {
			return found.N, true
		}
	}
	return 0, false
}

// objectMax is the maximum size of a JSON object in a check's output.
const objectMax = 64 << 10

var (
	attribute = regexp.MustCompile(`^\s*=== ATTR\s+\S+ (\S+) (\S+)$`)
	target    = regexp.MustCompile(`^-- go .* -fuzz `)
	law       = regexp.MustCompile(`^\+ .*: OK, passed (\d+) tests`)
	begin     = regexp.MustCompile(`^fuzz: elapsed: .*, gathering baseline coverage: 0/`)
	execs     = regexp.MustCompile(`^fuzz: elapsed: .*, execs: (\d+) `)
)

// read sums the counts in a check's output. It recognizes test attributes, JSON
// objects of numbers that start a line, and the output of gopter and go test -fuzz.
func (c *counts) read(r io.Reader, seen func(line string)) error {
	var last float64  // executions of a fuzz target so far
	var object string // the JSON object read so far
	lines := bufio.NewReader(r)
	for {
		line, err := lines.ReadString('\n')
		line = strings.TrimRight(line, "\r\n")
		if line != "" {
			seen(line)
		}
		if m := attribute.FindStringSubmatch(line); m != nil {
			if n, err := strconv.ParseFloat(m[2], 64); err == nil {
				c.add(m[1], n)
			}
		} else if m := law.FindStringSubmatch(line); m != nil {
			n, _ := strconv.ParseFloat(m[1], 64)
			c.add("laws", 1)
			c.add("cases", n)
		} else if target.MatchString(line) {
			c.add("fuzz targets", 1)
			last = 0
		} else if begin.MatchString(line) { // a new fuzzing run restarts its count
			last = 0
		} else if m := execs.FindStringSubmatch(line); m != nil {
			n, _ := strconv.ParseFloat(m[1], 64)
			c.add("executions", n-last)
			last = n
		} else if object != "" || strings.HasPrefix(line, "{") {
			if object += line; c.object(object) || len(object) > objectMax {
				object = ""
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// object adds the numbers of a JSON object in order, ignoring other values. It
// reports false if text is not valid JSON.
func (c *counts) object(text string) bool {
	if !json.Valid([]byte(text)) {
		return false
	}
	d := json.NewDecoder(strings.NewReader(text))
	for d.Token(); d.More(); {
		key, _ := d.Token()
		var value any
		_ = d.Decode(&value) // validated above
		if n, ok := value.(float64); ok {
			c.add(key.(string), n)
		}
	}
	return true
}
