package ring

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership"
)

// A verb is a command that the JavaScript clusterluck has, too. It accepts the same
// arguments and prints the same replies, because scripts depend on them.
type verb struct {
	use   string // the usage line, with optional arguments in brackets
	other string // the JavaScript form, if use differs from it
	short string
	long  string
	try   string                         // examples, one per line, without the name of the program
	least int                            // the minimum number of arguments
	most  int                            // the maximum; more are ignored, as in the JavaScript clusterluck
	force bool                           // has --force
	exits bool                           // takes nodes out of the ring, and has --discard
	sized bool                           // has --weight
	zoned bool                           // has --zone
	parse func(*request, []string) error // sets request.nodes; nil if the arguments name no nodes
	do    func(context.Context, *client.Client, *request) (data any, err error)
}

// every is the value of verb.most for verbs that take any number of nodes.
const every = math.MaxInt

// A request holds the arguments and flags of a verb.
type request struct {
	args   []string
	nodes  []membership.Node // the nodes that args name, if any
	weight int               // 0: not given
	zone   string            // empty: not given
	note   func(format string, args ...any)

	discard  bool
	draining func() (context.Context, func(), error) // see [departureContext]
}

// A reply is the JSON output of a verb.
type reply struct {
	OK    bool     `json:"ok"`
	Data  any      `json:"data,omitempty"`
	Error *problem `json:"error,omitempty"`
}

type problem struct {
	Message string `json:"message"`
	IsError bool   `json:"_error"` // always true; the JavaScript library marks a serialized Error with it
}

// A takenError is a failure that occurred after the node accepted the command. The JSON
// reply is still ok, because the JavaScript clusterluck reports only acceptance.
type takenError struct{ error }

// Unwrap returns the cause.
func (e *takenError) Unwrap() error { return e.error }

// NewReadCommands returns the verbs that query the ring.
func NewReadCommands(e *app.Env) []*cobra.Command { return newVerbs(e, readingVerbs()) }

// NewChangeCommands returns the verbs that change the ring.
func NewChangeCommands(e *app.Env) []*cobra.Command { return newVerbs(e, changingVerbs()) }

// newVerbs returns a command for each verb.
func newVerbs(e *app.Env, verbs []verb) []*cobra.Command {
	commands := make([]*cobra.Command, len(verbs))
	for i, v := range verbs {
		commands[i] = newVerb(e, v)
	}
	return commands
}

func newVerb(e *app.Env, v verb) *cobra.Command {
	var (
		format cli.Format
		r      = request{note: e.Note}
	)
	cmd := &cobra.Command{
		Use:         v.use,
		Short:       v.short,
		Long:        v.long,
		Example:     "  clusterluck " + strings.ReplaceAll(v.try, "\n", "\n  clusterluck "),
		Annotations: map[string]string{app.OtherForm: v.other},
		Args: func(_ *cobra.Command, args []string) error {
			zoneOnly := r.zone != "" && !v.sized && len(args) == 1 // update needs no weight then
			if len(args) < v.least && !zoneOnly {
				return cli.Usagef("missing required argument: usage: %s", v.use)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > v.most {
				e.Note("%s: ignoring extra arguments: %q", cmd.Name(), args[v.most:])
				args = args[:v.most]
			}
			if r.args = args; v.parse != nil {
				if err := v.parse(&r, args); err != nil {
					return err
				}
			}
			return e.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				r.draining = func() (context.Context, func(), error) { return departureContext(cmd.Context(), ctx, e, c.Operator) }
				data, err := v.do(ctx, c, &r)
				return writeReply(e, format, data, explainRisk(err))
			})
		},
	}
	switch {
	case v.parse != nil:
		cmd.ValidArgsFunction = completeAddress(e)
	case v.least == 1 && v.use != "join RING":
		cmd.ValidArgsFunction = e.CompleteNode
	default:
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	format.Flag(cmd.Flags(), cli.JSON)
	if v.force {
		cmd.Flags().BoolP("force", "f", false, "ignored; accepted for compatibility with the JavaScript clusterluck")
	}
	if v.exits {
		cmd.Long += drainHelp
		discardFlag(cmd.Flags(), &r.discard)
	}
	if v.sized {
		cmd.Flags().IntVarP(&r.weight, "weight", "w", 0, "weight of the inserted nodes (default the ring's default weight)")
	}
	if v.zoned {
		r.zoneFlag(cmd.Flags())
	}
	return cmd
}

// zoneFlag defines --zone. It ignores CLUSTERLUCK_ZONE and the config file, which hold the zone
// of the node that serve runs on this machine.
func (r *request) zoneFlag(flags *pflag.FlagSet) {
	flags.Var((*zoneValue)(&r.zone), "zone", "failure domain of the nodes, such as a rack (default a member's current zone, or a new node's own)")
	settings.Own(flags, "zone")
}

// A zoneValue is the value of --zone. The node checks its length, but only UTF-8 can be sent there.
type zoneValue string

func (z *zoneValue) String() string { return string(*z) }
func (z *zoneValue) Type() string   { return "string" }

func (z *zoneValue) Set(s string) error {
	if !utf8.ValidString(s) {
		return errors.New("invalid zone, want UTF-8")
	}
	*z = zoneValue(s)
	return nil
}

// writeReply prints the node's reply to a verb, and returns the error that determines the exit
// code. It prints nothing if the node did not reply.
func writeReply(e *app.Env, format cli.Format, data any, err error) error {
	failed := err != nil && !errors.As(err, new(*takenError))
	if err = app.RemoteError(err); err != nil && !errors.As(err, new(*cli.ExitError)) {
		return err
	}
	if format == cli.Table {
		if !failed {
			err = errors.Join(printData(e, data), err)
		}
		return err
	}
	r := reply{OK: !failed, Data: data}
	if l, ok := data.(listing); ok {
		r.Data = l.data
	}
	if failed {
		r.Error = &problem{Message: err.Error(), IsError: true}
		err = &app.PrintedError{Err: err}
	}
	return errors.Join(format.WriteJSON(e.Stdout, r), err)
}

// printData prints the data of a reply in the table format.
func printData(e *app.Env, data any) error {
	if data == nil {
		data = "ok"
	}
	if g := grid(data); g != nil {
		_, err := g.WriteTo(e.Stdout)
		return err
	}
	_, err := fmt.Fprintln(e.Stdout, data)
	return err
}

// grid returns the data of a reply as a table, nil if it is a single value.
func grid(data any) *cli.Grid {
	var g *cli.Grid
	switch data := data.(type) {
	case listing:
		g = grid(data.data)
		report.AddWeights(g, data.weights)
		data.AddLayout(g)
	case tree:
		g = cli.NewGrid("KEY", "NODE", "HOST", ">PORT")
		for _, p := range data.Tree {
			g.Row(append([]string{p.Key}, p.Value.cells()...)...)
		}
	case []address:
		g = cli.NewGrid("NODE", "HOST", ">PORT")
		for _, a := range data {
			g.Row(a.cells()...)
		}
	case address:
		return grid([]address{data})
	case map[string]int:
		g = cli.NewGrid("NODE", ">WEIGHT")
		for _, id := range slices.Sorted(maps.Keys(data)) {
			g.Row(cli.Safe(id), strconv.Itoa(data[id]))
		}
	}
	return g
}

// A listing is the result of a verb that lists the members. The JSON reply is only its
// data, as in the JavaScript library; the table also shows the rest.
type listing struct {
	data any
	report.Placement
	weights []int // in the order of data, if that lacks them
}
