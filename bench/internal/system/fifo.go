package system

import "sync"

// A fifo is the calls that wait for replies which come in order. The zero value
// is ready.
type fifo[T any] struct {
	mu      sync.Mutex
	waiting []chan answer[T]
	err     error
	spare   sync.Pool // of chan answer
}

type answer[T any] struct {
	body T
	err  error
}

// call takes a place, sends under the lock, which orders the requests, and
// waits.
func (f *fifo[T]) call(order *sync.Mutex, send func() error) (body T, err error) {
	c, ok := f.spare.Get().(chan answer[T])
	if !ok {
		c = make(chan answer[T], 1)
	}
	order.Lock()
	err = f.join(c)
	if err == nil {
		err = send()
	}
	order.Unlock()
	if err != nil {
		return body, err
	}
	a := <-c
	f.spare.Put(c)
	return a.body, a.err
}

func (f *fifo[T]) join(c chan answer[T]) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting = append(f.waiting, c)
	return f.err
}

// answer ends the call that has waited longest; with an error, all.
func (f *fifo[T]) answer(body T, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := min(1, len(f.waiting))
	if err != nil {
		f.err, n = err, len(f.waiting)
	}
	for _, c := range f.waiting[:n] {
		c <- answer[T]{body, err}
	}
	f.waiting = f.waiting[n:]
}
