package history

import "time"

// Totals summarizes a history. Its JSON keys are stable.
type Totals struct {
	Seed    uint64  `json:"seed"`
	Network string  `json:"network"`
	Nodes   int     `json:"nodes"`
	Seconds float64 `json:"seconds"`

	Faults   int `json:"faults"` // the sum of the counts below
	Kills    int `json:"kills"`
	Stops    int `json:"stops"`
	Disks    int `json:"disks_full"`
	Files    int `json:"files_exhausted"`
	Cuts     int `json:"cuts"` // full, one-way and single-link cuts
	Splits   int `json:"splits"`
	Losses   int `json:"losses"`
	Delays   int `json:"delays"`
	Repeats  int `json:"repeats"`
	BitFlips int `json:"bit_flips"`

	Stalls       int `json:"machine_stalls"` // periods without CPU time, which are not counted as faults
	Changes      int `json:"changes"`        // the operator's confirmed changes
	Acknowledged int `json:"acknowledged"`   // acknowledged increments
	Unanswered   int `json:"unanswered"`
	Refused      int `json:"refused"`
	Views        int `json:"views"`
	Violations   int `json:"violations"`
}

// Sum computes the totals of a history. It does not count violations; see [Check].
func Sum(lines []Line) Totals {
	var t Totals
	kinds := map[string]*int{
		"kill": &t.Kills, "stop": &t.Stops, "disk": &t.Disks, "files": &t.Files,
		"off": &t.Cuts, "deaf": &t.Cuts, "mute": &t.Cuts, "way": &t.Cuts, "split": &t.Splits,
		"loss": &t.Losses, "delay": &t.Delays, "twice": &t.Repeats, "flip": &t.BitFlips,
	}
	outcomes := map[Outcome]*int{Done: &t.Acknowledged, Unknown: &t.Unanswered, Refused: &t.Refused}
	var end time.Duration
	for _, l := range lines {
		end = max(end, l.At+l.Took)
		switch {
		case l.Run != nil:
			t.Seed, t.Network, t.Nodes = l.Run.Seed, l.Run.Network, len(l.Run.Nodes)
		case l.Call != nil && !l.Call.Read && outcomes[l.Call.Outcome] != nil:
			*outcomes[l.Call.Outcome]++
		case l.Change != nil && l.Change.Outcome == Done:
			t.Changes++
		case l.View != nil && l.View.Error == "":
			t.Views++
		case l.Fault != nil && !l.Fault.Over && l.Fault.Kind == Machine:
			t.Stalls++
		case l.Fault != nil && !l.Fault.Over:
			t.Faults++
			if n := kinds[l.Fault.Kind]; n != nil {
				*n++
			}
		}
	}
	t.Seconds = end.Round(time.Millisecond).Seconds()
	return t
}
