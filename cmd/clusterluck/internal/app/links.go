package app

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
)

// Links are the connections of a session. They outlive the lines that use them.
type Links struct {
	to      map[Target]*client.Client
	tools   map[Target]client.Tool // the tools that own the connections, by credentials
	Verbose bool                   // report each connection and disconnection
	Ended   bool                   // the user has ended the session
}

// NewLinks returns an empty set of connections.
func NewLinks() *Links {
	return &Links{to: make(map[Target]*client.Client), tools: make(map[Target]client.Tool)}
}

// Dial returns the function that connects a command to its node. It reuses the session's
// connection, and reconnects if that has closed.
func (l *Links) Dial(e *Env) func(context.Context) (*client.Client, error) {
	where := e.Target
	where.Instance, where.Timeout = "", 0 // these do not identify the connection
	if e.AnyReplica() {
		where = where.credentials()
	}
	return func(ctx context.Context) (*client.Client, error) {
		c := l.to[where]
		if c != nil && c.Connected() {
			return c, nil
		}
		if c != nil {
			delete(l.to, where)
			l.tell(e, "Disconnected from %s", c.Node)
		}
		tool, err := l.Tool(ctx, e)
		if err != nil {
			return nil, err
		}
		c, err = e.connect(ctx, tool)
		if err != nil {
			if cli.Code(err) == cli.ExitRefused && !l.use(tool) { // drop the tool, so that the next command rereads the cookie file
				tool.Abort()
				delete(l.tools, e.Target.credentials())
			}
			return nil, err
		}
		e.checkInstance(c)
		l.to[where] = c
		l.tell(e, "Connected to %s", c.Node)
		return c, nil
	}
}

// Tool returns the tool for the command's credentials, and starts it if there is none.
func (l *Links) Tool(ctx context.Context, e *Env) (tool client.Tool, err error) {
	tool, ok := l.tools[e.Target.credentials()]
	if !ok {
		if tool, err = e.tool(ctx); err == nil {
			l.tools[e.Target.credentials()] = tool
		}
	}
	return tool, err
}

// credentials returns t with only the fields that decide how it authenticates.
func (t *Target) credentials() Target {
	c := *t
	c.Instance, c.Timeout, c.Hostname, c.Port = "", 0, "", 0
	return c
}

// use reports whether a tool has a live connection.
func (l *Links) use(tool client.Tool) bool {
	for _, c := range l.to {
		if c.Operator.Kernel == tool.Kernel && c.Connected() {
			return true
		}
	}
	return false
}

func (l *Links) tell(e *Env, format, node string) {
	if l.Verbose {
		fmt.Fprintf(e.Stderr, format+"\n", cli.Safe(node))
	}
}

// partMax limits the graceful close of the connections when Close is not patient.
const partMax = time.Second

// Close closes the connections. If patient is set, it waits up to 10 s for each node to
// acknowledge, so that the last casts arrive.
func (l *Links) Close(patient bool) {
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
