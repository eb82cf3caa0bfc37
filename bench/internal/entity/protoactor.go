package entity

import (
	"fmt"
	"log/slog"

	"github.com/asynkron/protoactor-go/actor"
	proto "github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/clusterproviders/test"
	"github.com/asynkron/protoactor-go/cluster/identitylookup/disthash"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// virtualActors starts two members of a Proto.Actor cluster. It returns callers of the
// virtual actors on the caller's own member, and on the other member.
func virtualActors() (callers [2][]caller, stop func()) {
	agent := test.NewInMemAgent()
	members := []*proto.Cluster{protoMember(agent), protoMember(agent)}
	from := members[0]
	owners := proto.NewRendezvous()
	owners.UpdateMembers(from.MemberList.Members().Members())
	for i, to := range members {
		keys := keysWhere(targets, func(key string) bool {
			return owners.GetByClusterIdentity(proto.NewClusterIdentity(key, kindName)) == to.ActorSystem.Address()
		})
		// Generated clients use Request. RequestFuture does less, and does not retry a failed call.
		callers[i] = []caller{
			{"protoactor Request", func(i int, body []byte) ([]byte, error) {
				return protoReply(from.Request(keys[i], kindName, &wrapperspb.BytesValue{Value: body}))
			}},
			{"protoactor RequestFuture", func(i int, body []byte) ([]byte, error) {
				f, err := from.RequestFuture(keys[i], kindName, &wrapperspb.BytesValue{Value: body}, proto.WithContext(from.ActorSystem.Root))
				if err != nil {
					return nil, err
				}
				return protoReply(f.Result())
			}},
		}
	}
	return callers, func() {
		_ = each(members, func(m *proto.Cluster) error {
			m.Shutdown(true)
			return nil
		})
	}
}

func protoMember(agent *test.InMemAgent) *proto.Cluster {
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger {
		return slog.New(slog.DiscardHandler)
	}))
	kind := proto.NewKind(kindName, actor.PropsFromProducer(func() actor.Actor { return new(protoEcho) }))
	m := proto.New(system, proto.Configure("bench", test.NewTestProvider(agent), disthash.New(),
		remote.Configure("127.0.0.1", 0), proto.WithKinds(kind)))
	m.StartMember()
	return m
}

type protoEcho struct{ calls int }

func (e *protoEcho) Receive(c actor.Context) {
	if m, ok := c.Message().(*wrapperspb.BytesValue); ok {
		e.calls++
		c.Respond(m)
	}
}

func protoReply(reply any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	m, ok := reply.(*wrapperspb.BytesValue)
	if !ok {
		return nil, fmt.Errorf("unexpected reply of type %T", reply)
	}
	return m.Value, nil
}
