package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
)

// links are the connections of a session. They outlive the lines that use them.
type links struct {
	to    map[target]*client.Client
	tools map[target]client.Tool // that made them, by all but the address
	told  bool                   // a person is told of connections that come and go
	over  bool                   // the session was told to end
}

func newLinks() *links {
	return &links{to: make(map[target]*client.Client), tools: make(map[target]client.Tool)}
}

// dial returns what connects a command to its node: over the connection that is there, or
// a new one if it broke meanwhile.
func (l *links) dial(e *env) func(context.Context) (*client.Client, error) {
	where := e.target
	where.instance, where.timeout = "", 0 // they do not matter to the connection
	return func(ctx context.Context) (*client.Client, error) {
		c := l.to[where]
		if c != nil && c.Connected() {
			return c, nil
		}
		if c != nil {
			delete(l.to, where)
			l.tell(e, "Disconnected from %s", c.Node)
		}
		tool, err := l.tool(ctx, e)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, e.target.timeout)
		defer cancel()
		c, err = tool.Dial(ctx, e.target.addr())
		if err != nil {
			if cli.Code(err) == cli.ExitRefused && !l.use(tool) { // the file may have another cookie the next time
				tool.Abort()
				delete(l.tools, e.target.credentials())
			}
			return nil, err
		}
		e.checkInstance(c)
		l.to[where] = c
		l.tell(e, "Connected to %s", c.Node)
		return c, nil
	}
}

// tool returns the tool for the command's credentials, and starts it if there is none.
func (l *links) tool(ctx context.Context, e *env) (tool client.Tool, err error) {
	tool, ok := l.tools[e.target.credentials()]
	if !ok {
		if tool, err = e.tool(ctx); err == nil {
			l.tools[e.target.credentials()] = tool
		}
	}
	return tool, err
}

// credentials returns t with only the fields that decide how it authenticates.
func (t *target) credentials() target {
	c := *t
	c.instance, c.timeout, c.hostname, c.port = "", 0, "", 0
	return c
}

// use reports whether a tool has a connection that works.
func (l *links) use(tool client.Tool) bool {
	for _, c := range l.to {
		if c.Operator.Kernel == tool.Kernel && c.Connected() {
			return true
		}
	}
	return false
}

func (l *links) tell(e *env, format, node string) {
	if l.told {
		fmt.Fprintf(e.stderr, format+"\n", cli.Safe(node))
	}
}

// partMax is how long nodes may take to say farewell to who does not wait for them.
const partMax = time.Second

// close ends the connections. A patient one sees that what was cast last arrives, for up to 10 s
// if a node does not say farewell.
func (l *links) close(patient bool) {
	var all sync.WaitGroup
	for _, tool := range l.tools {
		all.Go(func() {
			if !patient {
				defer time.AfterFunc(partMax, tool.Abort).Stop()
			}
			_ = tool.Close()
		})
	}
	all.Wait()
}
