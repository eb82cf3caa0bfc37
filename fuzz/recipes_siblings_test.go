package fuzz_test

import (
	"math/rand/v2"
	"testing"
)

// A siblingsRecipe selects what the replicas and the clients of one key do.
type siblingsRecipe struct {
	deletes   bool // clients also write tombstones
	reclaims  bool // replicas drop a deleted key
	forgets   bool // replicas change their names, and Forget the old ones
	restores  bool // replicas are restored from backups
	acks      bool // clients write again without reading, with the context from PutAck
	reconcile reconciler
	mistake   mistake
}

// A reconciler selects the replicas that call Reconcile after a Sync.
type reconciler int

const (
	noReplica reconciler = iota
	oneReplica
	allUnlessEqual // every replica, unless all values are equal
	allReplicas
)

// A mistake breaks one rule of the documentation.
type mistake int

const (
	noMistake mistake = iota
	newNameOnlyWithoutState
	dropDespiteMessages
	dropBeforeAllHaveMerged
	forgetActiveActors
	forgetUnstableState
	forgetWithoutMerging
	restoreTheName
	replyWithContext
)

func (r siblingsRecipe) history(rng *rand.Rand) string { return newKeyHistory(r, rng).run() }

func TestSiblingsRecipes(t *testing.T) {
	for name, recipe := range map[string]siblingsRecipe{
		"delete and recreate":             {deletes: true},
		"reclaim":                         {deletes: true, reclaims: true},
		"one replica reconciles":          {reconcile: oneReplica},
		"all reconcile unequal values":    {reconcile: allUnlessEqual},
		"forget":                          {forgets: true},
		"restore":                         {restores: true},
		"forget, restore and reconcile":   {forgets: true, restores: true, reconcile: oneReplica},
		"PutAck":                          {acks: true},
		"PutAck and restore":              {acks: true, restores: true},
		"PutAck, reclaim and forget":      {acks: true, deletes: true, reclaims: true, forgets: true},
		"everything, with one reconciler": {acks: true, deletes: true, reclaims: true, forgets: true, restores: true, reconcile: oneReplica},
		"everything, and all reconcile":   {acks: true, deletes: true, reclaims: true, forgets: true, restores: true, reconcile: allUnlessEqual},
	} {
		t.Run(name, func(t *testing.T) { checkRecipe(t, recipe.history) })
	}
}

func TestSiblingsRecipesFindMistakes(t *testing.T) {
	for _, tt := range []struct {
		name   string
		recipe siblingsRecipe
		want   string
	}{
		{"a new name only for a key without state", siblingsRecipe{deletes: true, reclaims: true, mistake: newNameOnlyWithoutState}, lostWrite},
		{"a key is dropped while old messages are in flight", siblingsRecipe{deletes: true, reclaims: true, mistake: dropDespiteMessages}, revivedValue},
		{"a key is dropped before all have the tombstone", siblingsRecipe{deletes: true, reclaims: true, mistake: dropBeforeAllHaveMerged}, revivedValue},
		{"every replica reconciles", siblingsRecipe{reconcile: allReplicas}, diverged},
		{"an active actor is forgotten", siblingsRecipe{forgets: true, mistake: forgetActiveActors}, lostWrite},
		{"Forget gets a state that is not stable", siblingsRecipe{forgets: true, mistake: forgetUnstableState}, revivedValue},
		{"the stable state is not merged before Forget", siblingsRecipe{forgets: true, restores: true, reconcile: oneReplica, mistake: forgetWithoutMerging}, diverged},
		{"a restored replica keeps its name", siblingsRecipe{restores: true, mistake: restoreTheName}, lostWrite},
		{"a write replies with Context", siblingsRecipe{acks: true, mistake: replyWithContext}, lostWrite},
	} {
		t.Run(tt.name, func(t *testing.T) { checkMistake(t, tt.want, tt.recipe.history) })
	}
}
