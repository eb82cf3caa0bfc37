package nodeconf

import (
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
)

// Nodes that start together on a new machine must all read the cookie that one of them creates.
func TestCreateCookieConcurrently(t *testing.T) {
	for range 50 {
		dir := t.TempDir()
		path := filepath.Join(dir, "cookie")
		var creators atomic.Int32
		var nodes sync.WaitGroup
		for range 4 {
			nodes.Go(func() {
				created, err := CreateCookie(path)
				if err == nil {
					_, _, err = ReadSecrets(path)
				}
				if err != nil {
					t.Error(err)
				}
				if created {
					creators.Add(1)
				}
			})
		}
		nodes.Wait()
		if files, err := os.ReadDir(dir); len(files) != 1 || creators.Load() != 1 {
			t.Fatalf("%d calls created the cookie, and left %d files: %v", creators.Load(), len(files), err)
		}
	}
}
