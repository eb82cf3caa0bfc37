package storetest

import "github.com/clusterluck/clusterluck/membership/entity"

var _ interface {
	entity.TxStore
	entity.Scanner
	entity.QueueAdmin
} = (*Memory)(nil)
