// Package clustertest runs a whole cluster inside one test and injects faults. Use it
// to check that a program's servers survive node crashes, partitions and message loss.
//
// [New] starts real nodes, each a [membership.Cluster], on an in-memory network. They
// run in a [testing/synctest] bubble, whose fake clock advances whenever all goroutines
// are blocked, so a minute of cluster time takes milliseconds.
//
//	// A word that is stored on two nodes survives a crash of its owner.
//	func TestWordsOutliveTheirNode(t *testing.T) {
//		synctest.Test(t, func(t *testing.T) {
//			c := clustertest.New(t, 5, startWords)
//			put(t, c.Node("n1"), "greeting", "hello")
//
//			c.Kill(c.Node("n1").Owner("greeting"))
//			c.WaitAgree()
//			if got := get(t, c.Nodes()[0], "greeting"); got != "hello" {
//				t.Errorf("the word is %q now", got)
//			}
//		})
//	}
//
// Here startWords is a [StartFunc] of the program under test. It receives the same
// [membership.Cluster] that [membership.Start] returns in production.
//
// Every goroutine in a bubble must exit before the test ends. New stops its nodes and
// their servers during cleanup, which cancels the contexts of running handlers. The clock
// stops with the test, so a handler that sleeps must watch its context. The test must stop
// anything else that it starts.
//
// The race detector can crash in a bubble, with a ThreadSanitizer error or a
// segmentation violation (https://go.dev/issue/78156). The flag -cpu=1 avoids that.
package clustertest
