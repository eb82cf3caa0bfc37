package pebblestore

// OpenOn opens a storage whose database uses the given file system.
var OpenOn = open

// IntactBatches parses a log.
var IntactBatches = intactBatches

// StartFlush makes Pebble start a new log, and move the old one into tables in the background.
func (s *Storage) StartFlush() error {
	_, err := s.use(func(db *database) (err error) {
		if db.mode == readWrite {
			_, err = db.pebble.AsyncFlush()
		}
		return err
	})
	return err
}

// IntactChunks parses a manifest.
var IntactChunks = intactChunks
