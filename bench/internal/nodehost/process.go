package nodehost

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/child"
)

// spare is added to the timeout of every command.
const spare = 40 * time.Second

// A Process is a child process that hosts nodes. It is not safe for concurrent use.
type Process struct{ child *child.Child }

// Start starts a process that runs nodes of a system.
func Start(system string) (*Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c, err := child.Start(exec.Command(self, Flag, system))
	if err != nil {
		return nil, err
	}
	return &Process{c}, nil
}

// Do sends a command to the process, and returns its answer.
func (p *Process) Do(o Order) (a Answer, err error) {
	line, err := json.Marshal(o)
	if err != nil {
		return a, err
	}
	text, err := p.child.Ask(string(line), o.Limit+o.Idle+time.Duration(o.Casts+o.First+o.Meet)*o.Gap+spare)
	if err == nil {
		err = json.Unmarshal([]byte(text), &a)
	}
	if err == nil && a.Err != "" {
		err = errors.New(a.Err)
	}
	if err != nil {
		return a, fmt.Errorf("nodehost: %w", err)
	}
	return a, nil
}

// PID returns the id of the process.
func (p *Process) PID() int { return p.child.PID() }

// Kill ends the process at once, and waits until it is gone.
func (p *Process) Kill() { p.child.Kill() }
