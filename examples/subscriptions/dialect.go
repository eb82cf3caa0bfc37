package main

// A dialect holds the statements of one database.
type dialect struct {
	schema         []string
	insert         string // takes an address and a name, and affects no row if the customer exists
	selectAll      string // takes the previous page's last address, and a limit
	selectByStatus string // takes a status, and then the arguments of selectAll
}

// A new customer has no document until the enqueued message has run.
const customersWithDocuments = `
	SELECT c.email, c.name, coalesce(d.doc, '{"Status": "starting"}') FROM customers c
	LEFT JOIN clusterluck_entities_docs d ON d.kind = 'subscription' AND d.key = c.email `

// SQLite accepts these statements too.
var postgresDialect = dialect{
	schema: []string{
		`CREATE TABLE IF NOT EXISTS customers (email text PRIMARY KEY, name text NOT NULL)`,
		`CREATE INDEX IF NOT EXISTS subscriptions_by_status
			ON clusterluck_entities_docs ((doc->>'Status'), key) WHERE kind = 'subscription'`,
		`CREATE INDEX IF NOT EXISTS subscriptions_by_key
			ON clusterluck_entities_docs (key) WHERE kind = 'subscription'`,
	},
	insert:    `INSERT INTO customers VALUES ($1, $2) ON CONFLICT DO NOTHING`,
	selectAll: customersWithDocuments + `WHERE c.email > $1 ORDER BY c.email LIMIT $2`,
	selectByStatus: `
		SELECT c.email, c.name, d.doc FROM clusterluck_entities_docs d JOIN customers c ON c.email = d.key
		WHERE d.kind = 'subscription' AND d.doc->>'Status' = $1 AND d.key > $2 ORDER BY d.key LIMIT $3`,
}

var mysqlDialect = dialect{
	schema: []string{
		// A join needs the collation of the documents' keys, which MySQL and MariaDB name differently.
		`CREATE TABLE IF NOT EXISTS customers (email VARCHAR(200) PRIMARY KEY, name TEXT NOT NULL)
			CHARACTER SET utf8mb4 COLLATE /*!80017 utf8mb4_0900_bin */ /*M! utf8mb4_nopad_bin */`,
		// As one statement, these two would block writes.
		"ALTER TABLE clusterluck_entities_docs" +
			" ADD subscription_status VARCHAR(32) AS (IF(kind = 'subscription', JSON_VALUE(doc, '$.Status'), NULL)), LOCK = NONE",
		"ALTER TABLE clusterluck_entities_docs" +
			" ADD INDEX subscriptions_by_status (subscription_status, `key`)," +
			" ADD INDEX subscriptions_by_key (`key`), LOCK = NONE",
	},
	insert:    `INSERT IGNORE INTO customers VALUES (?, ?)`,
	selectAll: customersWithDocuments + `WHERE c.email > ? ORDER BY c.email LIMIT ?`,
	selectByStatus: `
		SELECT c.email, c.name, d.doc FROM clusterluck_entities_docs d JOIN customers c ON c.email = d.key
		WHERE d.subscription_status = ? AND d.key > ? ORDER BY d.key LIMIT ?`,
}
