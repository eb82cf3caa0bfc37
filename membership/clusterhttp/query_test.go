package clusterhttp_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
)

func TestOwnersNameTheHostsOfEntities(t *testing.T) {
	nodes := cluster(t, "a", "b", "c")
	for _, n := range nodes[1:] { // a hosts nothing
		if err := n.SetMetaKeys(t.Context(), map[string]string{"$clusterluck/entity/cart": "INSTANCE"}); err != nil {
			t.Fatal(err)
		}
	}
	a := nodes[0]
	for updated := a.Updated(); !a.Members()[1].Hosts("cart") || !a.Members()[2].Hosts("cart"); updated = a.Updated() {
		<-updated
	}
	_, url := serve(t, a, "")
	type ownership struct {
		Owners   []string
		Entities map[string]string
	}
	for key := range 20 {
		query := fmt.Sprint(url, "/api/v1/owners?key=", key)
		all := decode[ownership](t, query)
		want := slices.DeleteFunc(all.Owners, func(id string) bool { return id == "a" })[:1]
		if got := decode[ownership](t, query+"&kind=cart").Owners; !slices.Equal(got, want) || all.Entities["cart"] != want[0] {
			t.Errorf("key %d has the owners %v with a kind, and the entities %v, want %v", key, got, all.Entities, want)
		}
	}
	if code, body, _ := get(t, url+"/api/v1/owners?key=1&kind=other"); code != http.StatusNotFound {
		t.Errorf("got %d %s for a kind without a host, want 404", code, body)
	}
}
