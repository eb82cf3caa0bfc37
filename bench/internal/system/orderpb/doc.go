// Package orderpb holds the protobuf message of the struct benchmark.
package orderpb

import "sync"

// The project has no init functions, so the generated one is replaced by Register.
//
//go:generate protoc --go_out=paths=source_relative:. order.proto
//go:generate sed -i "/^func init() /d" order.pb.go

// Register must be called before an [Order] is used. It is safe for concurrent use.
var Register = sync.OnceFunc(file_order_proto_init)
