// Usage: libmemcached weighted|plain [HOST PORT WEIGHT]...
//
// Prints the index of the server that libmemcached selects for each line of
// standard input. It opens no connection.
#include <libmemcached/memcached.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void check(memcached_st *m, memcached_return_t rc) {
	if (rc != MEMCACHED_SUCCESS) {
		fprintf(stderr, "%s\n", memcached_strerror(m, rc));
		exit(1);
	}
}

int main(int argc, char **argv) {
	memcached_st *m = memcached_create(NULL);
	int plain = strcmp(argv[1], "plain") == 0;
	check(m, memcached_behavior_set(m, plain ? MEMCACHED_BEHAVIOR_KETAMA : MEMCACHED_BEHAVIOR_KETAMA_WEIGHTED, 1));
	for (int i = 2; i + 2 < argc; i += 3)
		check(m, memcached_server_add_with_weight(m, argv[i], atoi(argv[i + 1]), atoi(argv[i + 2])));

	char key[1024];
	while (fgets(key, sizeof key, stdin))
		printf("%u\n", memcached_generate_hash(m, key, strcspn(key, "\n")));
	memcached_free(m);
	return 0;
}
