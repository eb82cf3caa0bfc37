package system

import "sync"

// A fifo matches pending calls with replies that arrive in request order. The zero value is ready to use.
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

// call enqueues the caller and sends its request while holding order, so that the queue matches the order of the requests. It
// then waits for the reply.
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

// answer completes the oldest pending call. If err is not nil, it fails all of them.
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
